//! Checks Seamlog in two ways: `world` simulates whole clusters with random faults, and
//! `check_model` explores every order of the steps of rolls and repairs. See
//! `docs/internals/testing.md`.

#![cfg(feature = "simulated")]

pub mod boundary;
pub mod campaign;
pub mod check_model;
pub mod host;
pub mod report;
pub mod scenario;
pub mod shrink;
pub mod traps;
pub mod world;
