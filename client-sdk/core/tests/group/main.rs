//! Consumer groups: simulated members on an in-memory log.

#![allow(clippy::unwrap_used)]

mod process;
mod random;
mod world;
