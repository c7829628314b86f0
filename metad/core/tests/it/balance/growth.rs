//! Heads move to nodes that join or return, and away from a node on which busy ranges have met.

use super::*;
use seamlog_wire::NodeId;
use seamlog_wire::admin::AdminChange;
use seamlog_wire::topic::{Anticipation, Placement};

#[test]
fn three_nodes_become_nine_within_seconds_and_then_nothing_moves() {
    for power in [AMPLE, 14.0 * MIB] {
        let (mut world, _) = running(3, power, 24);
        world.add_nodes(6, power);
        let moves = world.run(15);
        assert!(
            moves <= 30 && world.unevenness() < 1.2,
            "{:?}",
            world.loads()
        );
        assert_eq!(world.served.last(), Some(&1.0));
        world.run(20);
        assert_eq!(world.run(600), 0);
    }
}

/// Runs a growth in steps of 20 ms, until the first head has moved.
fn at_the_first_move() -> World {
    let (mut world, _) = running(3, AMPLE, 24);
    world.add_nodes(6, AMPLE);
    world.run(2);
    while world.moves.is_empty() {
        world.beat_after_ms(20);
    }
    world
}

/// Regression: twelve heads moved in the same instant, and the writers of all ranges felt that.
#[test]
fn the_moves_of_a_round_start_one_after_the_other() {
    let mut world = at_the_first_move();
    for moves in 1..12 {
        assert_eq!(world.moves.len(), moves);
        world.beat_after_ms(60);
    }
}

#[test]
fn a_waiting_move_is_dropped_if_its_topic_or_its_new_nodes_go() {
    let delete = |world: &mut World| {
        let name = world.meta.topics().next().unwrap().name;
        world.admin(AdminChange::DeleteTopic { name, id: None });
    };
    let drain = |world: &mut World| {
        for node in (4..=9).map(NodeId) {
            world.admin(AdminChange::DrainNode { node, drain: true });
        }
    };
    for change in [delete, drain] {
        let mut world = at_the_first_move();
        change(&mut world);
        (0..11).for_each(|_| world.beat_after_ms(60));
        assert_eq!(world.moves.len(), 1);
    }
}

#[test]
fn a_node_that_returns_gets_heads_back() {
    for nodes in [3, 4, 9] {
        let (mut world, _) = running(nodes, AMPLE, 36);
        world.nodes.get_mut(&1).unwrap().runs = false;
        world.run(20);
        assert!(world.heads.values().all(|it| it[0] != NodeId(1)));
        world.restart(1);
        world.run(15);
        let led = world.heads.values().filter(|it| it[0] == NodeId(1)).count();
        assert!(led >= 18 / nodes, "{led} heads on 1 of {nodes} nodes");
        assert!(world.unevenness() < 1.2, "{:?}", world.loads());
    }
}

/// The leader once took the rate of such a node for its limit.
#[test]
fn a_node_that_must_catch_up_after_its_return_gets_heads_back() {
    let (mut world, _) = running(3, AMPLE, 36);
    let node = world.nodes.get_mut(&1).unwrap();
    (node.runs, node.lags) = (false, true);
    world.run(20);
    world.restart(1);
    world.run(4);
    world.nodes.get_mut(&1).unwrap().lags = false;
    world.run(15);
    assert!(world.unevenness() < 1.1, "{:?}", world.loads());
}

#[test]
fn busy_topics_that_met_on_one_node_part_long_after_the_last_join() {
    let mut world = World::new(true);
    world.add_nodes(9, AMPLE);
    (0..36).for_each(|_| drop(world.create(ranges(1), 0.0)));
    assert_eq!(world.run(700), 0, "an idle cluster has moved heads");
    let on_first = world.heads.iter().filter(|(_, it)| it[0] == NodeId(1));
    let busy = Vec::from_iter(on_first.map(|(range, _)| (*range, 5.0 * MIB)).take(3));
    world.demand.extend(busy);
    assert_eq!(world.run(6), 2);
    assert!(world.loads().iter().all(|load| *load <= 10.0 * MIB));
    assert_eq!(world.run(60), 0);
}

/// A range once counted as its head and as its candidate, so the old nodes got nothing.
#[test]
fn a_roll_of_all_ranges_uses_all_nodes_even_without_the_balancer() {
    for demand in [0.0, MIB] {
        let mut world = World::new(false);
        world.add_nodes(3, AMPLE);
        let all = world.create(ranges(24), demand);
        world.add_nodes(6, AMPLE);
        assert_eq!(world.run(30), 0);
        let name = world.meta.topics().next().unwrap().name;
        world.admin(AdminChange::RollTopic {
            name,
            range_index: None,
        });
        world.demand.extend(all.iter().map(|range| (*range, MIB)));
        assert!(world.unevenness() < 1.35, "{:?}", world.loads());
        assert!(world.loads().iter().all(|load| *load >= 5.0 * MIB));
    }
}

#[test]
fn each_kind_of_topic_moves_as_far_as_its_settings_allow() {
    let grown = |change: fn(&mut TopicConfig)| {
        let mut world = World::new(true);
        let mut config = ranges(12);
        change(&mut config);
        world.add_nodes(3, AMPLE);
        world.create(config, MIB);
        world.run(10);
        let before = world.heads.clone();
        world.add_nodes(3, AMPLE);
        world.run(40);
        assert_eq!(world.run(60), 0);
        (before, world)
    };
    let (before, world) = grown(|config| config.placement = Placement::Sticky);
    assert!(before.iter().all(|(id, it)| world.heads[id][0] == it[0]));
    assert!(world.loads()[3..].iter().all(|load| *load >= 6.0 * MIB));
    let (_, world) = grown(|config| config.anticipation = Anticipation::AtOpen);
    assert!(world.unevenness() < 1.3, "{:?}", world.loads());
    assert_eq!(grown(|it| it.placement = Placement::RoundRobin).1.moves, []);
    assert_eq!(grown(|it| it.anticipation = Anticipation::Off).1.moves, []);
}

#[test]
fn a_new_leader_finishes_the_moves() {
    let (mut world, _) = running(3, AMPLE, 48);
    world.add_nodes(6, AMPLE);
    assert!(world.run(3) > 0 && world.unevenness() > 1.3);
    world.new_leader();
    assert_eq!(world.run(4), 0, "the leader has not listened first");
    world.run(15);
    assert!(world.unevenness() < 1.2, "{:?}", world.loads());
}

#[test]
fn sealed_copies_wait_until_the_heads_have_moved() {
    let (mut world, _) = running(3, AMPLE, 24);
    let name = world.meta.topics().next().unwrap().name;
    let range_index = None;
    world.admin(AdminChange::RollTopic { name, range_index });
    world.run(10);
    world.add_nodes(6, AMPLE);
    world.run(55);
    assert_eq!(world.moved_copies, 0);
    world.run(30);
    assert!(world.moved_copies > 0);
}

/// Returns the CPU time of this thread, which other programs on the machine do not lengthen.
fn thread_time_us() -> u64 {
    let figures = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap();
    figures.split(' ').next().unwrap().parse::<u64>().unwrap() / 1000
}

/// With `SEAM_FULL`, 750 nodes become 1,000, and the test times each step. The benchmark `planner`
/// reads the longest time from its output.
#[test]
fn a_large_cluster_settles() {
    let is_full = std::env::var_os("SEAM_FULL").is_some();
    let (nodes, topics) = if is_full { (1000, 100) } else { (120, 2) };
    let mut world = World::new(true);
    world.stopwatch = is_full.then_some(thread_time_us);
    let add = |world: &mut World, count| {
        (0..count).for_each(|index| world.add_node(&format!("zone-{}", index % 3), AMPLE))
    };
    add(&mut world, nodes * 3 / 4);
    let mut all = Vec::from_iter((0..topics).flat_map(|_| world.create(ranges(1000), 0.0)));
    // The rates follow Zipf's law. The busiest range is about as large as a node's share.
    all.sort_by_key(|range| seamlog_wire::mix::SplitMix64(range.0).next_u64());
    for (rank, range) in (nodes / 4..).zip(all) {
        world
            .demand
            .insert(range, f64::from(nodes) * MIB / f64::from(rank));
    }
    world.run(10);
    add(&mut world, nodes / 4);
    let before = world.unevenness();
    world.run(20);
    world.new_leader();
    let seconds = 30 * (1..=20).find(|_| world.run(30) == 0).expect("it settles");
    let after = world.unevenness();
    let longest_us = world.longest_step_us;
    println!(
        "{nodes} nodes, {topics}000 ranges: {} moves within {seconds} s; the busiest node went \
         from {before:.2} to {after:.2} times the mean; the longest step took {longest_us} us",
        world.moves.len()
    );
    assert!(after < 1.3);
}
