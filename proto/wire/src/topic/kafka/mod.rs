//! Translates between a topic's settings and Kafka's keys for them (ADR 88).
//!
//! A topic stores each key as its client wrote it, so that the client reads the same back. Only
//! the topic's own settings have an effect, and the topic drops a stored value once they contradict
//! it.

mod bucket;
mod defaults;
mod stored;
mod unused;
mod value;

pub(super) use bucket::decides_bucket;
pub use defaults::{broker_rows, has_default, new_topic};
pub use stored::{KafkaEdits, KafkaSettings};
pub use value::{ValueType, words};

use super::{AlterTopic, TopicConfig, TopicOptions};
use crate::batch::MAX_BATCH_BYTES;
use crate::units::FOREVER_MS;
use unused::{COMPRESSION, UNUSED};
use value::{cleanup, limit, percent, policy, positive, time, timestamp_type, timestamps};

const CLEANUP: &str = "cleanup.policy";
const DIRTY_RATIO: &str = "min.cleanable.dirty.ratio";
const MAX_LAG: &str = "max.compaction.lag.ms";
const MAX_MESSAGE: &str = "max.message.bytes";
const MIN_IN_SYNC: &str = "min.insync.replicas";
const MIN_LAG: &str = "min.compaction.lag.ms";
const RETENTION_BYTES: &str = "retention.bytes";
const RETENTION_MS: &str = "retention.ms";
const SEGMENT_BYTES: &str = "segment.bytes";
const SEGMENT_MS: &str = "segment.ms";
const TIMESTAMP_TYPE: &str = "message.timestamp.type";
const TOMBSTONES: &str = "delete.retention.ms";

/// The largest of Kafka's numbers. It stands for no limit where -1 does not.
const UNLIMITED: &str = "9223372036854775807";
/// The most bytes in all values that one topic stores.
const MAX_VALUE_BYTES: usize = 4 << 10;

/// Returns the keys that every topic shows. Each has the broker's key for its default, which is
/// empty if Kafka has none, its type, and the value in effect.
pub fn rows(config: &TopicConfig) -> [(&'static str, &'static str, ValueType, String); 15] {
    use ValueType::{Boolean, Double, Int, List, Long, Text};
    let limit = |value: u64, none: &str| match i64::try_from(value) {
        Ok(1..) => value.to_string(),
        Ok(_) | Err(_) => none.to_owned(),
    };
    let record = config.max_record_bytes.to_string();
    let bytes = limit(config.retention_bytes, "-1");
    let ms = limit(config.retention_ms, "-1");
    let size = config.segment_bytes.to_string();
    let age = limit(config.max_age_ms, UNLIMITED);
    let policy = policy(config.cleanup);
    let quorum = config.ack_quorum;
    let ratio = format!("{:?}", f64::from(config.min_dirty_percent) / 100.0);
    let min_lag = config.min_compaction_lag_ms.to_string();
    let max_lag = limit(config.max_compaction_lag_ms, UNLIMITED);
    let tombstones = config.tombstone_retention_ms.to_string();
    let local_age = bucket::local_age_text(config.local_age_ms);
    [
        (CLEANUP, "log.cleanup.policy", List, policy.to_owned()),
        (COMPRESSION, COMPRESSION, Text, "producer".to_owned()),
        (MAX_MESSAGE, "message.max.bytes", Int, record),
        (
            TIMESTAMP_TYPE,
            "log.message.timestamp.type",
            Text,
            timestamp_type(config.timestamps).to_owned(),
        ),
        (MIN_IN_SYNC, MIN_IN_SYNC, Int, quorum.to_string()),
        (RETENTION_BYTES, "log.retention.bytes", Long, bytes),
        (RETENTION_MS, "log.retention.ms", Long, ms),
        (SEGMENT_BYTES, "log.segment.bytes", Long, size),
        (SEGMENT_MS, "log.roll.ms", Long, age),
        (
            DIRTY_RATIO,
            "log.cleaner.min.cleanable.ratio",
            Double,
            ratio,
        ),
        (MIN_LAG, "log.cleaner.min.compaction.lag.ms", Long, min_lag),
        (MAX_LAG, "log.cleaner.max.compaction.lag.ms", Long, max_lag),
        (
            TOMBSTONES,
            "log.cleaner.delete.retention.ms",
            Long,
            tombstones,
        ),
        (bucket::ENABLE, "", Boolean, config.uploads().to_string()),
        (bucket::LOCAL_AGE, "log.local.retention.ms", Long, local_age),
    ]
}

/// Returns each key that a topic can store, with its type.
pub fn keys() -> std::collections::BTreeMap<&'static str, ValueType> {
    let shown = rows(&TopicConfig::default()).map(|row| (row.0, row.2));
    let unused = UNUSED.iter().map(|row| (row.0, row.1));
    unused.chain(shown).collect()
}

/// Returns whether the topic has an infinite minimum compaction lag that no Kafka client has set.
/// That lag is then the key's default, because Kafka's tools reset each key that they do not manage
/// (ADR 99).
fn keeps_history(config: &TopicConfig) -> bool {
    config.min_compaction_lag_ms == FOREVER_MS && config.kafka.get(MIN_LAG).is_none()
}

/// Returns the settings that the topic would have if a Kafka client reset all keys. `cluster` has
/// the cluster's defaults.
pub fn defaults_of(config: &TopicConfig, cluster: TopicOptions) -> TopicConfig {
    let mut defaults = new_topic(cluster, config.replicas);
    if keeps_history(config) {
        defaults.min_compaction_lag_ms = FOREVER_MS;
    }
    bucket::keep_own(config, &mut defaults, |_| true);
    defaults
}

impl KafkaEdits {
    /// Returns what these edits change in the settings that have an effect.
    ///
    /// # Errors
    /// Says which key or value is wrong. An unknown key may be reset, as in Kafka.
    fn patch(&self, replicas: u8, cluster: TopicOptions) -> Result<AlterTopic, String> {
        let mut patch = AlterTopic::default();
        let defaults = rows(&new_topic(cluster, replicas));
        for (key, value) in &self.0 {
            let default = defaults.iter().find(|row| row.0 == key).map(|row| &row.3);
            if let Some(value) = value.as_ref().or(default) {
                let set = set(&mut patch, replicas, key, value);
                set.map_err(|why| format!("cannot change {key:.100}: {why}"))?;
            }
        }
        Ok(patch)
    }

    /// Returns `config` with these edits applied and stored. A reset takes the value of `cluster`.
    ///
    /// # Errors
    /// Says which key or value is wrong, or which bound the result breaks.
    pub fn applied_to(
        &self,
        config: &TopicConfig,
        cluster: TopicOptions,
    ) -> Result<TopicConfig, String> {
        let mut new = self.patch(config.replicas, cluster)?.applied_to(config);
        if self.0.get(MIN_LAG) == Some(&None) && keeps_history(config) {
            new.min_compaction_lag_ms = FOREVER_MS;
        }
        bucket::keep_own(config, &mut new, |key| self.0.get(key) == Some(&None));
        let mut values = config.kafka.to_map();
        for (key, value) in self.0.clone() {
            match value {
                Some(value) => values.insert(key, value),
                None => values.remove(&key),
            };
        }
        new.kafka = KafkaSettings::new(values);
        new.validate_change(config).map_err(|why| why.to_string())?;
        unused::refuse_limits(config, &new)?;
        bucket::check(self, config, &new)?;
        reconcile(new)
    }
}

fn set(patch: &mut AlterTopic, replicas: u8, key: &str, value: &str) -> Result<(), String> {
    // Operators see these values on their terminals.
    if !value.bytes().all(|it| it == b' ' || it.is_ascii_graphic()) {
        return Err("give only printable ASCII characters".to_owned());
    }
    match key {
        CLEANUP => patch.cleanup = Some(cleanup(value)?),
        MAX_MESSAGE => patch.max_record_bytes = Some(positive(value)?),
        MIN_IN_SYNC => patch.ack_quorum = Some(quorum_for(value, replicas)?),
        RETENTION_BYTES => patch.retention_bytes = Some(limit(value)?),
        RETENTION_MS => patch.retention_ms = Some(limit(value)?),
        SEGMENT_BYTES => patch.segment_bytes = Some(positive(value)?),
        SEGMENT_MS => patch.max_age_ms = Some(positive::<u64>(value).and(limit(value))?),
        TIMESTAMP_TYPE => patch.timestamps = Some(timestamps(value)?),
        DIRTY_RATIO => patch.min_dirty_percent = Some(percent(value)?),
        MIN_LAG => patch.min_compaction_lag_ms = Some(time(value)?),
        MAX_LAG => patch.max_compaction_lag_ms = Some(positive::<u64>(value).and(limit(value))?),
        TOMBSTONES => patch.tombstone_retention_ms = Some(time(value)?),
        bucket::ENABLE => patch.bucket = Some(bucket::mode(value)?),
        bucket::LOCAL_AGE => patch.local_age_ms = Some(bucket::local_age(value)?),
        _ => unused::check(key, value)?,
    }
    Ok(())
}

/// Seamlog never relies on one of several replicas. Like Kafka, it asks for no more than all.
fn quorum_for(min_in_sync: &str, replicas: u8) -> Result<u8, String> {
    Ok(positive::<u32>(min_in_sync)?.max(2).min(replicas.into()) as u8)
}

/// Returns the lowest ack quorum that the stored `min.insync.replicas` allows, if there is one.
pub fn least_quorum(config: &TopicConfig) -> Option<u8> {
    quorum_for(config.kafka.get(MIN_IN_SYNC)?, config.replicas).ok()
}

/// Drops the stored values that the topic's own settings contradict.
///
/// # Errors
/// Says which stored key or value is wrong, or that they are too long.
pub fn reconcile(mut config: TopicConfig) -> Result<TopicConfig, String> {
    let mut kept = config.kafka.to_map();
    if kept.values().map(String::len).sum::<usize>() > MAX_VALUE_BYTES {
        return Err(format!(
            "the values of a topic's settings may have {MAX_VALUE_BYTES} bytes in all; shorten them"
        ));
    }
    for (key, value) in config.kafka.iter() {
        let mut patch = AlterTopic::default();
        let set = set(&mut patch, config.replicas, key, value);
        set.map_err(|why| format!("cannot store {key:.100}: {why}"))?;
        patch.ack_quorum = patch.ack_quorum.max(Some(config.ack_quorum));
        if patch.applied_to(&config) != config {
            kept.remove(key);
        }
    }
    if bucket::uploads_against_key(&config) {
        kept.remove(bucket::NO_COPIES);
    }
    config.kafka = KafkaSettings::new(kept);
    Ok(config)
}

/// Says how the effect of the stored `key` differs from that in Kafka, if it does.
pub fn remark(config: &TopicConfig, key: &str) -> Option<String> {
    let value = config.kafka.get(key)?;
    let quorum = config.ack_quorum;
    let number = value.parse::<u64>().unwrap_or_default();
    Some(match key {
        COMPRESSION if value == "producer" => return None,
        CLEANUP if config.cleanup.needs_keys() && !config.is_compacted() => {
            format!("little effect: {MIN_LAG} has no end")
        }
        DIRTY_RATIO | MIN_LAG | TOMBSTONES if !config.cleanup.needs_keys() => {
            "no effect: cleanup.policy lacks compact".to_owned()
        }
        MIN_IN_SYNC if number < quorum.into() => {
            format!("stricter: an ack needs {quorum} replicas")
        }
        MIN_IN_SYNC if number > quorum.into() => {
            format!("no effect above {quorum}: the topic has no more replicas")
        }
        MAX_MESSAGE if config.max_record_bytes as usize > MAX_BATCH_BYTES => {
            "stricter: routers refuse a batch above 8 MiB".to_owned()
        }
        RETENTION_BYTES | RETENTION_MS if !config.cleanup.applies_retention() => {
            "no effect: cleanup.policy lacks delete".to_owned()
        }
        SEGMENT_MS if config.roll_age_ms() != config.max_age_ms => {
            let age = crate::units::millis(config.roll_age_ms());
            format!("stricter: retention, compaction or the bucket rolls segments after {age}")
        }
        bucket::LOCAL_AGE if !config.uploads() => {
            format!("no effect: {} is false", bucket::ENABLE)
        }
        _ => format!("no effect: {}", unused::find(key)?.1),
    })
}

#[cfg(test)]
mod tests;
