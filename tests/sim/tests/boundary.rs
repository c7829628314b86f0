//! A roll costs at most one round trip. Compares runs with and without rolls, with the same seed
//! and load, at fixed network delays from 0.1 to 20 ms.

#![cfg(feature = "simulated")]

use seamlog_wire::topic::{Anticipation, Placement};
use sim::boundary::{HOPS_US, RunSetup, SYNC_US, measure};

/// Compares 24 seeds at each segment size in `sizes`. Returns the total number of rolls.
fn compare(anticipation: Anticipation, hops_us: &[u64], sizes: &[u64]) -> u64 {
    let (mut rolls, mut slowed_runs) = (0, 0);
    for seed in 0..24 {
        let placement = [
            Placement::Balanced,
            Placement::RoundRobin,
            Placement::Sticky,
        ][seed as usize % 3];
        let hop_us = hops_us[seed as usize / 3 % hops_us.len()];
        let mut control = None;
        for &records in sizes {
            let setting = RunSetup {
                records,
                hop_us,
                placement,
                anticipation,
            };
            let run = |records| measure(seed, RunSetup { records, ..setting }).expect("it passes");
            let with = run(records);
            let without = *control.get_or_insert_with(|| run(0));
            assert_eq!(without.stats.rolls, 0, "the control run rolled");
            assert_eq!(
                with.stats.switches_not_ready, 0,
                "a successor was not ready: seed {seed}, {setting:?}"
            );
            let most = 2 * hop_us + SYNC_US;
            for (what, with, without) in [
                ("ack", with.ack_us, without.ack_us),
                ("delivery", with.delivery_us, without.delivery_us),
            ] {
                assert!(
                    with <= without + most,
                    "seed {seed}, {setting:?}: {what} took {with} us, {without} us without rolls"
                );
            }
            rolls += with.stats.rolls;
            slowed_runs += u32::from(with.ack_us > without.ack_us);
        }
    }
    assert!(
        slowed_runs > 0,
        "no batch met a switch, so no roll was measured"
    );
    rolls
}

#[test]
fn a_boundary_costs_at_most_one_round_trip_between_router_and_segd() {
    let rolls = compare(Anticipation::AtOpen, &HOPS_US, &[40, 61, 97]);
    assert!(rolls >= 400, "only {rolls} rolls");
}

/// The default for topics: the primary computes the soft mark and asks for a successor there.
#[test]
fn a_successor_requested_at_the_soft_mark_is_ready_in_time() {
    let rolls = compare(Anticipation::Soft, &HOPS_US[..2], &[97, 151]);
    assert!(rolls >= 150, "only {rolls} rolls");
}
