//! Tests of a whole node. The test plays metad, the peers, the routers and the disk. Where a test
//! pins a past bug, its comment describes that bug.

#![allow(clippy::unwrap_used)]

mod copies;
mod followers;
mod loss;
mod many;
mod pace;
mod recovery;
mod repair;
mod repair_pace;
mod replicated;
mod rig;
mod room;
mod salvage;
mod seal;
mod trust;
mod views;
