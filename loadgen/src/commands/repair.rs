//! `loadgen repair`: measures how long a local cluster needs to refill a lost disk, and how much
//! that slows its writers down. A block is a period of load at a fixed rate. A pair compares the
//! writers and a repair together with each of them alone.

use super::topic_prefix;
use crate::cli::{ClusterArgs, LoadArgs, PairArgs, TopicArgs};
use crate::drive::topic::LoadedTopic;
use crate::measure::{latency::Summary, sample::Side};
use crate::old_readers::OldReaders;
use crate::report::background;
use crate::report::claim::JudgedClaim;
use crate::report::contract::{Environment, RunReport};
use crate::report::repair::{RepairFigures, RepairPair, TimedRepair};
use crate::{archive::Archive, clock::RunClock, cluster::ClusterTarget, progress, target::Target};
use anyhow::{Context, Result, ensure};
use seam_lab::Lab;
use seamlog::unstable::{CheckAnswer, CheckFor, HealthState, NodeInfo, Operator};
use seamlog_wire::units::{bytes_rough, parse_bytes};
use std::cell::Cell;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::time::{Duration, Instant};

/// The unmeasured start of each block, in which the roll ends and the repair gets under way.
const SETTLE_US: u64 = 2_000_000;
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The run fails if an unhealthy cluster makes no progress for this long.
const PATIENCE: Duration = Duration::from_secs(120);

const AFTER_HELP: &str = "\
The run writes old records until one node holds --disk-bytes, and times a plain copy of that node's
files. It then DESTROYS the node's disk, and times the repair. Each pair runs three more turns:
the open loop of `loadgen bench`, the repair of another such loss, and both together.

It needs a cluster from `seam dev up`. With `--segd 3` it takes three times --disk-bytes of space.

Examples:
  loadgen repair --json repair.json
  loadgen repair --disk-bytes 10GiB --pairs 1
  loadgen repair --readers 10";

#[derive(clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct RepairArgs {
    #[command(flatten)]
    pub cluster: ClusterArgs,
    /// How much the lost disk holds. Its repair must last longer than one block.
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes, default_value = "4GiB")]
    disk_bytes: u64,
    /// The number of readers of old records during both repairs of each pair.
    #[arg(long, value_name = "N", default_value_t = 0)]
    #[arg(value_parser = clap::value_parser!(u32).range(0..=1000))]
    readers: u32,
    #[command(flatten)]
    turns: PairArgs,
    /// The size at which a segment rolls.
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes, default_value = "64MiB")]
    segment_bytes: u64,
    #[command(flatten)]
    load: LoadArgs,
    #[command(flatten)]
    topic: TopicArgs,
}

/// Runs the measurement on the cluster of `lab`. Creates two topics, and destroys the disk of the
/// fullest node once, and twice for each pair. Fails if metad forbids that. `machine` becomes the
/// report's environment.
pub async fn run(
    target: &ClusterTarget,
    args: &RepairArgs,
    lab: Lab,
    machine: Environment,
) -> Result<RunReport> {
    let clock = RunClock::start();
    let admin = target.client.operator();
    let config = args.topic.config(args.segment_bytes);
    let mut archive = Archive::create(target, topic_prefix() + "-archive", &config).await?;
    let node = loop {
        archive
            .grow(args.segment_bytes.max(args.disk_bytes / 40))
            .await?;
        let nodes = admin.list_nodes().await?.into_iter();
        let fullest = nodes
            .max_by_key(|node| node.copies.held_bytes)
            .context("there is no node")?;
        let held = fullest.copies.held_bytes;
        progress::announce(
            &format!("{} holds {}", fullest.name, bytes_rough(held)),
            None,
        );
        if held >= args.disk_bytes {
            break fullest.name;
        }
    };
    let readers = OldReaders {
        lab: lab.clone(),
        archive: archive.clone(),
        producer: args.cluster.producer,
        count: args.readers,
    };
    let victim = Victim {
        admin,
        lab,
        node,
        readers,
    };
    let mut figures = victim.time_repair().await?;

    let name = topic_prefix() + "-writers";
    target.create_topic(&name, &config).await?;
    let mut topic = LoadedTopic::open(target, &name, clock, &args.load).await?;
    let mut block = async || {
        // A new head has all its replicas, so the two blocks differ only in the repair.
        victim.admin.roll_topic(&name, None).await?;
        let block = topic.open_loop(args.turns.turn(&args.load, SETTLE_US));
        Ok(block.await.latencies(Side::Append).summary())
    };
    for pair in 1..=args.turns.pairs {
        progress::announce(&format!("pair {pair} of {}", args.turns.pairs), None);
        figures.pairs.push(victim.measure_pair(&mut block).await?);
    }

    progress::announce("reading everything back", None);
    let load = args.load.describe(args.turns.rate, clock);
    let mut report = RunReport::new("repair", &config, load, machine);
    report.claims = figures.claims();
    if args.turns.pairs > 0 {
        topic.report_generator(&mut report.environment);
        let on_time = JudgedClaim::generator_on_time(&report.environment, args.load.allow_late);
        let busy = || (!on_time.holds).then(|| "the load was late".to_owned());
        report.claims = Vec::from_iter(report.claims.into_iter().map(|it| it.excused_by(busy())));
        report.claims.extend([
            JudgedClaim::verified("verified", topic.integrity(), topic.errors.count),
            on_time,
        ]);
    }
    let audit = victim.lab.audit(&victim.admin, PATIENCE).await;
    report
        .claims
        .extend([JudgedClaim::fully_replicated(audit), archive.verify().await]);
    report.repair = Some(figures);
    Ok(report)
}

/// The node that loses its disk.
struct Victim {
    admin: Operator,
    lab: Lab,
    /// The node's name.
    node: String,
    readers: OldReaders,
}

impl Victim {
    async fn info(&self) -> Result<NodeInfo> {
        let mut nodes = self.admin.list_nodes().await?.into_iter();
        nodes
            .find(|node| node.name == self.node)
            .context("the node was removed")
    }

    /// Returns all figures but the pairs.
    async fn time_repair(&self) -> Result<RepairFigures> {
        self.await_healthy().await?;
        let copies = self.info().await?.copies;
        progress::announce("timing a plain copy, and then the repair", None);
        let plain_copy = self.time_plain_copy().context("copying segment files")?;
        let started = self.replace_disk().await?;
        self.await_healthy().await?;
        Ok(RepairFigures {
            node: self.node.clone(),
            lost_bytes: copies.held_bytes,
            repair_bytes_per_s: self.info().await?.copies.repair_bytes_per_s,
            repair_us: started.elapsed().as_micros() as u64,
            plain_copy_us: plain_copy.as_micros() as u64,
            pairs: Vec::new(),
        })
    }

    /// Copies and syncs each segment file. `fs::copy` would not do: it may share blocks instead.
    fn time_plain_copy(&self) -> Result<Duration> {
        let copy = self.lab.data_dir("plain-copy");
        let mut buffer = vec![0; 1 << 20];
        let mut took = Duration::ZERO;
        for file in self.lab.segment_files(&self.node)? {
            let started = Instant::now();
            let mut from = File::open(file.path)?;
            let mut to = File::create(&copy)?;
            while let read @ 1.. = from.read(&mut buffer)? {
                to.write_all(&buffer[..read])?;
            }
            to.sync_data()?;
            took += started.elapsed();
            fs::remove_file(&copy)?;
        }
        Ok(took)
    }

    /// Runs a repair alone, `block` alone, and then `block` again and again during a repair. The
    /// first of those blocks gives the latency.
    async fn measure_pair(
        &self,
        block: &mut impl AsyncFnMut() -> Result<Summary>,
    ) -> Result<RepairPair> {
        tokio::time::sleep(background::RECOVERY).await;
        self.replace_disk().await?;
        let alone = self.follow_repair().await?;
        let without_repair = block().await?;
        self.replace_disk().await?;
        let is_repaired = Cell::new(false);
        let repair = async {
            let timed = self.follow_repair().await;
            is_repaired.set(true);
            timed
        };
        let load = async {
            let first = (block().await?, self.filled_bytes()?, self.info().await?);
            while !is_repaired.get() {
                block().await?;
            }
            anyhow::Ok(first)
        };
        let (under_load, (with_repair, filled_bytes, node)) = tokio::try_join!(repair, load)?;
        Ok(RepairPair {
            without_repair,
            with_repair,
            filled_bytes,
            repair_lasted: node.copies.bytes_left > 0,
            alone,
            under_load,
        })
    }

    /// Runs the readers until the cluster is healthy. The node must just have started.
    async fn follow_repair(&self) -> Result<TimedRepair> {
        let began = Instant::now();
        let (healthy, read_mib_per_s) = self.readers.during(self.await_healthy()).await?;
        healthy?;
        Ok(TimedRepair {
            took_us: began.elapsed().as_micros() as u64,
            filled_bytes: self.filled_bytes()?,
            read_mib_per_s,
        })
    }

    /// Returns what repairs have written since the node's start, also to unfinished copies.
    fn filled_bytes(&self) -> Result<u64> {
        let service = self.lab.select(&self.node)?.remove(0).service;
        let page = service.context("it is no node")?.scrape_metrics(PATIENCE)?;
        let (_, rest) = page
            .split_once("\nsegd_repair_bytes_total ")
            .context("no such metric")?;
        Ok(rest.lines().next().unwrap_or_default().parse()?)
    }

    /// Replaces the disk, or fails if metad forbids that. Returns the time of the node's start.
    async fn replace_disk(&self) -> Result<Instant> {
        let NodeInfo { id, name, .. } = self.info().await?;
        let asked = Instant::now();
        let mut check = self.admin.check_node(id, CheckFor::QuickWipe).await?;
        while check.answer == CheckAnswer::Unknown && asked.elapsed() < PATIENCE {
            tokio::time::sleep(POLL_INTERVAL).await;
            check = self.admin.check_node(id, CheckFor::QuickWipe).await?;
        }
        let reasons = check.reasons.join("; ");
        ensure!(
            check.answer == CheckAnswer::Yes,
            "cannot wipe {name}: {reasons}"
        );
        self.lab.lose_disk(&name)?;
        let started = Instant::now();
        self.lab.restart(&name).await?;
        Ok(started)
    }

    async fn await_healthy(&self) -> Result<()> {
        let mut last = None;
        let mut changed = Instant::now();
        loop {
            let copies = self.admin.health().await?.copies;
            if copies.state == HealthState::Healthy {
                return Ok(());
            } else if last.replace(copies) != Some(copies) {
                changed = Instant::now();
            }
            ensure!(
                changed.elapsed() < PATIENCE,
                "the repair has stopped: see `seam status`"
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}
