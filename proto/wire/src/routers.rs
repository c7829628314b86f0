//! The routers that serve Kafka clients, which know them as brokers (ADR 58).
//!
//! metad stores their ids and addresses. It does not know which of them run: the routers learn
//! that from each other's heartbeats.

use crate::frame::{Family, Message};
use serde::{Deserialize, Serialize};

/// What a router with a Kafka listener tells metad about itself.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RouterRegistration {
    /// The name in the router's certificate, such as `router-1`.
    pub name: String,
    /// The QUIC address that other routers dial, as `host:port`.
    pub addr: String,
    /// The host that Kafka clients dial. An IPv6 address has no brackets.
    pub kafka_host: String,
    pub kafka_port: u16,
}

impl RouterRegistration {
    /// Returns the router's entry in the registry, under the broker id `id`.
    pub fn with_id(&self, id: u32) -> RouterView {
        RouterView {
            id,
            name: self.name.clone(),
            addr: self.addr.clone(),
            kafka_host: self.kafka_host.clone(),
            kafka_port: self.kafka_port,
        }
    }
}

/// A router that has registered to serve Kafka clients. It need not be running.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RouterView {
    /// The broker id, from 1 to `i32::MAX`. The name keeps it until the router is removed.
    pub id: u32,
    /// The name in the router's certificate, such as `router-1`.
    pub name: String,
    /// The QUIC address that other routers dial, as `host:port`.
    pub addr: String,
    /// The host that Kafka clients dial. An IPv6 address has no brackets.
    pub kafka_host: String,
    /// The TCP port that Kafka clients dial.
    pub kafka_port: u16,
}

impl RouterView {
    /// Returns the address that Kafka clients dial, as `host:port`.
    pub fn kafka_addr(&self) -> String {
        let (host, port) = (&self.kafka_host, self.kafka_port);
        if host.contains(':') {
            format!("[{host}]:{port}")
        } else {
            format!("{host}:{port}")
        }
    }
}

/// The message that each end of a connection between two routers repeats on a stream of its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RouterHeartbeat {
    /// The router with this name serves Kafka clients.
    Serving {
        name: String,
        /// The version of the router's metadata; 0 below format level 4.
        #[serde(default)]
        version: u64,
    },
}

impl Message for RouterHeartbeat {
    const FAMILY: Family = Family::RouterHeartbeat;
}
