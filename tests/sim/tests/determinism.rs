//! A seed gives the same trace in every process, byte for byte.

#![cfg(feature = "simulated")]

use std::process::{Command, Output};

fn sim(args: &[&str]) -> Output {
    let output = Command::new(env!("CARGO_BIN_EXE_sim"))
        .args(args)
        .output()
        .expect("the simulator runs");
    assert!(
        output.status.success(),
        "{args:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    output
}

#[test]
fn two_processes_give_the_same_trace() {
    let mut hashes = Vec::new();
    // Seeds 8 and 20 have Kafka clients.
    let ordinary = ["3", "17", "42", "8", "20"].map(|seed| (seed, "all"));
    for (seed, faults) in ordinary
        .into_iter()
        .chain([("1", "bucket"), ("1", "members")])
    {
        let replay = |flag| sim(&["replay", seed, "--faults", faults, flag]).stdout;
        let (first, second) = (replay("--trace"), replay("--trace"));
        assert!(
            first.len() > 100_000,
            "a trace of a whole run: {} bytes",
            first.len()
        );
        assert!(
            first == second,
            "seed {seed} ran differently in another process"
        );
        let hash = replay("--trace-hash");
        assert_eq!(hash, replay("--trace-hash"));
        hashes.push(hash);
    }
    hashes.sort();
    hashes.dedup();
    assert_eq!(hashes.len(), 7, "different seeds gave the same trace");
}
