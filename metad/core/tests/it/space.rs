//! Tests where the leader puts segments while disks are low or full.

use crate::rig::Rig;
use metad_core::Answer;
use seamlog_wire::NodeId;
use seamlog_wire::meta::RollReason;
use seamlog_wire::space::SpaceLevel::{Full, Low};
use seamlog_wire::topic::Placement::{Balanced, RoundRobin, Sticky};
use seamlog_wire::topic::TopicConfig;

#[test]
fn a_head_leaves_a_disk_without_room_once_under_every_policy() {
    for placement in [Balanced, RoundRobin, Sticky] {
        for (nodes, level, stays_as_follower) in
            [(4, Low, false), (4, Full, false), (3, Full, true)]
        {
            let mut rig = Rig::with_config(
                nodes,
                TopicConfig {
                    placement,
                    ..TopicConfig::default()
                },
            );
            let node = rig.primary(1);
            rig.space.entry(node).or_default().disk.level = level;
            rig.run_until(1000, |rig| rig.is_ready(2));
            assert_eq!(rig.view(1).roll_reason, Some(RollReason::DiskSpace));
            assert_ne!(rig.primary(2), node);
            assert_eq!(
                rig.view(2).spec.replicas.contains(&NodeId(node)),
                stays_as_follower
            );
            assert!(rig.seal(1, 0..3, 2));
            rig.advance(5000);
            assert_eq!(rig.view(2).roll_requested, 0);
        }
    }
}

#[test]
fn with_all_disks_full_nothing_moves_and_no_topic_is_created_but_recoveries_run() {
    let mut rig = Rig::with_topic(3);
    let topic = rig.view(1).spec.topic;
    let primary = rig.primary(1);
    for node in (1..=3).filter(|node| *node != primary).chain([primary]) {
        let space = rig.space.entry(node).or_default();
        (space.disk.level, space.largest[0]) = (Full, Some((topic, 7)));
        rig.advance(2000);
    }
    assert_eq!(rig.segments().len(), 1);
    let Answer::Failed(error) = rig.create("new", TopicConfig::default()) else {
        panic!("the topic was created");
    };
    assert!(
        error.detail.starts_with("disk full on segd-1, and too few"),
        "{error}"
    );
    rig.restart(primary);
    rig.await_recovery(2000, 1);
}
