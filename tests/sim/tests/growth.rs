//! Three nodes become nine under a steady load, with the default timeouts. The new nodes take their
//! share within 15 s, and then no head moves for load: for 20 s, or with SEAM_FULL for ten minutes.

#![cfg(feature = "simulated")]

use seamlog_wire::topic::{Anticipation, Placement};
use sim::boundary::{self, RunSetup};
use sim::world::fault::Fault;
use sim::world::plan::Plan;
use sim::world::process::Proc;
use sim::world::trace::TraceMode;
use sim::world::{NewHead, Outcome};
use std::collections::BTreeMap;

const SECOND_US: u64 = 1_000_000;
const RANGES: u8 = 9;
/// metad's leader has heard of the load by this time.
const JOIN_US: u64 = 12 * SECOND_US;
const GOAL_US: u64 = JOIN_US + 15 * SECOND_US;
/// The interval between two batches of a range.
const GAP_US: u64 = 20_000;

/// Returns a plan whose producers write for a little longer than `until_us`.
fn plan(seed: u64, until_us: u64) -> Plan {
    let setup = RunSetup {
        records: 0,
        hop_us: 700,
        placement: Placement::Balanced,
        anticipation: Anticipation::Soft,
    };
    let mut plan = boundary::plan(seed, setup);
    plan.default_timeouts = true;
    plan.sizes.segds = 9;
    (plan.sizes.producers, plan.sizes.consumers) = (RANGES, RANGES);
    plan.topic.ranges = RANGES.into();
    (plan.load.batches, plan.load.gap_us) = ((until_us / GAP_US) as u32, GAP_US);
    // With the simulator's usual limits, the nodes read their files again and again. That would
    // take most of a long run's time.
    let limits = [("scrub_pause_ms", 3_600_000), ("cache_bytes", 1 << 20)];
    plan.segd_limits = limits.map(|(name, value)| (name.to_owned(), value)).into();
    let join = |n| (JOIN_US, Fault::Join { who: Proc::Segd(n) });
    plan.faults = (3..9).map(join).collect();
    // The time to settle counts from here, so the producers must be nearly done by then.
    plan.heal_at_us = until_us;
    plan
}

/// Returns the load of each node that has any at `at_us`. A head counts once, and twice as primary.
fn loads(heads: &[NewHead], at_us: u64) -> BTreeMap<u32, u32> {
    let earlier = heads.iter().filter(|head| head.at_us <= at_us);
    let latest = BTreeMap::from_iter(earlier.map(|head| (head.range, &head.replicas)));
    let mut loads = BTreeMap::new();
    for replicas in latest.values() {
        for node in replicas.iter().chain(replicas.first()) {
            *loads.entry(node.0).or_default() += 1;
        }
    }
    loads
}

fn check(seed: u64, outcome: &Outcome, until_us: u64) {
    let [before, after] = [JOIN_US, GOAL_US].map(|at_us| loads(&outcome.heads, at_us));
    let moves = outcome.heads.iter().filter(|head| head.for_load);
    let moves = Vec::from_iter(moves.map(|head| head.at_us));
    println!("seed {seed}: from {before:?} to {after:?}, with moves at {moves:?} us");

    assert_eq!(Vec::from_iter(before.keys().copied()), [1, 2, 3]);
    // The busiest node limits the rate, which must reach 80 % of that with an even load.
    let all = after.values().sum::<u32>();
    let busiest = after.values().max();
    assert_eq!((all, after.len()), (4 * u32::from(RANGES), 9));
    assert!(busiest.is_some_and(|load| 4 * load * 9 <= 5 * all));
    assert!(moves.iter().all(|at_us| (JOIN_US..GOAL_US).contains(at_us)));

    let last_ack_us = outcome.ack_latencies.iter().map(|(at_us, _)| *at_us).max();
    assert!(last_ack_us >= Some(until_us), "the load ended early");
    let stats = &outcome.stats;
    assert_eq!((stats.failed_appends, stats.recoveries_started), (0, 0));
}

#[test]
fn new_nodes_take_their_share_and_then_nothing_moves() {
    let quiet_s = std::env::var_os("SEAM_FULL").map_or(20, |_| 600);
    for (seed, quiet_s) in [(0, quiet_s), (1, 20)] {
        let until_us = GOAL_US + quiet_s * SECOND_US;
        let outcome = sim::campaign::run_plan(plan(seed, until_us), TraceMode::Off);
        let outcome = outcome.unwrap_or_else(|violation| panic!("seed {seed}: {}", violation.what));
        check(seed, &outcome, until_us);
    }
}
