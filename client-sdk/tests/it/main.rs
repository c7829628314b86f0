//! Tests the SDK over real QUIC and gRPC with mutual TLS, against doubles of the routers and of
//! metad that fail on demand.

#![allow(clippy::unwrap_used)]

mod admin;
mod api;
mod compacted;
mod connect;
mod consume;
mod deadlines;
mod double;
mod faults;
mod forwarded;
mod group_control;
mod groups;
mod helpers;
mod pause;
mod produce;
mod refusals;
mod runtimes;
mod seek;
mod transactions;
