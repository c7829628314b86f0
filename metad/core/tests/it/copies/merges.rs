//! Tests when the planner merges small offloaded segments, and what other events do to a merge.

use super::fleet::{FIRST, Fleet};
use crate::common::RANGE;
use crate::rig::SEGMENT_BYTES;
use metad_core::*;
use seamlog_wire::admin::AdminChange;
use seamlog_wire::bucket::FetchedBackup;
use seamlog_wire::compaction::CompactorState;
use seamlog_wire::identity::Lineage;
use seamlog_wire::space::SpaceLevel;
use seamlog_wire::topic::{AlterTopic, BucketMode, Cleanup};
use seamlog_wire::{Offset, SegmentId};

/// The fleet's segments are old enough for a merge after this time, and the walk has found them.
const DUE_MS: u64 = 200_000;

fn chain(fleet: &Fleet) -> Vec<SegmentId> {
    fleet.rig.meta.chain(RANGE).collect()
}

fn merged(fleet: &Fleet) -> Option<SegmentId> {
    let is_merged = |id: &SegmentId| fleet.rig.meta.seal_info(*id).unwrap().is_merged;
    chain(fleet).into_iter().find(is_merged)
}

fn said(fleet: &Fleet) -> String {
    let rig = &fleet.rig;
    (rig.planner.merge(rig.now, &rig.meta, RANGE)).unwrap_or_default()
}

fn alter(fleet: &mut Fleet, change: impl FnOnce(&mut AlterTopic)) {
    let (name, mut patch) = ("t".into(), AlterTopic::default());
    change(&mut patch);
    let answer = fleet.rig.call(AdminChange::AlterTopic { name, patch });
    assert!(matches!(answer, Answer::Topic(_)), "{answer:?}");
}

fn delete_below(fleet: &mut Fleet, floor: u64) {
    let command = Command::DeleteRecords(vec![(RANGE, Offset(floor))]);
    fleet.rig.commit(None, command);
}

/// Returns a fleet that offloads the segments 1 to 9. Those from 2 on are worth one merge.
fn small_segments() -> Fleet {
    let mut fleet = Fleet::with_bucket();
    fleet.write(4);
    // The bucket's age limit seals segment 10, which keeps the producer table.
    fleet.set_bucket(BucketMode::On, 0);
    fleet
}

fn set_compactors(fleet: &mut Fleet, state: Option<CompactorState>) {
    (1..=4).for_each(|node| fleet.disk(node).compactor_state = state.clone());
}

/// Returns such a fleet, whose merge has begun and does not end.
fn held_merge() -> Fleet {
    let mut fleet = small_segments();
    set_compactors(&mut fleet, Some(CompactorState::Running { percent: 40 }));
    fleet.until(DUE_MS, |it| said(it) == "a merge of 8 segments is at 40 %");
    fleet
}

fn after_merge() -> (Fleet, SegmentId) {
    let mut fleet = small_segments();
    fleet.until(DUE_MS, |it| merged(it).is_some());
    let output = merged(&fleet).unwrap();
    (fleet, output)
}

#[test]
fn a_merge_changes_no_seal_and_its_output_leaves_the_disks() {
    let mut fleet = held_merge();
    let (old, first) = (chain(&fleet), fleet.rig.view(1));
    let newest = fleet.rig.meta.seal_info(old[8]).unwrap();
    fleet.rig.new_leader();
    set_compactors(&mut fleet, None);
    fleet.until(10_000, |it| merged(it).is_some());
    let output = merged(&fleet).unwrap();
    assert_eq!(chain(&fleet), [&[FIRST, output], &old[9..]].concat());
    assert_eq!(fleet.rig.meta.chain_end(RANGE, 99), chain(&fleet));
    let view = fleet.rig.view(1);
    assert_eq!(view.state, first.state);
    assert_eq!(view.next_in_chain(), Some(output));
    let info = fleet.rig.meta.seal_info(output).unwrap();
    assert_eq!(info.bytes, 8 * SEGMENT_BYTES);
    assert_eq!(info.sealed_at_ms, newest.sealed_at_ms);
    assert_eq!(fleet.rig.meta.clean_offset(RANGE), Offset(0));
    assert!(fleet.has_object(output));

    fleet.until(DUE_MS, |it| it.copies(output).is_empty());
    assert!(old[1..9].iter().all(|id| fleet.rig.meta.was_removed(*id)));
    let meta = &fleet.rig.meta;
    assert_eq!(&Meta::restore(&meta.snapshot()).unwrap(), meta);
}

#[test]
fn segments_wait_until_they_are_ten_times_as_old_as_they_span() {
    let mut fleet = Fleet::with_bucket();
    let begun = fleet.rig.now;
    fleet.run(20_000);
    fleet.write(5);
    let (sealed, span_us) = (fleet.rig.now, fleet.rig.now.since(begun));
    fleet.set_bucket(BucketMode::On, 0);
    fleet.until(2 * DUE_MS, |it| merged(it).is_some());
    assert!(fleet.rig.now.since(sealed) >= 10 * span_us);
}

#[test]
fn a_trim_waits_for_no_merge() {
    let mut fleet = held_merge();
    delete_below(&mut fleet, 3);
    fleet.until(2_000, |it| chain(it)[0] != FIRST);
    set_compactors(&mut fleet, None);
    fleet.until(10_000, |it| merged(it) == Some(chain(it)[0]));

    let mut fleet = held_merge();
    delete_below(&mut fleet, 6);
    fleet.until(3_000, |it| !it.rig.meta.is_merging(RANGE));
    assert_eq!((chain(&fleet)[0], merged(&fleet)), (SegmentId(3), None));
}

#[test]
fn retention_follows_the_chain_through_a_merged_segment() {
    let (mut fleet, output) = after_merge();
    alter(&mut fleet, |it| {
        it.retention_bytes = Some(2 * SEGMENT_BYTES)
    });
    fleet.until(2_000, |it| chain(it)[0] == output);
    alter(&mut fleet, |it| it.retention_bytes = Some(1));
    fleet.until(2_000, |it| merged(it).is_none());
    assert_eq!(fleet.rig.meta.range(RANGE).unwrap().start, Offset(27));
}

#[test]
fn an_erasure_leaves_a_merged_segment_alone_and_a_compaction_takes_it() {
    let (mut fleet, output) = after_merge();
    alter(&mut fleet, |it| it.max_compaction_lag_ms = Some(1_000));
    delete_below(&mut fleet, 1);
    fleet.until(20_000, |it| chain(it)[0] != FIRST);
    assert_eq!(chain(&fleet)[1], output);

    alter(&mut fleet, |it| it.cleanup = Some(Cleanup::Compact));
    fleet.until(60_000, |it| it.rig.meta.clean_offset(RANGE) >= Offset(27));
    assert_eq!(merged(&fleet), None);
}

#[test]
fn leaving_the_bucket_ends_a_merge() {
    let mut fleet = held_merge();
    fleet.set_bucket(BucketMode::Off, 0);
    set_compactors(&mut fleet, None);
    fleet.run(DUE_MS);
    assert_eq!((merged(&fleet), said(&fleet)), (None, String::new()));
    assert_eq!(fleet.copies(SegmentId(2)).len(), 3);
}

#[test]
fn a_merge_takes_no_bad_object_and_no_low_disk() {
    let mut fleet = small_segments();
    for node in [1, 2] {
        fleet.rig.space.entry(node).or_default().disk.level = SpaceLevel::Low;
    }
    fleet.until(DUE_MS, |it| {
        said(it).contains("3 nodes in service with room")
    });
    fleet.until(DUE_MS, |it| it.copies(SegmentId(5)).is_empty());
    fleet.lose_object(SegmentId(5));
    fleet.fake().suspects.push(SegmentId(5));
    fleet.until(10_000, |it| said(it).is_empty());
    fleet.rig.space.clear();
    fleet.run(DUE_MS);
    assert_eq!(merged(&fleet), None);
}

#[test]
fn a_merge_waits_for_disks_with_room_for_its_output() {
    let mut fleet = small_segments();
    let free_bytes = [1, 2].map(|node| (node, 8 * SEGMENT_BYTES));
    fleet.rig.free_bytes.extend(free_bytes);
    fleet.until(DUE_MS, |it| {
        said(it).contains("3 nodes in service with room")
    });
    fleet.rig.free_bytes.clear();
    fleet.until(DUE_MS, |it| merged(it).is_some());
}

#[test]
fn the_segments_behind_a_refused_object_merge_without_it() {
    let mut fleet = Fleet::with_bucket();
    fleet.write(6);
    fleet.set_bucket(BucketMode::On, 0);
    let refused = SegmentId(3);
    let failure = CompactorState::Failed("an input is archived".to_owned());
    set_compactors(&mut fleet, Some(failure));
    fleet.until(2 * DUE_MS, |it| said(it).ends_with("archived"));
    fleet.fake().archived.push(refused);
    fleet.fake().suspects.push(refused);
    fleet.until(60_000, |it| it.wait("objects-refused").contains("archived"));
    fleet.until(10_000, |it| !it.rig.meta.is_merging(RANGE));
    set_compactors(&mut fleet, None);
    fleet.until(2 * DUE_MS, |it| merged(it).is_some());
    assert_eq!(chain(&fleet)[2..4], [refused, merged(&fleet).unwrap()]);
}

#[test]
fn merges_that_keep_failing_become_a_finding() {
    let mut fleet = small_segments();
    let failure = CompactorState::Failed("its disk is slow".to_owned());
    set_compactors(&mut fleet, Some(failure));
    let is_told = |it: &Fleet| it.wait("compaction-overdue").contains("merges of small");
    fleet.until(DUE_MS, is_told);
    assert!(said(&fleet).ends_with("its disk is slow"));
    set_compactors(&mut fleet, None);
    fleet.until(DUE_MS, |it| merged(it).is_some());
    assert!(!is_told(&fleet));
}

/// Returns the chain that a restore from the fleet's state has.
fn restored_chain(fleet: &Fleet) -> Vec<SegmentId> {
    let mut meta = fleet.rig.meta.clone();
    let name = meta.kept_backups()[0].name;
    let fetched = FetchedBackup {
        name,
        newest: name,
        backup: Default::default(),
    };
    let (number, tag) = (name.lineage.number + 1, 1);
    (meta.bootstrap_from_bucket(Lineage { number, tag }, &fetched)).unwrap();
    meta.chain(RANGE).collect()
}

#[test]
fn a_restore_has_the_inputs_or_the_output_and_may_reopen_that() {
    let fleet = held_merge();
    assert_eq!(restored_chain(&fleet), chain(&fleet));
    let (mut fleet, output) = after_merge();
    assert_eq!(restored_chain(&fleet), chain(&fleet));

    fleet.set_bucket(BucketMode::Off, 0);
    fleet.until(DUE_MS, |it| it.rig.view(1).object.is_none());
    fleet.fake().archived.push(output);
    fleet.set_bucket(BucketMode::On, 0);
    fleet.until(DUE_MS, |it| it.rig.view(1).object.is_some());
    assert_eq!(restored_chain(&fleet), [FIRST, output]);
}
