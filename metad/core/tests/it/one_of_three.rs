//! Tests the leader's decisions in a cluster of three with one broken node, disk or link.

use crate::rig::Rig;
use metad_core::{Answer, Input};
use seam_wire::NodeId;
use seam_wire::topic::TopicConfig;

/// Ways to break a node.
const FAULTS: [fn(&mut Rig, u32); 5] = [
    Rig::kill,
    Rig::stop,
    |rig, node| _ = rig.failed_disks.insert(node),
    hang_disk,
    |rig, node| {
        rig.input(Input::Unreachable {
            nodes: vec![NodeId(node)],
        })
    },
];

fn hang_disk(rig: &mut Rig, node: u32) {
    rig.hanging_disks.insert(node, rig.now);
}

fn cluster(config: TopicConfig) -> Rig {
    let mut rig = Rig::with_timing(3, Default::default());
    rig.create_and_open(config);
    rig
}

#[test]
fn the_other_two_nodes_take_over_and_create_topics_within_a_second() {
    for fault in FAULTS {
        let mut rig = cluster(TopicConfig::default());
        let broken = rig.primary(1);
        fault(&mut rig, broken);
        rig.run_until(850, |rig| rig.view(1).recovery.is_some());
        assert_ne!(rig.view(1).recovery.expect("awaited").agent.0, broken);
        let config = TopicConfig {
            ranges: 3,
            ..TopicConfig::default()
        };
        assert!(matches!(rig.create("new", config), Answer::Topic(_)));
        assert!((2..=5).all(|segment| rig.primary(segment) != broken));
    }
}

/// A machine may run both the leader and a node. The next leader once waited three seconds for that
/// node's first heartbeat, whatever the routers said.
#[test]
fn a_new_leader_believes_a_router_about_a_node_that_it_has_never_heard() {
    let mut rig = cluster(TopicConfig::default());
    let broken = rig.primary(1);
    rig.stop(broken);
    rig.new_leader();
    rig.input(Input::Unreachable {
        nodes: vec![NodeId(broken)],
    });
    rig.run_until(1_100, |rig| rig.view(1).recovery.is_some());
}

#[test]
fn disks_that_stall_together_cause_no_recovery() {
    let mut rig = cluster(TopicConfig::default());
    assert_eq!(rig.primary(1), 1);
    for node in 1..=3 {
        hang_disk(&mut rig, node);
        rig.advance(50);
    }
    rig.advance(5000);
    // The heartbeats also tell of the end one after another.
    rig.hanging_disks.retain(|node, _| *node == 1);
    rig.advance(200);
    rig.hanging_disks.clear();
    rig.advance(1000);
    assert_eq!(rig.view(1).recovery, None);
}

#[test]
fn a_suspect_keeps_a_head_that_the_others_cannot_continue() {
    for (replicas, ack_quorum) in [(1, 1), (3, 3)] {
        let mut rig = cluster(TopicConfig {
            replicas,
            ack_quorum,
            ..TopicConfig::default()
        });
        let primary = rig.primary(1);
        hang_disk(&mut rig, primary);
        rig.advance(5000);
        assert_eq!(rig.planner.suspects(), [NodeId(primary)]);
        assert_eq!(rig.view(1).recovery, None);
    }
}
