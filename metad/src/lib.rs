//! metad, the metadata service. This crate is the shell: it does the I/O for [`metad_core`], which
//! makes all decisions, and stores commands in the replicated [`metad_log`].
//!
//! A request arrives at a gRPC service (`nodes`, `session` or `admin`) and goes to the planner in
//! the `engine`. The engine proposes the planner's commands to the `log` and applies them once they
//! are committed. The changed views go into the `hub`, from which `watching` streams them to nodes
//! and routers. `server` starts and stops all of this.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod access;
mod admin;
mod audit;
mod backups;
mod bucket_metrics;
mod check_ins;
mod clocks;
mod cluster_file;
pub mod config;
mod copies;
mod copy_metrics;
mod engine;
mod entry;
mod force_new_cluster;
mod groups;
mod history;
mod hub;
mod intake;
mod leadership;
mod log;
mod members;
mod metrics;
mod nodes;
mod oldest_level;
mod program;
mod quota;
mod releases;
mod server;
mod session;
mod status;
mod traces;
mod views;
mod watching;

pub use entry::LogEntry;
pub use force_new_cluster::restore_from_bucket;
pub use program::main;
pub use server::{Metad, StartError};
