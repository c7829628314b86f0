//! What the tasks of all groups have in common.

use crate::groups::freshness::Freshness;
use parking_lot::Mutex;
use seamlog_wire::topic::TopicConfig;
use std::time::Duration;
use tokio::time::Instant;

/// The shortest time between two warnings. Clients repeat a failed request at once.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

pub struct Shared {
    /// A new group's log gets as many copies as a topic with these settings.
    pub model: TopicConfig,
    pub freshness: Freshness,
    warned_at: Mutex<Option<Instant>>,
}

impl Shared {
    pub fn new(model: TopicConfig) -> Self {
        Shared {
            model,
            freshness: Freshness::default(),
            warned_at: Mutex::default(),
        }
    }

    pub fn warn(&self, group: &str, why: &str) {
        let mut warned_at = self.warned_at.lock();
        if warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            *warned_at = Some(Instant::now());
            tracing::warn!(group, why, "cannot serve a Kafka group");
        }
    }
}
