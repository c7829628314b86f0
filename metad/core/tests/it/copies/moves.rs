//! Tests of removing and adding nodes, of zones, and of changing the replica count.

use super::fleet::*;
use crate::common::registration;
use metad_core::{Answer, Command, Departure, FormatLevel, Meta, Refusal};
use seamlog_wire::NodeId;
use seamlog_wire::admin::AdminChange;
use seamlog_wire::health::HealthState::Healthy;
use std::assert_matches;

fn is_gone(fleet: &Fleet, node: u32) -> bool {
    fleet.rig.meta.node(NodeId(node)).is_none()
}

#[test]
fn a_removed_node_hands_over_everything_and_stays_out_until_its_disk_is_empty() {
    let mut fleet = Fleet::new(4, 3, 8);
    fleet.rig.prepare_successor(9);
    assert_eq!(fleet.remove(1), Answer::Recorded);
    let node = NodeId(1);
    let departure = Departure::Forget;
    let early = fleet.rig.meta.apply(&Command::Depart { node, departure });
    assert_eq!(early.outcome.refusal(), Some(&Refusal::NodeInUse(node)));
    fleet.until(10_000, |fleet| {
        assert_eq!(fleet.health().state, Healthy);
        is_gone(fleet, 1)
    });
    fleet.run(3000);
    assert!(is_gone(&fleet, 1) && fleet.held_by(1) == 0);
    assert_eq!(
        Meta::restore(&fleet.rig.meta.snapshot()).unwrap(),
        fleet.rig.meta
    );
    fleet.start_blank(1);
    fleet.until(5000, |fleet| fleet.held_by(1) > 0);
}

#[test]
fn a_dead_node_is_removed_without_waiting_for_it() {
    let mut fleet = Fleet::new(4, 3, 4);
    fleet.rig.kill(1);
    fleet.run(500);
    fleet.remove(1);
    fleet.until(AWAY_MS - 2000, |fleet| is_gone(fleet, 1));
    fleet.heal(0);
}

#[test]
fn a_removal_that_would_leave_too_few_nodes_is_refused() {
    let mut fleet = Fleet::new(4, 3, 1);
    fleet.remove(1);
    assert_matches!(fleet.remove(2), Answer::Failed(why) if !why.retryable);
    assert_matches!(fleet.set_replicas(4), Answer::Failed(why) if !why.retryable);
    fleet.rig.call(AdminChange::DrainNode {
        node: NodeId(1),
        drain: false,
    });
    assert_eq!(fleet.remove(2), Answer::Recorded);
}

#[test]
fn new_nodes_receive_old_data_until_the_disks_are_even_and_then_nothing_moves() {
    let mut fleet = Fleet::new(3, 3, 40);
    (4..=6).for_each(|node| fleet.start_blank(node));
    fleet.run(1500);
    fleet.rig.new_leader();
    fleet.run(15_000);
    let held = Vec::from_iter((1..=6).map(|node| fleet.held_by(node)));
    assert!(
        held.iter().all(|count| (19..=21).contains(count)),
        "{held:?}"
    );
    let repairs: usize = (1..=6).map(|node| fleet.disk(node).ordered).sum();
    assert!(repairs <= 100, "{repairs} repairs for 60 moves");
    let before = fleet.sealed();
    fleet.rig.new_leader();
    fleet.run(3000);
    assert_eq!(fleet.sealed(), before);
}

#[test]
fn rebalancing_and_removal_keep_one_copy_in_each_zone() {
    let mut fleet = Fleet::new(3, 3, 12);
    fleet.start_beside(4, 1);
    fleet.start_beside(5, 2);
    fleet.run(10_000);
    assert_eq!(
        [1, 4, 2, 5, 3].map(|node| fleet.held_by(node)),
        [6, 6, 6, 6, 12]
    );
    fleet.remove(1);
    fleet.until(10_000, |fleet| is_gone(fleet, 1));
    assert_eq!(fleet.held_by(4), fleet.sealed().len());

    // Without a third zone two copies share one, until there is a third again.
    fleet.remove(3);
    fleet.until(10_000, |fleet| is_gone(fleet, 3));
    fleet.start_blank(6);
    fleet.run(10_000);
    assert_eq!(
        [4, 6].map(|node| fleet.held_by(node)),
        [fleet.sealed().len(); 2]
    );
}

#[test]
fn the_replica_count_changes_for_old_segments_and_the_head() {
    let mut fleet = Fleet::new(5, 1, 4);
    for (replicas, ack_quorum) in [(3, 2), (5, 3), (1, 1)] {
        fleet.set_replicas(replicas);
        fleet.heal(10_000);
        assert!(
            fleet
                .sealed()
                .iter()
                .all(|view| view.holders.len() == usize::from(replicas))
        );
        let head = fleet.rig.view(fleet.rig.head().unwrap().0).spec;
        assert_eq!(
            (head.replicas.len(), head.ack_quorum),
            (replicas.into(), ack_quorum)
        );
    }
}

#[test]
fn an_idle_head_moves_once_to_a_zone_that_has_returned() {
    let mut fleet = Fleet::new(3, 3, 0);
    let uses_zone = |Fleet { rig, .. }: &Fleet| {
        let head = rig.view(rig.head().unwrap().0);
        head.spec.replicas.contains(&NodeId(2))
    };
    fleet.start_beside(4, 1);
    fleet.rig.kill(2);
    fleet.until(5000, |fleet| !uses_zone(fleet));
    fleet.start_blank(2);
    fleet.until(6000, uses_zone);
    let head = fleet.rig.head();
    fleet.run(REROLL_MS + 3000);
    assert_eq!(fleet.rig.head(), head);
}

#[test]
fn rebalancing_leaves_a_node_alone_whose_repairs_kept_failing() {
    let mut fleet = Fleet::new(3, 3, 8);
    fleet.start_blank(4);
    fleet.disk(4).repairs_fail = true;
    fleet.run(PATIENCE_MS + 10_000);
    assert!(fleet.disk(4).ordered > 0);
    assert_eq!((fleet.held_by(4), fleet.health().moving), (0, 0));
}

#[test]
fn a_removed_disk_stays_out_until_it_is_admitted() {
    let mut fleet = Fleet::new(4, 3, 2);
    let next = fleet.rig.running[&1] + 1;
    assert_eq!(fleet.remove(1), Answer::Recorded);
    fleet.until(10_000, |fleet| is_gone(fleet, 1));
    let may_join = |fleet: &Fleet, is_blank: bool| {
        let mut node = registration(1, next);
        if is_blank {
            node.disk.earlier.clear();
        }
        let applied = fleet.rig.meta.clone().apply(&Command::RegisterNode(node));
        applied.outcome.refusal().is_none()
    };
    let admit = || AdminChange::DrainNode {
        node: NodeId(1),
        drain: false,
    };
    assert!(
        may_join(&fleet, false),
        "a log replays as it did at level 2"
    );
    assert_matches!(fleet.rig.call(admit()), Answer::Failed(_));

    let number = seamlog_wire::codec::LEVEL_OF_0_2;
    let release = String::new();
    let raise = Command::RaiseLevel(FormatLevel { number, release });
    fleet.rig.commit(None, raise);
    assert!(!may_join(&fleet, false) && may_join(&fleet, true));
    assert_eq!(fleet.rig.call(admit()), Answer::Recorded);
    assert!(may_join(&fleet, false));
}

#[test]
fn a_blank_node_hears_that_it_is_filling_until_it_has_all_its_copies() {
    let mut fleet = Fleet::new(3, 3, 8);
    fleet.start_blank(2);
    fleet.until(30_000, |Fleet { rig, .. }| {
        !rig.planner.is_still_filling(rig.now, &rig.meta, NodeId(2))
    });
    // Segment 9 was the head, which had to roll first.
    let copies = &fleet.disk(2).copies;
    assert!((1..=9).all(|id| copies.contains_key(&seamlog_wire::SegmentId(id))));
}
