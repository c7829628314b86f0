//! Tests that rolls share the command that stores their measurements.

use crate::common::RANGE;
use crate::rig::Rig;
use metad_core::Command;
use seamlog_wire::SegmentId;
use seamlog_wire::report::{GateStats, Report};

fn gate(gate_us: u64) -> GateStats {
    GateStats {
        gate_us,
        ..GateStats::default()
    }
}

/// Returns a cluster that has rolled into the segments `2..=last`.
fn rolled(last: u64) -> Rig {
    let mut rig = Rig::with_topic(5);
    rig.commit_us = 3000;
    for id in 1..last {
        rig.prepare_successor(id);
        assert!(rig.seal(id, id - 1..id, id + 1));
    }
    rig
}

fn report(rig: &mut Rig, id: u64, gate_us: u64) {
    let segment = SegmentId(id);
    let gate = gate(gate_us);
    rig.report(rig.primary(id), Report::GateOpened { segment, gate });
}

fn all_have(rig: &Rig, gate_us: u64) -> bool {
    let mut rolls = rig.meta.history(RANGE, 0);
    rolls.all(|roll| roll.gate.gate_us == gate_us && roll.record_us > 0)
}

#[test]
fn eight_rolls_share_their_commands() {
    let mut rig = rolled(9);
    rig.log.clear();
    for id in 2..=9 {
        report(&mut rig, id, 7);
        rig.settle();
    }
    rig.run_until(500, |rig| all_have(rig, 7));
    let shared = rig
        .log
        .iter()
        .filter(|it| matches!(it, Command::RecordTimings { .. }));
    assert!((1..=3).contains(&shared.count()), "{:?}", rig.log);
}

#[test]
fn a_lost_command_is_repeated_with_the_newest_report() {
    let mut rig = rolled(2);
    report(&mut rig, 2, 7);
    rig.advance_silently(50);
    report(&mut rig, 2, 8);
    rig.run_until(15_000, |rig| all_have(rig, 8));
}

#[test]
fn an_unknown_segment_costs_the_others_nothing() {
    let mut rig = rolled(2);
    let ids = [99, 2].map(SegmentId);
    let gates = ids.map(|id| (id, gate(7))).to_vec();
    let commits_us = ids.map(|id| (id, 5)).to_vec();
    rig.commit(None, Command::RecordTimings { gates, commits_us });
    assert!(all_have(&rig, 7));
}
