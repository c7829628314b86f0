//! Runs a whole cluster of the shipped programs on one thread, in simulated time (ADR 15).
//!
//! quinn, rustls, tonic, openraft, the three services, the SDK and `loadgen verify` are real.
//! Sockets (turmoil), directories (`SimDisk`), threads (`seamlog-work`), the clock and randomness
//! are simulated. A seed always gives the same run.
//!
//! This simulator finds bugs in I/O code. The `sim` crate runs about a hundred times as many seeds
//! and is the tool for rare races in the protocol.

#![cfg(feature = "simulated")]

pub mod campaign;
pub mod libc_hooks;
mod members;
pub mod plan;
pub mod process;
pub mod run;
