//! The models of healing hold in all their states, and catch their traps.

#![cfg(feature = "simulated")]

use sim::model::HEALING;
use std::process::Command;

#[test]
fn healing_is_safe_and_live_in_every_state() {
    for model in HEALING {
        let report = (model.check)(0);
        assert!(report.failure.is_none(), "{}: {report}", model.name);
    }
}

#[test]
fn the_models_of_healing_catch_their_traps() {
    for (trap, rule) in HEALING.iter().flat_map(|model| model.catches) {
        let mut sim = Command::new(env!("CARGO_BIN_EXE_sim"));
        let output = sim.args(["model", "--trap", trap.name()]).output();
        let output = output.expect("the simulator runs");
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(!output.status.success(), "{trap:?}: {printed}");
        assert_eq!(sim::scenario::rule_of(&printed), *rule, "{printed}");
    }
}
