//! In a cluster of three with the default timeouts, no single broken node, disk or link delays an
//! ack or a delivery by a second. Segments roll all the time, and each node takes its turn.

#![cfg(feature = "simulated")]

use seamlog_wire::topic::{Anticipation, Placement};
use sim::boundary::{RunSetup, plan, worst};
use sim::world::fault::Fault;
use sim::world::process::Proc::{self, Metad, Router, Segd};
use sim::world::trace::TraceMode;

const SECOND_US: u64 = 1_000_000;
/// The duration of a fault. It outlasts the load, and the wait for a dead node.
const FOR_US: u64 = 5 * SECOND_US;

fn goes_on_within_a_second(fault: fn(u8) -> Fault) {
    let mut longest_us = Vec::new();
    for seed in 0..std::env::var_os("SEAM_FULL").map_or(9, |_| 90) {
        let placements = [
            Placement::Balanced,
            Placement::RoundRobin,
            Placement::Sticky,
        ];
        let setup = RunSetup {
            // Segments this small reach their ceiling at once, so a late roll delays acks.
            records: 3,
            hop_us: 700,
            placement: placements[seed as usize / 3 % 3],
            anticipation: Anticipation::Soft,
        };
        let mut plan = plan(seed, setup);
        plan.sizes.segds = 3;
        plan.default_timeouts = true;
        (plan.load.batches, plan.load.gap_us) = (110, 50_000);
        plan.load.append_patience_us = 60 * SECOND_US;
        // A cut is silent: no connection breaks because of it.
        plan.net.idle_us = 15 * SECOND_US;
        let at_us = 1_500_000 + seed * 97_000 % 750_000;
        plan.faults = vec![(at_us, fault(seed as u8 % 3))];
        plan.heal_at_us = at_us + FOR_US;
        let outcome = sim::campaign::run_plan(plan, TraceMode::Off);
        let outcome = outcome.unwrap_or_else(|violation| panic!("seed {seed}: {}", violation.what));
        assert_eq!(outcome.ack_latencies.len(), 110, "seed {seed}");
        let latencies = [&outcome.ack_latencies, &outcome.delivery_latencies];
        longest_us.push(latencies.map(|all| worst(all).expect("records arrived")));
    }
    println!(
        "{:?}: longest ack and delivery by seed, in us: {longest_us:?}",
        fault(0)
    );
    assert!(longest_us.iter().flatten().all(|us| *us < SECOND_US));
}

fn cut(from: Proc, to: &[Proc]) -> Fault {
    Fault::Cut {
        from: vec![from],
        to: to.to_vec(),
        one_way: false,
        for_us: FOR_US,
    }
}

#[test]
fn a_node_crashes() {
    goes_on_within_a_second(|n| Fault::Crash {
        who: Segd(n),
        down_us: FOR_US,
        after_effects: None,
    });
}

#[test]
fn a_node_freezes() {
    goes_on_within_a_second(|n| Fault::Pause {
        who: Segd(n),
        for_us: FOR_US,
    });
}

#[test]
fn a_disk_fails() {
    goes_on_within_a_second(|node| Fault::FailDisk { node });
}

#[test]
fn a_disk_hangs() {
    goes_on_within_a_second(|node| Fault::SlowDisk {
        node,
        factor: 100_000,
        for_us: FOR_US,
    });
}

#[test]
fn two_nodes_are_cut_apart() {
    goes_on_within_a_second(|n| cut(Segd(n), &[Segd((n + 1) % 3)]));
}

#[test]
fn a_node_is_cut_from_metad() {
    goes_on_within_a_second(|n| cut(Segd(n), &[0, 1, 2].map(Metad)));
}

#[test]
fn a_node_is_cut_from_the_router() {
    goes_on_within_a_second(|n| cut(Segd(n), &[Router(0)]));
}

#[test]
fn the_router_is_cut_from_a_member() {
    goes_on_within_a_second(|n| cut(Router(0), &[Metad(n)]));
}
