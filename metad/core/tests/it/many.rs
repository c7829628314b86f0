//! Tests the planner with many ranges.

use crate::common::*;
use crate::rig::*;
use metad_core::PlannerTiming;
use seamlog_wire::NodeId;
use seamlog_wire::admin::AdminChange;

/// Returns a cluster with 24 ranges, which prepares two rolls at once for each of its `nodes`.
fn crowded(nodes: u32) -> Rig {
    let timing = PlannerTiming {
        rolls_per_node: 2,
        ..PlannerTiming::default()
    };
    let mut rig = Rig::with_timing(nodes, timing);
    rig.create_and_open(config_with(|config| config.ranges = 24));
    rig.opens_hang = true;
    rig
}

#[test]
fn rolls_take_turns_and_none_is_forgotten() {
    let mut rig = crowded(3);
    for head in 1..=24 {
        assert!(rig.is_handled(rig.primary(head), soft_mark_report(head, 1)));
    }
    assert_eq!(rig.meta.counters().open, 3 * 2);
    rig.opens_hang = false;
    rig.run_until(900, |rig| {
        (1..=24).all(|head| rig.ready_successor(head).is_some())
    });
}

#[test]
fn a_drain_takes_turns_too() {
    let mut rig = crowded(4);
    let node = NodeId(1);
    rig.call(AdminChange::DrainNode { node, drain: true });
    let asked = |rig: &Rig| {
        (1..=24)
            .filter(|head| rig.view(*head).roll_requested > 0)
            .count()
    };
    let moving = (1..=24)
        .filter(|head| rig.view(*head).holders.contains(&node))
        .count();
    assert!(asked(&rig) <= 4 * 2 && moving > 4 * 2);
    rig.opens_hang = false;
    rig.run_until(900, |rig| asked(rig) == moving);
}

#[test]
fn rolls_that_are_stuck_give_up_their_turns() {
    let mut rig = crowded(3);
    for head in 1..=24 {
        rig.soft_mark(head, 1);
    }
    let is_prepared = |rig: &Rig, head| {
        rig.segments()
            .iter()
            .any(|view| view.spec.prior == Some(seamlog_wire::SegmentId(head)))
    };
    rig.run_until(15_000, |rig| (1..=24).all(|head| is_prepared(rig, head)));
}

#[test]
fn ticks_reach_an_idle_range_behind_more_ranges_than_one_tick_covers() {
    let mut rig = Rig::with_config(3, config_with(|config| config.ranges = 256));
    rig.create("u", config_with(|config| config.ranges = 256));
    rig.create("v", config_with(|config| config.retention_ms = 4000));
    let last = |rig: &Rig| rig.meta.range(seamlog_wire::RangeId(513)).unwrap();
    rig.run_until(1000, |rig| last(rig).head.is_some());
    for (segment, offsets) in [(513, 0..3), (514, 3..6)] {
        rig.prepare_successor(segment);
        assert!(rig.seal(segment, offsets, segment + 1));
    }
    rig.run_until(8000, |rig| last(rig).start.0 > 0);
}

/// The leader planned all late ranges again at once, and its log had no room for their reports.
#[test]
fn the_late_ranges_of_a_large_topic_are_planned_again_a_few_at_a_time() {
    let mut rig = Rig::with_timing(3, PlannerTiming::default());
    rig.opens_hang = true;
    rig.create("t", config_with(|config| config.ranges = 100));
    rig.run_until(2500, |rig| rig.segments().len() > 100);
    assert_eq!(rig.segments().len(), 100 + 16);
    rig.run_until(1000, |rig| rig.segments().len() == 100 + 32);
    rig.opens_hang = false;
    rig.run_until(100, |rig| rig.meta.counters().used == 100);
}
