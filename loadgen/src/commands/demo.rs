//! `loadgen demo`: runs a short `roll` and a `replay`, and judges both by the rules in
//! [`demo_verdict`].

use super::CommandError;
use super::replay::{self, ReplayArgs};
use super::roll::{self, RollArgs};
use crate::report::contract::{Environment, ReplayFigures, RunReport};
use crate::{cli::ClusterArgs, progress, report::demo_verdict, target::Target};
use seamlog::unstable::Anticipation;
use std::path::{Path, PathBuf};

const ROLL_FLAGS: &str = "--rtt 60ms --rolls 20 --reactive-rolls 8 --no-rolls-time 1s --block 20s";
/// A roll comes every 840 ms. This limit leaves room for a placebo window between any two.
pub const WINDOW_AFTER_MAX_US: u64 = 350_000;
const FILE_ROLLS: u32 = 20;
/// The demo cuts the file into about this many records, as far as their size allows.
const FILE_RECORDS: u64 = 1_000;
const FILE_RECORD_BYTES_MAX: u64 = 16 << 10;
/// The file takes about this many round trips, so that appends are in flight during its rolls.
const FILE_ROUND_TRIPS: u64 = 250;
const FILE_WINDOW_MAX: u64 = 256;

const AFTER_HELP: &str = "\
The demo needs a cluster from `seam dev up`. It exits with 1 for a lost, doubled or reordered
record, for a client error, or if the pause at a roll is significantly longer than without a roll,
and twice as long. If the machine was too busy to judge the pauses, it says so and exits with 0.

Examples:
  loadgen demo --input access.log --svg roll.svg --html roll.html
  loadgen demo --input access.log --no-anticipation";

#[derive(clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct DemoArgs {
    /// The file to send through the cluster. It must not change during the run.
    #[arg(long, value_name = "FILE")]
    pub input: PathBuf,
    /// Switch anticipation off in all topics, to see the demo fail.
    #[arg(long)]
    no_anticipation: bool,
    /// Write a self-contained picture of the rolls to this file.
    #[arg(long, value_name = "FILE")]
    pub svg: Option<PathBuf>,
    /// Write a self-contained page with all figures to this file.
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// Returns a report with one run and a replay. [`roll::run`] explains the last two arguments.
pub async fn run(
    target: &impl Target,
    args: &DemoArgs,
    rtt_file: Option<&Path>,
    machine: Environment,
) -> Result<RunReport, CommandError> {
    // A bad path must fail before the measurement.
    replay::file_bytes(&args.input)?;
    let mut report = roll::run(target, &roll_args(args), rtt_file, machine).await?;
    // The file goes last, because a large one keeps the disk busy for a while.
    let file = send_file(target, args).await?;
    let claims = demo_verdict::claims(&report.runs[0], &file);
    report.strict_claims = std::mem::replace(&mut report.claims, claims);
    report.replay = Some(file);
    report.command = "demo".to_owned();
    Ok(report)
}

fn roll_args(args: &DemoArgs) -> RollArgs {
    let mut roll: RollArgs = with_defaults(ROLL_FLAGS);
    roll.shape.after_max_us = WINDOW_AFTER_MAX_US;
    if args.no_anticipation {
        roll.topic.anticipation = Anticipation::Off;
    }
    roll
}

/// Replays the file over 20 rolls. A file of fewer than 21 bytes rolls between all its bytes.
pub async fn send_file(
    target: &impl Target,
    args: &DemoArgs,
) -> Result<ReplayFigures, CommandError> {
    progress::announce("sending the file and reading it back", None);
    let bytes = replay::file_bytes(&args.input)?;
    let record_bytes = (bytes / FILE_RECORDS).clamp(1, FILE_RECORD_BYTES_MAX);
    let window = (bytes / record_bytes / FILE_ROUND_TRIPS).clamp(1, FILE_WINDOW_MAX);
    let mut replay: ReplayArgs = with_defaults(&format!(
        "FILE --record-bytes {record_bytes} --window {window} --request-rolls {FILE_ROLLS} \
         --segment-bytes 1GiB"
    ));
    replay.input.clone_from(&args.input);
    if args.no_anticipation {
        replay.new_topic.anticipation = Anticipation::Off;
    }
    let report = replay::run(target, &replay, Environment::default()).await?;
    Ok(report.replay.expect("a replay reports its figures"))
}

/// Returns the arguments of another command: `flags`, and that command's defaults for the rest.
fn with_defaults<A: clap::Args>(flags: &str) -> A {
    let command = A::augment_args(clap::Command::new("demo").no_binary_name(true));
    let matches = command.try_get_matches_from(flags.split_whitespace());
    let args = matches.and_then(|matches| A::from_arg_matches(&matches));
    args.expect("the demo's own flags are valid")
}

#[test]
fn the_flag_switches_anticipation_off_in_the_judged_topic() {
    let is_off = |flags| {
        let topic = roll_args(&with_defaults(flags)).topic.config(1 << 20);
        topic.anticipation == Anticipation::Off
    };
    assert!(is_off("--input x --no-anticipation") && !is_off("--input x"));
    let off = roll_args(&with_defaults("--input x --no-anticipation"));
    let judged = crate::report::roll::Mode::Anticipatory;
    assert_eq!(off.label(judged), "anticipation switched off");
}
