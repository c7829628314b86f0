//! `loadgen soak`: repeats `verify` with random faults until the time is up or a round fails. It
//! also watches the cluster's processes for leaks.

use super::verify::VerifyArgs;
use crate::cluster::ClusterTarget;
use crate::report::contract::{Environment, RunReport};
use crate::report::{claim::JudgedClaim, text::duration, verify_table};
use crate::verify::faults::{FaultKind, open_lab};
use crate::verify::{self, FaultTarget, VerifySettings, leaks::LeakDetector};
use rand::{RngExt, SeedableRng, rngs::SmallRng, seq::SliceRandom};
use std::path::Path;
use std::time::{Duration, Instant};

const FAULTS_PER_ROUND: usize = 4;
/// The shortest time for which a lasting fault, such as a cut link, stays in place.
const PAUSE_MIN: Duration = Duration::from_secs(2);

const AFTER_HELP: &str = "\
Each round is a `loadgen verify` with a new topic and four random faults. The same seed gives the
same faults in the same order, and every fault comes once before any is repeated. The first round
that fails ends the run and keeps its topic. The run also fails if a process leaks memory or file
descriptors.

Without --fault all kinds are used, which needs `seam dev up --netns --disks`. On other local
clusters pass `--fault all`. --rounds has no effect here.

Examples:
  loadgen soak --json soak.json --minutes 10 --fault all
  loadgen soak --json soak.json --minutes 60 --seed 7 --fault all,links,disks";

#[derive(clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct SoakArgs {
    /// Start no new round after this many minutes.
    #[arg(long, value_name = "N", default_value_t = 10)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=100_000))]
    minutes: u64,
    #[command(flatten)]
    pub verify: VerifyArgs,
}

/// Takes the next fault from `deck`. An empty deck is first refilled with `all`, shuffled.
fn draw(deck: &mut Vec<FaultKind>, all: &[FaultKind], random: &mut SmallRng) -> FaultKind {
    if deck.is_empty() {
        deck.extend(all);
        deck.shuffle(random);
    }
    deck.pop().expect("there is at least one kind of fault")
}

/// Runs the rounds on the local cluster in `dir` and prints their results. Deletes the topic of
/// every round but the last. Returns the last round's report, with an added claim about leaks.
pub async fn run(
    target: &ClusterTarget,
    args: &SoakArgs,
    dir: Option<&Path>,
    machine: Environment,
) -> anyhow::Result<RunReport> {
    let (template, mut kinds) = (args.verify.settings(), args.verify.faults.concat());
    if kinds.is_empty() {
        kinds = FaultKind::all().to_vec();
    }
    let lab = open_lab(dir, &kinds)?;
    let (seed, count, minutes) = (template.seed, kinds.len(), args.minutes);
    println!("seed {seed}: {count} kinds of faults for {minutes} minutes");
    let (mut random, mut deck) = (SmallRng::seed_from_u64(seed), Vec::new());
    let (started, mut leaks) = (Instant::now(), LeakDetector::default());
    let (mut round, mut acked, mut rolls, mut faults) = (0, 0, 0, 0);
    let mut report = loop {
        round += 1;
        let drawn = (0..FAULTS_PER_ROUND.min(count)).map(|_| draw(&mut deck, &kinds, &mut random));
        let settings = VerifySettings {
            topic: format!("{}-{round}", template.topic),
            faults: drawn.collect(),
            pause: random.random_range(PAUSE_MIN..=template.pause.max(PAUSE_MIN)),
            seed: random.random(),
            ..template.clone()
        };
        let cluster = FaultTarget {
            client: target.client.clone(),
            lab: lab.clone(),
            // Short pauses stay short, to test victims that return before another node takes over.
            until_survived: false,
        };
        let report = verify::run(target, &settings, Some(cluster), machine.clone()).await?;
        for process in lab.processes()? {
            if let Some(pid) = process.pid()? {
                leaks.sample(pid, &process.name);
            }
        }
        let found = report.verify.as_ref().expect("`verify` fills in its part");
        acked += found.records_acked;
        rolls += found.rolls;
        faults += found.faults.len();
        let seconds = started.elapsed().as_secs();
        println!(
            "{:>4}:{:02}  round {round} {}: {} acked, {} rolls, longest silence {}; {}",
            seconds / 60,
            seconds % 60,
            if report.all_hold() { "holds" } else { "FAILS" },
            found.records_acked,
            found.rolls,
            duration(found.figures.silences.fault_ack_us),
            Vec::from_iter(settings.faults.iter().map(FaultKind::to_string)).join(", ")
        );
        if seconds >= 60 * minutes || !report.all_hold() {
            break report;
        }
        target.delete_created_topics().await;
    };
    report.claims.push(nothing_grows(&leaks));
    println!("{round} rounds: {acked} records acked, {rolls} rolls, {faults} faults");
    for (role, usage) in leaks.peaks() {
        println!("  a {role} used up to {usage}");
    }
    if !report.all_hold() {
        print!("{}", verify_table::render(&report));
        println!("To repeat the run: loadgen soak --seed {seed}, with the same options");
    }
    Ok(report)
}

fn nothing_grows(detector: &LeakDetector) -> JudgedClaim {
    let leaks = detector.leaks();
    let evidence = match &leaks[..] {
        [] => format!("{} processes were sampled repeatedly", detector.compared()),
        leaks => leaks.join("; "),
    };
    JudgedClaim::new("nothing_grows", leaks.is_empty(), evidence)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_fault_comes_before_any_is_repeated_and_the_seed_fixes_the_order() {
        let all = FaultKind::all();
        let two_decks = |seed| {
            let (mut random, mut deck) = (SmallRng::seed_from_u64(seed), Vec::new());
            Vec::from_iter((0..2 * all.len()).map(|_| draw(&mut deck, all, &mut random)))
        };
        for deck in two_decks(7).chunks(all.len()) {
            assert!(all.iter().all(|kind| deck.contains(kind)));
        }
        assert_eq!(two_decks(7), two_decks(7));
        assert_ne!(two_decks(7), two_decks(8));
    }
}
