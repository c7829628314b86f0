//! `loadgen roll --topics N`: tests whether producers notice that many topics roll together.
//!
//! Such a run has no time without a roll. Its placebo is therefore a second set of topics that
//! never roll, under the same load, half before and half after the rolling set.

use super::{RollArgs, meter};
use crate::commands::{CommandError, topic_prefix};
use crate::drive::tails::TailRecorder;
use crate::drive::topic::{LoadedTopic, OpenLoop};
use crate::measure::{integrity::Integrity, sample::Block};
use crate::report::contract::{Environment, RunReport};
use crate::report::crowd::{AckFigures, CrowdFigures};
use crate::report::roll_cost::{self, Reading};
use crate::target::{Target, TargetError};
use crate::{clock::RunClock, clock::micros, progress, report::claim::JudgedClaim};
use futures::{StreamExt, TryStreamExt, stream};
use seamlog::unstable::TopicConfig;
use std::time::{Duration, Instant};

/// With fewer records, a segment has no room between its soft mark and its hard cap.
const MIN_SEGMENT_RECORDS: u64 = 10;
const PARALLEL_CREATIONS: usize = 16;
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Topics with one producer each. A producer's number is its topic's index in `names`.
struct Crowd<T: Target> {
    names: Vec<String>,
    load: LoadedTopic<T::Producer>,
}

impl<T: Target> Crowd<T> {
    async fn create(
        target: &T,
        topics: u64,
        config: &TopicConfig,
        clock: RunClock,
        args: &RollArgs,
    ) -> Result<Self, TargetError> {
        let prefix = topic_prefix();
        let names = Vec::from_iter((0..topics).map(|index| format!("{prefix}-{index}")));
        let producers = stream::iter(&names).map(async |name| {
            target.create_topic(name, config).await?;
            target.producer(name, None).await
        });
        let producers = producers.buffered(PARALLEL_CREATIONS).try_collect().await?;
        let load = LoadedTopic::without_consumers(producers, clock, &args.load);
        Ok(Crowd { names, load })
    }

    /// Runs a block that is measured for `measured_us`, once every topic has had a record.
    async fn block(&mut self, what: &str, measured_us: u64, args: &RollArgs) -> Block {
        progress::announce(
            &format!("{} s of load {what}", measured_us / 1_000_000),
            None,
        );
        let settle_us = micros(args.settle) + self.names.len() as u64 * 1_000_000 / args.rate;
        let load = OpenLoop {
            rate_per_s: args.rate,
            poisson_seed: args.load.poisson.then_some(args.load.seed),
            duration_us: settle_us + measured_us,
            settle_us,
        };
        self.load.open_loop(load).await
    }

    /// Reads every topic, and compares it with its acks.
    async fn read_back(&mut self, target: &T, clock: RunClock) -> Result<Integrity, TargetError> {
        let mut sum = Integrity::default();
        self.load.acked.sort_by_key(|record| record.id);
        for acked in self.load.acked.chunk_by(|a, b| a.id.0 == b.id.0) {
            let consumer = target.consumer(&self.names[acked[0].id.0 as usize], 0, true);
            let mut tail = TailRecorder::start(clock, consumer.await?);
            let end = acked
                .iter()
                .map(|record| record.offset + 1)
                .fold(0, u64::max);
            tail.drain(end, READ_TIMEOUT, &mut self.load.errors).await;
            sum = sum.combine(tail.compare(acked), u64::saturating_add);
        }
        Ok(sum)
    }
}

/// Creates twice `topics` topics and runs the comparison. `machine` becomes the report's
/// environment. With `lab`, a local cluster, the report also has the cost of a roll.
pub async fn run<T: Target>(
    target: &T,
    args: &RollArgs,
    topics: u64,
    lab: Option<seam_lab::Lab>,
    mut machine: Environment,
) -> Result<RunReport, CommandError> {
    if !(2..=3600).contains(&args.segment_time.as_secs()) {
        let problem = "pass a --segment-time from 2s to 1h";
        return Err(CommandError::Arguments(problem.to_owned()));
    }
    let clock = RunClock::start();
    let mut config = args.topic.config(1 << 30);
    let segment_records = args.rate.saturating_mul(micros(args.segment_time)) / 1_000_000 / topics;
    if segment_records < MIN_SEGMENT_RECORDS {
        return Err(CommandError::Arguments(format!(
            "a segment would hold only {segment_records} records; raise --rate or --segment-time"
        )));
    }
    progress::announce(&format!("creating twice {topics} topics"), None);
    let mut placebo = Crowd::create(target, topics, &config, clock, args).await?;
    config.segment_records = segment_records;
    let mut rolling = Crowd::create(target, topics, &config, clock, args).await?;

    let measured_us = micros(args.segment_time) / 2 * 5;
    let before = placebo.block("without rolls", measured_us / 2, args).await;
    let began = Instant::now();
    let read_meter = || {
        let usage = meter::read(lab.as_ref()?)
            .inspect_err(|error| eprintln!("loadgen: cannot tell a roll's cost: {error:#}"))
            .ok()?;
        let at_s = began.elapsed().as_secs_f64();
        Some(Reading { at_s, usage })
    };
    let mut readings = Vec::from_iter(read_meter());
    let with_rolls = rolling.block("with rolls", measured_us, args).await;
    readings.extend(read_meter());
    let after = placebo.block("without rolls", measured_us / 2, args).await;
    readings.extend(read_meter());

    progress::announce("reading everything back", None);
    let mut figures = CrowdFigures {
        topics,
        with_rolls: AckFigures::of(&[with_rolls]),
        placebo: AckFigures::of(&[before, after]),
        ..CrowdFigures::default()
    };
    for name in &rolling.names {
        for roll in target.roll_history(name).await? {
            figures.rolls += 1;
            figures.rolls_not_ready += u64::from(roll.not_ready);
            figures.appends_waited += roll.appends_waited;
        }
    }
    figures.cost_per_roll = roll_cost::per_roll(&readings, figures.rolls);
    let integrity = rolling.read_back(target, clock).await?;
    let errors = rolling.load.errors.count + placebo.load.errors.count;
    placebo.load.report_generator(&mut machine);
    rolling.load.report_generator(&mut machine);
    let load = args.load.describe(args.rate, clock);
    let mut report = RunReport::new("roll", &config, load, machine);
    report.claims = figures.claims(report.environment.generator_late_share);
    report.claims.extend([
        JudgedClaim::verified("verified", integrity, errors),
        JudgedClaim::generator_on_time(&report.environment, args.load.allow_late),
    ]);
    report.crowd = Some(figures);
    Ok(report)
}
