//! Tests the `Trim` command: the log start only rises, trimmed segments are removed once all
//! replicas have deleted them, and segments that a successor may need stay.

use crate::common::*;
use metad_core::Refusal::*;
use metad_core::{Command, Meta, Outcome};
use seamlog_wire::meta::{MetaItem, NodeState, SegmentState};
use seamlog_wire::{Offset, RangeId, SegmentId, TopicId};

/// Returns a state in which segments 1 to `sealed` hold ten records and 100 bytes each, and the
/// next one is the head.
fn chain_of(sealed: u64) -> Meta {
    let mut meta = one_range();
    for id in 1..=sealed {
        grow(&mut meta, id, id * 10);
    }
    meta
}

/// Seals the head `id` at `end`, with a successor on nodes 1, 2 and 3.
fn grow(meta: &mut Meta, id: u64, end: u64) {
    meta.accepts(prepare(id, 1, &[1, 2, 3]));
    meta.accepts(ready(id + 1, &[1, 2, 3], 1));
    meta.accepts(by_primary(id, end, id + 1));
}

fn start(meta: &Meta) -> u64 {
    range(meta).start.0
}

#[test]
fn the_start_moves_first_and_the_data_goes_when_all_confirmed() {
    let mut meta = chain_of(4);
    assert_eq!(range(&meta).sealed_bytes, 400);
    let applied = meta.accepts(trim(1, 3));
    assert_eq!((chain(&meta), start(&meta)), (vec![3, 4, 5], 20));
    assert_eq!(range(&meta).sealed_bytes, 200);
    let trimmed = |start: u64, end, next| SegmentState::Trimmed {
        start: Offset(start),
        end: Offset(end),
        next: SegmentId(next),
        log_start: Offset(20),
    };
    assert_eq!(state(&meta, 1), trimmed(0, 10, 2));
    assert_eq!(state(&meta, 2), trimmed(10, 20, 3));
    // Watchers get both segments, with the new log start.
    assert_eq!(applied.items.len(), 2);
    assert_eq!(meta.is_unchanged_by(trim(1, 3)), Outcome::Done);

    for node in [1, 2] {
        meta.accepts_twice(confirm(1, node));
    }
    assert_eq!(state(&meta, 1), trimmed(0, 10, 2), "node 3 still has it");
    let last = meta.accepts(confirm(1, 3));
    assert!(was_removed(&meta, 1));
    let [MetaItem::Segment(view)] = last.items.as_slice() else {
        panic!("{:?}", last.items)
    };
    // Watchers get one final view of the removed segment.
    assert_eq!(
        (view.spec.id, &view.state),
        (SegmentId(1), &SegmentState::Reclaimed)
    );
    assert_eq!(meta.is_unchanged_by(confirm(1, 3)), Outcome::Done);
    // A removed segment never comes back.
    assert_refused!(meta, prepare(1, 2, &[1, 2, 3]), UnknownSegment(_));
    meta.confirm_all(2, 1..=3);
    assert_eq!(made_used_reclaimed_open(&meta), [5, 5, 0, 0]);
    meta.assert_invariants();
    assert_eq!(Meta::restore(&meta.snapshot()).unwrap(), meta);
}

#[test]
fn a_trim_must_name_the_current_oldest_segment() {
    let mut meta = chain_of(5);
    meta.accepts(trim(1, 3));
    // Segment 1 is trimmed already.
    assert_refused!(meta, trim(1, 4), WrongFirst { .. });
    // The log start never moves back.
    assert_refused!(meta, trim(3, 1), NotTrimmable { .. });
    meta.accepts(trim(3, 5));
    assert_eq!((chain(&meta), start(&meta)), (vec![5, 6], 40));
}

#[test]
fn the_open_segment_and_the_newest_with_records_stay() {
    let mut meta = chain_of(3);
    // Segments 4 and 5 are empty, so the primary of 6 may need the producer table of 3.
    grow(&mut meta, 4, 30);
    grow(&mut meta, 5, 30);
    for keep in [4, 5, 6] {
        assert_refused!(meta, trim(1, keep), NotTrimmable { .. });
    }
    meta.accepts(trim(1, 3));
    grow(&mut meta, 6, 31);
    meta.accepts(trim(3, 6));
    assert_eq!(chain(&meta), [6, 7]);
    let mut empty = one_range();
    grow(&mut empty, 1, 0);
    grow(&mut empty, 2, 0);
    // No sealed segment has records.
    assert_refused!(empty, trim(1, 2), NotTrimmable { .. });
    let range = RangeId(9);
    let first = SegmentId(1);
    let keep = SegmentId(2);
    assert_refused!(empty, Command::Trim { range, first, keep }, UnknownRange(_));
}

#[test]
fn a_dead_node_is_not_waited_for_and_a_deleted_topic_is_not_trimmed() {
    let mut meta = chain_of(3);
    meta.accepts(trim(1, 2));
    meta.accepts(confirm(1, 1));
    meta.accepts(confirm(1, 2));
    meta.accepts(set_state(3, 1, NodeState::Dead));
    assert!(was_removed(&meta, 1), "node 3 reconciles when it returns");
    meta.accepts(trim(2, 3));
    meta.accepts(Command::DeleteTopic { topic: TopicId(1) });
    assert_refused!(meta, trim(3, 4), TopicDeleted { .. });
    (2..=4).for_each(|segment| meta.confirm_all(segment, [1, 2]));
    assert_eq!(meta.segments().count(), 0);
    meta.assert_invariants();
}

#[test]
fn a_trimmed_segment_is_removed_only_after_its_candidates() {
    let mut meta = one_range();
    meta.accepts(prepare(1, 1, &[2, 3, 4]));
    meta.accepts(prepare(1, 2, &[1, 2, 3]));
    meta.accepts(ready(3, &[1, 2, 3], 1));
    meta.accepts(by_primary(1, 10, 3));
    grow(&mut meta, 3, 20);
    meta.accepts(trim(1, 3));
    meta.confirm_all(1, 1..=3);
    // Segment 1 stays until its candidate 2 is deleted too.
    assert!(meta.segment(SegmentId(1)).is_some());
    meta.confirm_all(2, 2..=4);
    assert!(was_removed(&meta, 1) && was_removed(&meta, 2));
}

#[test]
fn the_state_is_bounded_by_what_is_kept() {
    let mut meta = one_range();
    let mut snapshot = 0;
    let mut head = 1;
    for roll in 1..=2_000u64 {
        // Each roll has one spare candidate, which is reclaimed.
        let (spare, next) = (head + 1, head + 2);
        meta.accepts(prepare(head, 1, &[3, 4, 5]));
        meta.accepts(prepare(head, 2, &[1, 2, 3]));
        meta.accepts(ready(next, &[1, 2, 3], 1));
        meta.accepts(by_primary(head, roll * 10, next));
        meta.confirm_all(spare, 3..=5);
        head = next;
        let chain = chain(&meta);
        if chain.len() > 5 {
            meta.accepts(trim(chain[0], chain[1]));
            meta.confirm_all(chain[0], 1..=3);
        }
        if roll == 1_000 {
            snapshot = meta.snapshot().len();
        }
    }
    assert_eq!(meta.segments().count(), 5);
    // Larger ids and offsets need a few more bytes, but the number of records stays the same.
    let now = meta.snapshot().len();
    assert!(now < snapshot * 5 / 4, "{snapshot} bytes grew to {now}");
    assert_eq!(made_used_reclaimed_open(&meta), [4_001, 2_001, 2_000, 0]);
    meta.assert_invariants();
}

#[test]
fn a_floor_only_rises_and_reaches_every_watcher() {
    let mut meta = chain_of(4);
    let raise = |to| Command::DeleteRecords(vec![(RANGE, Offset(to))]);
    let floor = MetaItem::Floor {
        range: RANGE,
        floor: Offset(15),
    };
    assert_eq!(meta.accepts(raise(15)).items, std::slice::from_ref(&floor));
    assert_eq!(meta.is_unchanged_by(raise(12)), Outcome::Done);
    let partly_unknown = Command::DeleteRecords(vec![(RANGE, Offset(30)), (RangeId(9), Offset(1))]);
    assert_refused!(meta, partly_unknown, UnknownRange(_));
    meta.accepts(trim(1, 2));
    assert_eq!(start(&meta), 15);
    let restored = Meta::restore(&meta.snapshot()).unwrap();
    assert!(restored.all_items().contains(&floor));
    meta.accepts(trim(2, 3));
    assert_eq!(start(&meta), 20);
}
