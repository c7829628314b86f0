//! Tests that rolls share the command that stores their measurements.

use crate::common::RANGE;
use crate::rig::Rig;
use metad_core::{Command, FormatLevel, Input};
use seamlog_wire::SegmentId;
use seamlog_wire::codec::LEVEL_OF_0_4;
use seamlog_wire::report::{GateStats, Report};
use seamlog_wire::roll::RollPause;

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
    let pauses = ids.map(|id| (id, pause(9))).to_vec();
    rig.commit(
        None,
        Command::RecordTimings {
            gates,
            commits_us,
            pauses,
        },
    );
    assert_eq!(pauses_us(&rig), [Some(9)]);
    assert!(all_have(&rig, 7));
}

fn pause(took_us: u64) -> RollPause {
    RollPause {
        took_us,
        ended_unix_ms: 1_000 + took_us,
    }
}

fn pauses_us(rig: &Rig) -> Vec<Option<u64>> {
    Vec::from_iter(rig.meta.history(RANGE, 0).map(|it| Some(it.pause?.took_us)))
}

fn report_pause(rig: &mut Rig, id: u64, took_us: u64) {
    rig.input(Input::Pauses(vec![(SegmentId(id), pause(took_us))]));
    rig.advance(3_000);
}

#[test]
fn a_roll_keeps_the_longest_pause_of_all_routers_from_level_5_on() {
    let mut rig = rolled(3);
    report_pause(&mut rig, 2, 900);
    assert_eq!(
        pauses_us(&rig),
        [None, None],
        "a member of 0.3.0 would drop it"
    );

    let number = LEVEL_OF_0_4;
    let release = "0.4.0".to_owned();
    rig.commit(None, Command::RaiseLevel(FormatLevel { number, release }));
    for took_us in [50, 70, 60] {
        report_pause(&mut rig, 2, took_us);
    }
    // A router sees the switch before metad hears of it.
    rig.prepare_successor(3);
    report_pause(&mut rig, 4, 80);
    assert!(rig.seal(3, 2..3, 4));
    rig.advance(3_000);
    assert_eq!(pauses_us(&rig), [Some(70), None, Some(80)]);

    let worst = |since_unix_ms, count, seen: &str| {
        let rolls = rig.meta.worst_rolls(since_unix_ms, count, |it| it == seen);
        Vec::from_iter(rolls.iter().map(|it| it.roll.next.0))
    };
    assert_eq!(worst(0, 9, "t"), [4, 2]);
    assert_eq!(worst(0, 1, "t"), [4]);
    assert_eq!(worst(1_075, 9, "t"), [4]);
    assert!(worst(0, 9, "another").is_empty());
}
