//! Tests of the replicated state and the planner, through the crate's public interface.

#![allow(clippy::unwrap_used)]

mod balance;
mod commands;
mod common;
mod copies;
mod disks;
mod histories;
mod liveness;
mod many;
mod one_of_three;
mod planner;
mod quotas;
mod recovery;
mod registration;
mod replay;
mod retention;
mod rig;
mod space;
mod stops;
mod timings;
mod topics;
mod trim;
