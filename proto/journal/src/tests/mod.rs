//! Deterministic tests of the journal without its threads, on the simulated disk.

#![allow(clippy::unwrap_used)]

mod corruption;
mod crash;
mod engine;
mod full;
mod growth;
mod tampering;
mod wipe;
