//! The metrics of each topic, for a bounded number of topics. A range or tail looks its metrics up
//! once, so an append pays only for atomic additions.

use parking_lot::Mutex;
use seamlog_service::metrics::{OTHER, Registry};
use seamlog_wire::topic::is_internal;
use std::collections::BTreeMap;
use std::sync::Arc;

seamlog_service::metric_struct! {
    /// The metrics with the label `topic`.
    pub struct TopicMetrics {
        /// Time from the arrival of a batch at this router to its ack.
        pub topic_ack_seconds: Histogram,
        /// Bytes of valid batches received from clients.
        pub topic_append_bytes: Counter,
        /// Appends answered with an error.
        pub topic_append_failures: Counter,
        /// The longest time that this router took to answer an append that met a roll or a
        /// recovery. Each roll counts once at each router that has such an append.
        pub topic_roll_pause_seconds: Histogram,
        /// Bytes of batches sent to tails.
        pub topic_tail_bytes: Counter,
    }
}

/// Decides which topics have a label of their own.
pub struct TopicLabels {
    registry: Registry,
    /// The most entries of `named`.
    limit: usize,
    named: Mutex<BTreeMap<String, Arc<TopicMetrics>>>,
    other: Arc<TopicMetrics>,
}

impl TopicLabels {
    pub fn new(registry: &Registry, limit: usize) -> Self {
        TopicLabels {
            registry: registry.clone(),
            limit,
            named: Mutex::default(),
            other: Arc::new(TopicMetrics::labelled(registry, &[("topic", OTHER)])),
        }
    }

    /// Returns the metrics of `topic`. At the limit, it takes the place of a topic whose metrics
    /// nobody holds. If there is none, it counts as [`OTHER`], like `None` and internal topics.
    pub fn of(&self, topic: Option<&str>) -> Arc<TopicMetrics> {
        let Some(topic) = topic.filter(|topic| !is_internal(topic)) else {
            return self.other.clone();
        };
        let mut named = self.named.lock();
        if named.len() >= self.limit && !named.contains_key(topic) {
            let mut unused = named.extract_if(.., |_, metrics| Arc::strong_count(metrics) == 1);
            match unused.next() {
                Some((name, _)) => TopicMetrics::remove(&self.registry, &[("topic", &name)]),
                None => return self.other.clone(),
            }
        }
        let create = || Arc::new(TopicMetrics::labelled(&self.registry, &[("topic", topic)]));
        named.entry(topic.to_owned()).or_insert_with(create).clone()
    }
}

#[test]
fn topics_beyond_the_limit_share_a_label_until_a_place_is_free() {
    let registry = Registry::new("router");
    let labels = TopicLabels::new(&registry, 1);
    let shows = |text: &str| registry.render().contains(text);
    let first = labels.of(Some("a"));
    for (topic, us) in [("a", 1_000), ("a", 1_001), ("b", 7), ("c", 99_000_000)] {
        labels.of(Some(topic)).topic_ack_seconds.observe_us(us);
    }
    assert!(shows("le=\"0.001\",topic=\"a\"} 1") && shows("le=\"0.0025\",topic=\"a\"} 2"));
    assert!(shows("sum{topic=\"a\"} 0.002001"));
    assert!(shows("le=\"+Inf\",topic=\"(other)\"} 2") && !shows("\"b\""));
    drop(first);
    labels.of(Some("b"));
    assert!(shows("\"b\"") && !shows("\"a\""));
}
