//! Tests of the question whether a node may be stopped or wiped.

use super::fleet::*;
use crate::rig::recovered_report;
use metad_core::Answer;
use seamlog_wire::admin::AdminChange;
use seamlog_wire::copies::CopyState;
use seamlog_wire::health::CheckAnswer::{self, *};
use seamlog_wire::health::CheckFor::{self, *};
use seamlog_wire::{Incarnation, NodeId, SegmentId};
use std::assert_matches;

fn reserve(node: u32, purpose: CheckFor) -> AdminChange {
    AdminChange::CheckNode {
        node: NodeId(node),
        purpose,
        reserve: true,
    }
}

/// Returns the answers for stopping and for wiping the node.
fn answers(Fleet { rig, .. }: &Fleet, node: u32) -> [CheckAnswer; 2] {
    [Stop, Wipe].map(|purpose| {
        rig.planner
            .check_node(rig.now, &rig.meta, NodeId(node), purpose)
            .answer
    })
}

#[test]
fn of_two_operators_who_reserve_holders_of_one_segment_only_one_hears_yes() {
    let mut fleet = Fleet::new(3, 3, 2);
    let replies = [1, 2].map(|node| fleet.rig.admin(reserve(node, QuickWipe)));
    fleet.rig.settle();
    let [first, second] = replies.map(|reply| fleet.rig.answer(reply));
    assert_matches!(first, Answer::Checked(check) if check.answer == Yes);
    assert_matches!(second, Answer::Failed(why) if why.retryable);
    assert_eq!(answers(&fleet, 2), [No, No]);

    fleet.rig.new_leader();
    assert_eq!(answers(&fleet, 2), [Unknown, Unknown]);
    fleet.run(1000);
    assert_eq!(answers(&fleet, 2), [No, No]);
    fleet.start_blank(1);
    fleet.until(8000, |fleet| answers(fleet, 2) == [Yes, Yes]);
    assert!(!fleet.is_filling(1));
}

#[test]
fn an_unused_reservation_ends_on_request_or_in_time() {
    let mut fleet = Fleet::new(3, 3, 1);
    fleet.rig.call(reserve(1, Stop));
    fleet
        .rig
        .call(AdminChange::EndReservation { node: NodeId(1) });
    fleet.rig.call(reserve(2, Stop));
    fleet.run(RESERVATION_MS - 1000);
    assert_eq!(answers(&fleet, 1), [No, No]);
    fleet.until(3000, |fleet| answers(fleet, 1) == [Yes, Yes]);
}

#[test]
fn the_answers_follow_the_copies_that_are_left() {
    let mut fleet = Fleet::new(3, 3, 1);
    for (node, expected) in [(1, [Yes, No]), (2, [No, No])] {
        fleet.disk(node).repairs_hang = true;
        fleet.disk(node).copies.remove(&FIRST);
        fleet.step();
        assert_eq!(
            (answers(&fleet, 3), answers(&fleet, 1)),
            (expected, [Yes, Yes])
        );
    }
    fleet.rig.kill(3);
    fleet.run(1000);
    assert_eq!(answers(&fleet, 3), [Yes, No], "its disk has the last copy");
}

#[test]
fn no_other_node_may_go_while_one_is_suspect() {
    let mut fleet = Fleet::new(3, 3, 1);
    fleet.rig.stop(3);
    // The fleet would object to `healthy` before the leader can know of the silence.
    fleet
        .rig
        .run_until(3000, |rig| !rig.planner.suspects().is_empty());
    assert_eq!(answers(&fleet, 1), [Unknown, Unknown]);
    // Seed 64025 wiped a paused primary that had not listed its new head yet.
    assert_eq!(answers(&fleet, 3), [Yes, Unknown]);
}

/// Seed 40363 wiped two replicas of a segment that took records before metad heard of the roll.
#[test]
fn a_ready_successor_that_has_lost_a_replica_forbids_the_wipe_of_another() {
    let mut fleet = Fleet::new(3, 3, 0);
    fleet.rig.prepare_successor(1);
    fleet.step();
    assert_eq!(answers(&fleet, 1), [Yes, Yes]);
    fleet
        .disk(3)
        .copies
        .insert(SegmentId(2), CopyState::Corrupt);
    fleet.exchange(3);
    assert_eq!(answers(&fleet, 1), [No, No]);
}

#[test]
fn a_single_copy_may_be_stopped_but_not_wiped() {
    let fleet = Fleet::new(3, 1, 1);
    assert_eq!(
        [1, 2, 3].map(|node| answers(&fleet, node)),
        [[Yes, No], [Yes, No], [Yes, Yes]]
    );
}

#[test]
fn constant_rolls_do_not_turn_the_answer_into_no() {
    let mut fleet = Fleet::new(3, 3, 1);
    fleet.writing = true;
    for _ in 0..20 {
        fleet.step();
        assert_eq!(answers(&fleet, 1), [Yes, Yes]);
    }
}

#[test]
fn the_node_of_a_ready_successor_with_a_single_copy_may_not_be_wiped() {
    let mut fleet = Fleet::new(3, 1, 0);
    fleet.rig.prepare_successor(1);
    fleet.step();
    let node = fleet.rig.primary(2);
    assert_ne!(node, fleet.rig.primary(1));
    assert_eq!(answers(&fleet, node), [Yes, No]);
}

/// Asks for a wipe of the node until the answer is known.
pub fn verified_answer(fleet: &mut Fleet, node: u32) -> CheckAnswer {
    let node = NodeId(node);
    let purpose = Wipe;
    let reserve = false;
    for _ in 0..10 {
        match fleet.rig.call(AdminChange::CheckNode {
            node,
            purpose,
            reserve,
        }) {
            Answer::Checked(check) if !check.verifying => return check.answer,
            _ => fleet.step(),
        }
    }
    Unknown
}

#[test]
fn each_yes_to_a_wipe_needs_a_fresh_reading_of_the_other_copies() {
    for is_sealed in [true, false] {
        let mut fleet = Fleet::new(3, 3, 2);
        assert_eq!(verified_answer(&mut fleet, 1), Yes);
        fleet.disk(2).links.verifying = true;
        assert_eq!(verified_answer(&mut fleet, 1), Unknown);
        fleet.disk(2).links.verifying = false;
        fleet.run(10_000); // Nobody asks, so that reading lapses.

        let id = if is_sealed {
            FIRST
        } else {
            fleet.rig.head().unwrap()
        };
        fleet.disk(3).rotten.push(id);
        fleet.disk(3).repairs_hang = true;
        assert_eq!(answers(&fleet, 1), [Yes, Yes], "nobody has noticed");
        assert_eq!(verified_answer(&mut fleet, 1), No);
    }
}

#[test]
fn a_lagging_replica_does_not_count() {
    let mut fleet = Fleet::new(3, 3, 0);
    fleet.disk(1).links.lagging = vec![(FIRST, NodeId(3))];
    fleet.step();
    assert_eq!(fleet.health().open_under_replicated, 1);
    assert_eq!(
        [2, 3].map(|node| answers(&fleet, node)),
        [[No, No], [Yes, Yes]]
    );
}

/// Makes the nodes list closed copies of the first segment.
fn close_first(fleet: &mut Fleet, nodes: &[u32]) {
    for &node in nodes {
        fleet.disk(node).copies.insert(FIRST, GOOD);
        fleet.exchange(node);
    }
}

#[test]
fn a_seal_does_not_make_a_lagging_replica_count() {
    let mut fleet = Fleet::new(3, 3, 0);
    fleet.rig.prepare_successor(1);
    fleet.disk(1).links.lagging = vec![(FIRST, NodeId(3))];
    fleet.step();
    assert_eq!(answers(&fleet, 2)[1], No);
    assert!(fleet.rig.seal(1, 0..3, 2));
    close_first(&mut fleet, &[1, 2]);
    assert_eq!([2, 3].map(|node| answers(&fleet, node)[1]), [No, Yes]);
    close_first(&mut fleet, &[3]);
    assert_eq!(answers(&fleet, 2), [Yes, Yes]);
}

#[test]
fn a_seal_does_not_make_a_lost_replica_count() {
    let mut fleet = Fleet::new(3, 3, 0);
    fleet.run(10_000);
    fleet.rig.prepare_successor(1);
    fleet.step();
    fleet.disk(3).copies.remove(&FIRST);
    fleet.exchange(3);
    assert_eq!(answers(&fleet, 2)[1], No);
    assert!(fleet.rig.seal(1, 0..3, 2));
    close_first(&mut fleet, &[1, 2]);
    assert_eq!(answers(&fleet, 2)[1], No);
}

#[test]
fn after_a_recovery_only_closed_copies_allow_a_wipe() {
    let mut fleet = Fleet::new(3, 3, 0);
    fleet.rig.restart(1);
    let recovery = fleet.rig.await_recovery(2000, 1);
    fleet.rig.run_until(1000, |rig| rig.is_ready(2));
    for node in 1..=3 {
        fleet
            .disk(node)
            .copies
            .insert(SegmentId(2), CopyState::Open);
        fleet.exchange(node);
    }
    fleet.rig.advance(50);
    let report = recovered_report(1, &recovery, 3);
    assert!(fleet.rig.is_handled(recovery.agent.0, report));
    close_first(&mut fleet, &[2, 3]);
    assert_eq!(answers(&fleet, 2)[1], No);
    close_first(&mut fleet, &[1]);
    assert_eq!(answers(&fleet, 2), [Yes, Yes]);
}

#[test]
fn a_replica_that_is_not_listed_yet_at_the_seal_may_be_needed() {
    let mut fleet = Fleet::new(3, 3, 0);
    fleet.rig.prepare_successor(1);
    fleet.step();
    // Node 2 opens its replica only after the first list of its new session.
    fleet.rig.break_session(2);
    fleet.disk(2).copies.remove(&FIRST);
    fleet.disk(3).copies.insert(FIRST, CopyState::Corrupt);
    [2, 3].into_iter().for_each(|node| fleet.exchange(node));
    fleet.rig.advance(50);
    assert!(fleet.rig.seal(1, 0..3, 2));
    close_first(&mut fleet, &[1]);
    assert_eq!(answers(&fleet, 2)[1], No);
}

#[test]
fn a_primary_loses_its_head_at_once_when_a_second_follower_falls_silent() {
    let mut fleet = Fleet::new(3, 3, 0);
    for (follower, suspects) in [(2, vec![]), (3, vec![NodeId(1)])] {
        for (node, peer) in [(1, follower), (follower, 1)] {
            fleet
                .disk(node)
                .links
                .silent_peers
                .push((NodeId(peer), Incarnation(1)));
        }
        fleet.step();
        assert_eq!(fleet.rig.planner.suspects(), suspects);
        assert_eq!(fleet.rig.view(1).recovery.is_some(), follower == 3);
    }
}

/// A node with a corrupt journal stays away until it may be wiped.
#[test]
fn a_head_regains_a_lost_replica_although_another_node_is_away() {
    let mut fleet = Fleet::new(5, 5, 1);
    let replicas = fleet.rig.view(fleet.rig.head().unwrap().0).spec.replicas;
    let (away, blank) = (replicas[3].0, replicas[4].0);
    fleet.rig.kill(away);
    fleet.run(5000);
    fleet.start_blank(blank);
    fleet.run(20_000);
    assert_eq!(answers(&fleet, away), [Yes, Yes]);
    let head = fleet.rig.head();
    fleet.run(10_000);
    assert_eq!(fleet.rig.head(), head);
}
