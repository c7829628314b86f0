//! The router's shell. It accepts clients, keeps connections to all segd nodes, watches metad, and
//! carries out what `router-core` decides. It stores nothing on disk.
//!
//! An append passes `listen`, `produce`, `range` and `upstream`. A tail passes `listen`,
//! `tail_bounds`, `tail`, `feeds` and `relay`. `server` assembles the parts.

mod config;
mod feeds;
mod listen;
mod metadata;
mod metrics;
mod nodes;
mod offsets;
mod pings;
mod produce;
mod program;
mod range;
mod ranges;
mod relay;
mod router;
mod server;
mod tail;
mod tail_bounds;
mod topic_metrics;
mod traces;
mod upstream;

pub use config::{RouterConfig, RouterLimits};
pub use program::main;
pub use server::Server;
