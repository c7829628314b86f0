//! The router's program: its settings, its start and stop, and the listener for Seamlog's own
//! frames. It stores nothing on disk.
//!
//! `server` joins the crate `router-service` with the listeners: `native`, and the crate
//! `router-kafka-listener`.

mod config;
mod native;
mod program;
mod server;

pub use config::{RouterAccess, RouterConfig};
pub use program::main;
pub use router_kafka_listener::{KafkaAuth, KafkaConfig, KafkaListenerConfig, KafkaTls};
pub use router_service::{LoginMethod, OidcConfig, RouterLimits};
pub use server::Server;
