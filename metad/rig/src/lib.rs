//! What the tests of metad and of its logs share. No program depends on this crate.

#![allow(clippy::unwrap_used)] // Only tests run this code.

pub mod etcd_server;
pub mod relay;
pub mod suite;
