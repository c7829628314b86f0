//! Tests how the planner creates topics, prepares successors and records rolls.

use crate::common::*;
use crate::rig::*;
use metad_core::{Answer, PlannerTiming};
use seamlog_wire::admin::AdminChange;
use seamlog_wire::meta::{BeginRight, NodeState, RollReason};
use seamlog_wire::report::{GateStats, Report};
use seamlog_wire::topic::{Placement, TopicConfig};
use seamlog_wire::{Certainty, Machine, SegmentId};
use std::assert_matches;

fn roll_topic(range_index: Option<u32>) -> AdminChange {
    let name = "t".into();
    AdminChange::RollTopic { name, range_index }
}

#[test]
fn a_topic_is_placed_over_zones_and_opens() {
    let mut rig = Rig::with_config(5, config_with(|config| config.ranges = 5));
    for node in rig.planner.nodes(rig.now, &rig.meta) {
        assert!(
            node.primaries == 1 && (2..=4).contains(&node.replicas),
            "{node:?}"
        );
    }
    let again = rig.create("t", TopicConfig::default());
    assert_matches!(again, Answer::Failed(e) if !e.retryable);
    let too_wide = config_with(|config| (config.replicas, config.ack_quorum) = (7, 4));
    let why = "7 usable segd nodes are needed, 5 of 5";
    assert_matches!(rig.create("u", too_wide), Answer::Failed(e) if e.detail.contains(why));
}

#[test]
fn a_first_segment_that_does_not_open_is_tried_elsewhere() {
    let mut rig = Rig::with_timing(5, PlannerTiming::default());
    rig.opens_hang = true;
    rig.create("t", TopicConfig::default());
    rig.run_until(4000, |rig| rig.segments().len() == 2);
    assert_ne!(rig.primary(1), rig.primary(2));
    rig.opens_hang = false;
    rig.run_until(3000, |rig| rig.head().is_some());
    assert_eq!(rig.meta.counters().used, 1);
}

#[test]
fn repeated_soft_marks_prepare_one_candidate() {
    let mut rig = Rig::with_topic(5);
    rig.opens_hang = true;
    let first = rig.soft_mark(1, 1);
    let second = rig.soft_mark(1, 1);
    rig.settle();
    assert_eq!((rig.done(first), rig.done(second)), (true, true));
    assert!(rig.is_handled(rig.primary(1), soft_mark_report(1, 1)));
    assert_eq!(rig.segments().len(), 2);
    assert_eq!(rig.view(2).spec.begin_right, BeginRight::Primary);
    // A soft mark from a node that is not the primary is ignored.
    assert!(rig.is_handled(5, soft_mark_report(1, 2)));
    assert_eq!(rig.segments().len(), 2);
}

#[test]
fn the_primary_may_ask_for_a_later_attempt() {
    let mut rig = Rig::with_topic(5);
    rig.prepare_successor(1);
    rig.soft_mark(1, 2);
    rig.run_until(1000, |rig| rig.is_ready(3));
    assert_eq!(rig.view(3).spec.attempt, 2);
}

#[test]
fn a_candidate_that_does_not_get_ready_in_time_has_a_next_attempt_elsewhere() {
    let mut rig = Rig::with_topic(5);
    rig.opens_hang = true;
    rig.soft_mark(1, 1);
    rig.settle();
    rig.advance(1900);
    // The ready timeout has not expired yet.
    assert_eq!(rig.segments().len(), 2);
    rig.advance(200);
    assert_eq!(rig.segments().len(), 3);
    assert_ne!(rig.primary(2), rig.primary(3));
}

#[test]
fn a_candidate_whose_primary_restarts_or_dies_has_a_next_attempt() {
    let mut rig = Rig::with_topic(5);
    rig.prepare_successor(1);
    rig.restart(rig.primary(2));
    rig.run_until(1000, |rig| rig.is_ready(3));
    rig.stop(rig.primary(3));
    rig.run_until(5000, |rig| {
        (4..rig.meta.next_segment().0).any(|id| rig.is_ready(id))
    });
}

#[test]
fn at_the_candidate_limit_the_oldest_is_released_and_the_roll_continues() {
    let mut rig = Rig::with_topic(5);
    rig.opens_hang = true;
    rig.soft_mark(1, 1);
    rig.settle();
    rig.run_until(120_000, |rig| {
        rig.segments().iter().any(|s| s.release_asked)
    });
    let asked = Vec::from_iter(rig.meta.segments().map(|view| view.release_asked));
    assert_eq!(asked, [false, true, false, false, false], "only the oldest");
    rig.advance(60_000);
    // Nothing is reclaimed until the old primary releases it.
    assert_eq!(rig.segments().len(), 5);
    assert!(rig.is_handled(
        1,
        Report::Released {
            segment: SegmentId(2)
        }
    ));
    rig.opens_hang = false;
    rig.run_until(5000, |rig| rig.is_ready(6));
    assert!(was_removed(&rig.meta, 2));
}

#[test]
fn a_roll_is_recorded_in_chain_order_with_its_phases() {
    let mut rig = Rig::with_topic(5);
    rig.commit_us = 3000;
    rig.prepare_successor(1);
    rig.prepare_successor(2);
    assert!(!rig.seal(2, 10..20, 3), "segment 1 must be sealed first");
    let gate = GateStats {
        gate_us: 7,
        ..GateStats::default()
    };
    let segment = SegmentId(2);
    assert!(rig.is_handled(rig.primary(2), Report::GateOpened { segment, gate }));
    assert!(rig.seal(1, 0..10, 2));
    assert!(rig.seal(1, 0..10, 2), "a repeated report succeeds");
    assert!(rig.seal(2, 10..20, 3));
    // The commit's own duration is stored later, at the latest by the next tick.
    rig.run_until(2000, |rig| {
        rig.meta
            .history(RANGE, 0)
            .all(|record| record.record_us != 0)
    });
    let record = *rig.meta.history(RANGE, 0).next().expect("recorded");
    assert_eq!(
        (record.segment, record.next, record.gate.gate_us),
        (SegmentId(1), SegmentId(2), 7)
    );
    let phases_us = [record.opening.commit_us, record.ready_us, record.record_us];
    assert_eq!(phases_us, [3000; 3], "each phase took one commit");
    assert!(
        rig.seal(1, 0..11, 2),
        "a conflicting report is not repeated"
    );
    assert_eq!(rig.meta.chain(RANGE).count(), 3);
}

#[test]
fn a_rolls_commit_duration_is_proposed_again_if_the_log_loses_it() {
    let mut rig = Rig::with_topic(5);
    rig.commit_us = 3000;
    rig.prepare_successor(1);
    rig.seal(1, 0..10, 2);
    let record_us = |rig: &Rig| rig.meta.history(RANGE, 0).next().unwrap().record_us;
    rig.advance_silently(8000);
    assert_eq!(record_us(&rig), 0, "what was proposed meanwhile is lost");
    rig.run_until(15_000, |rig| record_us(rig) != 0);
    assert_eq!(record_us(&rig), 3000);
}

#[test]
fn a_drain_rolls_primaries_and_followers_away() {
    let mut rig = Rig::with_topic(6);
    for index in [0, 2] {
        let head = rig.head().unwrap().0;
        let node = rig.view(head).spec.replicas[index];
        let drain = |drain| AdminChange::DrainNode { node, drain };
        assert_eq!(rig.call(drain(true)), Answer::Recorded);
        rig.run_until(1000, |rig| rig.ready_successor(head).is_some());
        let next = rig.ready_successor(head).unwrap();
        assert!(!rig.view(next).spec.replicas.contains(&node));
        rig.advance(5000);
        assert_eq!(rig.view(head).roll_requested, 1, "metad asks only once");
        assert_eq!(rig.view(head).roll_reason, Some(RollReason::Drain));
        rig.seal(head, 0..0, next);
        assert_eq!(rig.call(drain(false)), Answer::Recorded);
        assert_eq!(rig.node_state(node.0), NodeState::Live);
    }
}

#[test]
fn a_dead_follower_causes_a_roll_once_enough_nodes_are_healthy() {
    let mut rig = Rig::with_topic(3);
    let follower = rig.view(1).spec.replicas[2];
    rig.stop(follower.0);
    rig.run_until(5000, |rig| rig.node_state(follower.0) == NodeState::Dead);
    rig.advance(5000);
    // No healthy node could replace the follower.
    assert_eq!(rig.view(1).roll_requested, 0);
    rig.prepare_successor(1);
    // A roll needs only a quorum. The dead follower catches up when it returns.
    assert_eq!(rig.view(2).spec.replicas[2], follower);
    rig.advance(20_000);
    // The leader prepares no further candidates meanwhile.
    assert_eq!(rig.segments().len(), 2);
    rig.restart(4);
    rig.run_until(2000, |rig| rig.view(1).roll_requested == 1);
    assert_eq!(rig.view(1).roll_reason, Some(RollReason::ReplicaLost));
    rig.run_until(2000, |rig| {
        rig.segments()
            .iter()
            .any(|s| s.spec.attempt == 2 && !s.spec.replicas.contains(&follower))
    });
}

#[test]
fn an_operators_roll_reaches_every_head_and_prepares_successors() {
    let mut rig = Rig::with_config(5, config_with(|config| config.ranges = 3));
    let rolling = |ids: &[u64]| Answer::Rolling(ids.iter().copied().map(SegmentId).collect());
    assert_eq!(rig.call(roll_topic(None)), rolling(&[1, 2, 3]));
    assert_eq!(rig.view(1).roll_reason, Some(RollReason::Operator));
    assert_eq!(rig.call(roll_topic(Some(1))), rolling(&[2]));
    assert_eq!(rig.view(2).roll_requested, 2);
    rig.run_until(1000, |rig| {
        (1..=3).all(|id| rig.ready_successor(id).is_some())
    });
    assert_matches!(rig.call(roll_topic(Some(7))), Answer::Failed(e) if !e.retryable);
}

#[test]
fn sticky_and_round_robin_successors() {
    for (placement, expected) in [(Placement::Sticky, 1), (Placement::RoundRobin, 2)] {
        let mut rig = Rig::with_config(5, config_with(|config| config.placement = placement));
        rig.prepare_successor(1);
        assert_eq!(
            (rig.primary(1), rig.primary(2)),
            (1, expected),
            "{placement:?}"
        );
    }
}

#[test]
fn callers_are_answered_when_leadership_is_lost_or_the_log_is_silent() {
    let mut rig = Rig::with_topic(5);
    let admin = rig.admin(AdminChange::DeleteTopic {
        name: "t".into(),
        id: None,
    });
    let mark = rig.soft_mark(1, 1);
    rig.advance_silently(5100);
    assert_matches!(rig.answer(admin), Answer::Failed(e) if e.retryable);
    assert!(!rig.done(mark));
    let mut rig = Rig::with_topic(5);
    let mark = rig.soft_mark(1, 1);
    rig.lose_leadership();
    assert_eq!(rig.answer(mark), Answer::NotLeader);
    let late = rig.admin(AdminChange::DeleteTopic {
        name: "t".into(),
        id: None,
    });
    assert_eq!(rig.answer(late), Answer::NotLeader);
    assert_eq!(rig.planner.next_deadline(), None);
}

/// Regression: the client retried after `NotLeader`, and reported that its own new topic existed.
#[test]
fn a_change_in_flight_is_indeterminate_when_leadership_is_lost() {
    let create = AdminChange::create_topic("new", config_with(|_| {}));
    for change in [create, roll_topic(None)] {
        let mut rig = Rig::with_topic(5);
        let call = rig.admin(change);
        rig.lose_leadership();
        let answer = rig.answer(call);
        assert_matches!(answer, Answer::Failed(e) if e.certainty == Certainty::Indeterminate);
    }
}

#[test]
fn a_deleted_topic_is_left_alone() {
    let mut rig = Rig::with_topic(5);
    rig.soft_mark(1, 1);
    rig.settle();
    let answer = rig.call(AdminChange::DeleteTopic {
        name: "t".into(),
        id: None,
    });
    assert_eq!(answer, Answer::Recorded);
    rig.run_until(2000, |rig| rig.segments().is_empty());
    rig.restart(1);
    rig.advance(5000);
    assert!(rig.segments().is_empty() && was_removed(&rig.meta, 1) && was_removed(&rig.meta, 2));
}

/// The leader dies at each step of a roll, and its last proposals are either lost or committed
/// later. The next leader must finish the roll in bounded time and leave no candidate behind.
#[test]
fn the_leader_dies_at_each_step_of_a_roll() {
    for is_lost in [true, false] {
        for primary_dies in [false, true] {
            for steps in 0.. {
                let mut rig = Rig::with_topic(6);
                rig.autopilot = true;
                rig.kill_leader_after = Some((steps, is_lost));
                rig.run_until(1000, |rig| rig.proposals >= 1);
                if primary_dies {
                    rig.stop(rig.primary(1));
                }
                let rolled = |rig: &Rig| rig.meta.chain(RANGE).count() >= 4;
                rig.run_until(60_000, rolled);
                rig.autopilot = false;
                let killed = rig.kill_leader_after.is_none();
                rig.run_until(30_000, |rig| rig.meta.reclaiming().next().is_none());
                rig.meta.assert_invariants();
                let waiting = rig
                    .meta
                    .segments()
                    .filter(|s| s.state.is_candidate())
                    .count();
                assert_eq!(rig.meta.counters().open, waiting as u64, "step {steps}");
                if !killed {
                    // Each of the three rolls needs at least `Prepare`, `MarkReady` and
                    // `CommitRoll`.
                    assert!(steps >= 9, "the test covered only {steps} steps");
                    break;
                }
            }
        }
    }
}

#[test]
fn the_same_inputs_give_the_same_log() {
    let run = || {
        let mut rig = Rig::with_topic(6);
        rig.autopilot = true;
        rig.run_until(60_000, |rig| rig.meta.chain(RANGE).count() >= 5);
        rig.restart(3);
        rig.advance(10_000);
        rig.meta.hash()
    };
    assert_eq!(run(), run());
}

/// Regression, found by the simulator: a deposed leader that had not seen the segment told its
/// primary to drop the report.
#[test]
fn a_report_about_an_unknown_segment_must_be_repeated() {
    let mut rig = Rig::with_topic(5);
    assert!(!rig.is_handled(1, sealed_report(99, 0..3, 100)));
}
