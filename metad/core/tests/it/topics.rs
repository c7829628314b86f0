//! Tests added ranges, and the other changes of a topic.

use crate::common::*;
use crate::rig::Rig;
use metad_core::{Answer, Command, FormatLevel, Meta, Refusal};
use seamlog_wire::admin::AdminChange;
use seamlog_wire::meta::MetaItem;
use seamlog_wire::topic::kafka::KafkaEdits;
use seamlog_wire::topic::{AlterDefaults, AlterTopic, Cleanup, TopicConfig};
use seamlog_wire::{Offset, RangeId, TopicId};

pub fn set_cleanup(cleanup: Cleanup) -> AdminChange {
    let name = "t".into();
    let cleanup = Some(cleanup);
    let patch = AlterTopic {
        cleanup,
        ..AlterTopic::default()
    };
    AdminChange::AlterTopic { name, patch }
}

pub fn delete_before(offset: u64) -> AdminChange {
    let name = "t".into();
    let id = TopicId(1);
    let starts = vec![(0, Offset(offset))];
    AdminChange::DeleteRecords { name, id, starts }
}

#[test]
fn the_planner_accepts_each_kind_of_change() {
    let create = |name: String, config: TopicConfig| AdminChange::create_topic(name, config);
    let changes = [
        create("n".repeat(249), TopicConfig::default()),
        create("u".into(), config_with(|it| it.max_record_bytes = 9)),
        set_cleanup(Cleanup::Compact),
        AdminChange::AddRanges {
            name: "t".into(),
            total: 3,
        },
        delete_before(1),
    ];
    let mut rig = Rig::with_topic(5);
    for change in changes {
        let answer = rig.call(change);
        assert!(
            matches!(answer, Answer::Topic(_) | Answer::Recorded),
            "{answer:?}"
        );
    }
}

#[test]
fn added_ranges_follow_the_old_ones_and_a_repetition_adds_none() {
    let add = |expected, count| Command::AddRanges {
        topic: TopicId(1),
        expected,
        placements: vec![node_ids(&[3, 4, 5]); count],
    };
    let mut meta = one_range();
    meta.accepts(create(2, "u", &TopicConfig::default(), &[&[1, 2, 3]]));
    meta.accepts_twice(add(1, 2));
    let topic = meta.topic_named("t").unwrap();
    assert_eq!(topic.ranges, [1, 3, 4].map(RangeId));
    assert_eq!(topic.config.ranges, 3);
    assert_eq!(meta.range(RangeId(4)).unwrap().index, 2);
    assert_refused!(meta, add(1, 1), Refusal::StaleConfig(_));
    assert_refused!(meta, add(3, 1022), Refusal::BadConfig(_));
}

fn set_key(key: &str, value: &str) -> AdminChange {
    let name = "t".into();
    let edits = KafkaEdits([(key.into(), Some(value.into()))].into());
    AdminChange::AlterKafkaSettings { name, edits }
}

#[test]
fn a_stored_key_stays_until_a_setting_contradicts_it() {
    let mut rig = Rig::with_topic(5);
    rig.call(set_key("min.insync.replicas", "3"));
    rig.call(set_key("cleanup.policy", "delete,compact"));
    for (replicas, quorum) in [(1, 1), (3, 3), (2, 2), (5, 3)] {
        let patch = AlterTopic {
            replicas: Some(replicas),
            ..AlterTopic::default()
        };
        rig.call(AdminChange::AlterTopic {
            name: "t".into(),
            patch,
        });
        let config = rig.meta.topic_named("t").unwrap().config;
        assert_eq!((config.replicas, config.ack_quorum), (replicas, quorum));
        assert_eq!(config.kafka.iter().count(), 2);
    }
    rig.call(set_cleanup(Cleanup::Delete));
    let stored = rig.meta.topic_named("t").unwrap().config.kafka;
    assert_eq!(
        Vec::from_iter(stored.iter()),
        [("min.insync.replicas", "3")]
    );
    assert!(!String::from_utf8_lossy(&rig.meta.snapshot()).contains("cleanup.policy"));
    rig.prepare_successor(1);
    assert!(
        rig.segments()
            .iter()
            .all(|it| it.spec.config.kafka.is_empty())
    );
}

#[test]
fn a_late_deletion_spares_a_newer_topic_of_that_name() {
    let mut rig = Rig::with_topic(3);
    let old = rig.meta.topic_named("t").unwrap();
    let delete = AdminChange::DeleteTopic {
        name: old.name,
        id: Some(old.id),
    };
    rig.call(delete.clone());
    assert!(rig.meta.topic_named("t").is_none());
    rig.create("t", old.config);
    rig.call(delete);
    assert!(rig.meta.topic_named("t").is_some());
}

#[test]
fn defaults_wait_for_the_upgrade_which_sets_none() {
    let mut change = AlterDefaults::default();
    change.set.retention_ms = Some(7);
    let mut rig = Rig::with_topic(3);
    let request = AdminChange::AlterTopicDefaults(change.clone());
    assert!(format!("{:?}", rig.call(request.clone())).contains("finish-upgrade"));
    let number = seamlog_wire::codec::LEVEL_OF_0_4;
    let release = "0.4.0".into();
    rig.commit(None, Command::RaiseLevel(FormatLevel { number, release }));
    assert_eq!(rig.meta.topic_defaults(), Default::default());
    rig.call(request);
    let restored = Meta::restore(&rig.meta.snapshot()).unwrap();
    assert!(
        restored
            .all_items()
            .contains(&MetaItem::TopicDefaults(change.set))
    );
    assert_eq!(restored.topic_named("t").unwrap().config.retention_ms, 0);
}
