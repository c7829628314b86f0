//! Tests the queries on the router's copy of the metadata.

use crate::support::*;
use router_core::Chains;
use seamlog_wire::error::ErrorCode;
use seamlog_wire::meta::{MetaItem, MetaUpdate, NodeState, SegmentState};
use seamlog_wire::{NodeId, Offset, RangeId, SegmentId};

#[test]
fn offsets_are_located_past_empty_segments() {
    let chains = chains(vec![
        segment(1, None, sealed(0, 10, 2)),
        segment(2, Some(1), sealed(10, 10, 3)),
        segment(3, Some(2), sealed(10, 10, 4)),
        segment(4, Some(3), open(10)),
    ]);
    assert_eq!(chains.locate(RANGE, Offset(0)), Some(SegmentId(1)));
    assert_eq!(chains.locate(RANGE, Offset(9)), Some(SegmentId(1)));
    assert_eq!(chains.locate(RANGE, Offset(10)), Some(SegmentId(4)));
    assert_eq!(chains.locate(RANGE, Offset(99)), Some(SegmentId(4)));
    assert_eq!(chains.head(RANGE), Some(SegmentId(4)));
    assert_eq!(chains.earliest(RANGE), Some(Offset(0)));
}

#[test]
fn without_an_open_segment_the_head_is_what_the_last_names_as_next() {
    let mut chains = chains(vec![
        segment(1, None, sealed(0, 10, 2)),
        segment(2, Some(1), ready()),
    ]);
    assert_eq!(chains.head(RANGE), Some(SegmentId(2)));
    assert_eq!(chains.locate(RANGE, Offset(12)), Some(SegmentId(2)));
    apply(&mut chains, vec![segment(2, Some(1), sealed(10, 10, 3))]);
    assert_eq!(
        chains.head(RANGE),
        Some(SegmentId(2)),
        "the placement of segment 3 is unknown"
    );
    assert_eq!(chains.head(RangeId(99)), None);
}

/// A new head that had not learnt its start once reported nothing as committed, so the range looked
/// empty.
#[test]
fn what_lies_before_the_head_is_committed_whatever_the_head_knows() {
    let mut chains = chains(vec![
        segment(1, None, sealed(0, 10, 2)),
        segment(2, Some(1), ready()),
    ]);
    assert_eq!(chains.decided_end(RANGE), Offset(10));
    apply(&mut chains, vec![segment(2, Some(1), open(10))]);
    assert_eq!(chains.decided_end(RANGE), Offset(10));
    assert_eq!(chains.decided_end(RangeId(99)), Offset(0));
}

#[test]
fn a_retained_chain_starts_later() {
    let chains = chains(vec![
        segment(2, Some(1), sealed(10, 20, 3)),
        segment(3, Some(2), open(20)),
    ]);
    assert_eq!(chains.earliest(RANGE), Some(Offset(10)));
    assert_eq!(chains.locate(RANGE, Offset(9)), None);
}

#[test]
fn sealed_segments_are_read_from_any_live_replica_and_open_ones_from_the_primary() {
    let mut chains = chains(vec![
        segment(1, None, sealed(0, 10, 2)),
        segment(2, Some(1), open(10)),
    ]);
    let replicas = |chains: &Chains, id| chains.readable_replicas(SegmentId(id));
    assert_eq!(replicas(&chains, 1), [10, 11, 12].map(NodeId));
    assert_eq!(replicas(&chains, 2), [NodeId(20)]);
    apply(&mut chains, [node(11, NodeState::Dead)]);
    apply(&mut chains, [node(12, NodeState::Draining)]);
    assert_eq!(replicas(&chains, 1), [10, 12].map(NodeId));
    assert_eq!(replicas(&chains, 77), []);
}

#[test]
fn candidates_come_and_go() {
    let mut chains = chains(vec![
        segment(1, None, open(0)),
        segment(2, Some(1), SegmentState::Planned),
    ]);
    let ids = |chains: &Chains| Vec::from_iter(chains.candidates(RANGE, Some(SegmentId(1))));
    assert!(ids(&chains).is_empty(), "a planned segment is not ready");
    apply(&mut chains, [2, 3].map(|id| segment(id, Some(1), ready())));
    assert_eq!(ids(&chains), [2, 3].map(SegmentId));
    // The roll chooses 3. Candidate 2 stays ready until metad reclaims it.
    apply(&mut chains, [segment(1, None, sealed(0, 5, 3))]);
    apply(&mut chains, [segment(3, Some(1), open(5))]);
    assert_eq!(ids(&chains), [SegmentId(2)]);
    assert!(chains.never_chosen(SegmentId(2)));
    apply(&mut chains, [segment(2, Some(1), SegmentState::Reclaimed)]);
    assert!(ids(&chains).is_empty());
    assert!(chains.never_chosen(SegmentId(2)) && !chains.never_chosen(SegmentId(3)));
}

#[test]
fn an_old_snapshot_is_ignored_and_a_newer_one_replaces_everything() {
    let mut chains = chains(vec![segment(1, None, open(0))]);
    apply(&mut chains, [segment(1, None, sealed(0, 5, 2))]);
    apply(&mut chains, [segment(2, Some(1), open(5))]);
    let old = MetaUpdate {
        version: 1,
        reset: true,
        items: vec![topic(), segment(1, None, open(0))],
    };
    assert!(chains.apply(old).stale);
    assert_eq!(chains.head(RANGE), Some(SegmentId(2)));
    let fresh = MetaUpdate {
        version: 9,
        reset: true,
        items: vec![topic(), segment(5, None, open(7))],
    };
    assert!(chains.apply(fresh).ranges.contains(&RANGE));
    assert_eq!(chains.head(RANGE), Some(SegmentId(5)));
    assert_eq!(chains.earliest(RANGE), Some(Offset(7)));
    assert!(chains.segment(SegmentId(2)).is_none());
}

#[test]
fn names_resolve_or_say_why() {
    let error =
        |chains: &Chains, topic, index| chains.resolve(topic, None, index).unwrap_err().code;
    assert_eq!(error(&Chains::default(), "t", 0), ErrorCode::Unavailable);
    let mut chains = chains([]);
    assert_eq!(chains.resolve("t", None, 0), Ok(RANGE));
    assert_eq!(error(&chains, "t", 1), ErrorCode::UnknownRange);
    assert_eq!(error(&chains, "u", 0), ErrorCode::UnknownTopic);
    let MetaItem::Topic(mut view) = topic() else {
        unreachable!()
    };
    view.deleted = true;
    apply(&mut chains, [MetaItem::Topic(view)]);
    assert_eq!(error(&chains, "t", 0), ErrorCode::UnknownTopic);
    assert!(chains.deleted(RANGE));
}

#[test]
fn a_client_gets_only_the_topic_that_it_looked_up() {
    let MetaItem::Topic(mut old) = topic() else {
        unreachable!()
    };
    let mut new = old.clone();
    new.id.0 += 1;
    new.ranges[0].0 += 1;
    let old_id = Some(old.id);
    let new_id = Some(new.id);
    let new_range = new.ranges[0];
    let error = |chains: &Chains, id| chains.resolve("t", id, 0).unwrap_err();
    let mut chains = chains([]);
    assert_eq!(
        error(&chains, new_id).code,
        ErrorCode::UnknownTopic,
        "the router lags"
    );
    old.deleted = true;
    apply(&mut chains, [MetaItem::Topic(old)]);
    assert_eq!(error(&chains, old_id).code, ErrorCode::TopicDeleted);
    // A router that starts later may never hear of the old topic.
    for mut chains in [chains, Chains::default()] {
        apply(&mut chains, [MetaItem::Topic(new.clone())]);
        assert!(error(&chains, old_id).detail.contains("created again"));
        assert_eq!(chains.resolve("t", new_id, 0), Ok(new_range));
    }
}

/// A trimmed segment must not count as never chosen: appends sent to it may have committed.
#[test]
fn a_trimmed_segment_leaves_the_chain_and_then_the_metadata() {
    let first = SegmentId(1);
    let mut chains = chains([
        segment(1, None, sealed(0, 5, 2)),
        segment(2, Some(1), sealed(5, 9, 3)),
        segment(3, Some(2), open(9)),
    ]);
    assert!(!chains.readable_replicas(first).is_empty());
    apply(&mut chains, [segment(1, None, trimmed(0, 5, 2))]);
    assert_eq!(chains.earliest(RANGE), Some(Offset(5)));
    assert_eq!(chains.locate(RANGE, Offset(3)), None);
    assert_eq!(chains.decision(first), sealed(0, 5, 2).decision());
    assert!(
        chains.discarded(first) && !chains.never_chosen(first) && !chains.discarded(SegmentId(2))
    );
    assert!(chains.readable_replicas(first).is_empty());
    apply(&mut chains, [segment(1, None, SegmentState::Reclaimed)]);
    assert!(chains.segment(first).is_none());
    assert!(chains.discarded(first) && !chains.never_chosen(first));
    assert!(!chains.discarded(SegmentId(4)), "4 is not assigned yet");

    // A snapshot marks every assigned id that it lacks as discarded.
    let items = vec![
        topic(),
        segment(3, Some(2), open(9)),
        MetaItem::Ids {
            next_segment: SegmentId(6),
        },
    ];
    chains.apply(MetaUpdate {
        version: 99,
        reset: true,
        items,
    });
    assert!(
        chains.discarded(SegmentId(2))
            && chains.discarded(SegmentId(5))
            && !chains.discarded(SegmentId(6))
    );
    assert!(!chains.never_chosen(SegmentId(5)));
}

/// Regression: a router that started with its cluster never opened its Kafka listener.
#[test]
fn the_first_update_tells_of_an_empty_registry_even_if_it_is_no_snapshot() {
    let mut chains = Chains::default();
    for (version, routers) in [(1, Some(Vec::new())), (2, None)] {
        let update = MetaUpdate {
            version,
            reset: false,
            items: Vec::new(),
        };
        assert_eq!(chains.apply(update).routers, routers);
    }
}
