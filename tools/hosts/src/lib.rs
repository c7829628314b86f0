//! Prepares machines for a cluster (ADR 54).
//!
//! A [`Plan`] says which host runs which process. [`folder`] turns it into certificates, settings
//! and one archive for each host, and [`join`] installs an archive. The crate calls neither a
//! cluster nor another machine.

#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod application;
mod archive;
mod clients;
mod error;
mod files;
pub mod folder;
mod host;
pub mod join;
mod plan;
pub mod revoke;
mod settings;
mod slot;
mod tier;
mod unit;

pub use error::HostsError;
pub use host::{Host, Process};
pub use plan::Plan;
pub use slot::{MAX_NODES_PER_HOST, Slot};
pub use tier::Tier;
