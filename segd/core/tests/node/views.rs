//! How a node creates and deletes replicas as metad's views change.

use crate::rig::*;
use seamlog_wire::meta::SegmentState::{Planned, Ready, Reclaimed, Reclaiming, Trimmed};
use seamlog_wire::meta::{NodeState, NodeView, TopicView};
use segd_core::replica::RestoredState;
use std::assert_matches;

/// Returns the snapshot item which says that all segment ids below `next` have been used.
fn ids_below(next: u64) -> MetaItem {
    let next_segment = SegmentId(next);
    MetaItem::Ids { next_segment }
}

fn topic(deleted: bool) -> MetaItem {
    MetaItem::Topic(TopicView {
        id: TopicId(1),
        name: "t".to_owned(),
        config: Default::default(),
        ranges: vec![RangeId(1)],
        deleted,
        has_grown: false,
    })
}

/// Returns the segment and the new log start of a `Forget`.
fn forgotten(effect: &Effect) -> Option<(SegmentId, Option<Offset>)> {
    match effect {
        Effect::Forget { segment, log_start } => Some((*segment, *log_start)),
        _ => None,
    }
}

/// Deleting a topic crashed every node that held one of its sealed segments.
#[test]
fn segments_of_a_deleted_topic_are_forgotten_though_they_were_decided() {
    let mut rig = Rig::new(Vec::new());
    rig.see([old(AS_FOLLOWER, Planned)]);
    rig.see([old(AS_FOLLOWER, sealed(START, START, NEW))]);
    assert!(rig.replica(OLD).decision().is_some());
    let reclaiming = MetaItem::from(old(AS_FOLLOWER, Reclaiming));
    let out = rig.update(false, vec![reclaiming, topic(true)]);
    assert_eq!(out.pick(forgotten), [(OLD, None)]);
    assert!(rig.node.replica(OLD).is_none());
}

/// A follower dropped an `Open` that overtook the segment's view, which cost a 250 ms retry.
#[test]
fn an_early_open_is_answered_when_the_view_arrives() {
    let mut rig = Rig::new(Vec::new());
    assert!(rig.receive(1, OLD, Peer::Open).0.is_empty());
    let out = rig.see([old(AS_FOLLOWER, Planned)]);
    assert_eq!(out.sent_to(1), [Peer::Opened]);
}

/// After a crash under `ack = replicated`, a replica ignores all writes. Its node still became
/// primary and committed records that it did not store, or answered `Opened` as a follower.
#[test]
fn a_replica_that_does_not_know_its_tail_is_neither_primary_nor_counted_as_open() {
    for tail_known in [true, false] {
        let restart = |replicas| {
            let mut replica = on_disk(START, None);
            replica.spec = old(replicas, Planned).spec;
            replica.state = RestoredState::EMPTY;
            replica.state.tail_known = tail_known;
            let mut rig = Rig::new(vec![replica]);
            rig.see([old(replicas, Planned)]);
            rig
        };
        assert_eq!(restart(AS_PRIMARY).node.primary(OLD).is_some(), tail_known);
        let answers = restart(AS_FOLLOWER).receive(1, OLD, Peer::Open).sent_to(1);
        assert_eq!(answers.contains(&Peer::Opened), tail_known);
    }
}

/// A lagging metad member showed a segment as planned that the node had written before its restart.
/// The node began the segment again and reassigned committed offsets.
#[test]
fn a_restarted_node_becomes_primary_only_after_metad_lists_its_new_incarnation() {
    let registered = |incarnation| {
        MetaItem::Node(NodeView {
            id: ME,
            name: "segd-2".to_owned(),
            addr: String::new(),
            zone: String::new(),
            incarnation,
            state: NodeState::Live,
        })
    };
    let mut rig = Rig::new(Vec::new());
    rig.update(true, vec![registered(Incarnation(1))]);
    rig.see([old(AS_PRIMARY, Planned)]);
    assert!(rig.node.primary(OLD).is_none());
    rig.update(false, vec![registered(INCARNATION)]);
    assert!(rig.node.primary(OLD).is_some());

    // Once another process has taken its place, later segments belong to that one's disk.
    rig.update(false, vec![registered(Incarnation(8))]);
    rig.see([new(AS_FOLLOWER, Planned)]);
    assert!(rig.node.replica(NEW).is_none());
}

/// A node with a failed journal kept a deadline that it never handled, so its process spun.
#[test]
fn a_node_with_a_failed_journal_has_no_deadline() {
    let mut rig = Rig::new(Vec::new());
    rig.see([recovering(false)]);
    assert!(rig.node.next_deadline().is_some(), "the agent retries");
    rig.input(Input::JournalFailed);
    assert_eq!(rig.node.next_deadline(), None);
}

/// A node with a new disk recreated a segment that metad still showed as a candidate, although it
/// had records. The empty replica's answer made the recovery cut off acknowledged records.
#[test]
fn a_new_disk_opens_no_candidate_that_the_old_disk_may_have_held() {
    let mut rig = Rig::start(NodeSettings::default(), None, Vec::new());
    assert!(rig.see([old(AS_FOLLOWER, Planned)]).0.is_empty());
    let open_on = vec![NodeId(1), ME];
    rig.see([old(AS_FOLLOWER, Ready { open_on })]);
    rig.admit(NEW, NEW);
    assert!(rig.node.replica(OLD).is_none());
    let answers = rig.receive(1, OLD, FENCE).sent_to(1);
    assert_eq!(answers, [Peer::CannotAnswer { epoch: EPOCH }]);

    // A disk that is older than the segment cannot have lost it, and may open it late.
    let mut late = Rig::start(NodeSettings::default(), Some(OLD), Vec::new());
    late.see([old(AS_FOLLOWER, open(START))]);
    assert!(late.node.replica(OLD).is_some());
}

#[test]
fn a_trim_is_announced_to_readers_then_carried_out_then_reported() {
    let mut rig = Rig::new(vec![on_disk(END, Some(NEW))]);
    let view = MetaItem::from(old(AS_FOLLOWER, sealed(START, END, NEW)));
    rig.update(true, vec![view, ids_below(5)]);
    assert!(rig.node.replica(OLD).is_some());

    let trimmed = Trimmed {
        start: START,
        end: END,
        next: NEW,
        log_start: END,
    };
    let out = rig.see([old(AS_FOLLOWER, trimmed)]);
    assert_matches!(out.0[0], Effect::LogStart { range, start: END } if range == RangeId(1));
    assert_eq!(forgotten(&out.0[1]), Some((OLD, Some(END))));
    let segment = OLD;
    let node = ME;
    assert_eq!(out.reports(), [Report::Reclaimed { segment, node }]);
    assert!(rig.node.replica(OLD).is_none());

    // The segment's last view leaves nothing to do.
    assert!(rig.see([old(AS_FOLLOWER, Reclaimed)]).0.is_empty());
}

#[test]
fn a_segment_that_a_snapshot_does_not_list_is_kept() {
    for items in [vec![topic(false), ids_below(5)], vec![topic(false)], vec![]] {
        let mut rig = Rig::new(vec![on_disk(END, Some(NEW))]);
        rig.see([old(AS_FOLLOWER, sealed(START, END, NEW))]);
        assert_eq!(rig.update(true, items).pick(forgotten), []);
        assert!(rig.node.replica(OLD).is_some());
    }
}

/// The new primary's watch was interrupted while the old segment was sealed, trimmed and forgotten.
#[test]
fn a_gate_opens_by_the_segments_own_view_when_the_old_segment_is_deleted() {
    let mut rig = Rig::new(Vec::new());
    rig.see([old(AS_FOLLOWER, open(START)), new(AS_PRIMARY, Planned)]);
    assert!(!rig.primary(NEW).gate().is_open());
    let in_chain = MetaItem::from(new(AS_PRIMARY, open(END)));
    rig.update(true, vec![in_chain, ids_below(4)]);
    assert!(rig.primary(NEW).gate().is_open());
}
