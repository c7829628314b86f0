//! Tests the leader's decisions in a cluster of three with one broken node, disk or link.

use crate::rig::Rig;
use metad_core::{Answer, Input, InventoryPage};
use seamlog_wire::copies::Inventory;
use seamlog_wire::load::LoadReport;
use seamlog_wire::topic::TopicConfig;
use seamlog_wire::{Incarnation, NodeId};
use std::assert_matches;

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
        assert_matches!(rig.create("new", config), Answer::Topic(_));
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
    rig.run_until(250, |rig| rig.view(1).recovery.is_some());
}

/// The lost machine may have run the router too.
#[test]
fn a_new_leader_leaves_a_primary_that_does_not_call_when_the_others_do() {
    let mut rig = cluster(TopicConfig::default());
    rig.stop(rig.primary(1));
    rig.new_leader();
    rig.advance(500);
    assert_eq!(rig.view(1).recovery, None);
    rig.run_until(150, |rig| rig.view(1).recovery.is_some());
}

#[test]
fn a_new_leader_that_admits_its_nodes_slowly_recovers_nothing() {
    let mut rig = cluster(TopicConfig::default());
    assert_eq!(rig.primary(1), 1);
    let running = std::mem::take(&mut rig.running);
    rig.new_leader();
    for (node, after_ms) in [(3, 2000), (2, 1200), (1, 400)] {
        rig.advance(after_ms);
        rig.running.insert(node, running[&node]);
    }
    rig.advance(1000);
    assert_eq!(rig.view(1).recovery, None);
}

/// Lets `nodes` send one heartbeat in each half second, `times` times.
fn stutter(rig: &mut Rig, nodes: &[u32], times: u32) {
    let running = rig.running.clone();
    assert!(nodes.iter().all(|node| rig.heartbeat(*node)));
    for _ in 0..times {
        nodes.iter().for_each(|node| rig.stop(*node));
        rig.advance(500);
        rig.running.clone_from(&running);
        assert!(nodes.iter().all(|node| rig.heartbeat(*node)));
    }
}

#[test]
fn a_primary_that_stutters_is_left_and_later_trusted_again() {
    let mut rig = cluster(TopicConfig::default());
    let primary = rig.primary(1);
    stutter(&mut rig, &[primary], 6);
    assert_eq!(rig.view(1).recovery, None);
    stutter(&mut rig, &[primary], 6);
    assert!(rig.view(1).recovery.is_some());
    assert_eq!(rig.planner.suspects(), [NodeId(primary)]);
    rig.advance(5000);
    assert!(rig.planner.suspects().is_empty());
}

/// Makes `node` report that it is fully busy.
fn report_overload(rig: &mut Rig, node: u32, number: u64) {
    let load = Some(LoadReport {
        over_ms: 1000,
        busy_percent: 100,
        ..LoadReport::default()
    });
    let page = InventoryPage {
        node: NodeId(node),
        incarnation: Incarnation(1),
        session: rig.sessions[&node],
        number,
        inventory: Inventory {
            load,
            ..Inventory::default()
        },
    };
    let reply = rig.reply();
    rig.input(Input::Inventory(page, reply));
}

/// Under a low limit of CPU time, heads once left nodes that were only busy.
#[test]
fn an_overloaded_primary_is_left_only_after_a_longer_stall() {
    let unreachable = |rig: &mut Rig, node| {
        let nodes = vec![NodeId(node)];
        rig.input(Input::Unreachable { nodes })
    };
    let keep_hanging = |rig: &mut Rig, node| _ = rig.hanging_disks.entry(node).or_insert(rig.now);
    for fault in [Rig::stop as fn(&mut Rig, u32), keep_hanging, unreachable] {
        let mut rig = cluster(TopicConfig::default());
        report_overload(&mut rig, 1, 0);
        let mut stall = |rounds| {
            for _ in 0..rounds {
                fault(&mut rig, 1);
                rig.advance(150);
            }
            rig.view(1).recovery.is_some()
        };
        assert!(!stall(7));
        assert!(stall(7));
    }
}

/// Appends that only queued for two seconds once caused recoveries.
#[test]
fn a_head_on_an_overloaded_node_is_recovered_only_if_its_stall_lasts() {
    let mut rig = cluster(TopicConfig::default());
    for (number, pause_ms) in (0..).zip([4000, 2000, 4000, 2000, 2000, 0]) {
        assert_eq!(rig.view(1).recovery, None);
        report_overload(&mut rig, 2, number);
        let segment = seamlog_wire::SegmentId(1);
        assert!(rig.is_handled(1, seamlog_wire::report::Report::Stalled { segment }));
        rig.advance(pause_ms);
    }
    assert!(rig.view(1).recovery.is_some());
}

/// Lets the primary stall while the nodes in `overloaded` report that they are fully busy. Returns
/// after how many stalls a recovery begins, or `None` if none does.
fn stalls_until_left(overloaded: &[u32]) -> Option<u64> {
    let mut rig = cluster(TopicConfig::default());
    (0..20).find(|number| {
        for node in overloaded {
            report_overload(&mut rig, *node, *number);
        }
        stutter(&mut rig, &[1], 1);
        rig.view(1).recovery.is_some()
    })
}

#[test]
fn the_overload_of_some_nodes_does_not_delay_the_move_off_a_primary_that_stutters() {
    let usual = stalls_until_left(&[]).unwrap();
    for overloaded in [&[1][..], &[1, 2], &[2, 3]] {
        assert_eq!(stalls_until_left(overloaded), Some(usual), "{overloaded:?}");
    }
}

/// Regression: metad moved all heads of one overloaded node to two others that were as busy.
#[test]
fn a_primary_that_stutters_in_a_common_overload_keeps_its_heads() {
    assert_eq!(stalls_until_left(&[1, 2, 3]), None);
}

#[test]
fn a_primary_whose_disk_stutters_is_left_unless_that_is_rare_or_common() {
    for (disks, pause_ms, is_left) in [(1, 100, true), (1, 3000, false), (3, 100, false)] {
        let mut rig = cluster(TopicConfig::default());
        assert_eq!(rig.primary(1), 1);
        for _ in 0..20 {
            (1..=disks).for_each(|node| hang_disk(&mut rig, node));
            rig.advance(400);
            rig.hanging_disks.clear();
            rig.advance(pause_ms);
        }
        assert_eq!(rig.planner.suspects() == [NodeId(1)], is_left);
        assert_eq!(rig.view(1).recovery.is_some(), is_left);
    }
}

/// To an overloaded leader, all nodes seem to stutter.
#[test]
fn rare_stalls_and_those_of_most_nodes_cause_no_recovery() {
    let mut rig = cluster(TopicConfig::default());
    assert_eq!(rig.primary(1), 1);
    for _ in 0..20 {
        stutter(&mut rig, &[1], 1);
        rig.advance(3000);
    }
    stutter(&mut rig, &[1, 2], 40);
    stutter(&mut rig, &[1, 2, 3], 40);
    rig.advance(20_000);
    assert_eq!(rig.view(1).recovery, None);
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
