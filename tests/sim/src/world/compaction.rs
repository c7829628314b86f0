//! Makes a plan's topic a compacted one, and gives its records keys and tombstones. At the end of
//! such a run the operator has the whole topic compacted.

use super::clients::retry;
use super::oracle::RecordId;
use super::plan::Plan;
use super::rng::Rng;
use super::{MS, TOPIC, World, plan};
use seamlog::{Client, Record};
use seamlog_wire::topic::{AlterTopic, Cleanup, TopicConfig};
use serde::{Deserialize, Serialize};

/// With this memory limit a key map holds 31 keys.
const SMALL_MEMORY_BYTES: u64 = 16_000;

/// What the producers write to a compacted topic.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct CompactionPlan {
    /// The number of keys that all producers share.
    pub keys: u64,
    pub tombstone_percent: u32,
}

pub fn draw(plan: &mut Plan, rng: &mut Rng) {
    plan.compaction = Some(CompactionPlan {
        keys: rng.pick(&[3, 12, 100]),
        tombstone_percent: rng.pick(&[0, 10, 40]),
    });
    let topic = &mut plan.topic;
    topic.cleanup = match (topic.retention_bytes, topic.retention_ms) {
        (0, 0) => Cleanup::Compact,
        _ => Cleanup::CompactDelete,
    };
    topic.min_dirty_percent = rng.pick(&[1, 20, 50]);
    topic.min_compaction_lag_ms = rng.pick(&[0, 0, 300]);
    topic.tombstone_retention_ms = rng.pick(&[0, 500, 3_600_000]);
    let limits = &mut plan.segd_limits;
    limits.insert("meta_backup_ms".to_owned(), rng.pick(&[100, 700]));
    limits.insert("journal_wipe_ms".to_owned(), rng.pick(&[300, 3_600_000]));
    if rng.percent(40) {
        limits.insert("memory_bytes".to_owned(), SMALL_MEMORY_BYTES);
    }
    // A range rests longer after each compaction that a fault has ended.
    plan.settle_us += 60_000 * MS;
}

impl Plan {
    /// Returns the record that a producer sends for `id`. A tombstone has the id in a header.
    pub(super) fn record(&self, id: RecordId) -> Record {
        let content = id.encode(self.load.value_bytes);
        let Some(compaction) = self.compaction else {
            return Record::new(content);
        };
        let mut rng = Rng::new(
            self.seed,
            u64::from(id.producer) << 32 | u64::from(id.record),
        );
        let key = format!("key-{}", rng.below(compaction.keys));
        if rng.percent(compaction.tombstone_percent) {
            return Record::tombstone(key).header("id", content);
        }
        Record::new(content).key(key)
    }
}

/// Returns `config` without the settings that the oldest format level lacks.
pub fn before_upgrade(config: TopicConfig) -> TopicConfig {
    settings_of(&TopicConfig::default()).applied_to(&config)
}

/// Gives the topic the plan's settings, which ends the endless lag that it has from the upgrade.
pub async fn start_after_upgrade(client: &Client) {
    let settings = settings_of(&plan().topic);
    retry(async || client.operator().alter_topic(TOPIC, settings).await).await;
}

fn settings_of(config: &TopicConfig) -> AlterTopic {
    AlterTopic {
        min_dirty_percent: Some(config.min_dirty_percent),
        min_compaction_lag_ms: Some(config.min_compaction_lag_ms),
        tombstone_retention_ms: Some(config.tombstone_retention_ms),
        ..AlterTopic::default()
    }
}

/// Asks for compaction up to the topic's end, and does not wait for it.
pub async fn request(client: Client) {
    retry(async || client.operator().compact_topic(TOPIC).await).await;
}

impl World {
    /// Describes a range that has records above its clean offset; empty if none has.
    pub(super) fn uncompacted(&self) -> String {
        let describe = |id| {
            let range = self.meta.range(id)?;
            let clean = self.meta.clean_offset(id);
            let end = range.head.and_then(|head| self.high_watermark(head));
            let is_done = end.is_some_and(|end| end <= clean.max(range.start));
            (!is_done).then(|| format!("{id} is compacted below {clean}, and ends at {end:?}"))
        };
        let mut ranges = self.ranges().into_iter();
        ranges.find_map(describe).unwrap_or_default()
    }
}
