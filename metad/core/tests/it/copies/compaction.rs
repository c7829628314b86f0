//! When compactions run, what ends them, and when their inputs go.

use super::fleet::{FIRST, Fleet, SPARE_MS};
use crate::common::RANGE;
use metad_core::*;
use seamlog_wire::admin::AdminChange;
use seamlog_wire::codec::LEVEL_OF_0_3;
use seamlog_wire::compaction::{CompactionInfo, CompactionResult, CompactorState};
use seamlog_wire::copies::{CopyState, Digest};
use seamlog_wire::health::HealthState;
use seamlog_wire::identity::Lineage;
use seamlog_wire::topic::{AlterTopic, Cleanup};
use seamlog_wire::units::FOREVER_MS;
use seamlog_wire::{Offset, SegmentId};

fn raise_level(fleet: &mut Fleet) {
    let number = LEVEL_OF_0_3;
    let release = "0.3.0".into();
    fleet
        .rig
        .commit(None, Command::RaiseLevel(FormatLevel { number, release }));
}

fn alter(fleet: &mut Fleet, change: impl FnOnce(&mut AlterTopic)) {
    let name = "t".into();
    let mut patch = AlterTopic::default();
    change(&mut patch);
    let answer = fleet.rig.call(AdminChange::AlterTopic { name, patch });
    assert!(matches!(answer, Answer::Topic(_)), "{answer:?}");
}

fn request(fleet: &mut Fleet) -> Answer {
    fleet
        .rig
        .call(AdminChange::CompactTopic { name: "t".into() })
}

fn info(fleet: &Fleet) -> CompactionInfo {
    let rig = &fleet.rig;
    rig.planner.compaction(rig.now, &rig.meta, RANGE).unwrap()
}

fn chain(fleet: &Fleet) -> Vec<SegmentId> {
    fleet.rig.meta.chain(RANGE).collect()
}

fn off_chain(fleet: &Fleet) -> usize {
    fleet.rig.meta.segments().filter(|it| it.off_chain).count()
}

/// Returns a fleet whose topic has five sealed segments of three records, and is due for a
/// compaction.
fn due_fleet(nodes: u32) -> Fleet {
    let mut fleet = Fleet::new(nodes, 3, 5);
    raise_level(&mut fleet);
    alter(&mut fleet, |it| it.cleanup = Some(Cleanup::Compact));
    fleet
}

/// Returns a fleet of three nodes with a running compaction, which waits for node 3.
fn held_compaction() -> Fleet {
    let mut fleet = due_fleet(3);
    fleet.disk(3).compactor_state = Some(CompactorState::Running { percent: 40 });
    fleet.until(10_000, |fleet| info(fleet).running.is_some());
    fleet.run(3_000);
    assert_eq!((info(&fleet).running, chain(&fleet)[0]), (Some(40), FIRST));
    fleet
}

fn is_swap(command: &Command) -> bool {
    use CompactionStep::Swap;
    matches!(
        command,
        Command::Compact {
            step: Swap { .. },
            ..
        }
    )
}

#[track_caller]
fn await_failure(fleet: &mut Fleet, reason: &str) {
    fleet.until(10_000, |fleet| info(fleet).failure.is_some());
    let failure = info(fleet).failure.unwrap();
    assert!(failure.contains(reason), "{failure}");
    assert_eq!(info(fleet).clean, Offset(0));
    fleet.until(900, |fleet| off_chain(fleet) == 0);
}

#[test]
fn a_request_compacts_up_to_the_end_and_the_range_then_rests() {
    let mut fleet = due_fleet(5);
    let head = *chain(&fleet).last().unwrap();
    assert_eq!(request(&mut fleet), Answer::Recorded);
    fleet.until(30_000, |fleet| {
        assert_ne!(fleet.health().state, HealthState::NeedsOperator);
        !info(fleet).is_requested
    });
    assert!(!chain(&fleet).contains(&head));
    assert!(info(&fleet).clean >= Offset(18));
    assert_eq!(fleet.rig.meta.range(RANGE).unwrap().start, Offset(0));
    assert_eq!(fleet.rig.meta.chain_end(RANGE, 99), chain(&fleet));

    fleet.run(10_000);
    let settled = chain(&fleet);
    fleet.run(60_000);
    assert_eq!((chain(&fleet), off_chain(&fleet)), (settled, 0));
    assert_eq!(fleet.copies(FIRST), [0; 0]);
    assert_eq!(fleet.health().state, HealthState::Healthy);
}

#[test]
fn an_output_is_repaired_like_any_sealed_segment() {
    let mut fleet = due_fleet(3);
    fleet.until(10_000, |fleet| info(fleet).clean > Offset(0));
    let output = chain(&fleet)[0];
    fleet.disk(2).copies.insert(output, CopyState::Corrupt);
    fleet.heal(10_000);
    assert_eq!(fleet.copies(output), [1, 2, 3]);
}

#[test]
fn a_new_leader_goes_on_with_a_compaction() {
    let mut fleet = held_compaction();
    assert_eq!(fleet.disk(1).build.as_ref().unwrap().rules.max_keys, 1001);
    fleet.rig.new_leader();
    fleet.disk(3).compactor_state = None;
    fleet.until(10_000, |fleet| info(fleet).clean > Offset(0));
    let is_failure = |it: &Command| {
        matches!(
            it,
            Command::Compact {
                step: CompactionStep::Fail { .. },
                ..
            }
        )
    };
    assert!(!fleet.rig.log.iter().any(is_failure));
}

#[test]
fn compactors_that_differ_end_the_compaction() {
    let mut fleet = held_compaction();
    let outputs = fleet.disk(3).build.as_ref().unwrap().outputs.len();
    fleet.disk(3).compactor_state = Some(CompactorState::Built(CompactionResult {
        outputs: vec![(Digest(7), 1); outputs],
        clean: Offset(3),
        has_new_tombstones: false,
        awaits_marker: false,
    }));
    await_failure(&mut fleet, "segd-3 differs");
}

#[test]
fn a_corrupt_output_ends_the_compaction() {
    let mut fleet = held_compaction();
    let output = fleet.disk(1).build.as_ref().unwrap().compaction;
    fleet.disk(1).copies.insert(output, CopyState::Corrupt);
    await_failure(&mut fleet, "segd-1 has no sound copy");
}

#[test]
fn a_restart_or_a_new_setting_ends_the_compaction() {
    let mut fleet = held_compaction();
    fleet.rig.restart(2);
    await_failure(&mut fleet, "segd-2 stopped");

    let mut fleet = held_compaction();
    alter(&mut fleet, |it| it.min_compaction_lag_ms = Some(3_600_000));
    fleet.disk(3).compactor_state = None;
    await_failure(&mut fleet, "settings changed");
    fleet.run(30_000);
    assert_eq!(chain(&fleet)[0], FIRST);
}

#[test]
fn failures_make_a_range_overdue_until_a_compaction_succeeds() {
    let mut fleet = held_compaction();
    fleet.disk(3).compactor_state = Some(CompactorState::Failed("the disk is nearly full".into()));
    let waits = |fleet: &Fleet| fleet.rig.planner.waits(fleet.rig.now, &fleet.rig.meta);
    fleet.until(30_000, |fleet| !waits(fleet).is_empty());
    let why = waits(&fleet).remove(0).why;
    assert!(why.starts_with("t range 0: compaction is overdue") && why.contains("nearly full"));
    fleet.disk(3).compactor_state = None;
    fleet.until(30_000, |fleet| info(fleet).failure.is_none());
    assert!(waits(&fleet).is_empty());
}

#[test]
fn inputs_stay_until_most_nodes_have_a_backup_and_the_compactions_stop_at_a_limit() {
    let mut fleet = due_fleet(3);
    let version = Some(fleet.rig.meta.version());
    (fleet.disk(1).backup_version, fleet.disk(2).backup_version) = (version, version);
    for _ in 0..128 {
        request(&mut fleet);
        fleet.until(15_000, |fleet| !info(fleet).is_requested);
        if fleet.rig.log.iter().filter(|it| is_swap(it)).count() >= 128 {
            break;
        }
    }
    request(&mut fleet);
    fleet.run(15_000);
    assert!(info(&fleet).waits.unwrap().contains("backup"));
    assert!(info(&fleet).replaced_bytes > 0 && info(&fleet).is_requested);
    assert_eq!(fleet.disk(1).copies.get(&FIRST), Some(&super::fleet::GOOD));

    fleet.disk(2).backup_version = None;
    fleet.until(SPARE_MS + 20_000, |it| {
        !info(it).is_requested && off_chain(it) == 0
    });
    assert_eq!(fleet.disk(1).copies.get(&FIRST), None);
}

#[test]
fn tombstones_expire_after_their_retention_and_make_a_compaction_due() {
    let mut fleet = due_fleet(3);
    alter(&mut fleet, |it| {
        (it.tombstone_retention_ms, it.min_dirty_percent) = (Some(40_000), Some(100))
    });
    let horizon = |fleet: &Fleet| {
        fleet.rig.log.iter().rev().find_map(|it| match it {
            Command::Compact {
                step: CompactionStep::Plan(plan),
                ..
            } => Some(plan.horizon),
            _ => None,
        })
    };
    fleet.until(10_000, |fleet| info(fleet).clean > Offset(0));
    let clean = info(&fleet).clean;
    fleet.run(39_000);
    assert_eq!(horizon(&fleet), Some(Offset(0)));
    fleet.until(5_000, |fleet| horizon(fleet) == Some(clean));
}

#[test]
fn the_maximal_lag_makes_a_compaction_due_whatever_the_ratio_is() {
    let mut fleet = due_fleet(3);
    alter(&mut fleet, |it| {
        (it.max_compaction_lag_ms, it.min_dirty_percent) = (Some(80_000), Some(100))
    });
    fleet.until(10_000, |fleet| info(fleet).clean > Offset(0));
    let clean = info(&fleet).clean;
    fleet.run(25_000);
    assert_eq!(info(&fleet).clean, clean);
    fleet.until(25_000, |fleet| info(fleet).clean > clean);
}

#[test]
fn a_trim_waits_a_tenth_of_the_retention_and_then_ends_the_compaction() {
    let mut fleet = Fleet::new(3, 3, 5);
    raise_level(&mut fleet);
    fleet.disk(3).compactor_state = Some(CompactorState::Running { percent: 40 });
    alter(&mut fleet, |it| {
        (it.cleanup, it.retention_ms) = (Some(Cleanup::CompactDelete), Some(100_000))
    });
    fleet.until(10_000, |fleet| info(fleet).running.is_some());
    fleet
        .rig
        .commit(None, Command::DeleteRecords(vec![(RANGE, Offset(3))]));
    fleet.run(9_000);
    assert_eq!(chain(&fleet)[0], FIRST);
    await_failure(&mut fleet, "retention");
    assert_eq!(fleet.rig.meta.range(RANGE).unwrap().start, Offset(3));
}

#[test]
fn a_deletion_or_a_new_bootstrap_drops_the_compaction() {
    let mut fleet = held_compaction();
    let output = fleet.disk(1).build.as_ref().unwrap().compaction;
    let mut restored = Meta::restore(&fleet.rig.meta.snapshot()).unwrap();
    restored.apply(&Command::BeginTerm { tag: 1 });
    restored
        .bootstrap_again(Lineage { number: 1, tag: 2 })
        .unwrap();
    assert!(restored.is_orphan(output) && restored.segment(output).is_none());
    assert_eq!(restored.chain(RANGE).next(), Some(FIRST));

    let name = "t".into();
    let id = None;
    fleet.rig.call(AdminChange::DeleteTopic { name, id });
    fleet.until(5_000, |fleet| fleet.rig.meta.segments().count() == 0);
}

#[test]
fn a_topic_from_before_the_upgrade_keeps_its_history_until_its_lag_is_lowered() {
    let mut fleet = Fleet::new(3, 3, 5);
    alter(&mut fleet, |it| {
        (it.cleanup, it.min_compaction_lag_ms) = (Some(Cleanup::Compact), Some(1_000_000));
    });
    raise_level(&mut fleet);
    let config = fleet.rig.meta.topic_named("t").unwrap().config;
    assert_eq!(config.min_compaction_lag_ms, FOREVER_MS);
    assert!(format!("{:?}", request(&mut fleet)).contains("--min-compaction-lag 0"));
    fleet.run(10_000);
    assert_eq!((chain(&fleet)[0], off_chain(&fleet)), (FIRST, 0));

    alter(&mut fleet, |it| it.min_compaction_lag_ms = Some(0));
    fleet.until(10_000, |fleet| info(fleet).clean > Offset(0));
}

#[test]
fn a_compaction_erases_deleted_records_in_any_topic_once_in_each_maximal_lag() {
    let mut fleet = Fleet::new(3, 3, 5);
    raise_level(&mut fleet);
    alter(&mut fleet, |it| it.max_compaction_lag_ms = Some(60_000));
    let plans = |fleet: &Fleet| {
        let steps = fleet.rig.log.iter().filter_map(|it| match it {
            Command::Compact {
                step: CompactionStep::Plan(plan),
                ..
            } => Some((plan.max_keys, plan.inputs.concat().len())),
            _ => None,
        });
        Vec::from_iter(steps)
    };
    let delete = |fleet: &mut Fleet, floor| {
        let starts = vec![(RANGE, Offset(floor))];
        fleet.rig.commit(None, Command::DeleteRecords(starts));
    };
    delete(&mut fleet, 3);
    fleet.run(70_000);
    assert_eq!(plans(&fleet), [], "a trim is enough at a segment's end");

    delete(&mut fleet, 7);
    fleet.run(10_000);
    assert_eq!(plans(&fleet), [(0, 1)]);

    // This floor lies in the segment that keeps the producer table, so the head rolls first.
    let kept = chain(&fleet)[2];
    delete(&mut fleet, 13);
    fleet.run(40_000);
    assert_eq!((plans(&fleet).len(), chain(&fleet)[0]), (1, kept));
    fleet.run(200_000);
    assert_eq!((plans(&fleet), off_chain(&fleet)), (vec![(0, 1); 2], 0));
    assert_eq!(fleet.copies(kept), [0; 0]);
}

#[test]
fn a_floor_beyond_the_end_causes_only_two_rolls_in_each_maximal_lag() {
    let mut fleet = Fleet::new(3, 3, 5);
    raise_level(&mut fleet);
    alter(&mut fleet, |it| it.max_compaction_lag_ms = Some(60_000));
    let before = fleet.rig.meta.counters().used;
    let starts = vec![(RANGE, Offset(999))];
    fleet.rig.commit(None, Command::DeleteRecords(starts));
    fleet.run(125_000);
    assert!((3..=5).contains(&(fleet.rig.meta.counters().used - before)));
}

#[test]
fn a_request_ends_at_its_offset_although_later_compactions_fill_their_maps() {
    let mut fleet = due_fleet(3);
    request(&mut fleet);
    fleet.until(30_000, |fleet| !info(fleet).is_requested);
    let clean = info(&fleet).clean;
    (1..=3).for_each(|node| fleet.disk(node).map_ends_at = Some(clean.plus(1)));
    alter(&mut fleet, |it| it.max_compaction_lag_ms = Some(1));
    fleet.until(60_000, |fleet| info(fleet).clean > clean);
    assert!(!info(&fleet).is_requested);

    request(&mut fleet);
    fleet.run(20_000);
    assert!(info(&fleet).is_requested);
    (1..=3).for_each(|node| fleet.disk(node).map_ends_at = None);
    fleet.until(30_000, |fleet| !info(fleet).is_requested);
}

#[test]
fn a_compaction_without_progress_becomes_overdue() {
    let mut fleet = held_compaction();
    let waits = |fleet: &Fleet, ms| {
        let later = fleet.rig.now.after_ms(ms);
        let all = fleet.rig.planner.waits(later, &fleet.rig.meta);
        all.iter()
            .any(|it| it.why.contains("segd-3 makes no progress"))
    };
    assert!(waits(&fleet, 3_599_000));
    fleet.disk(3).compactor_state = Some(CompactorState::Running { percent: 41 });
    fleet.run(500);
    assert!(!waits(&fleet, 3_599_000));
}

/// An operator takes a snapshot of metad before the swap, and those of the nodes up to `spare_ms`
/// later.
#[test]
fn inputs_stay_for_as_long_as_a_backup_from_snapshots_may_take() {
    let mut fleet = due_fleet(3);
    fleet.until(10_000, |fleet| info(fleet).clean > Offset(0));
    fleet.run(SPARE_MS - 1_000);
    assert_eq!(fleet.copies(FIRST), [1, 2, 3]);
    fleet.until(5_000, |fleet| fleet.copies(FIRST).is_empty());
}
