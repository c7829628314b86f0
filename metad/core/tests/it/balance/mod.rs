//! Tests that heads follow capacity, and that they stay where they are otherwise.

mod bounds;
mod growth;
mod unequal;
mod world;

use crate::common::config_with;
use seamlog_wire::RangeId;
use seamlog_wire::topic::TopicConfig;
use world::{MIB, World};

/// No test's load comes near this power.
const AMPLE: f64 = 1e12;

fn ranges(count: u32) -> TopicConfig {
    config_with(|config| config.ranges = count)
}

/// Returns a cluster whose `count` ranges have each taken 1 MiB/s for 20 seconds.
fn running(nodes: usize, power: f64, count: u32) -> (World, Vec<RangeId>) {
    let mut world = World::new(true);
    world.add_nodes(nodes, power);
    let ranges = world.create(ranges(count), MIB);
    assert_eq!(world.run(20), 0, "a balanced cluster has moved heads");
    (world, ranges)
}
