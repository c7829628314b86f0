//! Machines of unequal power, of which nobody has told the leader.

use super::*;
use seamlog_wire::NodeId;
use seamlog_wire::topic::Anticipation;

/// Returns the share of the demand that was served in each second, without and with the balancer.
fn served(scenario: impl Fn(&mut World)) -> [Vec<f64>; 2] {
    [false, true].map(|balance| {
        let mut world = World::new(balance);
        scenario(&mut world);
        assert_eq!(world.run(300), 0, "heads still move");
        world.served
    })
}

fn mean(shares: &[f64]) -> f64 {
    shares.iter().sum::<f64>() / shares.len() as f64
}

#[test]
fn unequal_machines_serve_no_less_in_any_ten_seconds_than_without_the_balancer() {
    // The nodes can serve 78, 61 and 32 ranges, and the last case is an overload.
    for (weak_nodes, weak_power, count) in [(2, 16.0, 60), (4, 10.0, 40), (8, 11.0, 45)] {
        let [without, with] = served(|world| {
            world.add_nodes(9 - weak_nodes, 40.0 * MIB);
            world.add_nodes(weak_nodes, weak_power * MIB);
            world.create(ranges(count), MIB);
            world.run(300);
        });
        let [without, with] = [without, with].map(|it| Vec::from_iter(it.chunks(10).map(mean)));
        println!(
            "{weak_nodes} weak nodes: {:?} {:?}",
            without.last(),
            with.last()
        );
        assert!(
            with.iter().zip(&without).all(|(a, b)| a >= b),
            "{with:?} {without:?}"
        );
        assert!(with.last() > without.last());
    }
}

/// No report can show the limit of a node that has never met it.
#[test]
fn weak_nodes_that_join_shed_what_they_cannot_carry_within_twenty_seconds() {
    let [_, with] = served(|world| {
        world.add_nodes(3, 100.0 * MIB);
        world.create(ranges(48), MIB);
        world.run(20);
        world.add_nodes(3, 16.0 * MIB);
        world.run(120);
    });
    println!("{:.2?}", &with[20..60]);
    assert!(with[40..].iter().all(|share| *share == 1.0), "{with:?}");
}

/// Each primary looked weaker than its followers, only because it had met its limit.
#[test]
fn ranges_that_saturate_any_primary_stay_where_they_are() {
    let mut world = World::new(true);
    for power in [10.0, 9.0, 8.0] {
        world.add_nodes(3, power * MIB);
    }
    world.create(ranges(3), 50.0 * MIB);
    assert_eq!(world.run(120), 0);
}

#[test]
fn a_node_that_was_slow_for_a_moment_gets_load_back_when_the_others_need_it() {
    let (mut world, all) = running(4, 40.0 * MIB, 24);
    world.nodes.get_mut(&1).unwrap().power = 8.0 * MIB;
    world.run(30);
    assert!(world.loads()[0] <= 8.0 * MIB, "{:?}", world.loads());
    world.nodes.get_mut(&1).unwrap().power = 40.0 * MIB;
    world.demand.extend(all.iter().map(|it| (*it, 1.25 * MIB)));
    world.run(300);
    assert_eq!(world.served.last(), Some(&1.0), "{:?}", world.loads());
}

/// Regression: the leader took such a node's rate of appends for its limit, and moved heads away.
#[test]
fn a_node_that_repairs_keep_busy_is_not_taken_for_a_weak_one() {
    let (mut world, all) = running(4, AMPLE, 24);
    world.nodes.get_mut(&1).unwrap().repairs = true;
    // Some calm node now carries a little more than the busy one.
    let elsewhere = |range: &&RangeId| !world.heads[*range].contains(&NodeId(1));
    let range = *all.iter().find(elsewhere).unwrap();
    world.demand.insert(range, 1.5 * MIB);
    world.run(120);
    let loads = world.loads();
    assert!(loads[0] > 0.8 * mean(&loads), "{loads:?}");
}

#[test]
fn a_follower_that_keeps_lagging_gives_up_load() {
    let (mut world, _) = running(4, AMPLE, 24);
    world.nodes.get_mut(&1).unwrap().lags = true;
    assert_eq!(world.run(9), 0);
    // The others must show that they can carry more.
    let elsewhere = world
        .heads
        .iter()
        .filter(|(_, it)| !it.contains(&NodeId(1)));
    let busier = Vec::from_iter(elsewhere.map(|(range, _)| (*range, 1.2 * MIB)));
    world.demand.extend(busier);
    let before = world.loads()[0];
    world.run(20);
    assert!(world.loads()[0] < 0.85 * before, "{:?}", world.loads());
}

/// A candidate on such a node was once released and placed there again, for a credit each time.
#[test]
fn a_node_that_may_take_no_load_costs_no_credits() {
    let mut world = World::new(true);
    let mut config = ranges(12);
    config.anticipation = Anticipation::AtOpen;
    world.add_nodes(3, AMPLE);
    world.create(config, MIB);
    world.run(10);
    world.add_nodes(2, AMPLE);
    world.nodes.get_mut(&4).unwrap().hides_load = true;
    world.run(120);
    let segments = world.prepared;
    world.run(300);
    assert_eq!(world.prepared, segments);
}
