//! Tests of the commands and the report, without a cluster. `synthetic` is a target that runs in
//! real time, and `simulated` generates the data of a whole run at once.

mod contract;
mod demo;
mod drive;
mod ledger;
mod report;
mod simulated;
mod synthetic;
mod verify;

use loadgen::{measure::integrity::Integrity, report::claim::JudgedClaim};

/// Parses the arguments of one command from a line of flags.
fn parse<A: clap::Args>(line: &str) -> A {
    let command = A::augment_args(clap::Command::new("test").no_binary_name(true));
    let matches = command.try_get_matches_from(line.split_whitespace());
    A::from_arg_matches(&matches.expect(line)).expect(line)
}

/// Returns the counts of lost, duplicated, reordered, skipped and corrupt records.
fn fault_counts(all: Integrity) -> [u64; 5] {
    [
        all.lost,
        all.duplicated,
        all.out_of_order,
        all.gaps,
        all.corrupt,
    ]
}

/// Returns the names of the claims that do not hold.
fn failed(claims: &[JudgedClaim]) -> Vec<&str> {
    let failed = claims.iter().filter(|claim| !claim.holds);
    failed.map(|claim| claim.name.as_str()).collect()
}
