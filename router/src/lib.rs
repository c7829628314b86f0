//! The router's shell. It accepts clients, keeps connections to all segd nodes, watches metad, and
//! carries out what `router-core` decides. It stores nothing on disk.
//!
//! A listener speaks one protocol with clients, and calls only `service`. `native` is the listener
//! for Seamlog's own frames, and `kafka` for Kafka's. From `service` an append passes `range` and
//! `upstream`, and a tail passes `feeds` and `relay`. `server` assembles the parts.

mod access_report;
mod brokers;
mod config;
mod ends;
mod eviction;
mod feeds;
mod kafka;
mod metadata;
mod metrics;
mod native;
mod nodes;
mod own_log;
mod pings;
mod policy_age;
mod policy_cache;
mod pools;
mod program;
mod quotas;
mod range;
mod ranges;
mod ready;
mod recent_acks;
mod relay;
mod replica;
mod router;
mod server;
mod service;
mod shared_call;
mod topic_metrics;
mod traces;
mod upstream;

pub use config::{RouterAccess, RouterConfig, RouterLimits};
pub use kafka::{KafkaAuth, KafkaConfig, KafkaTls};
pub use program::main;
pub use server::Server;
