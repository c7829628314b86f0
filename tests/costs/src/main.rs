//! Counts the instructions and allocations of an append in the cores and codecs. Unlike times,
//! these counts are the same on a busy machine.
//!
//! `costs` fails if a count is more than a tenth above the one in `recorded.txt`, and
//! `costs --record` prints that file anew. Both need valgrind and a release build.

mod range;
mod scripts;

use anyhow::{Context, Result, bail, ensure};
use scripts::{SCRIPTS, Step};
use std::process::Command;

const RECORDED: &str = include_str!("../recorded.txt");
const WARM_UP_STEPS: u64 = 100;
const STEPS: u64 = 1000;

fn main() -> Result<()> {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    match Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        [] => {
            let counts = count_all()?;
            print!("{counts}");
            check(&counts, RECORDED)
        }
        ["--record"] => count_all().map(|counts| print!("{counts}")),
        ["--script", name] => {
            let script = SCRIPTS.iter().find(|script| script.0 == name);
            let mut step = script.context("no script has that name")?.1();
            (0..WARM_UP_STEPS).for_each(&mut step);
            let allocations = allocation_counter::measure(|| measured(&mut step));
            println!("{}", allocations.count_total);
            Ok(())
        }
        _ => bail!("usage: costs, or costs --record > tests/costs/recorded.txt"),
    }
}

/// Callgrind counts only within this function.
#[inline(never)]
fn measured(step: &mut Step) {
    (WARM_UP_STEPS..WARM_UP_STEPS + STEPS).for_each(step);
}

/// Runs each script under callgrind. Returns lines of `SCRIPT UNIT COUNT`, for 1,000 appends.
fn count_all() -> Result<String> {
    let mut lines = String::new();
    for (name, _) in SCRIPTS {
        let mut valgrind = Command::new("valgrind");
        valgrind.args(["--tool=callgrind", "--callgrind-out-file=/dev/null"]);
        valgrind.arg("--toggle-collect=costs::measured");
        let run = valgrind
            .arg(std::env::current_exe()?)
            .args(["--script", name]);
        let output = run.output().context("install the package valgrind")?;
        let [allocations, log] = [output.stdout, output.stderr].map(String::from_utf8);
        let allocations = allocations?;
        let log = log?;
        ensure!(output.status.success(), "{name} failed: {log}");
        let total = log.lines().find_map(|line| line.split_once("Collected :"));
        let instructions: u64 = total
            .context("callgrind printed no count")?
            .1
            .trim()
            .parse()?;
        ensure!(instructions > 0, "callgrind did not find `measured`");
        lines += &format!("{name} instructions {instructions}\n{name} allocations {allocations}");
    }
    Ok(lines)
}

/// Fails if one of `counts` is more than a tenth above its line in `recorded`, or has none.
fn check(counts: &str, recorded: &str) -> Result<()> {
    for (what, count) in counts.lines().filter_map(|line| line.rsplit_once(' ')) {
        let before = recorded.lines().find_map(|line| line.strip_prefix(what));
        let before: u64 = before
            .context(format!("{what} is not recorded"))?
            .trim()
            .parse()?;
        ensure!(
            count.parse::<u64>()? * 10 <= before * 11,
            "{what} grew from {before} to {count}; if that is intended, run `costs --record`"
        );
    }
    Ok(())
}

#[test]
fn more_than_a_tenth_fails() {
    for (counts, passes) in [("a b 110", true), ("a b 111", false), ("a c 1", false)] {
        assert_eq!(check(counts, "a b 100\n").is_ok(), passes, "{counts}");
    }
}

#[test]
fn every_script_runs_and_is_recorded() {
    for (name, start) in SCRIPTS {
        (0..3).for_each(start());
        assert!(RECORDED.contains(&format!("{name} instructions")));
    }
}
