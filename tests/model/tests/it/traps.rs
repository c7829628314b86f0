//! The model's ordinary properties catch each trap in the roll protocol.
//!
//! A trap applies to a whole process, so each test runs itself again in a child process.

use model::{TRAP_BOUND, TrapCase, Until, check, check_liveness};
use seamlog_wire::traps::Trap;
use std::env;
use std::process::Command;

const CHILD: &str = "SIM_MODEL_TRAP";

/// Checks the trap that the test is named after.
fn caught(test: &str) {
    let name = &test.replace('_', "-");
    if env::var_os(CHILD).is_some() {
        let trap = Trap::ALL.iter().find(|trap| trap.name() == name);
        return assert_caught(*trap.expect("a test names a trap"));
    }
    let this = env::current_exe().expect("a test has a program");
    let child = Command::new(this)
        .arg(format!("traps::{test}"))
        .args(["--exact", "--nocapture"])
        .env(CHILD, name)
        .output();
    let child = child.expect("the test can run itself");
    let printed = String::from_utf8_lossy(&child.stdout);
    assert!(
        child.status.success(),
        "{name} was not caught:\n{printed}\n{}",
        String::from_utf8_lossy(&child.stderr)
    );
    assert!(
        printed.contains("1 passed"),
        "the child ran another test: {printed}"
    );
    println!("{printed}");
}

fn assert_caught(trap: Trap) {
    let case = TrapCase::of(trap).expect("the model covers this trap");
    if case.breaks_liveness() {
        let liveness = check_liveness(case.config, trap, case.config.bound);
        println!("{liveness}");
        return assert!(!liveness.holds(), "no state is stuck");
    }
    let until = Until::AllFailed(case.breaks, TRAP_BOUND);
    let report = check(case.config, trap, until, 2);
    println!("{report}");
    for property in case.breaks {
        let failed = report.failures.iter().any(|f| f.property == *property);
        assert!(failed, "{property:?} still holds");
    }
}

macro_rules! traps {
    ($($test:ident,)*) => {
        const TESTED: &[&str] = &[$(stringify!($test)),*];
        $(
            #[test]
            fn $test() {
                caught(stringify!($test));
            }
        )*
    };
}

traps! {
    anyone_begins,
    copied_seals_vote,
    switch_behind_closed_gate,
    primary_resumes,
    agent_resumes,
    fence_not_rechecked,
    lost_disk_votes,
    released_is_chosen,
    early_duplicate,
    ack_after_fence,
    end_shown_early,
    recovery_waits_for_all,
    begin_sent_once,
    no_release,
    table_dropped,
}

#[test]
fn every_trap_is_tested() {
    for trap in Trap::ALL {
        let tested = TESTED.contains(&trap.name().replace('-', "_").as_str());
        assert_eq!(tested, TrapCase::of(*trap).is_some(), "{trap:?}");
    }
}
