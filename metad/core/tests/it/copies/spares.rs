//! Tests that no drop or deletion takes a copy which is needed.

use super::fleet::*;
use metad_core::{Command, CopyChange, CopyStep};
use seamlog_wire::admin::AdminChange;
use seamlog_wire::health::CheckFor;
use seamlog_wire::topic::{AlterTopic, TopicConfig};
use seamlog_wire::{Incarnation, NodeId, SegmentId};

/// Returns a cluster whose first segment has the holders 1 and 2, and a new spare on node 3.
fn with_spare() -> Fleet {
    let mut fleet = Fleet::new(3, 3, 1);
    fleet.set_replicas(2);
    fleet.heal(4000);
    assert_eq!(fleet.rig.view(1).holders, [1, 2].map(NodeId));
    fleet
}

#[test]
fn a_spare_is_deleted_after_its_time() {
    let mut fleet = with_spare();
    fleet.run(SPARE_MS - 4000);
    assert_eq!(fleet.copies(FIRST), [1, 2, 3]);
    fleet.until(5000, |fleet| fleet.copies(FIRST) == [1, 2]);
}

#[test]
fn the_spare_is_taken_back_when_a_good_holder_loses_its_disk() {
    let mut fleet = with_spare();
    fleet.start_blank(1);
    fleet.disk(1).repairs_hang = true;
    fleet.run(2 * SPARE_MS);
    assert_eq!(fleet.copies(FIRST), [2, 3]);
    assert!(fleet.rig.view(1).holders.contains(&NodeId(3)));
}

#[test]
fn a_spare_stays_while_a_holder_is_reserved() {
    let mut fleet = with_spare();
    let node = NodeId(1);
    let purpose = CheckFor::QuickWipe;
    fleet.rig.call(AdminChange::DrainNode { node, drain: true });
    fleet.run(1000);
    fleet.rig.call(AdminChange::CheckNode {
        node,
        purpose,
        reserve: true,
    });
    fleet.run(SPARE_MS + 1000);
    assert_eq!(fleet.copies(FIRST), [1, 2, 3]);
}

/// Lowers the replica count from 3 to 2. The log loses all that the leader then proposes.
fn with_lost_drop() -> Fleet {
    let mut fleet = Fleet::new(3, 3, 1);
    let topic = fleet.rig.meta.topic_named("t").unwrap();
    let (topic, expected) = (topic.id, topic.config);
    let config = TopicConfig {
        replicas: 2,
        ..expected.clone()
    };
    fleet.rig.commit(
        None,
        Command::AlterTopic {
            topic,
            expected,
            config,
        },
    );
    fleet.rig.advance_silently(0);
    assert_eq!(fleet.rig.view(1).holders_version, 0);
    fleet
}

/// Returns whether a drop of node 3, planned for two copies, applies after `meanwhile`.
fn drop_applies(good_holders: [u32; 2], holders_version: u32, meanwhile: fn(&mut Fleet)) -> bool {
    let mut fleet = with_lost_drop();
    meanwhile(&mut fleet);
    let good_holders = good_holders.map(|id| (NodeId(id), Incarnation(1))).to_vec();
    let step = CopyStep::DropHolder {
        node: NodeId(3),
        good_holders,
    };
    let change = CopyChange {
        segment: FIRST,
        holders_version,
        step,
    };
    fleet.rig.commit(None, Command::ChangeCopies(vec![change]));
    fleet.rig.view(1).holders.len() == 2
}

#[test]
fn a_drop_is_refused_after_the_replica_count_rose() {
    assert!(drop_applies([1, 2], 0, |_| {}));
    assert!(!drop_applies([1, 2], 0, |fleet| _ = fleet.set_replicas(3)));
}

#[test]
fn a_drop_needs_current_and_distinct_good_holders() {
    assert!(!drop_applies([1, 2], 0, |fleet| fleet.start_blank(2)));
    assert!(!drop_applies([1, 2], 0, |fleet| _ = fleet.remove(2)));
    assert!(!drop_applies([1, 2], 1, |_| {}));
    assert!(!drop_applies([1, 1], 0, |_| {}));
    assert!(!drop_applies([1, 3], 0, |_| {}));
}

#[test]
fn a_drop_that_the_log_never_commits_deletes_nothing() {
    let mut fleet = with_lost_drop();
    for _ in 0..2 * SPARE_MS / 100 {
        fleet.rig.advance_silently(100);
        (1..=3).for_each(|node| fleet.exchange(node));
    }
    assert_eq!((fleet.health().moving, fleet.copies(FIRST).len()), (1, 3));
}

#[test]
fn trimmed_and_deleted_segments_leave_every_disk_and_unknown_ones_stay() {
    let mut fleet = Fleet::new(3, 3, 4);
    fleet.rig.kill(1);
    fleet.start_blank(4);
    fleet.heal(AWAY_MS + 5000);
    let patch = AlterTopic {
        retention_bytes: Some(1),
        ..AlterTopic::default()
    };
    fleet.rig.call(AdminChange::AlterTopic {
        name: "t".into(),
        patch,
    });
    let (_, waits_for) = fleet.rig.meta.reclaiming().next().unwrap();
    assert_eq!(waits_for, [2, 3, 4].map(NodeId));

    let unknown = SegmentId(999);
    fleet.disk(1).copies.insert(unknown, GOOD);
    fleet.rig.restart(1);
    fleet.run(500);
    assert!(fleet.copies(FIRST).is_empty());
    fleet.rig.call(AdminChange::DeleteTopic {
        name: "t".into(),
        id: None,
    });
    fleet.run(500);
    assert_eq!(fleet.disk(1).copies, [(unknown, GOOD)].into());
    assert!((2..=4).all(|node| fleet.disk(node).copies.is_empty()));
}
