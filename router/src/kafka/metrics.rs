//! The metrics of the Kafka listener, and its log of the clients that it has cut.

use super::end::End;
use kafka_core::apis::APIS;
use kafka_protocol::messages::ApiKey;
use parking_lot::Mutex;
use seam_service::metrics::{Counter, Gauge, Registry};
use std::collections::BTreeSet;
use std::net::IpAddr;

/// The router logs at most this many cuts. It counts all of them.
const MAX_LOGGED: usize = 1024;

pub struct KafkaMetrics {
    pub connections: Gauge,
    requests: Vec<(ApiKey, Counter)>,
    registry: Registry,
    logged: Mutex<BTreeSet<(IpAddr, &'static str)>>,
}

impl KafkaMetrics {
    pub fn new(registry: &Registry) -> Self {
        let help = "Requests of Kafka clients";
        let requests = APIS.iter().map(|api| {
            let counter = registry.counter_with("kafka_requests", help, &[("api", api.name)]);
            (api.key, counter)
        });
        KafkaMetrics {
            connections: registry.gauge("kafka_connections", "Open connections of Kafka clients"),
            requests: requests.collect(),
            registry: registry.clone(),
            logged: Mutex::default(),
        }
    }

    pub fn count_request(&self, key: ApiKey) {
        if let Some((_, counter)) = self.requests.iter().find(|(known, _)| *known == key) {
            counter.inc();
        }
    }

    /// Counts `end` if it is a cut, and logs the first for each address and reason.
    pub fn note_end(&self, peer: IpAddr, end: End) {
        let End::Cut { reason, detail } = end else {
            return;
        };
        let help = "Connections of Kafka clients that the router closed because of a fault";
        self.registry
            .counter_with("kafka_cuts", help, &[("reason", reason)])
            .inc();
        let mut logged = self.logged.lock();
        if logged.len() < MAX_LOGGED && logged.insert((peer, reason)) {
            tracing::warn!(%peer, reason, %detail, "closed a Kafka connection; logged only once");
        }
    }
}
