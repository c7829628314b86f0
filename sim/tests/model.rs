//! The roll protocol is safe and live in every configuration of the model, up to its state bound.
//!
//! Each configuration has its own test so that they can run in parallel.

#![cfg(feature = "simulated")]

use segd_core::traps::Trap;
use sim::model::{ALL, Until, check, check_liveness, named};

fn holds(name: &str) {
    let config = named(name).expect("a test names a configuration");
    let report = check(config, Trap::None, Until::AnyFailed(config.bound), 2);
    println!("{report}");
    assert!(report.failures.is_empty(), "{report}");
    assert!(report.unseen.is_empty(), "the bound is too low: {report}");
    assert_eq!(report.exhausted, config.small, "{report}");
    let liveness = check_liveness(config, Trap::None, config.bound);
    println!("{liveness}");
    assert!(liveness.holds(), "{liveness}");
    assert!(liveness.reach.live > 0, "no live state: {liveness}");
    assert_eq!(liveness.exhausted, config.small, "{liveness}");
}

macro_rules! configurations {
    ($($test:ident: $name:literal,)*) => {
        const TESTED: &[&str] = &[$($name),*];
        $(
            #[test]
            fn $test() {
                holds($name);
            }
        )*
    };
}

configurations! {
    planned: "planned",
    recovery: "recovery",
    producers: "producers",
    three_records: "three-records",
    late: "late",
    two_agents: "two-agents",
    two_agents_over_a_register: "two-agents-register",
    restart: "restart",
    crash: "crash",
    lost_disk: "lost-disk",
    release: "release",
    chain: "chain",
    all_ack: "all-ack",
    unordered: "unordered",
    silenced: "silenced",
    limit: "limit",
    narrowed: "narrowed",
    widened: "widened",
    hard: "hard",
}

#[test]
fn every_configuration_is_tested() {
    assert!(
        ALL.iter()
            .map(|config| config.name)
            .eq(TESTED.iter().copied())
    );
}
