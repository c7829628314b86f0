//! Consumer groups: simulated members, real coordinators, and a log in memory.

#![allow(clippy::unwrap_used)]

mod process;
mod random;
mod router;
mod stories;
mod world;
