//! Tests what Kafka's keys do to a topic, and how a topic stores them.

use super::*;
use crate::codec::{self, LEVEL_OF_0_2};

fn with(key: &str, value: &str) -> Result<TopicConfig, String> {
    KafkaEdits([(key.into(), Some(value.into()))].into()).applied_to(&TopicConfig::default())
}

#[test]
fn a_remark_says_where_the_effect_differs() {
    let said = |key, value| remark(&with(key, value).expect(key), key).unwrap_or_default();
    assert_eq!(said(MIN_IN_SYNC, "1"), "stricter: an ack needs 2 replicas");
    assert!(said(MIN_IN_SYNC, "4").starts_with("no effect above 3"));
    assert!(said(MAX_MESSAGE, "10000000").starts_with("stricter"));
    assert!(said(COMPRESSION, "lz4").starts_with("no effect"));
    for (key, value) in [
        (MIN_IN_SYNC, "2"),
        (COMPRESSION, "producer"),
        (SEGMENT_MS, "9"),
    ] {
        assert_eq!(said(key, value), "");
    }
}

#[test]
fn a_retention_of_0_keeps_nothing() {
    assert_eq!(with(RETENTION_MS, "0").map(|it| it.retention_ms), Ok(1));
}

#[test]
fn the_keys_of_compaction_have_an_effect() {
    let set = |key, value| with(key, value).expect(key);
    assert_eq!(set(DIRTY_RATIO, "0.014").min_dirty_percent, 1);
    assert_eq!(set(MIN_LAG, "9").min_compaction_lag_ms, 9);
    assert_eq!(set(MAX_LAG, UNLIMITED).max_compaction_lag_ms, 0);
    assert_eq!(set(TOMBSTONES, "0").tombstone_retention_ms, 0);
}

#[test]
fn a_refusal_gives_its_reason() {
    for (key, value, reason) in [
        ("retention", "1", "no such setting"),
        (RETENTION_MS, "-2", "-1 for no limit"),
        (SEGMENT_BYTES, "1", "must be 16KiB"),
        (COMPRESSION, "rar", "zstd"),
        (DIRTY_RATIO, "NaN", "from 0 to 1"),
        (TOMBSTONES, "-1", "0 or more"),
        ("flush.ms", "soon", "a whole number"),
        ("remote.storage.enable", "TRUE", "give false"),
        ("message.format.version", "\x1b[2J", "printable"),
        ("message.format.version", &"9".repeat(5_000), "shorten"),
    ] {
        let why = with(key, value).expect_err(key);
        assert!(why.contains(reason), "{why}");
    }
}

#[test]
fn stored_keys_survive_and_release_0_2_sees_none() {
    let config = with("flush.ms", "1").expect("valid");
    let old = codec::store(&config.at_level(LEVEL_OF_0_2));
    assert!(!String::from_utf8_lossy(&old).contains("kafka"));
    assert_eq!(codec::load(&codec::store(&config)), Ok(config));
}

#[test]
fn the_decoder_takes_all_keys_and_refuses_a_flood() {
    let decodes = |count: usize| {
        let edits = KafkaEdits((0..count).map(|it| (it.to_string(), None)).collect());
        codec::load::<KafkaEdits>(&codec::store(&edits)).is_ok()
    };
    assert!(decodes(keys().len()) && !decodes(129));
}
