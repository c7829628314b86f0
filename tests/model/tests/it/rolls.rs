//! The roll protocol is safe and live in every configuration of the model, up to its state bound.
//!
//! Each configuration has its own test so that they can run in parallel. Only `recovery` and
//! `limit` run to their own bounds unless `SEAM_FULL` is set.

use model::{ALL, Until, check, check_liveness, named};
use segd_core::traps::Trap;

/// The bounds of the short safety check and of the short liveness check.
const SHORT_BOUNDS: [usize; 2] = [150_000, 50_000];

fn holds(name: &str) {
    let config = named(name).expect("a test names a configuration");
    let is_full = matches!(name, "recovery" | "limit") || std::env::var_os("SEAM_FULL").is_some();
    let bounds = if is_full {
        [config.bound; 2]
    } else {
        SHORT_BOUNDS
    };
    let report = check(config, Trap::None, Until::AnyFailed(bounds[0]), 2);
    println!("{report}");
    assert!(report.failures.is_empty(), "{report}");
    assert!(
        report.unseen.is_empty() || !is_full,
        "the bound is too low: {report}"
    );
    assert_eq!(report.exhausted, config.small && is_full, "{report}");
    let liveness = check_liveness(config, Trap::None, bounds[1]);
    println!("{liveness}");
    assert!(liveness.holds(), "{liveness}");
    assert!(liveness.reach.live > 0, "no live state: {liveness}");
    assert_eq!(liveness.exhausted, config.small && is_full, "{liveness}");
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
