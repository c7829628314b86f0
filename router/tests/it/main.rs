//! Tests a router over real QUIC connections, with a stand-in for segd.

#![allow(clippy::unwrap_used)]

mod acls;
mod batches;
mod bucket;
mod client;
mod kafka;
mod login;
mod moves;
mod producers;
mod provider;
mod quotas;
mod readers;
mod requests;
mod segd;
mod shares;
mod world;
