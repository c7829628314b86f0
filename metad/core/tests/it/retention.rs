//! Tests how the planner applies retention: by size, by age, after a change of settings, and across
//! a change of leader.

use crate::common::*;
use crate::rig::{Rig, SEGMENT_BYTES, recovered_report, sealed_report};
use crate::topics::{delete_before, set_cleanup};
use metad_core::{Answer, Command};
use seamlog_wire::admin::AdminChange;
use seamlog_wire::meta::{NodeState, SegmentState};
use seamlog_wire::report::Report;
use seamlog_wire::topic::{AlterTopic, Cleanup};
use seamlog_wire::{Offset, SegmentId};
use std::assert_matches;

fn retaining_bytes(bytes: u64) -> Rig {
    Rig::with_config(5, config_with(|config| config.retention_bytes = bytes))
}

/// Counts the sealed segments that are not trimmed.
fn sealed(rig: &Rig) -> usize {
    rig.meta.chain(RANGE).count() - 1
}

fn start(rig: &Rig) -> Offset {
    range(&rig.meta).start
}

/// Lets the range roll `rolls` more times.
fn roll(rig: &mut Rig, rolls: usize) {
    let done = rig.meta.history(RANGE, 0).count() + rolls;
    rig.autopilot = true;
    rig.run_until(120_000, |rig| rig.meta.history(RANGE, 0).count() >= done);
    rig.autopilot = false;
    rig.settle();
}

fn set_retention_bytes(rig: &mut Rig, bytes: u64) {
    let patch = AlterTopic {
        retention_bytes: Some(bytes),
        ..AlterTopic::default()
    };
    let name = "t".into();
    let answer = rig.call(AdminChange::AlterTopic { name, patch });
    assert_matches!(answer, Answer::Topic(_));
}

#[test]
fn without_limits_everything_stays() {
    let mut rig = Rig::with_topic(5);
    roll(&mut rig, 8);
    rig.advance(60_000);
    assert_eq!((sealed(&rig), start(&rig)), (8, Offset(0)));
    assert!(!rig.log.iter().any(|c| matches!(c, Command::Trim { .. })));
}

#[test]
fn by_bytes_the_newest_segments_that_make_up_the_limit_stay() {
    let mut rig = retaining_bytes(3 * SEGMENT_BYTES);
    roll(&mut rig, 8);
    rig.run_until(5000, |rig| {
        sealed(rig) == 3 && rig.meta.reclaiming().next().is_none()
    });
    assert_eq!(start(&rig), Offset(15), "each holds three records");
    assert_eq!(range(&rig.meta).sealed_bytes, 3 * SEGMENT_BYTES);
    assert!(was_removed(&rig.meta, 1), "every replica confirmed");
    // The limit is rounded up to whole segments, and a new limit applies immediately.
    set_retention_bytes(&mut rig, SEGMENT_BYTES + 1);
    assert_eq!(sealed(&rig), 2);
    set_retention_bytes(&mut rig, 1);
    assert_eq!(sealed(&rig), 1);
    rig.advance(60_000);
    // The newest sealed segment with records always stays.
    assert_eq!(sealed(&rig), 1);
}

#[test]
fn by_age_each_segment_is_trimmed_when_it_expires() {
    let mut rig = Rig::with_config(5, config_with(|config| config.retention_ms = 60_000));
    rig.planner.set_wall_clock(rig.now, 1_700_000_000_000);
    roll(&mut rig, 2);
    rig.advance(30_000);
    roll(&mut rig, 2);
    assert_eq!(sealed(&rig), 4);
    rig.advance(29_000);
    assert_eq!(sealed(&rig), 4, "the first is not a minute old");
    rig.run_until(5000, |rig| sealed(rig) == 2);
    rig.advance(20_000);
    assert_eq!(sealed(&rig), 2);
    rig.run_until(15_000, |rig| sealed(rig) == 1);
    rig.advance(120_000);
    // The newest sealed segment stays until the head has rolled.
    assert_eq!(sealed(&rig), 1);
    let seal = rig.meta.seal_info(SegmentId(chain(&rig.meta)[0])).unwrap();
    assert!(seal.sealed_at_ms > 1_700_000_000_000, "{seal:?}");
    assert_eq!(seal.bytes, SEGMENT_BYTES);
}

/// Waits for a requested roll of the head, and seals the head with `offsets`.
fn obey_roll(rig: &mut Rig, offsets: std::ops::Range<u64>) {
    let head = rig.head().unwrap().0;
    rig.run_until(5000, |rig| rig.ready_successor(head).is_some());
    assert!(rig.seal(head, offsets, rig.ready_successor(head).unwrap()));
}

#[test]
fn a_quiet_range_loses_its_last_records_and_then_rests() {
    let mut rig = Rig::with_topic(5);
    let patch = AlterTopic {
        retention_ms: Some(60_000),
        ..AlterTopic::default()
    };
    rig.call(AdminChange::AlterTopic {
        name: "t".into(),
        patch,
    });
    // The head was prepared without an age limit.
    obey_roll(&mut rig, 0..3);
    let is_asked = |rig: &Rig| rig.view(rig.head().unwrap().0).roll_requested > 0;
    rig.advance(59_000);
    assert!(!is_asked(&rig));
    rig.run_until(3000, is_asked);

    // A recovered segment may lack the producer table, so it cannot keep it.
    let head = rig.head().unwrap().0;
    rig.kill(rig.primary(head));
    rig.run_until(10_000, |rig| rig.view(head).recovery.is_some());
    let recovery = rig.view(head).recovery.unwrap();
    rig.run_until(5000, |rig| rig.is_ready(recovery.candidate.0));
    assert!(rig.is_handled(recovery.agent.0, recovered_report(head, &recovery, 3)));
    rig.advance(3000);
    assert_eq!(start(&rig), Offset(0));

    obey_roll(&mut rig, 3..3);
    rig.run_until(3000, |rig| start(rig) == Offset(3));
    rig.advance(200_000);
    assert!(sealed(&rig) == 1 && !is_asked(&rig));
    rig.meta.assert_invariants();
}

#[test]
fn no_wall_clock_and_no_change_of_leader_trims_early() {
    const YEAR_MS: u64 = 365 * 86_400_000;
    let mut rig = Rig::with_config(5, config_with(|config| config.retention_ms = 200_000));
    // The seals fall between two commits of the uptime.
    rig.advance(50_000);
    roll(&mut rig, 3);
    rig.planner.set_wall_clock(rig.now, YEAR_MS);
    rig.advance(130_000);
    rig.new_leader();
    rig.planner.set_wall_clock(rig.now, 2 * YEAR_MS);
    rig.advance(65_000);
    assert_eq!(sealed(&rig), 3, "H14: no segment is 200 s old");
    // A clock that goes back keeps nothing, and the new leader does not count from 0.
    rig.planner.set_wall_clock(rig.now, 0);
    rig.run_until(20_000, |rig| sealed(rig) == 1);
}

#[test]
fn an_idle_cluster_commits_once_a_minute() {
    let mut rig = Rig::with_topic(3);
    rig.advance(10_000);
    let before = rig.log.len();
    rig.advance(300_000);
    assert_eq!(rig.log.len() - before, 5);
}

/// Regression: an agent's report carried no size, so retention counted the segment as empty.
#[test]
fn a_recovered_segment_counts_its_bytes() {
    let mut rig = Rig::with_topic(5);
    rig.autopilot = true;
    rig.stop(rig.primary(1));
    rig.run_until(60_000, |rig| {
        rig.meta.history(RANGE, 0).any(|r| r.by_recovery)
    });
    rig.autopilot = false;
    assert_eq!(
        rig.meta.seal_info(SegmentId(1)).expect("sealed").bytes,
        SEGMENT_BYTES
    );
}

#[test]
fn a_new_leader_keeps_trimming_and_does_not_wait_for_a_dead_node() {
    let mut rig = retaining_bytes(2 * SEGMENT_BYTES);
    roll(&mut rig, 1);
    let away = rig.view(1).spec.replicas[2].0;
    rig.stop(away);
    rig.new_leader();
    // The node is silent but not yet dead, so metad still waits for its confirmations.
    roll(&mut rig, 6);
    rig.run_until(10_000, |rig| rig.node_state(away) == NodeState::Dead);
    rig.run_until(10_000, |rig| {
        rig.meta.reclaiming().next().is_none() && sealed(rig) == 2
    });
    assert!(was_removed(&rig.meta, 1));
    rig.new_leader();
    roll(&mut rig, 3);
    rig.run_until(10_000, |rig| sealed(rig) == 2);
    rig.meta.assert_invariants();
}

#[test]
fn reports_about_removed_segments_are_answered_as_done() {
    let mut rig = retaining_bytes(SEGMENT_BYTES);
    let primary = rig.primary(1);
    roll(&mut rig, 4);
    rig.run_until(10_000, |rig| was_removed(&rig.meta, 1));
    // Any other answer would make the node repeat these reports forever.
    assert!(rig.is_handled(
        primary,
        Report::Stalled {
            segment: SegmentId(1)
        }
    ));
    assert!(rig.is_handled(primary, sealed_report(1, 0..3, 2)));
    let mut states = rig.meta.segments().map(|view| view.state);
    assert!(states.all(|state| state != SegmentState::Reclaimed));
}

#[test]
fn a_topic_expires_only_after_a_whole_period_of_empty_segments() {
    let mut rig = Rig::with_config(3, config_with(|config| config.expire_ms = 40_000));
    // Nobody seals the head, which may be full of records.
    rig.advance(100_000);
    let mut end = 0;
    for records in [3, 0, 0, 1, 0, 0, 0, 0] {
        let head = *chain(&rig.meta).last().expect("the topic has not expired");
        rig.advance(11_500);
        let mut specs = rig.segments().into_iter().map(|view| view.spec);
        let next = specs
            .rfind(|it| it.prior == Some(SegmentId(head)))
            .expect("metad rolls");
        rig.report(
            rig.primary(head),
            sealed_report(head, end..end + records, next.id.0),
        );
        rig.advance(500);
        end += records;
    }
    rig.run_until(3_000, |rig| {
        rig.log
            .iter()
            .any(|it| matches!(it, Command::DeleteTopic { .. }))
    });
}

#[test]
fn a_compact_topic_loses_only_the_segments_below_its_floor() {
    let mut rig = retaining_bytes(1);
    rig.call(set_cleanup(Cleanup::Compact));
    roll(&mut rig, 8);
    rig.advance(5000);
    assert_eq!(sealed(&rig), 8);
    // Each segment holds three records.
    rig.call(delete_before(7));
    rig.advance(5000);
    assert_eq!((sealed(&rig), start(&rig)), (6, Offset(7)));
    rig.call(set_cleanup(Cleanup::CompactDelete));
    rig.run_until(5000, |rig| sealed(rig) == 1);
}
