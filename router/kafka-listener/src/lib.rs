//! The listener for Kafka's protocol, over TCP or TLS (ADR 57). It translates requests into calls
//! of `router-service`. Its decisions are in the crate `router-kafka-core`.
//!
//! `listen` accepts a client, and `auth` or `login` finds out who it is. `connection` takes its
//! requests from `frames`, and passes each to its handler in `requests`. `charges` counts them
//! against their quota, and `budget` against their memory.

mod auth;
mod budget;
mod charges;
mod config;
mod connection;
mod end;
mod frames;
mod listen;
mod login;
mod metrics;
mod refusal;
mod requests;

pub use config::{KafkaAuth, KafkaConfig, KafkaListenerConfig, KafkaTls};
pub use listen::{Connections, Listener};
pub use router_kafka_core::sasl::{MAX_LOGIN_BYTES, MAX_TOKEN_BYTES};
