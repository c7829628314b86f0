//! `loadgen soak`: repeats `verify` with random faults until the time is up or a round fails. It
//! also watches the cluster's processes for leaks, and audits the copies on the disks.

use super::verify::VerifyArgs;
use crate::archive::Archive;
use crate::cluster::ClusterTarget;
use crate::report::claim::{self, JudgedClaim};
use crate::report::contract::{Environment, RunReport};
use crate::report::{text::duration, verify_table};
use crate::verify::faults::{FaultKind, open_lab};
use crate::verify::{FaultTarget, VerifySettings, leaks::LeakDetector};
use crate::verify::{bucket::BucketSizes, groups, transactions};
use rand::{RngExt, SeedableRng, rngs::SmallRng, seq::SliceRandom};
use seamlog_wire::units::{parse_duration, span};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

/// Each round has this many faults that pass, and this many that destroy a disk or a machine.
const FAULTS_PER_ROUND: [usize; 2] = [3, 2];
/// How much each round adds to the topic that lasts for the whole run.
const ARCHIVE_BYTES_PER_ROUND: u64 = 2 << 20;
/// The size at which that topic stops growing, so that a repair fits into `--patience`.
const ARCHIVE_BYTES_MAX: u64 = 256 << 20;
/// The shortest time for which a lasting fault, such as a cut link, stays in place.
const PAUSE_MIN: Duration = Duration::from_secs(2);

const AFTER_HELP: &str = "\
Each round is a `loadgen verify` with a new topic and five random faults, two of them from the group
`machines`. The same seed gives the same faults in the same order. One more topic grows before each
round and lasts for the whole run, so that repairs have old segments to copy.

After each round, that topic is read back, and every sealed segment must have all its copies on the
disks. The first round that fails ends the run and keeps its topics. The run also fails if a process
leaks memory, file descriptors or segment files.

With --bucket, the run also fails if deleted topics pile up in the bucket. They stay there for
metad's `bucket.keep_ms`, so start the cluster with `--bucket --set metad.bucket.keep_ms=12s`.

Without --fault all kinds are used, which needs `seam dev up --netns --disks`. On other local
clusters pass `--fault all,machines`. --rounds has no effect here.

Examples:
  loadgen soak --json soak.json --total 10m --groups --logins --fault all
  loadgen soak --json soak.json --total 60m --seed 7 --fault all,links,disks,machines
  loadgen soak --json soak.json --bucket --transactions --compact --fault all,machines,bucket";

#[derive(clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct SoakArgs {
    /// Start no new round after this time.
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "10m")]
    total: Duration,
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
/// every round but the last. Returns the last round's report, with added claims about the whole
/// run.
pub async fn run(
    target: &ClusterTarget,
    args: &SoakArgs,
    dir: Option<&Path>,
    machine: Environment,
) -> anyhow::Result<RunReport> {
    let with_bucket = args.verify.lab_with_bucket(dir)?;
    let template = args.verify.settings();
    let mut kinds = args.verify.faults.concat();
    if kinds.is_empty() {
        kinds = FaultKind::all().to_vec();
        kinds.retain(|kind| kind.group() != "bucket" || args.verify.bucket);
    }
    let lab = open_lab(dir, &kinds)?;
    let seed = template.seed;
    let count = kinds.len();
    let total = span(args.total);
    println!("seed {seed}: {count} kinds of faults for {total}");
    let mut random = SmallRng::seed_from_u64(seed);
    let groups: [Vec<_>; 2] = kinds
        .iter()
        .copied()
        .partition(|kind| kind.group() != "machines")
        .into();
    let mut decks = [Vec::new(), Vec::new()];
    let name = format!("{}-archive", template.topic);
    let mut archive = Archive::create(target, name, &template.topic_config).await?;
    let started = Instant::now();
    let mut leaks = LeakDetector::default();
    let mut round = 0;
    let mut acked = 0;
    let mut rolls = 0;
    let mut faults = BTreeMap::new();
    let mut events = BTreeMap::new();
    let mut sizes = BucketSizes::default();
    let mut report = loop {
        round += 1;
        if round * ARCHIVE_BYTES_PER_ROUND <= ARCHIVE_BYTES_MAX {
            archive.grow(ARCHIVE_BYTES_PER_ROUND).await?;
        }
        let mut drawn = Vec::new();
        for ((all, deck), count) in groups.iter().zip(&mut decks).zip(FAULTS_PER_ROUND) {
            drawn.extend((0..count.min(all.len())).map(|_| draw(deck, all, &mut random)));
        }
        drawn.shuffle(&mut random);
        let settings = VerifySettings {
            topic: format!("{}-{round}", template.topic),
            faults: drawn,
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
        let cold = with_bucket.as_ref();
        let machine = machine.clone();
        let work = args
            .verify
            .run(target, &settings, Some(cluster), cold, machine);
        let mut report = work.await?;
        let audit = lab
            .audit(&target.client.operator(), template.patience)
            .await;
        report
            .claims
            .extend([JudgedClaim::fully_replicated(audit), archive.verify().await]);
        for process in lab.processes()? {
            if let Some(pid) = process.pid()? {
                leaks.sample(pid, &process.name);
            }
        }
        if args.verify.bucket {
            sizes.sample(target, &lab).await?;
        }
        let found = report.verify.as_ref().expect("`verify` fills in its part");
        acked += found.records_acked;
        rolls += found.rolls;
        for row in &found.faults {
            *faults.entry(row.fault).or_insert(0) += 1;
        }
        for (name, count) in report.claims.iter().flat_map(|claim| &claim.counts) {
            *events.entry(name.clone()).or_insert(0) += count;
        }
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
        if seconds >= args.total.as_secs() || !report.all_hold() {
            break report;
        }
        target.delete_topic(&settings.topic).await;
        if args.verify.transactions {
            let topic = transactions::topic_beside(&settings.topic);
            target.delete_topic(&topic).await;
        }
        if args.verify.groups {
            let topic = groups::name_beside(&settings.topic);
            target.delete_topic(&topic).await;
        }
    };
    report.claims.push(nothing_grows(&leaks));
    report.claims.extend(with_bucket.map(|_| sizes.claim()));
    let total: u64 = faults.values().sum();
    println!("{round} rounds: {acked} records acked, {rolls} rolls, {total} faults");
    faults.retain(|kind, _| kind.group() == "machines");
    if !faults.is_empty() {
        let counts = faults.iter().map(|(kind, count)| format!("{count} {kind}"));
        println!("  among them {}", Vec::from_iter(counts).join(", "));
    }
    if !events.is_empty() {
        let counts = events.iter().map(|(name, count)| format!("{count} {name}"));
        println!("  beside them {}", Vec::from_iter(counts).join(", "));
    }
    for (role, usage) in leaks.peaks() {
        println!("  a {role} used up to {usage}");
    }
    if report.all_hold() {
        print!("{}", claim::render(&report.claims));
        println!("Every segment is fully replicated, and no acknowledged record is missing.");
    } else {
        print!("{}", verify_table::render(&report));
        println!("To repeat the run: `loadgen soak --seed {seed}`, with the same options");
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
            let mut random = SmallRng::seed_from_u64(seed);
            let mut deck = Vec::new();
            Vec::from_iter((0..2 * all.len()).map(|_| draw(&mut deck, all, &mut random)))
        };
        for deck in two_decks(7).chunks(all.len()) {
            assert!(all.iter().all(|kind| deck.contains(kind)));
        }
        assert_eq!(two_decks(7), two_decks(7));
        assert_ne!(two_decks(7), two_decks(8));
    }
}
