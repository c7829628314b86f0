//! Tests the router's core against small models of the cluster.

#![allow(clippy::unwrap_used)]

mod chain;
mod copies;
mod forwarder;
mod forwarder_model;
mod no_copy;
mod quorum;
mod support;
mod tail;
mod tail_mode;
mod tail_model;
mod tail_stuck;
mod withdrawals;
mod zones;
