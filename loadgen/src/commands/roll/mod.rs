//! `loadgen roll`: tests whether clients notice a roll. At each metadata round trip it loads three
//! topics in turns, one for each [`Mode`], and then judges the claims on the result.

pub mod crowd;
mod meter;
mod plan;

pub use plan::RollArgs;

use super::{CommandError, topic_prefix};
use crate::drive::topic::{LoadedTopic, OpenLoop};
use crate::measure::analyse::{ModeData, analyse};
use crate::measure::{integrity::Integrity, latency::Summary, sample::Block, sample::Side};
use crate::report::contract::{Environment, RunReport};
use crate::report::roll::{Mode, Modes, Run};
use crate::rtt::{self, RttFile};
use crate::target::{Target, TargetError};
use crate::{clock::RunClock, progress, report::roll_claims::Judge, rolls::RollLog};
use std::{mem::take, path::Path};

/// If rolls come more slowly than estimated, a run takes up to this many times the planned rounds.
const ROUNDS_FACTOR_MAX: u64 = 4;
/// The number of offset queries from which the router-segd round trip is taken.
const TIMED_QUERIES: usize = 50;

/// The topic of one mode. It is used at all round trips.
struct ModeTopic<'a, T: Target> {
    target: &'a T,
    args: &'a RollArgs,
    mode: Mode,
    /// The topic's name.
    name: String,
    topic: LoadedTopic<T::Producer>,
    /// The rolls of all round trips so far.
    rolls: RollLog,
    /// What was recorded at the current round trip.
    data: ModeData,
    /// The offset at which the current round trip's load began.
    start: u64,
    /// The offset at which its warm-up ended. Equals `start` except in the anticipatory mode, the
    /// only one with a warm-up.
    warm_up_end: u64,
    /// The integrity counts of all earlier round trips, to subtract from the topic's totals.
    earlier: Integrity,
}

impl<T: Target> ModeTopic<'_, T> {
    /// Runs one block of load. `block_id` gives the block its own random arrivals.
    async fn load(&mut self, duration_us: u64, block_id: u64) -> Result<Block, TargetError> {
        let seed = self.args.load.seed ^ (block_id << 8) ^ self.mode as u64;
        let load = OpenLoop {
            rate_per_s: self.args.rate,
            poisson_seed: self.args.load.poisson.then_some(seed),
            duration_us,
            settle_us: crate::clock::micros(self.args.settle),
        };
        let block = self.topic.open_loop(load).await;
        self.rolls.fetch(self.target, &self.name).await?;
        self.data.rolls = self.rolls.between(self.warm_up_end, self.topic.end);
        Ok(block)
    }

    /// Returns what was recorded at the current round trip, and resets the topic for the next.
    async fn finish(&mut self) -> Result<ModeData, TargetError> {
        self.rolls.finish(self.target, &self.name).await?;
        let total = self.topic.integrity();
        let end = self.topic.end;
        let data = ModeData {
            warm_up_rolls: self.rolls.between(self.start, self.warm_up_end),
            rolls: self.rolls.between(self.warm_up_end, end),
            errors: take(&mut self.topic.errors),
            integrity: total.combine(self.earlier, u64::saturating_sub),
            blocks: take(&mut self.data).blocks,
        };
        (self.start, self.warm_up_end, self.earlier) = (end, end, total);
        Ok(data)
    }
}

/// Creates the three topics and runs the comparison. `machine` becomes the report's environment.
///
/// `rtt_file` sets a local cluster's metadata round trip, and is required unless `--rtt` is
/// `as-is`. Its content is restored afterwards.
pub async fn run(
    target: &impl Target,
    args: &RollArgs,
    rtt_file: Option<&Path>,
    mut machine: Environment,
) -> Result<RunReport, CommandError> {
    args.validate()?;
    let round_trips = &args.rtt.0;
    let sets_rtt = round_trips.iter().any(Option::is_some);
    let rtt_file = sets_rtt.then(|| RttFile::open(rtt_file)).transpose()?;
    let clock = RunClock::start();
    let prefix = topic_prefix();
    let mut topics = Vec::new();
    for mode in Mode::ALL {
        let name = format!("{prefix}-{}", mode.key());
        target.create_topic(&name, &args.topic_config(mode)).await?;
        topics.push(ModeTopic {
            target,
            args,
            mode,
            topic: LoadedTopic::open(target, &name, clock, &args.load).await?,
            name,
            rolls: RollLog::default(),
            data: ModeData::default(),
            start: 0,
            warm_up_end: 0,
            earlier: Integrity::default(),
        });
    }
    let probe = topics[0].name.clone();
    let mut runs = Vec::new();
    let mut records = 0;
    let mut measured_us = 0;
    for (index, rtt_ms) in round_trips.iter().enumerate() {
        let left_us = args.planned_us() * (round_trips.len() - index) as u64;
        progress::announce("timing calls to metad", Some(left_us));
        let metadata_call_p50_us = match rtt_file.as_ref().zip(*rtt_ms) {
            Some((file, ms)) => file.set(target, &probe, ms).await?,
            None => rtt::call_p50_us(target, &probe).await?,
        };
        let metad_rtt_ms = rtt_ms.unwrap_or(metadata_call_p50_us / 1_000);
        let data = measure(&mut topics, args, metad_rtt_ms, left_us).await?;
        for block in data.iter().flat_map(|mode| &mode.blocks) {
            records += block.measured(Side::Append).count() as u64;
            measured_us += block.span.len_us();
        }
        runs.push(Run {
            metad_rtt_ms,
            metadata_call_p50_us,
            modes: Modes::from_fn(|mode| analyse(&data[mode as usize], args.shape, args.load.seed)),
        });
    }
    machine.data_round_trip_us = data_round_trip_us(target, &probe).await?;
    for mode in &topics {
        mode.topic.report_generator(&mut machine);
    }
    let config = args.topic_config(Mode::Anticipatory);
    let load = args.load.describe(args.rate, clock);
    let mut report = RunReport::new("roll", &config, load, machine);
    report.runs = runs;
    report.set_throughput(records, measured_us);
    let judge = Judge {
        report: &report,
        anticipatory_rolls: args.required_rolls(Mode::Anticipatory),
        reactive_rolls: args.required_rolls(Mode::Reactive),
        allow_late: args.load.allow_late,
    };
    report.claims = judge.claims();
    Ok(report)
}

/// Loads the topics at one round trip until both rolling modes have their rolls. `topics` and the
/// result are in the order of [`Mode::ALL`]. `left_us` estimates the rest of the whole run.
async fn measure(
    topics: &mut [ModeTopic<'_, impl Target>],
    args: &RollArgs,
    rtt_ms: u64,
    mut left_us: u64,
) -> Result<Vec<ModeData>, TargetError> {
    let mut announce = |activity: &str, takes_us: u64| {
        let seconds = takes_us as f64 / 1e6;
        let activity = format!("metad {rtt_ms} ms away: {seconds:.0} s of {activity}");
        progress::announce(&activity, Some(left_us.max(takes_us)));
        left_us = left_us.saturating_sub(takes_us);
    };
    // Only the anticipatory topic has a soft mark that must adapt to the new round trip.
    announce("warm-up", args.warm_up_us());
    let anticipatory = &mut topics[Mode::Anticipatory as usize];
    anticipatory.load(args.warm_up_us(), rtt_ms << 24).await?;
    anticipatory.warm_up_end = anticipatory.topic.end;

    for round in 0..args.planned_rounds() * ROUNDS_FACTOR_MAX {
        // The order rotates, so that other work on the machine affects all modes alike.
        for turn in 0..topics.len() {
            let topic = &mut topics[(turn + round as usize) % topics.len()];
            let measured = topic.data.rolls_measured(args.shape);
            if let Some(block_us) = args.block_us(topic.mode, round, measured) {
                announce(&format!("load with {}", args.label(topic.mode)), block_us);
                let block = topic.load(block_us, (rtt_ms << 24) + round + 1).await?;
                topic.data.blocks.push(block);
            }
        }
    }
    futures::future::try_join_all(topics.iter_mut().map(ModeTopic::finish)).await
}

/// Measures one round trip between router and segd, as half the median time of an offset query.
async fn data_round_trip_us(target: &impl Target, topic: &str) -> Result<u64, TargetError> {
    let mut times_us = Vec::new();
    for _ in 0..TIMED_QUERIES {
        times_us.push(target.offset_query_time(topic).await?.as_micros() as u64);
    }
    Ok(Summary::exact(times_us).p50_us / 2)
}
