//! Tests the transport over real sockets on loopback.

#![allow(clippy::unwrap_used)]

mod admin;
mod bulk;
mod frames;
mod greeting;
mod grpc;
mod leases;
mod quic;
mod reports;
mod rotation;
mod runner;
mod sender;
mod strangers;
mod world;
