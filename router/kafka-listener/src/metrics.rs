//! The metrics of the Kafka listener, and its log of the clients that it has cut (disconnected).

use super::end::End;
use kafka_protocol::messages::ApiKey;
use parking_lot::Mutex;
use router_kafka_core::apis::APIS;
use seamlog_service::metrics::{Counter, Gauge, Registry};
use std::collections::BTreeSet;
use std::net::IpAddr;

/// The router logs at most this many cuts. It counts all of them.
const MAX_LOGGED: usize = 1024;
const MAX_LOGGED_PER_ADDRESS: usize = 16;

/// Counts what the router does to move clients between routers.
#[derive(Clone)]
pub struct SteeringMetrics {
    pub refused: Counter,
    pub redirected: Counter,
    pub held: Counter,
}

pub struct KafkaMetrics {
    pub connections: Gauge,
    pub steering: SteeringMetrics,
    requests: Vec<(ApiKey, Counter)>,
    registry: Registry,
    /// The address of each logged cut, and the words of its text without the numbers.
    logged: Mutex<BTreeSet<(IpAddr, String)>>,
}

impl KafkaMetrics {
    pub fn new(registry: &Registry) -> Self {
        let help = "Requests of Kafka clients";
        let requests = APIS.iter().map(|api| {
            let counter = registry.counter_with("kafka_requests", help, &[("api", api.name)]);
            (api.key, counter)
        });
        let help = "Fetches and batches that the router sent to another router or held back";
        let steered = |action| registry.counter_with("kafka_steered", help, &[("action", action)]);
        KafkaMetrics {
            steering: SteeringMetrics {
                refused: steered("refused"),
                redirected: steered("redirected"),
                held: steered("held"),
            },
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

    /// Counts `end` if it is a cut, and logs the first for each address and mistake.
    pub fn note_end(&self, peer: IpAddr, end: End) {
        let End::Cut { reason, detail } = end else {
            return;
        };
        let help = "Connections of Kafka clients that the router closed because of a fault";
        self.registry
            .counter_with("kafka_cuts", help, &[("reason", reason)])
            .inc();
        if self.is_news(peer, &detail) {
            tracing::warn!(%peer, reason, %detail, "closed a Kafka connection; logged only once");
        }
    }

    fn is_news(&self, peer: IpAddr, detail: &str) -> bool {
        let mut logged = self.logged.lock();
        let from_peer = logged.range((peer, String::new())..);
        let count = from_peer.take_while(|(from, _)| *from == peer).count();
        count < MAX_LOGGED_PER_ADDRESS
            && logged.len() < MAX_LOGGED
            && logged.insert((peer, detail.matches(char::is_alphabetic).collect()))
    }
}

/// Regression: a user's first mistake hid the remedy for the next one.
#[cfg(test)]
#[test]
fn each_mistake_of_an_address_is_logged_once_up_to_a_limit() {
    let metrics = KafkaMetrics::new(&Registry::default());
    let is_news = |host, detail: &str| metrics.is_news(IpAddr::from([10, 0, 0, host]), detail);
    assert!(is_news(1, "claims 7 bytes") && is_news(1, "speaks TLS"));
    assert!(!is_news(1, "claims 8 bytes"));
    let varied = (0..100).filter(|n| is_news(2, &"x".repeat(*n)));
    assert_eq!(varied.count(), MAX_LOGGED_PER_ADDRESS);
    assert!(is_news(1, "stalls"));
}
