//! Tests that the leader finds what the bucket lacks or refuses, and drains low disks into it.

use super::bucket::FREED_MS;
use super::fleet::{FIRST, Fleet};
use metad_core::*;
use seamlog_wire::admin::AdminChange;
use seamlog_wire::bucket::{BucketHealth, FetchedBackup, GarbageQuestion, ObjectName};
use seamlog_wire::health::HealthState;
use seamlog_wire::identity::Lineage;
use seamlog_wire::space::SpaceLevel;
use seamlog_wire::topic::{AlterDefaults, BucketMode, NewTopic, TopicConfig, TopicOptions};
use seamlog_wire::{RangeId, SegmentId, TopicId};

impl Fleet {
    fn bucket_health(&self) -> BucketHealth {
        let rig = &self.rig;
        rig.planner.bucket_health(rig.now, &rig.meta).unwrap()
    }

    /// Returns the numbers of read, bad and refused objects after a verification.
    fn verify(&mut self, read: bool) -> [u64; 3] {
        let answer = self.rig.call(AdminChange::VerifyBucket { read });
        assert!(matches!(answer, Answer::Recorded), "{answer:?}");
        self.until(120_000, |it| {
            it.bucket_health().verification.unwrap().is_finished
        });
        let health = self.bucket_health();
        let found = health.verification.unwrap();
        [
            found.read.segments,
            health.total.bad.segments,
            found.refused,
        ]
    }
}

#[test]
fn a_verification_finds_a_missing_object_and_only_a_reading_finds_a_refused_one() {
    let mut fleet = Fleet::offloaded();
    // Merges would leave fewer objects than a verification reads at once.
    fleet.rig.timing.bucket.merge_factor = 0;
    fleet.rig.new_leader();
    fleet.heal(10_000);
    fleet.write(200);
    fleet.run(3 * FREED_MS);
    let objects = fleet.bucket_health().total.uploaded.segments;
    assert!(objects > 200);
    assert_eq!(fleet.verify(true), [objects, 0, 0]);

    let second = fleet.sealed()[1].spec.id;
    fleet.fake().archived.push(second);
    fleet.lose_object(FIRST);
    assert_eq!(fleet.verify(false), [0, 1, 0]);
    assert_eq!(fleet.verify(true), [objects, 1, 1]);
}

#[test]
fn a_refused_object_without_copies_needs_an_operator_until_the_store_sends_it() {
    let mut fleet = Fleet::offloaded();
    fleet.until(FREED_MS, |it| it.copies(FIRST).is_empty());
    fleet.fake().archived.push(FIRST);
    fleet.fake().suspects.push(FIRST);
    fleet.until(60_000, |it| it.wait("objects-refused").contains("archived"));
    let found = (fleet.health().state, fleet.loss_ms());
    assert_eq!(found, (HealthState::NeedsOperator, None));
    fleet.fake().archived.clear();
    fleet.until(120_000, |it| it.health().state == HealthState::Healthy);
}

#[test]
fn low_disks_give_up_all_sealed_records_without_waiting_and_heads_then_rest() {
    let mut fleet = Fleet::with_bucket();
    fleet.set_bucket(BucketMode::On, 3_600_000);
    fleet.run(10_000);
    let sealed = Vec::from_iter(fleet.sealed().iter().map(|it| it.spec.id));
    for node in 1..=4 {
        fleet.rig.space.entry(node).or_default().disk.level = SpaceLevel::Low;
    }
    fleet.until(90_000, |it| {
        sealed.iter().all(|id| it.copies(*id).is_empty())
    });
    let count = fleet.sealed().len();
    fleet.run(120_000);
    assert_eq!(fleet.sealed().len(), count);
}

#[test]
fn an_orphans_object_goes_with_its_topic_or_on_request() {
    let mut fleet = Fleet::offloaded();
    let (name, mut restored) = fleet.fake().backups.last().unwrap().clone();
    let newest = name;
    let backup = Default::default();
    let fetched = FetchedBackup {
        name,
        newest,
        backup,
    };
    let segment = SegmentId(restored.next_segment().0 + 5);
    let lineage = Lineage { number: 1, tag: 9 };
    // An earlier request must not give up the orphans of this restore.
    restored.apply(&Command::Bucket(BucketStep::DeleteOrphans));
    let has_no_object =
        |id: &SegmentId| restored.segment(*id).is_some_and(|it| it.object.is_none());
    let head = (1..).map(SegmentId).find(has_no_object).unwrap();
    let version = restored.segment(head).unwrap().holders_version;
    restored.bootstrap_from_bucket(lineage, &fetched).unwrap();
    assert!(restored.segment(head).unwrap().holders_version > version);
    let of_topic = ObjectName {
        segment,
        ..ObjectName::of(&fleet.rig.view(1)).unwrap()
    };
    // The old cluster has created this one's topic after the backup.
    let of_lost_topic = ObjectName {
        range: RangeId(77),
        ..of_topic
    };
    // Regression: this object passed for an outdated upload of the restored range's head.
    let of_head = ObjectName {
        segment: head,
        version,
        ..of_topic
    };
    let question = GarbageQuestion {
        names: vec![of_head, of_topic, of_lost_topic],
        ..GarbageQuestion::default()
    };
    for (command, garbage) in [
        (Command::Bucket(BucketStep::Adopt { starts_anew: false }), 0),
        (Command::DeleteTopic { topic: TopicId(1) }, 2),
        (Command::Bucket(BucketStep::DeleteOrphans), 3),
    ] {
        restored.apply(&command);
        let answer = restored.find_garbage(&question);
        assert_eq!(answer.garbage, question.names[..garbage]);
        assert_eq!(answer.orphans.count, 3 - garbage as u64);
    }
}

#[test]
fn new_topics_use_the_bucket_by_default_only_if_the_cluster_has_one() {
    for has_bucket in [false, true] {
        let mut fleet = if has_bucket {
            Fleet::with_bucket()
        } else {
            Fleet::upgraded()
        };
        let set = TopicOptions::of_new_cluster();
        let reset = Default::default();
        fleet
            .rig
            .call(AdminChange::AlterTopicDefaults(AlterDefaults {
                set,
                reset,
            }));
        let without = TopicOptions {
            bucket: Some(BucketMode::Off),
            ..TopicOptions::default()
        };
        for (name, new, uploads) in [
            ("open", TopicOptions::default().into(), has_bucket),
            (
                "kafka",
                NewTopic::of_kafka(TopicConfig::default()),
                has_bucket,
            ),
            ("off", without.into(), false),
            ("whole", TopicConfig::default().into(), false),
        ] {
            fleet.rig.call(AdminChange::create_topic(name, new));
            let topic = fleet.rig.meta.topic_named(name).unwrap();
            assert_eq!(topic.config.uploads(), uploads, "{name}");
        }
        assert!(!fleet.rig.meta.topic_named("t").unwrap().config.uploads());
    }
}
