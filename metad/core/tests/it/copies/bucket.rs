//! Tests what the leader does with a bucket: uploads, offloads, bad objects, and a restore.

use super::fake_bucket::FakeBucket;
use super::fleet::{AWAY_MS, FIRST, Fleet, SPARE_MS};
use metad_core::*;
use seamlog_wire::SegmentId;
use seamlog_wire::admin::AdminChange;
use seamlog_wire::bucket::{FetchedBackup, GarbageQuestion, ObjectName};
use seamlog_wire::codec::LEVEL_OF_0_4;
use seamlog_wire::health::HealthState;
use seamlog_wire::identity::Lineage;
use seamlog_wire::meta::SegmentState;
use seamlog_wire::space::SpaceLevel;
use seamlog_wire::topic::{AlterTopic, BucketMode, TopicConfig};
use seamlog_wire::units::FOREVER_MS;
use std::assert_matches;
use std::collections::BTreeSet;

const LOCAL_AGE_MS: u64 = 30_000;
/// A backup, a spare's wait and the readings all fit into this time.
pub const FREED_MS: u64 = 60_000 + SPARE_MS + 5_000;

impl Fleet {
    /// Starts four nodes at format level 5, and seals five segments.
    pub fn upgraded() -> Fleet {
        let mut fleet = Fleet::new(4, 3, 5);
        let number = LEVEL_OF_0_4;
        let release = "0.4.0".to_owned();
        fleet
            .rig
            .commit(None, Command::RaiseLevel(FormatLevel { number, release }));
        fleet.rig.commit(None, Command::BeginTerm { tag: 7 });
        fleet
    }

    /// Like [`Fleet::upgraded`], and waits for the first backup in the nodes' bucket.
    pub fn with_bucket() -> Fleet {
        let mut fleet = Fleet::upgraded();
        fleet.bucket = Some(FakeBucket::default());
        fleet.until(5_000, |it| !it.rig.meta.kept_backups().is_empty());
        fleet
    }

    /// Like [`Fleet::with_bucket`], and waits until the first segment has no holders.
    pub fn offloaded() -> Fleet {
        let mut fleet = Fleet::with_bucket();
        fleet.set_bucket(BucketMode::On, LOCAL_AGE_MS);
        fleet.until(LOCAL_AGE_MS + 5_000, |it| it.rig.view(1).holders.is_empty());
        fleet
    }

    pub fn set_bucket(&mut self, mode: BucketMode, local_age_ms: u64) -> Answer {
        let patch = AlterTopic {
            bucket: Some(mode),
            local_age_ms: Some(local_age_ms),
            ..AlterTopic::default()
        };
        let name = "t".into();
        self.rig.call(AdminChange::AlterTopic { name, patch })
    }

    pub fn fake(&mut self) -> &mut FakeBucket {
        self.bucket.as_mut().unwrap()
    }

    pub fn lose_object(&mut self, id: SegmentId) {
        self.fake().objects.retain(|name, _| name.segment != id);
    }

    /// Returns the text of the wait with this code, or nothing.
    pub fn wait(&self, code: &str) -> String {
        let waits = self.rig.planner.waits(self.rig.now, &self.rig.meta);
        let found = waits.into_iter().find(|wait| wait.code == code);
        found.map(|wait| wait.why).unwrap_or_default()
    }

    /// Asks until the leader has fresh listings.
    fn adopt(&mut self, force: bool) -> Result<(), String> {
        for _ in 0..10 {
            match self.rig.call(AdminChange::AdoptBucket { force }) {
                Answer::Failed(error) if error.retryable => self.run(500),
                Answer::Failed(error) => return Err(error.detail),
                _ => return Ok(()),
            }
        }
        panic!("the nodes never list the bucket");
    }

    pub fn loss_ms(&self) -> Option<u64> {
        let health = self.rig.planner.bucket_health(self.rig.now, &self.rig.meta);
        health?.loss_ms()
    }
}

#[test]
fn a_topic_gets_no_bucket_that_no_node_has() {
    let mut plain = Fleet::upgraded();
    let answer = format!("{:?}", plain.set_bucket(BucketMode::On, 0));
    assert!(answer.contains("no running node has a bucket"), "{answer}");
}

/// Regression: just after a start, metad refused a topic because no node had reported a bucket.
#[test]
fn the_leader_waits_for_nodes_that_have_not_reported_their_bucket_yet() {
    let mut fleet = Fleet::upgraded();
    fleet.bucket = Some(FakeBucket::default());
    for node in 1..=4 {
        fleet.disk(node).is_unmarked = true;
        fleet.rig.break_session(node);
    }
    fleet.run(3_000);
    let adoption = fleet.rig.call(AdminChange::AdoptBucket { force: false });
    for answer in [fleet.set_bucket(BucketMode::On, 0), adoption] {
        let asks_for_retry = matches!(&answer, Answer::Failed(error) if error.retryable);
        assert!(asks_for_retry, "{answer:?}");
    }
    let rig = &fleet.rig;
    let unknown = HealthState::Unknown;
    let state = rig.planner.copy_health(rig.now, &rig.meta, None).state;
    assert_eq!(state, unknown);

    fleet.disk(1).is_unmarked = false;
    fleet.run(500);
    let answer = fleet.set_bucket(BucketMode::On, 0);
    assert!(!matches!(answer, Answer::Failed(_)), "{answer:?}");
    assert_eq!(
        fleet.wait("bucket-failing") + &fleet.wait("bucket-behind"),
        ""
    );
}

#[test]
fn a_node_that_never_reports_its_bucket_hides_the_health_only_for_a_while() {
    let mut fleet = Fleet::upgraded();
    fleet.disk(1).is_unmarked = true;
    fleet.rig.break_session(1);
    fleet.run(RepairSettings::default().inventory_wait_ms + 3_000);
    let rig = &fleet.rig;
    let health = rig.planner.copy_health(rig.now, &rig.meta, None);
    assert_eq!(health.state, HealthState::Healthy);
}

#[test]
fn old_segments_leave_the_disks_and_the_last_filled_one_stays() {
    let mut fleet = Fleet::with_bucket();
    fleet.set_bucket(BucketMode::On, LOCAL_AGE_MS);
    fleet.until(8_000, |it| {
        it.sealed().iter().all(|view| it.has_object(view.spec.id))
    });
    assert!(fleet.sealed().iter().all(|view| view.holders.len() == 3));
    fleet.until(LOCAL_AGE_MS, |it| it.rig.view(1).holders.is_empty());
    fleet.run(SPARE_MS - 1_000);
    assert_eq!(fleet.copies(FIRST).len(), 3, "an offload deletes nothing");
    fleet.run(FREED_MS);
    let sealed = fleet.sealed();
    let (last, older) = sealed.split_last().unwrap();
    assert!(
        older
            .iter()
            .all(|view| fleet.copies(view.spec.id).is_empty())
    );
    assert_eq!(fleet.copies(last.spec.id).len(), 3);
    assert_eq!(fleet.health().state, HealthState::Healthy);

    fleet.write(1);
    fleet.until(FREED_MS, |it| it.copies(last.spec.id).is_empty());
}

/// Regression: each roll was followed by an upload and a read-back at full speed.
#[test]
fn a_transfer_is_routine_only_if_nobody_waits_for_it() {
    let uploads = |fleet: &mut Fleet| {
        fleet.run(10_000);
        BTreeSet::from_iter(std::mem::take(&mut fleet.fake().transfers))
    };
    let mut fleet = Fleet::with_bucket();
    fleet.run(60_000);
    fleet.set_bucket(BucketMode::On, 3_600_000);
    assert!(uploads(&mut fleet).contains(&false), "a backlog");

    fleet.write(1);
    assert_eq!(uploads(&mut fleet), [true].into(), "a full segment");

    let name = "t".into();
    let range_index = None;
    fleet
        .rig
        .admin(AdminChange::RollTopic { name, range_index });
    fleet.write(1);
    assert_eq!(uploads(&mut fleet), [false].into(), "a flush");

    fleet.write(1);
    fleet.rig.space.entry(1).or_default().disk.level = SpaceLevel::Low;
    assert_eq!(uploads(&mut fleet), [false].into(), "a low disk");
}

/// Regression: the leader ordered no audit while read-backs waited, so the nodes deleted no copy.
#[test]
fn copies_leave_the_disks_during_a_backlog_of_uploads() {
    let mut fleet = Fleet::with_bucket();
    fleet.write(100);
    fleet.fake().steps_per_reading = Some(80);
    fleet.set_bucket(BucketMode::On, 0);
    fleet.until(2 * FREED_MS, |it| it.copies(FIRST).is_empty());
    let sealed = fleet.sealed();
    let waiting = sealed.iter().filter(|view| view.object.is_none());
    assert!(waiting.count() > 20);
}

#[test]
fn an_object_that_is_lost_before_its_copies_go_is_uploaded_again() {
    let mut fleet = Fleet::offloaded();
    let old = ObjectName::of(&fleet.rig.view(1)).unwrap();
    fleet.lose_object(FIRST);
    fleet.until(FREED_MS, |it| {
        assert_eq!(it.copies(FIRST).len(), 3);
        it.has_object(FIRST)
    });
    assert!(fleet.rig.meta.is_garbage(&old));
    fleet.until(2 * FREED_MS, |it| it.copies(FIRST).is_empty());
}

#[test]
fn a_lost_object_without_copies_is_unreadable_until_it_is_put_back() {
    let mut fleet = Fleet::offloaded();
    fleet.until(FREED_MS, |it| it.copies(FIRST).is_empty());
    let objects = fleet.fake().objects.clone();
    fleet.lose_object(FIRST);
    let question = GarbageQuestion {
        names: fleet.fake().objects.keys().copied().collect(),
        covers: SegmentId(0)..SegmentId(u64::MAX),
        listed_at: u64::MAX,
    };
    fleet.fake().suspects = fleet.rig.meta.find_garbage(&question).unlisted;
    fleet.until(5_000, |it| it.health().unreadable == 1);
    assert!(fleet.wait("objects-damaged").contains("1 object"));
    assert_eq!(fleet.loss_ms(), None);
    fleet.until(5_000, |it| !it.rig.view(1).holders.is_empty());
    fleet.run(1_000);
    let nodes = fleet
        .rig
        .planner
        .node_copies(fleet.rig.now, &fleet.rig.meta);
    assert!(nodes.values().all(|it| it.to_repair == 0), "{nodes:?}");
    fleet.fake().objects = objects;
    fleet.heal(70_000);
    fleet.until(10_000, |it| it.loss_ms().is_some());
    assert_eq!(fleet.wait("objects-damaged"), "");
}

#[test]
fn a_bucket_that_loses_puts_gets_no_commit() {
    let mut fleet = Fleet::with_bucket();
    fleet.fake().loses_puts = true;
    fleet.set_bucket(BucketMode::On, 0);
    fleet.run(20_000);
    assert!(fleet.sealed().iter().all(|view| view.object.is_none()));
    assert!(fleet.wait("bucket-behind").contains("it is missing"));
    assert_eq!(fleet.loss_ms(), None);
}

#[test]
fn a_bucket_that_is_away_holds_up_no_repair_and_loses_no_holder() {
    let mut fleet = Fleet::with_bucket();
    fleet.set_bucket(BucketMode::On, 100_000);
    fleet.until(8_000, |it| it.has_object(FIRST));
    fleet.fake().is_away = true;
    fleet.run(150_000);
    let why = fleet.wait("bucket-failing");
    assert!(
        why.contains("s3://fake") && why.contains("connection refused"),
        "{why}"
    );
    fleet.rig.kill(1);
    fleet.heal(AWAY_MS + 20_000);
    assert!(fleet.sealed().iter().all(|view| view.holders.len() == 3));
    fleet.fake().is_away = false;
    fleet.until(20_000, |it| it.rig.view(1).holders.is_empty());
}

#[test]
fn an_archived_object_keeps_its_copies_and_holds_up_no_other() {
    let mut fleet = Fleet::offloaded();
    fleet.fake().archived.push(FIRST);
    fleet.run(FREED_MS);
    assert!(fleet.wait("bucket-behind").contains("it is archived"));
    assert_eq!(fleet.wait("bucket-failing"), "");
    let last = fleet.sealed().pop().unwrap().spec.id;
    fleet.write(1);
    fleet.until(FREED_MS, |it| it.copies(last).is_empty());
    assert_eq!(fleet.copies(FIRST).len(), 3);
}

#[test]
fn downloads_that_hang_leave_room_for_repairs_and_keep_no_node_filling() {
    let mut fleet = Fleet::offloaded();
    fleet.write(20);
    let is_freed = |it: &Fleet| (1..=4).all(|node| it.held_by(node) <= 1);
    fleet.until(FREED_MS, is_freed);
    fleet.run(FREED_MS);
    (1..=4).for_each(|node| fleet.disk(node).repairs_hang = true);
    fleet.set_bucket(BucketMode::Off, 0);
    fleet.run(5_000);
    for node in 1..=4 {
        assert!((1..=8).contains(&fleet.disk(node).repairs.len()) && !fleet.is_filling(node));
    }
    let last = fleet.sealed().pop().unwrap();
    let node = last.holders[0].0;
    fleet.disk(node).copies.remove(&last.spec.id);
    fleet.run(1_000);
    assert!(
        fleet
            .disk(node)
            .repairs
            .iter()
            .any(|it| it.segment == last.spec.id)
    );
}

#[test]
fn a_misnamed_bucket_condemns_nothing_and_takes_no_upload() {
    let mut fleet = Fleet::offloaded();
    let right = fleet.fake();
    let objects = std::mem::take(&mut right.objects);
    let backups = std::mem::take(&mut right.backups);
    fleet.run(61_000);
    fleet.fake().suspects.push(FIRST);
    fleet.write(2);
    fleet.run(FREED_MS);
    assert!(
        fleet
            .wait("bucket-failing")
            .contains("lacks the cluster's newest backup")
    );
    assert!(fleet.fake().objects.is_empty() && fleet.fake().backups.is_empty());
    assert!(!fleet.rig.view(1).object.unwrap().is_bad);
    assert!(fleet.adopt(false).unwrap_err().contains("--force"));

    (fleet.fake().objects, fleet.fake().backups) = (objects, backups);
    fleet.until(30_000, |it| {
        it.sealed().iter().all(|view| it.has_object(view.spec.id))
    });
}

#[test]
fn a_bucket_that_is_gone_for_good_is_filled_again_from_the_copies() {
    let mut fleet = Fleet::with_bucket();
    fleet.set_bucket(BucketMode::On, FOREVER_MS);
    fleet.until(8_000, |it| it.has_object(FIRST));
    fleet.bucket = Some(FakeBucket::default());
    fleet.run(3_000);
    assert_eq!(fleet.adopt(true), Ok(()));
    fleet.fake().suspects.push(FIRST);
    fleet.until(20_000, |it| {
        it.has_object(FIRST) && it.rig.meta.kept_backups().len() == 1
    });
}

#[test]
fn without_the_bucket_a_topic_comes_home_if_it_fits() {
    let mut fleet = Fleet::offloaded();
    fleet.until(FREED_MS, |it| it.copies(FIRST).is_empty());
    (1..=4).for_each(|node| fleet.disk(node).bytes = Some(u64::MAX));
    fleet.run(500);
    let answer = format!("{:?}", fleet.set_bucket(BucketMode::Off, 0));
    assert!(answer.contains("the nodes have room for"), "{answer}");

    (1..=4).for_each(|node| fleet.disk(node).bytes = None);
    fleet.run(500);
    assert_matches!(fleet.set_bucket(BucketMode::Off, 0), Answer::Topic(_));
    fleet.until(30_000, |it| {
        it.sealed().iter().all(|view| view.object.is_none())
    });
    assert!(
        fleet
            .sealed()
            .iter()
            .all(|view| fleet.copies(view.spec.id).len() == 3)
    );
    let names = Vec::from_iter(fleet.fake().objects.keys().copied());
    assert!(names.iter().all(|name| fleet.rig.meta.is_garbage(name)));
}

#[test]
fn the_nodes_may_give_up_a_bucket_that_no_topic_needs() {
    let mut fleet = Fleet::with_bucket();
    fleet.set_bucket(BucketMode::On, LOCAL_AGE_MS);
    fleet.until(8_000, |it| it.has_object(FIRST));
    fleet.bucket = None;
    (1..=4).for_each(|node| fleet.rig.break_session(node));
    fleet.run(5_000);
    assert!(fleet.wait("bucket-failing").contains("set bucket.url"));

    fleet.set_bucket(BucketMode::Off, 0);
    fleet.until(30_000, |it| it.wait("bucket-failing").is_empty());
    let answer = format!("{:?}", fleet.set_bucket(BucketMode::On, 0));
    assert!(answer.contains("no running node has a bucket"), "{answer}");
}

#[test]
fn the_logs_of_groups_follow_the_topics_into_the_bucket() {
    let mut fleet = Fleet::with_bucket();
    fleet.rig.create("seam.group.old", TopicConfig::default());
    fleet.set_bucket(BucketMode::On, 0);
    fleet.rig.create("seam.group.new", TopicConfig::default());
    fleet.rig.create("seam.txn", TopicConfig::default());
    let modes = |fleet: &Fleet| {
        let config = |name| fleet.rig.meta.topic_named(name).unwrap().config;
        ["seam.group.old", "seam.group.new", "seam.txn"].map(|name| {
            assert!(!config(name).offloads());
            config(name).uploads()
        })
    };
    fleet.until(3_000, |it| modes(it) == [true, true, false]);
    fleet.set_bucket(BucketMode::Off, 0);
    fleet.until(3_000, |it| modes(it) == [false; 3]);
}

#[test]
fn a_restore_keeps_the_uploaded_front_and_the_old_cluster_yields_to_its_backup() {
    let mut fleet = Fleet::offloaded();
    let uploaded = fleet.sealed();
    fleet.fake().loses_puts = true;
    fleet.write(3);
    fleet.run(61_000);
    let lost = fleet.sealed().split_off(uploaded.len());
    let (name, mut meta) = fleet.fake().backups.last().unwrap().clone();
    let newest = name;
    let backup = Default::default();
    let lineage = Lineage { number: 1, tag: 9 };
    let restored = meta.bootstrap_from_bucket(
        lineage,
        &FetchedBackup {
            name,
            newest,
            backup,
        },
    );
    assert_eq!(restored.unwrap().topics, ["t"]);

    let chain = Vec::from_iter(
        meta.chain(uploaded[0].spec.range)
            .filter_map(|id| meta.segment(id)),
    );
    let (head, front) = chain.split_last().unwrap();
    assert!(
        front
            .iter()
            .map(|it| &it.object)
            .eq(uploaded.iter().map(|it| &it.object))
    );
    assert!(front.iter().all(|view| view.holders.is_empty()));
    assert_eq!(
        head.state,
        SegmentState::Open {
            start: lost[0].start().unwrap()
        }
    );
    assert!(lost[1..].iter().all(|view| meta.is_orphan(view.spec.id)));
    assert!(meta.nodes().all(|node| node.addr.is_empty()));
    assert_eq!(Meta::restore(&meta.snapshot()).unwrap(), meta);

    let mut rival = name;
    (rival.lineage, rival.version) = (lineage, meta.version());
    fleet.fake().backups.push((rival, meta));
    fleet.until(61_000, |it| {
        it.wait("bucket-superseded").contains("lineage 1")
    });
    assert_eq!(fleet.health().state, HealthState::NeedsOperator);
    fleet.fake().loses_puts = false;
    fleet.run(1_000);
    let counts = |fleet: &mut Fleet| (fleet.fake().objects.len(), fleet.fake().backups.len());
    let before = counts(&mut fleet);
    fleet.run(2 * FREED_MS);
    assert_eq!(counts(&mut fleet), before);
    assert!(
        fleet
            .adopt(true)
            .unwrap_err()
            .contains("delete backups/cluster-")
    );
}

#[test]
fn a_restore_claims_no_time_for_a_reused_backup_or_a_stuck_head() {
    const HOUR_MS: u64 = 3_600_000;
    let mut fleet = Fleet::offloaded();
    fleet.write(2);
    fleet.until(8_000, |it| {
        it.sealed().iter().all(|view| it.has_object(view.spec.id))
    });
    let mut name = fleet.fake().backups.last().unwrap().0;
    name.unix_ms += 24 * HOUR_MS;
    let loss_ms = |fleet: &Fleet, backup_bytes: usize| {
        let fetched = FetchedBackup {
            name,
            newest: name,
            backup: vec![0; backup_bytes].into(),
        };
        let mut meta = fleet.rig.meta.clone();
        let lineage = Lineage { number: 1, tag: 9 };
        let restored = meta.bootstrap_from_bucket(lineage, &fetched).unwrap();
        name.unix_ms - restored.point.unix_ms
    };
    assert_eq!(loss_ms(&fleet, 0), HOUR_MS);
    assert_eq!(loss_ms(&fleet, 640 << 10), HOUR_MS + 10_000);

    let primary = fleet.rig.primary(fleet.rig.head().unwrap().0);
    fleet.rig.kill(primary);
    fleet
        .rig
        .run_until(60_000, |it| it.dead_nodes() == [primary]);
    assert!(loss_ms(&fleet, 0) > 23 * HOUR_MS);
}
