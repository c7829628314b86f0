//! Consumer groups: the fold under arbitrary entries, and simulated members on an in-memory log.

#![allow(clippy::unwrap_used)]

mod fold;
mod process;
mod random;
mod world;
