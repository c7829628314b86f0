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
pub mod join;
mod plan;
pub mod revoke;
mod settings;
mod tier;
mod unit;

pub use error::HostsError;
pub use plan::{Host, Plan, Process};
pub use tier::Tier;
