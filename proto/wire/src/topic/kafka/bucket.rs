//! Kafka's keys for tiered storage, which stand for the settings `bucket` and `local-age`.
//!
//! Kafka's tools reset each key that they do not manage (ADR 99). That must neither end a topic's
//! uploads nor move its records, so a reset undoes only what a Kafka client has set.

use super::{KafkaEdits, ValueType};
use crate::topic::{BucketMode, TopicConfig};
use crate::units::FOREVER_MS;

pub const ENABLE: &str = "remote.storage.enable";
pub const LOCAL_AGE: &str = "local.retention.ms";
pub const NO_COPIES: &str = "remote.log.copy.disable";
pub const MAY_DISABLE: &str = "remote.log.delete.on.disable";

fn is_true(value: &str) -> bool {
    value.eq_ignore_ascii_case("true")
}

pub fn mode(value: &str) -> Result<BucketMode, String> {
    ValueType::Boolean.check(value)?;
    Ok(if is_true(value) {
        BucketMode::On
    } else {
        BucketMode::Off
    })
}

/// Parses `local-age`: how long the nodes keep a sealed segment of a topic with a bucket. Kafka's
/// -1 means no limit, and its -2 as long as the topic's retention.
pub fn local_age(value: &str) -> Result<u64, String> {
    match value.parse::<i64>() {
        Ok(-2 | -1) => Ok(FOREVER_MS),
        Ok(ms @ 0..) => Ok(ms.unsigned_abs()),
        Ok(_) | Err(_) => Err(format!(
            "give a number, or -2 to keep all records on the nodes too, not {value:.30}"
        )),
    }
}

pub fn local_age_text(ms: u64) -> String {
    match ms {
        FOREVER_MS.. => "-2".to_owned(),
        ms => ms.to_string(),
    }
}

/// Gives `new` the value of `old` for each key that no Kafka client has set and that `is_reset`.
pub fn keep_own(old: &TopicConfig, new: &mut TopicConfig, is_reset: impl Fn(&str) -> bool) {
    let stays = |key| is_reset(key) && old.kafka.get(key).is_none();
    if stays(ENABLE) {
        new.bucket = old.bucket;
    }
    if stays(LOCAL_AGE) {
        new.local_age_ms = old.local_age_ms;
    }
}

/// Returns whether the topic uploads although a stored key forbids it.
pub fn uploads_against_key(config: &TopicConfig) -> bool {
    config.uploads() && config.kafka.get(NO_COPIES).is_some_and(is_true)
}

/// Refuses `edits`, which turn `old` into `new`, if the topic would upload against
/// `remote.log.copy.disable`, or if a mere reset would end its uploads.
pub fn check(edits: &KafkaEdits, old: &TopicConfig, new: &TopicConfig) -> Result<(), String> {
    if uploads_against_key(new) {
        return Err(format!(
            "a topic with a bucket always uploads: set {NO_COPIES} to false, or set {ENABLE} to \
             false, which brings its records back to the nodes"
        ));
    }
    let is_meant =
        edits.0.get(ENABLE) != Some(&None) || new.kafka.get(MAY_DISABLE).is_some_and(is_true);
    if old.uploads() && !new.uploads() && !is_meant {
        return Err(format!(
            "this change would reset {ENABLE}: set it to true to keep the bucket, or to false to \
             bring the records back to the nodes"
        ));
    }
    Ok(())
}

/// Returns whether a Kafka client has said if the topic uses the bucket.
pub fn decides_bucket(config: &TopicConfig) -> bool {
    config.kafka.get(ENABLE).is_some() || config.kafka.get(NO_COPIES).is_some_and(is_true)
}
