//! metad, the metadata service. This crate is the shell: it does the I/O for [`metad_core`], which
//! makes all decisions, and stores commands in the replicated [`metad_log`].
//!
//! A request arrives at a gRPC service in `api`, and goes to the planner in the `engine`. The
//! engine proposes the planner's commands to the `log`, applies them once they are committed, and
//! publishes the changed views to the watches of nodes and routers.
//!
//! Each folder uses only those before it: `process`, `engine`, `log`, `api`, `restore`. [`Metad`]
//! assembles them.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod api;
mod engine;
mod log;
mod process;
mod program;
mod restore;
mod server;

pub use engine::entry::LogEntry;
pub use process::config;
pub use process::error::StartError;
pub use program::main;
pub use restore::restore_from_bucket;
pub use server::Metad;
