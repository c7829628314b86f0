//! Tests that lost copies are reported and come back.

use super::fleet::*;
use metad_core::{Command, RollBy, RollDecision};
use seamlog_wire::copies::{CopyState, Digest};
use seamlog_wire::health::HealthState::*;
use seamlog_wire::{Incarnation, Machine, NodeId, Offset, RangeId, SegmentId};

#[test]
fn a_node_that_was_down_gets_what_was_sealed_meanwhile() {
    let mut fleet = Fleet::new(3, 3, 4);
    fleet.rig.kill(3);
    fleet.write(6);
    let health = fleet.health();
    assert_eq!((health.state, health.away), (NeedsOperator, 10));
    let ranges = fleet
        .rig
        .planner
        .unhealthy_ranges(fleet.rig.now, &fleet.rig.meta);
    assert_eq!(ranges[0].missing, ["segd-3"]);

    fleet.rig.restart(3);
    fleet.step();
    let health = fleet.health();
    assert_eq!(
        (health.missing, health.bytes_left, health.seconds_left),
        (5, 5000, Some(5))
    );
    fleet.heal(2000);
    assert_eq!(fleet.disk(3).ordered, 5);
}

#[test]
fn routers_learn_of_a_lacking_copy_until_it_is_repaired() {
    let mut fleet = Fleet::new(3, 3, 4);
    let good_copies = |fleet: &Fleet| {
        let rig = &fleet.rig;
        let page = |from, count| rig.planner.range_page(rig.now, &rig.meta, from, count);
        let last = page(page(RangeId(0), 0).next.unwrap(), 1);
        assert_eq!(last.next, None);
        last.degraded.first().map(|range| range.good_copies)
    };
    assert_eq!(good_copies(&fleet), None);
    fleet.rig.kill(3);
    fleet.write(6);
    assert_eq!(good_copies(&fleet), Some(2));
    fleet.rig.restart(3);
    fleet.step();
    assert_eq!(good_copies(&fleet), Some(2));
    fleet.heal(2000);
    assert_eq!(good_copies(&fleet), None);
}

#[test]
fn a_node_with_a_new_disk_is_filling_until_it_has_everything() {
    let mut fleet = Fleet::new(4, 3, 8);
    for node in [1, 2, 3, 4, 1, 2, 3, 4] {
        // A segment that was just sealed and a ready candidate must count too.
        fleet.write(1);
        fleet.rig.soft_mark(fleet.rig.head().unwrap().0, 1);
        fleet.run(200);
        fleet.start_blank(node);
        assert_ne!(fleet.health().state, Healthy);
        fleet.until(8000, |fleet| !fleet.is_filling(node));
        for view in fleet.rig.segments() {
            let is_due = view.state.retained_start().is_some() || view.state.is_candidate();
            let is_old = view.spec.id < fleet.disk(node).first_segment;
            if is_due && is_old && view.holders.contains(&NodeId(node)) {
                assert!(fleet.copies(view.spec.id).contains(&node), "{view:?}");
            }
        }
    }
    fleet.heal(1000);
}

#[test]
fn disks_that_are_replaced_too_fast_leave_unreadable_segments() {
    let mut fleet = Fleet::new(3, 3, 4);
    (1..=3).for_each(|node| fleet.start_blank(node));
    fleet.run(30_000);
    let health = fleet.health();
    assert_eq!(
        (health.state, health.unreadable),
        (NeedsOperator, health.sealed)
    );
    assert!(fleet.is_filling(1) && fleet.disk(1).ordered < 50);
}

#[test]
fn constant_rolls_leave_the_cluster_healthy() {
    let mut fleet = Fleet::new(4, 3, 1);
    fleet.writing = true;
    for _ in 0..120 {
        // Each step ends with a command that no node has answered yet.
        fleet.step();
        assert_eq!(fleet.health().state, Healthy);
        assert!((1..=4).all(|node| !fleet.is_filling(node) && fleet.disk(node).ordered == 0));
    }
    assert!(fleet.health().sealed > 30);
}

#[test]
fn the_segment_with_the_fewest_copies_is_repaired_first() {
    let mut fleet = Fleet::new(3, 3, 4);
    fleet
        .disk(1)
        .copies
        .insert(SegmentId(3), CopyState::Corrupt);
    fleet
        .disk(2)
        .copies
        .insert(FIRST, CopyState::Closed(Digest(8)));
    fleet.disk(2).copies.remove(&SegmentId(3));
    fleet.step();
    assert_eq!(fleet.health().corrupt, 2);
    let repair = &fleet.disk(2).repairs[0];
    assert_eq!(
        (repair.segment, repair.digest),
        (SegmentId(3), Some(Digest(7)))
    );
    assert_eq!(repair.sources, [3, 1].map(NodeId));
    fleet.heal(1000);
}

#[test]
fn differing_copies_are_outvoted_or_else_disputed() {
    for (replicas, state, digest) in [(3, Healthy, Some(Digest(7))), (2, NeedsOperator, None)] {
        let mut fleet = Fleet::new(3, replicas, 0);
        fleet.write(1);
        fleet
            .disk(1)
            .copies
            .insert(FIRST, CopyState::Closed(Digest(8)));
        fleet.run(3000);
        assert_eq!(
            (fleet.health().state, fleet.rig.meta.digest(FIRST)),
            (state, digest)
        );
        assert_eq!(fleet.disk(1).ordered + fleet.health().disputed as usize, 1);
    }
}

#[test]
fn failing_repairs_back_off_and_then_another_node_takes_over() {
    let mut fleet = Fleet::new(4, 3, 1);
    fleet.disk(1).repairs_fail = true;
    fleet.disk(1).copies.remove(&FIRST);
    fleet.run(PATIENCE_MS);
    assert_eq!((fleet.disk(1).ordered, fleet.held_by(4)), (6, 0));
    let health = fleet.health();
    assert_eq!(
        (health.state, health.failing, health.seconds_left),
        (seamlog_wire::health::HealthState::NeedsOperator, 1, None)
    );
    fleet.heal(4000);
    assert_eq!(fleet.rig.view(1).holders, [2, 3, 4].map(NodeId));
}

#[test]
fn after_two_of_five_nodes_are_lost_only_last_copies_are_copied_at_first() {
    let mut fleet = Fleet::new(5, 3, 10);
    let least = |fleet: &Fleet| (1..=10).map(|id| fleet.copies(SegmentId(id)).len()).min();
    let full = |fleet: &Fleet| {
        (1..=10)
            .filter(|id| fleet.copies(SegmentId(*id)).len() == 3)
            .count()
    };
    // The head must keep its recovery quorum.
    fleet.rig.kill(1);
    fleet.run(1500);
    fleet.rig.kill(2);
    let untouched = full(&fleet);
    fleet.run(AWAY_MS - 2000);
    assert_eq!(least(&fleet), Some(1));
    fleet.run(OUTAGE_MS - AWAY_MS);
    assert_eq!((least(&fleet), full(&fleet)), (Some(2), untouched));
    fleet.heal(10_000);
    assert_eq!(fleet.held_by(1) + fleet.held_by(2), 0);
}

#[test]
fn new_leaders_continue_the_wait_for_an_absent_node() {
    let mut fleet = Fleet::new(4, 3, 2);
    fleet.rig.kill(1);
    for _ in 0..3 {
        fleet.run(AWAY_MS / 2);
        fleet.write(1);
        fleet.rig.new_leader();
        assert_eq!(fleet.health().state, Unknown);
    }
    fleet.heal(3000);
}

#[test]
fn a_lost_node_that_none_can_replace_needs_an_operator() {
    let mut fleet = Fleet::new(3, 3, 2);
    fleet.rig.failed_disks.insert(3);
    fleet.until(AWAY_MS + 1000, |fleet| fleet.health().blocked >= 2);
    assert_eq!(fleet.health().state, NeedsOperator);
    fleet.start_blank(4);
    fleet.heal(8000);
}

#[test]
fn a_node_that_opens_no_replicas_does_not_make_a_range_roll_forever() {
    let mut fleet = Fleet::new(3, 3, 0);
    fleet.disk(3).first_segment = SegmentId(u64::MAX);
    fleet.disk(3).copies.insert(FIRST, CopyState::Corrupt);
    fleet.run(40_000);
    assert_eq!(
        (fleet.health().sealed, fleet.health().open_under_replicated),
        (1, 1)
    );
}

#[test]
fn many_segments_are_counted_in_steps_and_repaired_in_batches() {
    const COUNT: u64 = 3000;
    let mut fleet = Fleet::new(3, 3, 0);
    let nodes = || [1, 2, 3].map(NodeId).to_vec();
    for id in 1..=COUNT {
        let prior = SegmentId(id);
        let segment = SegmentId(id + 1);
        let meta = &mut fleet.rig.meta;
        let opening = Default::default();
        meta.apply(&Command::Prepare {
            prior,
            attempt: 1,
            replicas: nodes(),
            trace: None,
        });
        meta.apply(&Command::MarkReady {
            segment,
            open_on: nodes(),
            incarnation: Incarnation(1),
            opening,
        });
        meta.apply(&Command::CommitRoll(RollDecision::new(
            prior,
            Offset(id),
            segment,
            RollBy::Planned,
        )));
        (1..=2).for_each(|node| _ = fleet.disk(node).copies.insert(prior, GOOD));
    }
    fleet.rig.new_leader();
    fleet.rig.sessions.clear();
    (1..=3).for_each(|node| fleet.exchange(node));
    assert!(fleet.health().state == Unknown && fleet.health().missing < COUNT);
    assert!(fleet.is_filling(1));
    assert_eq!(fleet.disk(3).repairs.len(), 256);
    for _ in 0..2 {
        assert!(fleet.rig.planner.next_deadline() <= Some(fleet.rig.now.after_ms(2)));
        fleet.rig.pause_leader(2);
    }
    assert_eq!(
        (fleet.health().state, fleet.health().missing),
        (Healing, COUNT)
    );
}

#[test]
fn a_repair_does_not_decide_a_dispute() {
    let mut fleet = Fleet::new(3, 3, 0);
    fleet.write(1);
    let other = CopyState::Closed(Digest(8));
    fleet.disk(1).copies.insert(FIRST, other);
    fleet.disk(3).copies.remove(&FIRST);
    fleet.run(3000);
    assert_eq!(fleet.health().state, NeedsOperator);
    assert_eq!(fleet.disk(1).copies[&FIRST], other);
    fleet.disk(1).copies.remove(&FIRST);
    fleet.heal(3000);
}

#[test]
fn a_head_rolls_although_its_successor_lost_a_replica_too() {
    let mut fleet = Fleet::new(3, 3, 0);
    fleet.rig.prepare_successor(1);
    fleet.step();
    for id in [FIRST, SegmentId(2)] {
        fleet.disk(3).copies.insert(id, CopyState::Corrupt);
    }
    fleet.heal(10_000);
}

#[test]
fn one_slow_repair_does_not_inflate_the_time_left() {
    let mut fleet = Fleet::new(3, 3, 4);
    fleet.disk(3).copies.retain(|id, _| id.0 > 4);
    fleet.disk(3).repairs_hang = true;
    fleet.run(4000);
    fleet.disk(3).repairs_hang = false;
    fleet.step();
    assert_eq!(fleet.health().seconds_left, Some(3));
}
