//! Tests of a whole node. The test plays metad, the peers, the routers and the disk. Where a test
//! pins a past bug, its comment describes that bug.

#![allow(clippy::unwrap_used)]

mod copies;
mod fill;
mod fill_pace;
mod followers;
mod loss;
mod many;
mod pace;
mod recovery;
mod replicated;
mod rig;
mod room;
mod salvage;
mod seal;
mod trust;
mod views;
