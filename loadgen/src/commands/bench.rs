//! `loadgen bench`: measures a topic's throughput in a closed loop, then its latency in an open
//! loop.

use super::{CommandError, micros, topic_prefix};
use crate::cli::{ClusterArgs, LoadArgs, TopicArgs};
use crate::drive::topic::{LoadedTopic, OpenLoop};
use crate::measure::{latency::Summary, sample::Block, sample::Side};
use crate::report::claim::{self, JudgedClaim};
use crate::report::contract::{Bench, Environment, RunReport};
use crate::{bare, environment::ProcessorTicks};
use crate::{clock::RunClock, progress, report::text::duration, rolls::RollLog, target::Target};
use seamlog_wire::units::parse_bytes;
use tokio::task::spawn_blocking;

/// The open loop's default rate, as a share of the closed loop's throughput. It leaves CPU
/// time for a generator that shares its cores with the cluster.
const OPEN_LOOP_SHARE: f64 = 0.25;

/// With more steal time than this, a run cannot tell the cluster's stalls from the host's.
const STEAL_SHARE_MAX: f64 = 0.05;

const AFTER_HELP: &str = "\
A closed loop measures the throughput. Then an open loop at a fixed rate measures the latency.
Every acked record is read back and compared.

With --bare-s, a bare program then makes the same syncs at the same rate. The open loop's p99.9 may
be ten times its median, or twice the bare program's p99.9. A miss is inconclusive if the host of a
virtual machine took more than 5 % of the CPU time.

Examples:
  loadgen bench
  loadgen bench --json bench.json --window 64 --record-bytes 1024 --duration-s 20
  loadgen bench --json bench.json --rate 1000 --poisson --segment-bytes 16MiB
  loadgen bench --window 0 --rate 1000 --duration-s 600 --bare-s 600";

#[derive(clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct BenchArgs {
    #[command(flatten)]
    pub cluster: ClusterArgs,
    /// Appends in flight in the closed loop, over all producers. 0 skips that loop.
    #[arg(long, default_value_t = 256, requires_if("0", "rate"))]
    window: u32,
    /// The measured length of each loop.
    #[arg(long, value_name = "S", default_value_t = 10.0)]
    duration_s: f64,
    /// Records a second in the open loop [default: a quarter of the closed loop's throughput].
    #[arg(long)]
    rate: Option<u64>,
    /// How long the bare program runs after the open loop [default: it does not run].
    #[arg(long, value_name = "S")]
    bare_s: Option<f64>,
    /// The size at which a segment rolls.
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes, default_value = "64MiB")]
    segment_bytes: u64,
    #[command(flatten)]
    load: LoadArgs,
    #[command(flatten)]
    topic: TopicArgs,
    /// How long each loop runs before its measured part. It has no flag; tests shorten it.
    #[arg(skip = 1_000_000u64)]
    pub settle_us: u64,
}

/// Creates a topic and runs both loops on it. `machine` becomes the report's environment.
pub async fn run(
    target: &impl Target,
    args: &BenchArgs,
    machine: Environment,
) -> Result<RunReport, CommandError> {
    let clock = RunClock::start();
    let name = topic_prefix() + "-bench";
    let config = args.topic.config(args.segment_bytes);
    target.create_topic(&name, &config).await?;
    let mut topic = LoadedTopic::open(target, &name, clock, &args.load).await?;
    let measured_us = micros(args.duration_s.max(0.1));
    let duration_us = args.settle_us + measured_us;

    let mut closed = Block::default();
    if args.window > 0 {
        let activity = format!("closed loop, {} in flight", args.window);
        progress::announce(&activity, Some(2 * duration_us));
        closed = topic.closed_loop(args.window as usize, duration_us).await;
    }
    let acked = closed.acks_after(args.settle_us);

    let default_rate = acked as f64 / (measured_us as f64 / 1e6) * OPEN_LOOP_SHARE;
    let rate_per_s = args.rate.unwrap_or(default_rate as u64).max(1);
    let activity = format!("open loop, {rate_per_s} records/s");
    progress::announce(&activity, Some(duration_us));
    let poisson_seed = args.load.poisson.then_some(args.load.seed);
    let load = OpenLoop {
        rate_per_s,
        poisson_seed,
        duration_us,
        settle_us: args.settle_us,
    };
    let ticks_before = ProcessorTicks::now();
    let open = topic.open_loop(load).await;
    let ticks = ProcessorTicks::now().zip(ticks_before);
    let steal_share = ticks.map(|(after, before)| after.steal_share_since(before));

    let mut rolls = RollLog::default();
    rolls.finish(target, &name).await?;
    let [append, tail] = Side::BOTH.map(|side| open.latencies(side));
    let integrity = topic.integrity();
    let load = args.load.describe(rate_per_s, clock);
    let mut report = RunReport::new("bench", &config, load, machine);
    report.config.seed = poisson_seed.unwrap_or(0);
    report.set_throughput(acked, measured_us);
    topic.report_generator(&mut report.environment);
    report.claims = vec![
        JudgedClaim::verified("verified", integrity, topic.errors.count),
        JudgedClaim::generator_on_time(&report.environment, args.load.allow_late),
    ];
    let mut bare_syncs = None;
    if let Some(bare_us) = args.bare_s.map(micros) {
        progress::announce("the same syncs by a bare program", Some(bare_us));
        let dir = report.environment.data_dir.clone();
        let load = report.config.clone();
        let timed = move || bare::syncs(&dir, &load, bare_us).map_err(CommandError::file(&dir));
        let bare = spawn_blocking(timed).await.expect("it does not panic")?;
        let claim = no_stalls(append.summary(), bare, steal_share);
        report.claims.push(claim);
        bare_syncs = Some(bare);
    }
    report.bench = Some(Bench {
        machine_pauses: topic.pauses,
        steal_share,
        bare_syncs,
        window: args.window,
        closed_loop: closed.latencies(Side::Append).summary(),
        open_loop_rate_per_s: rate_per_s,
        append: append.summary(),
        tail: tail.summary(),
        append_curve: append.curve(),
        tail_curve: tail.curve(),
        rolls: rolls.all().len() as u64,
        errors_seen_by_application: topic.errors.count,
        integrity,
        errors: topic.errors.messages,
    });
    Ok(report)
}

/// Claims that the p99.9 of `ours` is at most ten times its median, or twice that of `bare`.
fn no_stalls(ours: Summary, bare: Summary, steal_share: Option<f64>) -> JudgedClaim {
    let limit_us = (10 * ours.p50_us).max(2 * bare.p999_us);
    let [found, limit] = [ours.p999_us, limit_us].map(duration);
    let evidence = format!("the p99.9 is {found} (limit {limit})");
    JudgedClaim::new("no_stalls_of_our_own", ours.p999_us <= limit_us, evidence)
        .excused_by(steal_share.filter(|it| *it > STEAL_SHARE_MAX).map(stolen))
}

fn stolen(share: f64) -> String {
    format!("its host took {:.1} % of the CPU time", share * 100.0)
}

/// Formats a `bench` report for the terminal. Returns an empty text for any other report.
pub fn render(report: &RunReport) -> String {
    let Some(bench) = &report.bench else {
        return String::new();
    };
    let row = |name: &str, [p50, p99, p999, max]: [String; 4]| {
        format!("  {name:<28}{p50:>12}{p99:>12}{p999:>12}{max:>12}\n")
    };
    let cells = |of: Summary| [of.p50_us, of.p99_us, of.p999_us, of.max_us].map(duration);
    let mut out = row("", ["p50", "p99", "p99.9", "max"].map(String::from));
    if bench.window > 0 {
        out += &format!(
            "Closed loop, {} in flight: {:.0} records/s, {:.2} MiB/s\n",
            bench.window, report.throughput.records_per_s, report.throughput.mib_per_s
        );
        out += &row("append (closed loop)", cells(bench.closed_loop));
    }
    out += &format!("Open loop, {} records/s\n", bench.open_loop_rate_per_s);
    out += &row("append, from due to ack", cells(bench.append));
    out += &row("tail, from due to delivery", cells(bench.tail));
    out += "The machine by itself\n";
    out += &row("a timer's delay, meanwhile", cells(bench.machine_pauses));
    if let Some(bare) = bench.bare_syncs {
        out += &row("bare syncs, afterwards", cells(bare));
    }
    if let Some(share) = bench.steal_share {
        out += &format!("  during the open loop, {}\n", stolen(share));
    }
    out + &claim::render(&report.claims)
}

#[test]
fn only_a_busy_host_excuses_a_stall_and_the_claim_still_does_not_hold() {
    let summary = |p50_us, p999_us| Summary {
        p50_us,
        p999_us,
        ..Summary::default()
    };
    let bare = summary(462, 20_100);
    let status = |p999_us, steal| no_stalls(summary(2_180, p999_us), bare, steal).status();
    assert_eq!(status(57_400, Some(0.08)), "inconclusive");
    assert_eq!(status(57_400, Some(0.02)), "FAILS");
    assert_eq!(status(57_400, None), "FAILS");
    assert_eq!(status(40_200, Some(0.08)), "holds");
}
