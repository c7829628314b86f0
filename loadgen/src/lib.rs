//! The load generator: it measures a Seamlog cluster and checks that the cluster keeps its records.
//!
//! [`program`] runs one of the [`commands`] against a [`target::Target`]. [`drive`] produces timed
//! load, and [`measure`] computes figures from it. [`verify`] records a history and injects faults.
//! [`bench`](mod@bench) runs a user's [`workload`]. [`report`] and [`html`] present the results.

pub mod archive;
pub mod bare;
pub mod bench;
pub mod cli;
pub mod clock;
pub mod cluster;
pub mod commands;
pub mod drive;
pub mod environment;
pub mod errors;
pub mod html;
pub mod measure;
pub mod neighbour;
pub mod old_flags;
pub mod old_readers;
mod output;
pub mod program;
pub mod progress;
pub mod record;
pub mod report;
pub mod rolls;
pub mod rtt;
mod signals;
pub mod target;
pub mod verify;
pub mod workload;
