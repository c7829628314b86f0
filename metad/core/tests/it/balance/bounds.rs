//! What moves no head: noise, a range that is too large, a risk, a tenant, or an operator's no.

use super::*;
use seamlog_wire::NodeId;
use seamlog_wire::load::LoadReport;
use seamlog_wire::mix::SplitMix64;
use std::collections::BTreeSet;

#[test]
fn noise_and_bursts_move_next_to_nothing() {
    let noise = |_, random: u64| 0.5 + (random % 1000) as f64 / 1000.0;
    let bursts = |second: u64, _| if second % 30 < 3 { 10.0 } else { 0.1 };
    for rate in [noise as fn(u64, u64) -> f64, bursts] {
        let (mut world, all) = running(12, AMPLE, 120);
        let mut random = SplitMix64(1);
        let mut run = |world: &mut World, seconds: std::ops::Range<u64>| {
            let mut moves = 0;
            for second in seconds {
                for range in &all {
                    let phase = SplitMix64(range.0).next_u64() % 30;
                    let rate = rate(second + phase, random.next_u64());
                    world.demand.insert(*range, rate * MIB);
                }
                moves += world.run(1);
            }
            moves
        };
        // The leader must first see a burst of each range.
        run(&mut world, 0..60);
        let moves = run(&mut world, 60..360);
        assert!(moves <= 4, "{moves} moves");
    }
}

#[test]
fn a_range_that_outweighs_all_others_stays_and_they_leave_its_primary() {
    let (mut world, all) = running(6, AMPLE, 24);
    world.demand.insert(all[0], 30.0 * MIB);
    world.run(60);
    assert_eq!(world.run(120), 0);
    let primary = world.heads[&all[0]][0];
    let beside = world.heads.values().filter(|it| it.contains(&primary));
    assert_eq!(beside.count(), 1);
    assert!(world.moves.iter().filter(|it| **it == all[0]).count() <= 1);
}

#[test]
fn no_move_costs_a_zone() {
    let mut world = World::new(true);
    for zone in ["a", "b", "c"] {
        world.add_node(zone, AMPLE);
    }
    world.create(ranges(24), MIB);
    world.run(10);
    for zone in ["a", "a", "b", "b"] {
        world.add_node(zone, AMPLE);
    }
    assert!(world.run(30) > 0);
    for replicas in world.heads.values() {
        let zones = replicas
            .iter()
            .map(|id| &world.meta.node(*id).unwrap().zone);
        assert_eq!(BTreeSet::from_iter(zones).len(), 3);
    }
    assert_eq!(world.run(120), 0);
}

#[test]
fn the_ranges_of_a_new_topic_do_not_pile_up_on_the_calmest_node() {
    let (mut world, all) = running(6, AMPLE, 24);
    world.demand.insert(all[0], 20.0 * MIB);
    world.run(30);
    let new = world.create(ranges(60), 0.0);
    for node in (1..=6).map(NodeId) {
        let led = new.iter().filter(|range| world.heads[range][0] == node);
        assert!((5..=15).contains(&led.count()));
    }
}

#[test]
fn a_tenant_buys_no_moves_with_new_topics_or_shifting_load() {
    let (mut world, _) = running(6, AMPLE, 24);
    world.run(620);
    let mut moves = 0;
    for round in 0..20 {
        let new = world.create(ranges(60), 0.0);
        for range in new {
            let is_target = world.heads[&range][0] == NodeId(round % 6 + 1);
            let rate = if is_target {
                2f64.powi(round as i32 / 2)
            } else {
                0.01
            };
            world.demand.insert(range, rate * MIB);
        }
        moves += world.run(15);
    }
    // Six nodes have saved eight credits each, and earn one a minute.
    assert!((6 * 8..=6 * (8 + 5)).contains(&moves), "{moves} moves");
}

#[test]
fn a_node_that_flaps_gets_credits_once_in_ten_minutes() {
    let (mut world, _) = running(4, AMPLE, 200);
    world.run(620);
    let mut moves = 0;
    for _ in 0..10 {
        world.nodes.get_mut(&1).unwrap().runs = false;
        world.run(12);
        world.restart(1);
        moves += world.run(18);
    }
    assert!(
        (300..=300 + 4 * (8 + 5) + 8).contains(&moves),
        "{moves} moves"
    );
}

#[test]
fn a_node_that_reports_no_load_is_not_taken_for_an_idle_one() {
    let (mut world, _) = running(3, AMPLE, 24);
    world.add_nodes(2, AMPLE);
    world.nodes.get_mut(&4).unwrap().hides_load = true;
    world.run(30);
    assert!(world.loads()[3] == 0.0 && world.loads()[4] > 0.0);
}

#[test]
fn an_absurd_report_breaks_nothing() {
    let (mut world, all) = running(6, AMPLE, 24);
    let listed = all.iter().copied().chain([RangeId(u64::MAX)]);
    let report = LoadReport {
        over_ms: 0,
        ranges: listed
            .cycle()
            .take(20_000)
            .map(|it| (it, u64::MAX))
            .collect(),
        stored_bytes: u64::MAX,
        busy_percent: u8::MAX,
        head_sizes: vec![(seamlog_wire::SegmentId(u64::MAX), u64::MAX)],
    };
    (0..100).for_each(|_| world.heartbeat(1, Some(report.clone())));
    assert!(world.run(60) <= 6 * 9);
}

#[test]
fn nothing_moves_when_switched_off() {
    let mut world = World::new(false);
    world.add_nodes(3, AMPLE);
    world.create(ranges(24), MIB);
    world.add_nodes(6, AMPLE);
    assert_eq!(world.run(60), 0);
}
