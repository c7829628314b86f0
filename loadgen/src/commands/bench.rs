//! `loadgen bench`: turns flags and a workload file into a load, runs it, and makes its report.

use super::CommandError;
use crate::bench::{self, Settings};
use crate::cli::{ClusterArgs, PictureArgs, TopicArgs};
use crate::report::bench::Bench;
use crate::report::contract::{Environment, RunConfig, RunReport};
use crate::workload::{FIRST_SEARCH_RATE, KeyOrder, Pace, Workload, WorkloadError};
use crate::workload::{file, payload::Payload, share::Share};
use crate::{bare, clock::RunClock, clock::micros, cluster::ClusterTarget, progress};
use clap::value_parser;
use seamlog::unstable::TopicConfig;
use seamlog_wire::batch::Compression;
use seamlog_wire::units::{parse_bytes, parse_duration};
use std::{path::PathBuf, time::Duration};

const AFTER_HELP: &str = "\
Without a rate, a closed loop measures the throughput, and an open loop then measures the latency at
a quarter of it. Latencies count from the time at which a record was due. loadgen reads every acked
record back and checks it. At the end it deletes the topics and groups that it has made.

A workload file has the format of the OpenMessaging Benchmark, and flags override it.

Examples:
  loadgen bench
  loadgen bench --topics 10 --ranges 6 --groups 2 --members 3 --rate 20000 --html run.html
  loadgen bench --ranges 12 --payload orders.jsonl --keys 1000 --compression lz4 --max-p99 20ms
  loadgen bench --ranges 12 --rate 10000 --backlog 2GiB
  loadgen bench --workload orders.yaml --rate 1000 --duration 1m --json run.json
  loadgen bench --topic staging --write-to-existing --rate 500 --duration 1h
  loadgen bench --ranges 24 --rate 90000 --run monday --share 0/3 --json 0.json";

const COUNT_MAX: i64 = 1_000_000;

#[derive(clap::Args)]
#[command(after_help = AFTER_HELP, next_help_heading = "Workload")]
pub struct BenchArgs {
    /// Take the workload from this YAML file.
    #[arg(long, value_name = "FILE")]
    workload: Option<PathBuf>,
    /// The title of the page and the picture.
    #[arg(long, value_name = "TEXT")]
    name: Option<String>,
    /// How many topics to create [default: 1].
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..=COUNT_MAX))]
    topics: Option<u32>,
    /// Use topics with these names. loadgen creates and deletes those that are missing.
    #[arg(long = "topic", value_name = "NAME[,NAME…]", value_delimiter = ',')]
    #[arg(conflicts_with = "topics")]
    topic_names: Vec<String>,
    /// Allow named topics that exist. They keep their settings, and loadgen's records stay in them.
    #[arg(long, requires = "topic_names")]
    write_to_existing: bool,
    /// The ranges of each new topic [default: 1].
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    ranges: Option<u32>,
    /// The producers of each topic [default: 1].
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..=COUNT_MAX))]
    producers: Option<u32>,
    /// The consumers of each topic, which each read all records. Without any reader, loadgen checks
    /// the records after the load [default: 1, or 0 with groups].
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(..=COUNT_MAX))]
    consumers: Option<u32>,
    /// The consumer groups of each topic [default: 0].
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(..=COUNT_MAX))]
    groups: Option<u32>,
    /// The members of each group [default: 1].
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..=COUNT_MAX))]
    members: Option<u32>,
    /// Give each record one of this many keys [default: 0, no keys].
    #[arg(long, value_name = "N")]
    keys: Option<u32>,
    /// How records get their keys [default: random].
    #[arg(long, value_name = "ORDER")]
    key_order: Option<KeyOrder>,
    /// The size of a random value; smaller sizes are raised to 32 bytes [default: 1KiB].
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    record_bytes: Option<u64>,
    /// Send the lines of this file in turn, each behind loadgen's header of 28 bytes.
    #[arg(long, value_name = "FILE", conflicts_with = "record_bytes")]
    payload: Option<PathBuf>,
    /// How producers compress their batches: none or lz4.
    #[arg(long, default_value_t)]
    compression: Compression,

    /// Records a second in the open loop, over all topics. 0 skips that loop.
    #[arg(long, help_heading = "Load", value_parser = value_parser!(u64).range(..=1 << 32))]
    rate: Option<u64>,
    /// Search for the highest rate whose acks keep this p99. The search begins at --rate.
    #[arg(long, help_heading = "Load", value_name = "TIME", value_parser = parse_duration)]
    max_p99: Option<Duration>,
    /// Appends in flight in the closed loop, over all topics. 0 skips that loop [default: 256, or 0
    /// with a rate or a search].
    #[arg(long, help_heading = "Load", value_name = "N")]
    window: Option<u32>,
    /// Pause the readers until they lack this much in all, and time how they catch up. --duration
    /// begins when they have.
    #[arg(long, help_heading = "Load", value_name = "SIZE", value_parser = parse_bytes)]
    backlog: Option<u64>,
    /// The measured length of each loop [default: 10s].
    #[arg(long, help_heading = "Load", value_name = "TIME", value_parser = parse_duration)]
    duration: Option<Duration>,
    /// How long each loop runs before its measured part [default: 1s].
    #[arg(long, help_heading = "Load", value_name = "TIME", value_parser = parse_duration)]
    warm_up: Option<Duration>,
    /// Send records at random times instead of evenly spaced ones.
    #[arg(long, help_heading = "Load")]
    poisson: bool,
    /// The seed of random times and keys.
    #[arg(long, help_heading = "Load", default_value_t = 1)]
    seed: u64,
    /// Spread the producers over up to this many clients. Each client uses one router.
    #[arg(long, help_heading = "Load", value_name = "N", default_value_t = 12)]
    #[arg(value_parser = value_parser!(u16).range(1..))]
    clients: u16,
    /// Run one share of the load, from 0/COUNT on. The shares wait for each other, and
    /// `loadgen merge` joins their reports.
    #[arg(
        long,
        help_heading = "Load",
        value_name = "INDEX/COUNT",
        requires = "run"
    )]
    share: Option<Share>,
    /// The name by which the shares of one load find each other.
    #[arg(long, help_heading = "Load", value_name = "NAME", requires = "share")]
    run: Option<String>,

    #[command(flatten, next_help_heading = "Report")]
    pub pictures: PictureArgs,
    /// Judge the run even if loadgen itself was late or had no time to spare.
    #[arg(long)]
    allow_late: bool,
    /// Afterwards, let a bare program make the same syncs for this long. The open loop's p99.9 may
    /// then be ten times its median, or twice the bare program's.
    #[arg(long, value_name = "TIME", value_parser = parse_duration, conflicts_with = "share")]
    bare: Option<Duration>,

    #[command(flatten, next_help_heading = "New topics")]
    topic: TopicArgs,
    /// The size at which a segment rolls.
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes, default_value = "64MiB")]
    segment_bytes: u64,
    #[command(flatten, next_help_heading = "Cluster")]
    pub cluster: ClusterArgs,
}

impl BenchArgs {
    /// Returns the workload of the file, or the default one, with the flags applied.
    pub fn workload(&self) -> Result<Workload, WorkloadError> {
        let base = self.workload.as_deref().map(file::read).transpose()?;
        let base = base.unwrap_or_default();
        let named = Some(self.topic_names.len() as u32).filter(|count| *count > 0);
        let groups = self.groups.unwrap_or(base.groups);
        let pace = match (self.max_p99, self.rate) {
            (Some(p99), rate) => Pace::Search {
                p99_us: micros(p99),
                first_rate: rate.unwrap_or(FIRST_SEARCH_RATE),
            },
            (None, Some(0)) => Pace::Skipped,
            (None, Some(rate)) => Pace::Fixed(rate),
            (None, None) => base.pace,
        };
        let has_rate = matches!(pace, Pace::Fixed(_) | Pace::Search { .. });
        let workload = Workload {
            name: self.name.clone().unwrap_or(base.name),
            topics: self.topics.or(named).unwrap_or(base.topics),
            topic_names: self.topic_names.clone(),
            ranges: self.ranges.unwrap_or(base.ranges),
            producers: self.producers.unwrap_or(base.producers),
            consumers: self
                .consumers
                .unwrap_or(if groups > 0 { 0 } else { base.consumers }),
            groups,
            members: self.members.unwrap_or(base.members),
            keys: self.keys.unwrap_or(base.keys),
            key_order: self.key_order.unwrap_or(base.key_order),
            payload: self.payload_over(base.payload),
            window: self
                .window
                .unwrap_or(if has_rate { 0 } else { base.window }),
            pace,
            backlog_bytes: self.backlog.unwrap_or(base.backlog_bytes),
            drain_ratio: base.drain_ratio,
            warm_up_us: self.warm_up.map_or(base.warm_up_us, micros),
            duration_us: self.duration.map_or(base.duration_us, micros),
        };
        let problem = if self.members.is_some() && groups == 0 {
            "--members needs --groups"
        } else if self.key_order.is_some() && workload.keys == 0 {
            "--key-order needs --keys"
        } else if self.bare.is_some() && pace == Pace::Skipped {
            "--bare repeats the syncs of the open loop; pass a --rate above 0"
        } else {
            return workload.validate().map(|()| workload);
        };
        Err(WorkloadError::Invalid(problem.to_owned()))
    }

    /// Returns the files that the run reads.
    pub fn inputs<'a>(&'a self, workload: &'a Workload) -> impl Iterator<Item = &'a PathBuf> {
        let payload = match &workload.payload {
            Payload::Lines(path) | Payload::WholeFile { path, .. } => Some(path),
            Payload::Generated { .. } => None,
        };
        let named = self.workload.iter().chain([&self.cluster.config]);
        named.chain(payload)
    }

    fn payload_over(&self, mut base: Payload) -> Payload {
        match (&self.payload, self.record_bytes, &mut base) {
            (Some(path), ..) => return Payload::Lines(path.clone()),
            (None, Some(size), Payload::Generated { bytes, .. }) => *bytes = size,
            (None, Some(size), Payload::Lines(_) | Payload::WholeFile { .. }) => {
                return Payload::random(size);
            }
            (None, None, _) => {}
        }
        base
    }

    /// Returns this process's part of `workload`, and reads its payloads.
    pub fn settings(&self, workload: &Workload) -> Result<Settings, WorkloadError> {
        let own = self.share.map(|share| share.of(workload)).transpose()?;
        let own = own.unwrap_or_else(|| workload.clone());
        let config = TopicConfig {
            ranges: own.ranges,
            ..self.topic.config(self.segment_bytes)
        };
        let validated = config.validate();
        validated.map_err(|error| WorkloadError::Invalid(error.to_string()))?;
        let index = self.share.map_or(0, |share| share.index);
        Ok(Settings {
            share: self.run.clone().zip(self.share),
            payloads: own.payload.load()?,
            config,
            write_to_existing: self.write_to_existing,
            compression: self.compression.into(),
            clients: self.clients.into(),
            poisson: self.poisson,
            seed: self.seed.wrapping_add(index.into()),
            own,
        })
    }
}

/// Runs the part `settings` of `workload`. `machine` becomes the report's environment.
pub async fn run(
    target: &ClusterTarget,
    args: &BenchArgs,
    workload: Workload,
    settings: &Settings,
    machine: Environment,
) -> Result<RunReport, CommandError> {
    if args.bare.is_some() && machine.data_dir.is_none() {
        let problem = "--bare needs a folder on a disk like those of the nodes; pass --data-dir";
        return Err(CommandError::Arguments(problem.to_owned()));
    }
    let clock = RunClock::start();
    let (found, topic) = bench::run(target, settings).await?;
    let is_random = args.poisson || workload.keys > 0;
    let load = RunConfig {
        rate_per_s: found.open.as_ref().map_or(0, |open| open.rate_per_s),
        record_bytes: settings.record_bytes(),
        producers: workload.producers,
        consumers: workload.consumers,
        duration_s: clock.now_us() as f64 / 1e6,
        arrivals: if args.poisson { "poisson" } else { "fixed" }.to_owned(),
        seed: if is_random { args.seed } else { 0 },
        ..RunConfig::default()
    };
    let mut report = RunReport::new("bench", &topic, load, machine);
    let mut bare_syncs = None;
    let data_dir = report.environment.data_dir.clone();
    if let Some((bare_us, dir)) = args.bare.map(micros).zip(data_dir) {
        progress::announce("the same syncs by a bare program", Some(bare_us));
        let load = report.config.clone();
        let timed = move || bare::syncs(&dir, &load, bare_us).map_err(CommandError::file(&dir));
        let timed = tokio::task::spawn_blocking(timed).await;
        bare_syncs = Some(timed.expect("it does not panic")?);
    }
    let bench = Bench {
        workload,
        compression: args.compression.to_string(),
        run: args.run.clone(),
        shares: Vec::from_iter(args.share),
        allow_late: args.allow_late,
        bare_syncs,
        ..found
    };
    bench.conclude(&mut report);
    Ok(report)
}
