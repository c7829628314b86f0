//! What the tasks of all groups have in common.

use crate::groups::freshness::Freshness;
use crate::session::handle::Session;
use parking_lot::Mutex;
use seamlog_wire::topic::TopicConfig;
use std::sync::OnceLock;
use std::time::Duration;
use tokio::time::Instant;

/// The shortest time between two warnings. Clients repeat a failed request at once.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Default)]
pub struct Shared {
    /// A Kafka group's new log gets as many copies as a topic with these settings. It is set once
    /// the router serves Kafka clients.
    pub model: OnceLock<TopicConfig>,
    pub freshness: Freshness,
    warned_at: Mutex<Option<Instant>>,
}

impl Shared {
    /// Returns whether the router of the session `own` must serve Kafka's clients of the group
    /// `name` now.
    pub fn coordinates(&self, own: &Session, name: &str) -> bool {
        self.model.get().is_some() && !own.stop().is_cancelled() && own.brokers().coordinates(name)
    }

    pub fn warn(&self, group: &str, why: &str) {
        let mut warned_at = self.warned_at.lock();
        if warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            *warned_at = Some(Instant::now());
            tracing::warn!(group, why, "cannot serve a group");
        }
    }
}
