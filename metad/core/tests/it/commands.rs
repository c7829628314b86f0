//! Tests each command: its effect, that repeating it changes nothing, and its refusals.

use crate::common::*;
use metad_core::Refusal::*;
use metad_core::{Command, Meta, MetaLimits, Outcome, Registration};
use seamlog_wire::meta::{BeginRight, MetaItem, NodeState, RollReason, SegmentState};
use seamlog_wire::msg::Decision;
use seamlog_wire::report::GateStats;
use seamlog_wire::topic::{Anticipation, TopicConfig};
use seamlog_wire::{Epoch, Incarnation, NodeId, Offset, SegmentId, TopicId, TraceContext};

fn open(start: u64) -> SegmentState {
    SegmentState::Open {
        start: Offset(start),
    }
}

fn node_state(meta: &Meta, id: u32) -> NodeState {
    meta.node(NodeId(id)).expect("registered").state
}

#[test]
fn register_node() {
    let mut meta = cluster(MetaLimits::default());
    assert_eq!(meta.is_unchanged_by(register(1, 1)), Outcome::Done);
    meta.accepts(register(1, 4));
    assert_refused!(meta, register(1, 3), StaleIncarnation { .. });
    let named = |id, name: &str| {
        Command::RegisterNode(Registration {
            name: name.to_owned(),
            ..registration(id, 9)
        })
    };
    assert_refused!(meta, named(1, "other"), NodeNameConflict { .. });
    assert_refused!(meta, named(9, "segd-2"), NodeNameConflict { .. });
}

#[test]
fn a_dead_node_comes_back_by_registering_and_a_drain_outlives_both() {
    let mut meta = cluster(MetaLimits::default());
    meta.accepts(set_state(1, 1, NodeState::Draining));
    meta.accepts_twice(set_state(1, 1, NodeState::Dead));
    meta.accepts(register(1, 1));
    assert_eq!(node_state(&meta, 1), NodeState::Draining);
    meta.accepts(register(1, 2));
    assert_eq!(node_state(&meta, 1), NodeState::Draining);
    assert_refused!(
        meta,
        set_state(1, 1, NodeState::Dead),
        StaleIncarnation { .. }
    );
    meta.accepts(set_state(1, 2, NodeState::Dead));
    // Ending the drain does not revive the node.
    meta.accepts(set_state(1, 2, NodeState::Live));
    assert_eq!(node_state(&meta, 1), NodeState::Dead);
    meta.accepts(register(1, 3));
    assert_eq!(node_state(&meta, 1), NodeState::Live);
    assert_refused!(meta, set_state(9, 1, NodeState::Dead), UnknownNode(_));
}

#[test]
fn create_topic() {
    let mut meta = cluster(MetaLimits::default());
    let config = config_with(|config| config.ranges = 2);
    let applied = meta.accepts_twice(create(1, "t", &config, &[&[1, 2, 3], &[2, 3, 4]]));
    assert_eq!(applied.outcome, Outcome::Created { topic: TopicId(1) });
    assert_eq!(applied.items.len(), 3, "one topic, two first segments");
    assert_eq!(state(&meta, 1), SegmentState::Planned);
    assert_eq!(view(&meta, 2).spec.begin_right, BeginRight::Root);

    let half_placed = |id, name| create(id, name, &config, &[&[1, 2, 3]]);
    assert_refused!(meta, half_placed(2, "t"), TopicExists { .. });
    assert_refused!(meta, half_placed(1, "u"), StaleTopicId { .. });
    assert_refused!(meta, half_placed(u64::MAX, "u"), StaleTopicId { .. });
    assert_refused!(meta, half_placed(2, "a b"), BadConfig(_));
    assert_refused!(meta, half_placed(2, "u"), BadReplicas(_));
    let one = TopicConfig::default();
    for bad in [&[1, 2][..], &[1, 2, 2], &[1, 2, 3, 4]] {
        assert_refused!(meta, create(2, "u", &one, &[bad]), BadReplicas(_));
    }
    assert_refused!(meta, create(2, "u", &one, &[&[1, 2, 9]]), UnknownNode(_));
    meta.accepts(create(5, "u", &one, &[&[1, 2, 3]]));
    meta.accepts(create(3, "v", &one, &[&[1, 2, 3]]));
}

#[test]
fn alter_topic_is_a_compare_and_set() {
    let mut meta = one_range();
    let expected = TopicConfig::default();
    let config = config_with(|config| config.anticipation = Anticipation::Off);
    let alter = |expected: &TopicConfig, config: &TopicConfig| Command::AlterTopic {
        topic: TopicId(1),
        expected: expected.clone(),
        config: config.clone(),
    };
    meta.accepts_twice(alter(&expected, &config));
    let other = config_with(|config| config.max_age_ms = 1);
    assert_refused!(meta, alter(&expected, &other), StaleConfig { .. });
    let wider = config_with(|config| config.ranges = 2);
    assert_refused!(meta, alter(&config, &wider), RangesFixed(1));
    meta.accepts(prepare(1, 1, &[2, 3, 4]));
    // A segment keeps the settings that it was prepared with.
    assert_eq!(view(&meta, 1).spec.config, expected);
    assert_eq!(view(&meta, 2).spec.config, config);
}

#[test]
fn the_first_segment_opens_when_ready_and_its_competitors_are_reclaimed() {
    let mut meta = cluster(MetaLimits::default());
    meta.accepts(create(1, "t", &TopicConfig::default(), &[&[1, 2, 3]]));
    assert_refused!(
        meta,
        prepare_root(3, &[2, 3, 4]),
        WrongAttempt {
            expected: 2,
            given: 3
        }
    );
    meta.accepts_twice(prepare_root(2, &[2, 3, 4]));
    meta.accepts(ready(2, &[2, 3], 1));
    assert_eq!(state(&meta, 1), SegmentState::Reclaiming);
    assert_eq!(state(&meta, 2), open(0));
    assert_refused!(meta, ready(1, &[1, 2, 3], 1), WrongState { .. });
    assert_refused!(meta, prepare_root(3, &[1, 2, 3]), RangeOpen { .. });
    assert_eq!(range(&meta).head, Some(SegmentId(2)));
}

#[test]
fn more_first_segments_than_the_limit_push_out_the_oldest() {
    let mut meta = cluster(MetaLimits::default());
    meta.accepts(create(1, "t", &TopicConfig::default(), &[&[1, 2, 3]]));
    for attempt in 2..=6 {
        meta.accepts(prepare_root(attempt, &[2, 3, 4]));
    }
    let waiting = (1..=6)
        .filter(|id| state(&meta, *id) == SegmentState::Planned)
        .collect::<Vec<_>>();
    assert_eq!(waiting, [3, 4, 5, 6]);
}

#[test]
fn a_candidate_is_prepared_once_per_attempt() {
    let mut meta = one_range();
    assert_refused!(
        meta,
        prepare(1, 2, &[2, 3, 4]),
        WrongAttempt { expected: 1, .. }
    );
    let outcome = meta.accepts_twice(prepare(1, 1, &[2, 3, 4])).outcome;
    assert_eq!(
        outcome,
        Outcome::Prepared {
            segment: SegmentId(2)
        }
    );
    assert_refused!(meta, prepare(1, 1, &[3, 4, 5]), WrongAttempt { .. });
    // Segment 2 cannot have a successor while it is only planned.
    assert_refused!(meta, prepare(2, 1, &[3, 4, 5]), WrongState { .. });
    assert_refused!(meta, prepare(9, 1, &[3, 4, 5]), UnknownSegment(_));
    assert_refused!(meta, prepare(1, 2, &[3, 4, 4]), BadReplicas(_));
    meta.accepts(ready(2, &[2, 3], 1));
    meta.accepts(prepare(2, 1, &[3, 4, 5]));
    // A ready candidate gets a successor even before it is chosen.
    assert_eq!(view(&meta, 3).spec.prior, Some(SegmentId(2)));
    meta.accepts(by_primary(1, 10, 2));
    assert_refused!(meta, prepare(1, 2, &[3, 4, 5]), Decided { .. });
}

#[test]
fn prepare_takes_absent_followers_but_no_dead_primary_and_no_lost_quorum() {
    let mut meta = one_range();
    meta.accepts(set_state(4, 1, NodeState::Dead));
    assert_refused!(meta, prepare(1, 1, &[4, 2, 3]), BadReplicas(_));
    meta.accepts(prepare(1, 1, &[2, 3, 4]));
    meta.accepts(set_state(5, 1, NodeState::Dead));
    assert_refused!(meta, prepare(1, 2, &[2, 4, 5]), BadReplicas(_));
}

#[test]
fn the_limit_of_candidates_holds_until_one_is_released() {
    let mut meta = one_range();
    for attempt in 1..=4 {
        meta.accepts(prepare(1, attempt, &[2, 3, 4]));
    }
    assert_refused!(meta, prepare(1, 5, &[2, 3, 4]), TooManyCandidates { .. });
    meta.accepts(recover(1, 2, 0, &[3, 4, 5]));
    meta.accepts(ask_release(2));
    meta.accepts(released(2, 1, 1));
    meta.accepts(prepare(1, 6, &[2, 3, 4]));
}

#[test]
fn candidates_that_nobody_deletes_are_bounded_too() {
    let mut meta = one_range_with(MetaLimits {
        candidates: 1,
        unreclaimed: 2,
        history: 2,
    });
    for (attempt, id) in [(1, 2), (2, 3)] {
        meta.accepts(prepare(1, attempt, &[2, 3, 4]));
        meta.accepts(ask_release(id));
        meta.accepts(released(id, 1, 1));
    }
    assert_refused!(
        meta,
        prepare(1, 3, &[2, 3, 4]),
        TooManyCandidates { limit: 2, .. }
    );
    meta.confirm_all(2, 2..=4);
    meta.accepts(prepare(1, 3, &[2, 3, 4]));
}

#[test]
fn mark_ready() {
    let mut meta = one_range();
    meta.accepts(prepare(1, 1, &[2, 3, 4]));
    // One replica is no quorum.
    assert_refused!(meta, ready(2, &[2], 1), BadReplicas(_));
    // The primary must be among the replicas that opened the segment.
    assert_refused!(meta, ready(2, &[3, 4], 1), BadReplicas(_));
    // Node 5 is no replica.
    assert_refused!(meta, ready(2, &[2, 5], 1), BadReplicas(_));
    // The registration of incarnation 2 may be in flight.
    assert!(meta.refuses(ready(2, &[2, 3], 2)).is_retryable());
    let ready_on = |ids| SegmentState::Ready {
        open_on: node_ids(ids),
    };
    meta.accepts(ready(2, &[3, 2], 1));
    assert_eq!(state(&meta, 2), ready_on(&[2, 3]));
    assert_eq!(meta.is_unchanged_by(ready(2, &[2, 3], 1)), Outcome::Done);
    meta.accepts(ready(2, &[2, 4], 1));
    assert_eq!(state(&meta, 2), ready_on(&[2, 3, 4]));
    meta.accepts(register(2, 2));
    // A restarted primary cannot take over the candidate.
    assert_refused!(meta, ready(2, &[2, 3], 2), StaleIncarnation { .. });
}

#[test]
fn mark_ready_from_an_outdated_incarnation_is_refused() {
    let mut meta = one_range();
    meta.accepts(prepare(1, 1, &[2, 3, 4]));
    meta.accepts(register(2, 2));
    let why = meta.refuses(ready(2, &[2, 3], 1));
    assert!(matches!(why, StaleIncarnation { .. }) && !why.is_retryable());
    meta.accepts(ready(2, &[2, 3], 2));
    meta.accepts(set_state(2, 2, NodeState::Dead));
    assert_refused!(meta, ready(2, &[2, 3, 4], 2), NodeDead { .. });
}

/// Regression, found by the simulator: a planned candidate was chosen, and its replicas lost their
/// headers in a crash. None of them could then answer a recovery.
#[test]
fn a_candidate_is_chosen_only_when_it_is_ready() {
    let mut meta = one_range();
    meta.accepts(recover(1, 2, 0, &[3, 4, 5]));
    let early = meta.refuses(by_agent(1, 7, 2, 1));
    assert!(early == NotReady(SegmentId(2)) && early.is_retryable());
    meta.accepts(ready(2, &[3, 4], 1));
    meta.accepts(by_agent(1, 7, 2, 1));
    assert_eq!(state(&meta, 2), open(7));
    assert_eq!(view(&meta, 2).primary_incarnation, Some(Incarnation(1)));
    assert_eq!(meta.is_unchanged_by(ready(2, &[3, 4, 5], 1)), Outcome::Done);
    meta.accepts(register(3, 2));
    assert_refused!(meta, ready(2, &[3, 4], 2), StaleIncarnation { .. });
}

#[test]
fn commit_roll_goes_in_chain_order_and_the_first_one_wins() {
    let mut meta = one_range();
    for (attempt, replicas) in [(1, &[2, 3, 4]), (2, &[3, 4, 5])] {
        meta.accepts(prepare(1, attempt, replicas));
    }
    meta.accepts(ready(2, &[2, 3], 1));
    meta.accepts(ready(3, &[3, 4], 1));
    meta.accepts(prepare(2, 1, &[1, 2, 3]));
    meta.accepts(ready(4, &[1, 2], 1));
    let early = meta.refuses(by_primary(2, 20, 4));
    assert!(matches!(early, NotInChain { .. }) && early.is_retryable());
    assert_refused!(meta, by_primary(1, 10, 4), NotACandidate { .. });
    assert_refused!(meta, by_primary(1, 10, 9), UnknownSegment(_));

    meta.accepts_twice(by_primary(1, 10, 2));
    for other in [by_primary(1, 11, 2), by_primary(1, 10, 3)] {
        let end = Offset(10);
        let next = SegmentId(2);
        assert_eq!(
            meta.refuses(other),
            Decided(SegmentId(1), Decision { end, next })
        );
    }
    assert_eq!(state(&meta, 1), sealed(0, 10, 2));
    assert_eq!(state(&meta, 2), open(10));
    assert_eq!(state(&meta, 3), SegmentState::Reclaiming);
    assert_refused!(meta, by_primary(2, 9, 4), EndBelowStart { .. });
    meta.accepts(by_primary(2, 10, 4));
    // A sealed segment may be empty.
    assert_eq!(state(&meta, 2), sealed(10, 10, 4));
    assert_eq!(state(&meta, 4), open(10));
    assert_eq!(chain(&meta), [1, 2, 4]);
}

#[test]
fn a_roll_reclaims_the_other_candidates_recursively() {
    let mut meta = one_range();
    meta.accepts(prepare(1, 1, &[2, 3, 4]));
    meta.accepts(ready(2, &[2, 3], 1));
    meta.accepts(prepare(2, 1, &[3, 4, 5]));
    meta.accepts(ready(3, &[3, 4], 1));
    meta.accepts(prepare(3, 1, &[3, 4, 5]));
    meta.accepts(prepare(1, 2, &[1, 2, 3]));
    meta.accepts(ready(5, &[1, 2], 1));
    let applied = meta.accepts(by_primary(1, 10, 5));
    for gone in [2, 3, 4] {
        assert_eq!(state(&meta, gone), SegmentState::Reclaiming);
    }
    assert_eq!(applied.items.len(), 5, "every change is pushed");
    assert_eq!(made_used_reclaimed_open(&meta), [5, 2, 0, 3]);
    for (segment, nodes) in [(4, [3, 4, 5]), (3, [3, 4, 5]), (2, [2, 3, 4])] {
        meta.confirm_all(segment, nodes);
    }
    assert_eq!(made_used_reclaimed_open(&meta), [5, 2, 3, 0]);
    assert!(meta.reclaiming().next().is_none());
}

#[test]
fn a_segment_is_removed_when_all_live_replicas_have_confirmed() {
    let mut meta = one_range();
    meta.accepts(prepare(1, 1, &[2, 3, 4]));
    meta.accepts(prepare(1, 2, &[3, 4, 5]));
    meta.accepts(ready(3, &[3, 4], 1));
    // Segment 2 may still be chosen.
    assert_refused!(meta, confirm(2, 2), WrongState { .. });
    meta.accepts(set_state(4, 1, NodeState::Dead));
    meta.accepts(by_primary(1, 1, 3));
    // Segment 3 is in the chain.
    assert_refused!(meta, confirm(3, 3), WrongState { .. });
    meta.accepts_twice(confirm(2, 2));
    assert_eq!(state(&meta, 2), SegmentState::Reclaiming);
    meta.accepts(set_state(3, 1, NodeState::Dead));
    assert!(was_removed(&meta, 2));
    assert_eq!(meta.is_unchanged_by(confirm(2, 4)), Outcome::Done);
    // A removed segment never comes back.
    assert_refused!(meta, ready(2, &[2, 3], 1), UnknownSegment(_));
}

#[test]
fn a_candidate_cannot_be_both_released_and_chosen() {
    let mut base = one_range();
    base.accepts(prepare(1, 1, &[2, 3, 4]));
    base.accepts(ready(2, &[2, 3], 1));
    assert_refused!(base, released(2, 1, 1), ReleaseNotAsked { .. });
    base.accepts_twice(ask_release(2));
    assert!(view(&base, 2).release_asked);
    // Only the old primary may release the candidate.
    assert_refused!(base, released(2, 2, 1), NoBeginRight { .. });
    // Only the incarnation that opened the old segment may release it.
    assert_refused!(base, released(2, 1, 2), StaleIncarnation { .. });

    let mut meta = base.clone();
    meta.accepts_twice(released(2, 1, 1));
    assert_refused!(meta, by_primary(1, 5, 2), WrongState { .. });

    let mut meta = base;
    meta.accepts(by_primary(1, 5, 2));
    assert!(!view(&meta, 2).release_asked);
    assert_refused!(meta, released(2, 1, 1), WrongState { .. });
    assert_refused!(meta, ask_release(2), WrongState { .. });
}

#[test]
fn an_agents_candidate_is_not_the_primarys_to_release_or_choose() {
    let mut meta = one_range();
    meta.accepts(recover(1, 2, 0, &[3, 4, 5]));
    assert_refused!(meta, ask_release(2), NoBeginRight { .. });
    assert_refused!(meta, by_primary(1, 5, 2), NoBeginRight { .. });
}

#[test]
fn recover_appoints_once_per_epoch() {
    let mut meta = one_range();
    assert_refused!(meta, recover(1, 4, 0, &[3, 4, 5]), NotAReplica { .. });
    assert_refused!(meta, recover(1, 2, 1, &[3, 4, 5]), WrongEpoch { .. });
    let outcome = meta.accepts_twice(recover(1, 2, 0, &[3, 4, 5])).outcome;
    let epoch = Epoch(1);
    let candidate = SegmentId(2);
    assert_eq!(outcome, Outcome::Appointed { epoch, candidate });
    assert_refused!(meta, recover(1, 3, 0, &[3, 4, 5]), WrongEpoch { .. });
    assert_refused!(meta, recover(2, 3, 0, &[3, 4, 5]), NotInChain { .. });
    meta.accepts(register(3, 2));
    assert_refused!(meta, recover(1, 3, 1, &[3, 4, 5]), StaleIncarnation { .. });
    assert_refused!(meta, recover(1, 2, u64::MAX, &[3, 4, 5]), WrongEpoch { .. });
}

#[test]
fn a_new_epoch_reclaims_the_previous_agents_candidate() {
    let mut meta = one_range();
    meta.accepts(recover(1, 2, 0, &[3, 4, 5]));
    meta.accepts(ready(2, &[3, 4], 1));
    meta.accepts(prepare(2, 1, &[1, 2, 3]));
    meta.accepts(recover(1, 3, 1, &[3, 4, 5]));
    for gone in [2, 3] {
        assert_eq!(state(&meta, gone), SegmentState::Reclaiming);
    }
    // The replaced agent can no longer choose its own candidate.
    assert_refused!(meta, by_agent(1, 5, 2, 1), WrongState { .. });
    // Nor can it choose the new agent's candidate.
    assert_refused!(meta, by_agent(1, 5, 4, 1), NoBeginRight { .. });
    // Epoch 3 has no agent.
    assert_refused!(meta, by_agent(1, 5, 4, 3), NoBeginRight { .. });
    meta.accepts(ready(4, &[3, 4], 1));
    meta.accepts(by_agent(1, 6, 4, 2));
    assert_eq!(state(&meta, 4), open(6));
}

#[test]
fn the_seal_entry_of_the_primary_and_the_agent_race_and_one_wins() {
    let mut base = one_range();
    base.accepts(prepare(1, 1, &[2, 3, 4]));
    base.accepts(ready(2, &[2, 3], 1));
    base.accepts(recover(1, 2, 0, &[3, 4, 5]));
    base.accepts(ready(3, &[3, 4], 1));

    let mut meta = base.clone();
    meta.accepts(by_primary(1, 5, 2));
    assert_refused!(meta, by_agent(1, 5, 3, 1), Decided { .. });
    assert_eq!(state(&meta, 3), SegmentState::Reclaiming);
    assert_refused!(meta, recover(1, 3, 1, &[3, 4, 5]), Decided { .. });

    let mut meta = base.clone();
    meta.accepts(by_agent(1, 5, 3, 1));
    assert_refused!(meta, by_primary(1, 5, 2), Decided { .. });
    assert_eq!(state(&meta, 2), SegmentState::Reclaiming);

    let mut meta = base;
    meta.accepts(by_agent(1, 5, 2, 1));
    assert_eq!(meta.is_unchanged_by(by_primary(1, 5, 2)), Outcome::Done);
    // The agent found the seal entry and reported first.
    assert!(meta.history(RANGE, 0).all(|r| r.by_recovery));
}

#[test]
fn an_earlier_agent_that_found_the_seal_entry_may_still_be_the_first() {
    let mut meta = one_range();
    meta.accepts(prepare(1, 1, &[2, 3, 4]));
    meta.accepts(ready(2, &[2, 3], 1));
    meta.accepts(recover(1, 2, 0, &[3, 4, 5]));
    meta.accepts(recover(1, 3, 1, &[3, 4, 5]));
    meta.accepts(by_agent(1, 5, 2, 1));
    assert_refused!(meta, by_agent(1, 6, 4, 2), Decided { .. });
    assert_eq!(state(&meta, 3), SegmentState::Reclaiming);
    assert_eq!(state(&meta, 4), SegmentState::Reclaiming);
}

#[test]
fn delete_topic_reclaims_all_segments_and_frees_the_name() {
    let mut meta = one_range();
    meta.accepts(prepare(1, 1, &[2, 3, 4]));
    meta.accepts(ready(2, &[2, 3], 1));
    meta.accepts(by_primary(1, 5, 2));
    meta.accepts(prepare(2, 1, &[3, 4, 5]));
    meta.accepts_twice(Command::DeleteTopic { topic: TopicId(1) });
    for id in 1..=3 {
        assert_eq!(state(&meta, id), SegmentState::Reclaiming, "segment {id}");
    }
    assert!(
        meta.topic_named("t").is_none() && meta.topic(TopicId(1)).expect("a tombstone").deleted
    );
    assert_refused!(meta, prepare(2, 2, &[3, 4, 5]), TopicDeleted { .. });
    assert_refused!(meta, by_primary(2, 9, 3), WrongState { .. });
    let config = TopicConfig::default();
    assert_refused!(
        meta,
        create(1, "t", &config, &[&[1, 2, 3]]),
        StaleTopicId { .. }
    );
    meta.accepts(create(2, "t", &config, &[&[1, 2, 3]]));
    // Ids are never reused.
    assert_eq!(view(&meta, 4).spec.topic, TopicId(2));
    for (segment, nodes) in [(1, [1, 2, 3]), (2, [2, 3, 4]), (3, [3, 4, 5])] {
        meta.confirm_all(segment, nodes);
    }
    assert_eq!(made_used_reclaimed_open(&meta), [4, 2, 1, 1]);
}

#[test]
fn request_roll_raises_a_counter() {
    let mut meta = one_range();
    let request = |segment, expected| Command::RequestRoll {
        segment: SegmentId(segment),
        expected,
        reason: RollReason::Operator,
        trace: None,
    };
    meta.accepts_twice(request(1, 0));
    assert_eq!(view(&meta, 1).roll_requested, 1);
    assert_refused!(meta, request(1, 5), StaleRollRequest { current: 1, .. });
    meta.accepts(request(1, 1));
    meta.accepts(prepare(1, 1, &[2, 3, 4]));
    assert_refused!(meta, request(2, 0), WrongState { .. });
}

#[test]
fn a_roll_keeps_its_first_trace_and_a_recovery_gets_its_own() {
    let mut meta = one_range();
    let trace = |id| {
        Some(TraceContext {
            trace_id: id,
            span_id: 1,
            flags: 1,
        })
    };
    let prepare = |attempt, trace| Command::Prepare {
        prior: SegmentId(1),
        attempt,
        replicas: node_ids(&[2, 3, 4]),
        trace,
    };
    meta.accepts(prepare(1, None));
    assert_eq!(view(&meta, 1).trace, None);
    let applied = meta.accepts(prepare(2, trace(7)));
    assert_eq!(view(&meta, 1).trace, trace(7));
    assert_eq!(applied.items.len(), 2, "both segments changed");
    meta.accepts(prepare(3, trace(8)));
    assert_eq!(view(&meta, 1).trace, trace(7));
    let mut command = recover(1, 2, 0, &[2, 3, 4]);
    if let Command::Recover(appointment) = &mut command {
        appointment.trace = trace(9);
    }
    meta.accepts(command);
    assert_eq!(view(&meta, 1).trace, trace(9));
}

#[test]
fn history_keeps_the_phases_and_the_newest_rolls() {
    let mut meta = one_range_with(MetaLimits {
        history: 2,
        ..MetaLimits::default()
    });
    for segment in 1..=3 {
        meta.accepts(prepare(segment, 1, &[1, 2, 3]));
        meta.accepts(ready(segment + 1, &[1, 2], 1));
        let gate = Command::GateOpened {
            segment: SegmentId(segment + 1),
            gate: GateStats {
                gate_us: segment,
                first_commit_us: Some(9),
                ..GateStats::default()
            },
        };
        if segment == 2 {
            meta.accepts(gate.clone());
        }
        meta.accepts(by_primary(segment, segment * 10, segment + 1));
        meta.accepts(gate);
        meta.accepts(Command::RollRecorded {
            segment: SegmentId(segment + 1),
            record_us: 44,
        });
    }
    let kept: Vec<_> = meta.history(RANGE, 0).copied().collect();
    assert_eq!(
        kept.iter().map(|r| (r.segment, r.next)).collect::<Vec<_>>(),
        [(SegmentId(2), SegmentId(3)), (SegmentId(3), SegmentId(4))]
    );
    let last = kept[1];
    assert_eq!((last.opening.commit_us, last.opening.open_us), (11, 22));
    assert_eq!((last.ready_us, last.record_us), (33, 44));
    assert_eq!((last.gate.gate_us, last.gate.first_commit_us), (3, Some(9)));
    assert_eq!(meta.history(RANGE, 1).count(), 1);
}

#[test]
fn a_snapshot_of_another_format_or_with_corruption_is_refused() {
    let meta = one_range();
    let bytes = meta.snapshot();
    assert_eq!(Meta::restore(&bytes).expect("its own snapshot"), meta);
    Meta::restore(&[]).expect_err("empty");
    Meta::restore(&[&[99], &bytes[1..]].concat()).expect_err("another format");
    Meta::restore(&bytes[..bytes.len() - 1]).expect_err("cut short");
    Meta::restore(&[&bytes[..], &[0]].concat()).expect_err("something after its end");
}

#[test]
fn all_items_holds_nodes_topics_segments_and_the_ids_given_out() {
    let meta = one_range();
    let items = meta.all_items();
    let kinds = items.iter().map(|i| match i {
        MetaItem::Node(_) => 0,
        MetaItem::Topic(_) | MetaItem::Floor { .. } => 1,
        MetaItem::Segment(_) => 2,
        MetaItem::Ids { .. }
        | MetaItem::History(_)
        | MetaItem::Routers(_)
        | MetaItem::TopicDefaults(_)
        | MetaItem::Policy(_) => 3,
    });
    assert_eq!(kinds.collect::<Vec<_>>(), [0, 0, 0, 0, 0, 1, 2, 3]);
}
