//! `loadgen ranges`: measures the cluster's processor time for the same batches on few ranges and
//! on many, and for ranges that get none.

use super::topic_prefix;
use crate::cli::{ClusterArgs, LoadArgs, PairArgs, TopicArgs};
use crate::report::claim::JudgedClaim;
use crate::report::contract::{Environment, RunReport};
use crate::report::ratio::{Bound, PairedRatio};
use crate::target::{AppendResult, Target, TargetProducer};
use crate::{clock::RunClock, cluster::ClusterTarget, drive::topic::LoadedTopic};
use crate::{cluster::append_result, progress, record};
use anyhow::Result;
use futures::{FutureExt, future::BoxFuture};
use lab::Lab;
use seamlog::{Producer, ReadFrom, Record, TopicConfig};
use std::{collections::HashSet, sync::Arc, time::Duration};

const RANGES_PER_TOPIC: u32 = 250;
/// The appends in flight while each range gets its first record.
const WARM_UP_WINDOW: usize = 32;
/// Idle ranges may take this share of one core, in percent.
const IDLE_PERCENT_MAX: f64 = 2.0;

const AFTER_HELP: &str = "\
The run sends one record in each batch, to its ranges in turn. It compares the processor time of all
services of a cluster from `seam dev up`. Keep --rate so low that the cluster is not saturated.

Examples:
  loadgen ranges --rate 200 --json ranges.json
  loadgen ranges --few 1 --many 1000";

#[derive(clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct RangesArgs {
    #[command(flatten)]
    pub cluster: ClusterArgs,
    /// The number of ranges of the baseline.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..))]
    few: u32,
    /// The number of ranges to compare it with.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..))]
    many: u32,
    /// How long the cluster rests before its idle time is measured. A router looks at a range
    /// once more when the deadline of its last append passes, after a minute.
    #[arg(long, value_name = "S", default_value_t = 65)]
    rest_s: u64,
    #[command(flatten)]
    turns: PairArgs,
    #[command(flatten)]
    load: LoadArgs,
    #[command(flatten)]
    topic: TopicArgs,
}

/// Sends to the range with this index of a producer's topic.
struct OneRange(Arc<Producer>, u32);

impl TargetProducer for OneRange {
    type Ack = BoxFuture<'static, AppendResult>;

    fn submit(&self, value: bytes::Bytes) -> Self::Ack {
        let (producer, range) = (Arc::clone(&self.0), self.1);
        let sent = async move { producer.send_to(range, Record::new(value)).await?.await };
        sent.map(append_result).boxed()
    }
}

/// Topics whose ranges share one load.
struct Spread {
    topics: Vec<String>,
    load: LoadedTopic<OneRange>,
}

impl Spread {
    /// Creates `count` ranges, and gives each its first record.
    async fn create(target: &ClusterTarget, count: u32, args: &RangesArgs) -> Result<Self> {
        let (mut topics, mut producers) = (Vec::new(), Vec::new());
        while let left @ 1.. = count - producers.len() as u32 {
            progress::announce(&format!("creating {left} more ranges"), None);
            let (name, ranges) = (topic_prefix() + "-ranges", left.min(RANGES_PER_TOPIC));
            let config = TopicConfig {
                ranges,
                ..args.topic.config(1 << 30)
            };
            target.create_topic(&name, &config).await?;
            let producer = Arc::new(target.producer(&name, None).await?);
            for range in 0..ranges {
                target.client.offsets(&name, range).await?; // This waits until the range is open.
                producers.push(OneRange(Arc::clone(&producer), range));
            }
            topics.push(name);
        }
        let mut load = LoadedTopic::without_consumers(producers, RunClock::start(), &args.load);
        while load.acked.len() < count as usize && load.errors.count == 0 {
            load.closed_loop(WARM_UP_WINDOW, 500_000).await;
        }
        Ok(Spread { topics, load })
    }

    /// Runs one turn, and returns the cluster's processor time for each batch, in microseconds.
    async fn cost_us(&mut self, lab: &Lab, args: &RangesArgs) -> Result<f64> {
        let before = lab.processor_time("all")?;
        let block = self.load.open_loop(args.turns.turn(&args.load, 0)).await;
        let used = lab.processor_time("all")? - before;
        Ok(used.as_micros() as f64 / block.appends.len() as f64)
    }

    /// Claims that no append failed, and that each acked record can be read at its offset.
    async fn verify(&self, target: &ClusterTarget, name: &str) -> Result<JudgedClaim> {
        let mut read = HashSet::new();
        for topic in &self.topics {
            let consumer = target.client.consumer(topic).from(ReadFrom::Earliest);
            let mut consumer = consumer.follow(false).build().await?;
            while let Some(found) = consumer.next().await.transpose()? {
                let header = record::decode(&found.value.unwrap_or_default())?;
                read.insert((found.offset.0, header.hash));
            }
        }
        let (acked, errors) = (&self.load.acked, self.load.errors.count);
        let lost = acked
            .iter()
            .filter(|it| !read.contains(&(it.offset, it.hash)));
        let lost = lost.count();
        let evidence = format!("{} acked, {lost} lost, {errors} errors", acked.len());
        Ok(JudgedClaim::new(name, lost == 0 && errors == 0, evidence))
    }
}

/// Runs the measurement on the cluster of `lab`. `machine` becomes the report's environment.
pub async fn run(
    target: &ClusterTarget,
    args: &RangesArgs,
    lab: Lab,
    machine: Environment,
) -> Result<RunReport> {
    let turn = Duration::from_micros(args.turns.turn(&args.load, 0).duration_us);
    let idle_percent = async || {
        progress::announce("measuring the idle cluster", None);
        tokio::time::sleep(Duration::from_secs(args.rest_s)).await;
        let before = lab.processor_time("all")?;
        tokio::time::sleep(turn).await;
        anyhow::Ok(100.0 * (lab.processor_time("all")? - before).div_duration_f64(turn))
    };
    let clock = RunClock::start();
    let mut few = Spread::create(target, args.few, args).await?;
    let idle_with_few = idle_percent().await?;
    let mut many = Spread::create(target, args.many, args).await?;
    let idle_with_many = idle_percent().await?;

    let figures = format!("Processor µs a batch, {} ranges : {}", args.many, args.few);
    let mut ratio = PairedRatio::new("many_ranges_cost_little", figures, Bound::AtMost(1.2));
    for pair in 1..=args.turns.pairs {
        progress::announce(&format!("pair {pair} of {}", args.turns.pairs), None);
        let cost_us = many.cost_us(&lab, args).await?;
        ratio.pairs.push((cost_us, few.cost_us(&lab, args).await?));
    }

    progress::announce("reading everything back", None);
    let load = args.load.describe(args.turns.rate, clock);
    let mut report = RunReport::new("ranges", &args.topic.config(1 << 30), load, machine);
    let is_free = idle_with_many - idle_with_few <= IDLE_PERCENT_MAX;
    let evidence = format!(
        "{idle_with_many:.1} % of a core with {} more ranges, {idle_with_few:.1} % without them \
         (at most {IDLE_PERCENT_MAX} more)",
        args.many
    );
    report.claims.extend(ratio.claim());
    report.claims.extend([
        JudgedClaim::new("idle_ranges_cost_nothing", is_free, evidence),
        few.verify(target, "few_verified").await?,
        many.verify(target, "many_verified").await?,
    ]);
    report.ratios = vec![ratio];
    Ok(report)
}
