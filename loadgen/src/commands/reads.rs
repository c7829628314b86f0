//! `loadgen reads`: measures what many tails cost segd, how fast old records are read, and how much
//! that slows writers down.

use super::topic_prefix;
use crate::cli::{ClusterArgs, LoadArgs, PairArgs, TopicArgs};
use crate::drive::topic::{LoadedTopic, OpenLoop};
use crate::old_readers::{MIB, OldReaders};
use crate::report::background;
use crate::report::claim::JudgedClaim;
use crate::report::contract::{Environment, RunReport};
use crate::report::ratio::{Bound, PairedRatio};
use crate::{archive::Archive, clock::RunClock, cluster::ClusterTarget};
use crate::{measure::sample::Side, progress, target::Target};
use anyhow::Result;
use seam_lab::Lab;
use seamlog_wire::units::parse_bytes;
use std::time::Duration;

const SETTLE_US: u64 = 1_000_000;
const SEGMENT_BYTES: u64 = 64 << 20;

const AFTER_HELP: &str = "\
The run measures two things in pairs, on a cluster from `seam dev up --router 1`:
  - what segd spends on a topic with --tails consumers, and on a topic with one;
  - the writers' latency and the rate of --readers readers of old records, together and alone.

Examples:
  loadgen reads --json reads.json
  loadgen reads --tails 100 --old-bytes 1GiB --pairs 3";

#[derive(clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct ReadsArgs {
    #[command(flatten)]
    pub cluster: ClusterArgs,
    /// The number of consumers at the end of one topic.
    #[arg(long, value_name = "N", default_value_t = 1000)]
    tails: u32,
    /// Records a second on that topic. Each record is delivered to every tail.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
    tail_rate: u64,
    /// The size of the old records.
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes, default_value = "512MiB")]
    old_bytes: u64,
    /// The number of readers of old records beside the writers.
    #[arg(long, value_name = "N", default_value_t = 1)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=1000))]
    readers: u32,
    #[command(flatten)]
    turns: PairArgs,
    #[command(flatten)]
    load: LoadArgs,
    #[command(flatten)]
    topic: TopicArgs,
}

type Topic = LoadedTopic<seamlog::Producer>;

/// Runs the measurements on the cluster of `lab`. `machine` becomes the report's environment.
pub async fn run(
    target: &ClusterTarget,
    args: &ReadsArgs,
    lab: Lab,
    machine: Environment,
) -> Result<RunReport> {
    let clock = RunClock::start();
    let config = args.topic.config(SEGMENT_BYTES);
    let open = async |tails| {
        let name = topic_prefix() + "-tails";
        target.create_topic(&name, &config).await?;
        let mut topic = LoadedTopic::open(target, &name, clock, &args.load).await?;
        for _ in args.load.consumers..tails {
            topic.add_consumer(target.consumer(&name, 0, true).await?);
        }
        anyhow::Ok(topic)
    };
    let mut single = open(1).await?;
    let mut crowd = open(args.tails).await?;
    let mut ratios = vec![tails(args, &lab, [&mut crowd, &mut single]).await?];
    let tails_verified = JudgedClaim::verified("tails", crowd.integrity(), crowd.errors.count);
    drop(crowd);

    progress::announce("writing old records", None);
    let mut archive = Archive::create(target, topic_prefix() + "-archive", &config).await?;
    archive.grow(args.old_bytes).await?;
    ratios.extend(writers(args, &lab, &archive, &mut single).await?);

    let load = args.load.describe(args.turns.rate, clock);
    let mut report = RunReport::new("reads", &config, load, machine);
    report.claims = ratios.iter().filter_map(PairedRatio::claim).collect();
    report.claims.extend([
        tails_verified,
        JudgedClaim::verified("verified", single.integrity(), single.errors.count),
        archive.verify().await,
    ]);
    report.ratios = ratios;
    Ok(report)
}

async fn tails(args: &ReadsArgs, lab: &Lab, topics: [&mut Topic; 2]) -> Result<PairedRatio> {
    let figures = format!("segd's processor ms, {} tails : one tail", args.tails);
    let mut ratio = PairedRatio::new("tails_share_a_read", figures, Bound::AtMost(1.2));
    progress::announce(&format!("{} tails against one", args.tails), None);
    let load = OpenLoop {
        rate_per_s: args.tail_rate,
        ..args.turns.turn(&args.load, 0)
    };
    let cost_ms = async |topic: &mut Topic| {
        let before = lab.processor_time("segd")?;
        topic.open_loop(load).await;
        anyhow::Ok((lab.processor_time("segd")? - before).as_millis() as f64)
    };
    let [crowd, single] = topics;
    for _ in 0..args.turns.pairs {
        let pair = (cost_ms(crowd).await?, cost_ms(single).await?);
        ratio.pairs.push(pair);
    }
    Ok(ratio)
}

/// Returns what writers and readers of old records cost each other.
async fn writers(
    args: &ReadsArgs,
    lab: &Lab,
    archive: &Archive<ClusterTarget>,
    topic: &mut Topic,
) -> Result<[PairedRatio; 5]> {
    let figures = |of| format!("The writers' {of} in ms, beside readers of old records : alone");
    let mut p50 = PairedRatio::new("reads_spare_p50", figures("p50"), background::P50);
    let mut p99 = PairedRatio::new("reads_spare_p99", figures("p99"), background::P99);
    let figures = "MiB/s of the readers, beside the writers : alone";
    let mut floor = PairedRatio::new("reads_keep_half", figures, background::FLOOR);
    let figures = "MiB/s meanwhile, the readers : the writers";
    let mut gain = PairedRatio::new("the_reader_catches_up", figures, Bound::AtLeast(2.0));
    let written = args.turns.rate as f64 * args.load.record_bytes as f64 / MIB;
    let readers = OldReaders {
        lab: lab.clone(),
        archive: archive.clone(),
        producer: args.cluster.producer,
        count: args.readers,
    };
    progress::announce("writers and readers of old records", None);
    let turn = args.turns.turn(&args.load, SETTLE_US);
    let mut latency_ms = async || {
        let all = topic
            .open_loop(turn)
            .await
            .latencies(Side::Append)
            .summary();
        (all.p50_us as f64 / 1e3, all.p99_us as f64 / 1e3)
    };
    for _ in 0..args.turns.pairs {
        tokio::time::sleep(background::RECOVERY).await;
        let idle = tokio::time::sleep(Duration::from_micros(turn.duration_us));
        let ((), read_alone) = readers.during(idle).await?;
        let alone = latency_ms().await;
        let (beside, read) = readers.during(latency_ms()).await?;
        p50.pairs.push((beside.0, alone.0));
        p99.pairs.push((beside.1, alone.1));
        floor.pairs.push((read, read_alone));
        gain.pairs.push((read, written));
    }
    let at_floor = PairedRatio {
        name: "reads_bound_p99",
        bound: background::P99_AT_FLOOR,
        ..p99.clone()
    };
    Ok([p99, gain, floor, p50, at_floor])
}
