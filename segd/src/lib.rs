//! segd, the storage node: the shell around `segd_core::node::Node`.
//!
//! The core makes all decisions, and this crate does the I/O. One task, the node loop, owns the
//! core. Stream handlers, the journal's threads and the session with metad send it inputs.
//!
//! Each folder uses only those before it: `process`, `store`, `bucket`, `repair`, `compaction`,
//! `control`, `node`, `serve`. [`Server`] assembles them.

pub mod bucket;
mod compaction;
pub mod control;
mod node;
pub mod process;
pub mod program;
mod repair;
mod serve;
mod server;
pub mod store;

pub use control::registration::Exit;
pub use process::config;
pub use process::config::SegdConfig;
pub use server::Server;
