//! Tests what Kafka's keys do to a topic, and how a topic stores them.

use super::bucket::{ENABLE, LOCAL_AGE, MAY_DISABLE, NO_COPIES};
use super::*;
use crate::codec::{self, LEVEL_OF_0_2};
use crate::topic::BucketMode;

fn edited(config: &TopicConfig, edits: &[(&str, Option<&str>)]) -> Result<TopicConfig, String> {
    let edits = edits.iter().map(|it| (it.0.into(), it.1.map(Into::into)));
    KafkaEdits(edits.collect()).applied_to(config, Default::default())
}

fn with(key: &str, value: &str) -> Result<TopicConfig, String> {
    KafkaEdits([(key.into(), Some(value.into()))].into())
        .applied_to(&TopicConfig::default(), Default::default())
}

#[test]
fn a_remark_says_where_the_effect_differs() {
    let said = |key, value| remark(&with(key, value).expect(key), key).unwrap_or_default();
    assert_eq!(said(MIN_IN_SYNC, "1"), "stricter: an ack needs 2 replicas");
    assert!(said(MIN_IN_SYNC, "4").starts_with("no effect above 3"));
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
fn the_keys_of_tiered_storage_set_the_bucket() {
    let on = with(ENABLE, "TRUE").expect("valid");
    assert!(on.offloads());
    for (value, ms) in [("0", 0), ("9", 9), ("-1", FOREVER_MS), ("-2", FOREVER_MS)] {
        let config = edited(&on, &[(LOCAL_AGE, Some(value))]).expect("valid");
        assert_eq!(config.local_age_ms, ms);
        assert_eq!(config.kafka.get(LOCAL_AGE), Some(value));
        assert_eq!(remark(&config, LOCAL_AGE), None);
        assert_eq!(edited(&config, &[(LOCAL_AGE, None)]).as_ref(), Ok(&on));
    }
    assert!(remark(&with(LOCAL_AGE, "9").expect("valid"), LOCAL_AGE).is_some());
}

#[test]
fn a_reset_alone_never_switches_the_bucket_off() {
    let of_operator = TopicConfig {
        bucket: BucketMode::On,
        local_age_ms: FOREVER_MS,
        ..TopicConfig::default()
    };
    let reset = edited(&of_operator, &[(ENABLE, None), (LOCAL_AGE, None)]);
    assert_eq!(reset.as_ref(), Ok(&of_operator));
    assert_eq!(defaults_of(&of_operator, Default::default()), of_operator);

    let on = with(ENABLE, "true").expect("valid");
    let why = edited(&on, &[(ENABLE, None)]).expect_err("refused");
    assert!(why.contains("would reset"), "{why}");
    let is_off = |config, edits| !edited(config, edits).expect("valid").uploads();
    assert!(is_off(&on, &[(ENABLE, None), (MAY_DISABLE, Some("true"))]));
    assert!(is_off(&on, &[(ENABLE, Some("false"))]));
    assert!(is_off(&of_operator, &[(ENABLE, Some("false"))]));
}

#[test]
fn no_topic_uploads_while_a_key_says_that_it_does_not() {
    let on = with(ENABLE, "true");
    let no_copies = with(NO_COPIES, "true").expect("valid");
    assert!(edited(&on.expect("valid"), &[(NO_COPIES, Some("true"))]).is_err());
    assert!(edited(&no_copies, &[(ENABLE, Some("true"))]).is_err());
    let of_operator = TopicConfig {
        bucket: BucketMode::On,
        ..no_copies
    };
    assert!(reconcile(of_operator).expect("valid").kafka.is_empty());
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
        (ENABLE, "on", "true or false"),
        (LOCAL_AGE, "-3", "or -2"),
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

#[test]
fn a_limit_that_nobody_would_keep_is_refused_unless_the_topic_has_it_already() {
    for (key, value, remedy) in [
        ("max.message.bytes", "20971520", "8 MiB"),
        ("local.retention.bytes", "1000", "local.retention.ms"),
        ("max.decompressed.message.bytes", "1000", "routers"),
    ] {
        let edits = KafkaEdits([(key.into(), Some(value.into()))].into());
        let mut old = TopicConfig::default();
        let none = TopicOptions::default();
        assert!(
            edits
                .applied_to(&old, none)
                .expect_err(key)
                .contains(remedy)
        );
        old = edits.patch(3, none).expect(key).applied_to(&old);
        old.kafka = KafkaSettings::new([(key.into(), value.into())].into());
        assert_eq!(edits.applied_to(&old, none).as_ref(), Ok(&old));
        assert!(remark(&old, key).is_some());
    }
}
