//! segd, the storage node: the shell around `segd_core::node::Node`.
//!
//! The core makes all decisions, and this crate does the I/O. One task owns the core (`node_loop`).
//! Stream handlers, the journal's threads and the metad session send it inputs. `store` keeps the
//! records.

pub mod appends;
pub mod background;
pub mod bucket;
pub mod bulk;
mod cluster_clock;
pub mod completions;
pub mod config;
pub mod counters;
mod credit;
pub mod data_dir;
pub mod delivery;
pub mod entry;
pub mod fill;
pub mod handover;
pub mod health;
pub mod identity;
pub mod inventory;
pub mod links;
pub mod listen;
mod load;
pub mod meta;
pub mod meta_backup;
pub mod node_loop;
pub mod program;
pub mod reach;
mod registration;
pub mod server;
pub mod silent_peers;
mod space;
pub mod status;
pub mod store;
pub mod tails;
mod times;
pub mod traces;

pub use config::SegdConfig;
pub use registration::Exit;
pub use server::Server;
