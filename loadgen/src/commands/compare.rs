//! `loadgen compare`: puts the two loops of `loadgen bench` on Seamlog and on other systems, in
//! turns.

use super::topic_prefix;
use crate::cli::{ClusterArgs, LoadArgs, PairArgs, TopicArgs};
use crate::measure::{latency::Latencies, sample::Sample, sample::Side};
use crate::peers::{Peer, PeerUrl};
use crate::report::contract::{Environment, RunReport};
use crate::report::{claim::JudgedClaim, compare::SystemFigures};
use crate::target::{Target, TargetProducer};
use crate::{clock::RunClock, drive::topic::LoadedTopic, progress};
use anyhow::{Result, ensure};
use futures::future::BoxFuture;
use std::path::PathBuf;

const SETTLE_US: u64 = 1_000_000;

const AFTER_HELP: &str = "\
Each system gets one new stream, one producer and one consumer. In its turn, a closed loop measures
the throughput, and an open loop the latency. Every acked record is read back and compared. Read the
figures with their durability: an ack does not mean the same everywhere.

The command needs a build with `cargo build -r -p loadgen --features compare`. It speaks to the
other systems without TLS.

Examples:
  loadgen compare redis://localhost:6379 --svg compare.svg
  loadgen compare nats://nats-1:4222?replicas=3 kafka://kafka-1:9092?replicas=3 --ack replicated";

#[derive(clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct CompareArgs {
    /// The other systems: nats://, redis:// or kafka:// with HOST:PORT. NATS and Kafka also take
    /// ?replicas=COUNT [default: 1].
    #[arg(required = true, value_name = "URL")]
    peers: Vec<PeerUrl>,
    /// Also draw the figures into this file.
    #[arg(long, value_name = "FILE")]
    pub svg: Option<PathBuf>,
    #[command(flatten)]
    pub cluster: ClusterArgs,
    /// Appends in flight in the closed loop.
    #[arg(long, default_value_t = 64)]
    window: u32,
    #[command(flatten)]
    turns: PairArgs,
    #[command(flatten)]
    load: LoadArgs,
    #[command(flatten)]
    topic: TopicArgs,
}

/// Deletes a stream on another system. The name is the stream's.
pub type Deletion = (String, BoxFuture<'static, Result<()>>);

/// One system under load.
struct System<P> {
    topic: LoadedTopic<P>,
    figures: SystemFigures,
    /// The latencies of all open loops, for acks and for deliveries.
    latencies_us: [Vec<u64>; 2],
}

impl<P: TargetProducer> System<P> {
    fn new(topic: LoadedTopic<P>, name: String, durability: String) -> Self {
        System {
            topic,
            figures: SystemFigures {
                name,
                durability,
                ..SystemFigures::default()
            },
            latencies_us: Default::default(),
        }
    }

    async fn take_turn(&mut self, turn: u32, args: &CompareArgs) {
        let (name, turns) = (&self.figures.name, args.turns.pairs);
        progress::announce(&format!("{name}, turn {turn} of {turns}"), None);
        let (window, load) = (args.window as usize, args.turns.turn(&args.load, SETTLE_US));
        let closed = self.topic.closed_loop(window, load.duration_us).await;
        let rate = closed.acks_after(SETTLE_US) * 1_000_000 / (load.duration_us - SETTLE_US);
        self.figures.records_per_s.push(rate);
        let open = self.topic.open_loop(load).await;
        for (side, all) in Side::BOTH.into_iter().zip(&mut self.latencies_us) {
            all.extend(open.measured(side).map(Sample::latency_us));
        }
    }

    fn report(mut self, report: &mut RunReport) {
        let [append, tail] = self.latencies_us.map(Latencies::from_iter);
        self.figures.append_curve = append.curve();
        (self.figures.append, self.figures.tail) = (append.summary(), tail.summary());
        let (integrity, errors) = (self.topic.integrity(), &self.topic.errors);
        let mut claim = JudgedClaim::verified("verified", integrity, errors.count);
        claim.evidence = format!("{}: {}", self.figures.name, claim.evidence);
        claim
            .evidence
            .extend(errors.messages.first().map(|first| format!(" ({first})")));
        self.topic.report_generator(&mut report.environment);
        report.claims.push(claim);
        report.systems.push(self.figures);
    }
}

/// Runs the comparison. The caller must carry out `deletions`, also after an error. `machine`
/// becomes the report's environment.
pub async fn run(
    target: &impl Target,
    args: &CompareArgs,
    deletions: &mut Vec<Deletion>,
    machine: Environment,
) -> Result<RunReport> {
    let is_single = args.load.producers == 1 && args.load.consumers == 1;
    ensure!(is_single, "compare has one producer and one consumer");
    let (clock, mut others) = (RunClock::start(), Vec::new());
    for url in &args.peers {
        let stream = topic_prefix() + "-compare";
        let peer: Peer = url.open(&stream).await?;
        deletions.push((stream, peer.deletion));
        let mut topic = LoadedTopic::without_consumers(vec![peer.producer], clock, &args.load);
        topic.add_consumer(peer.consumer);
        others.push(System::new(topic, peer.name, peer.durability));
    }
    let (name, config) = (topic_prefix() + "-compare", args.topic.config(64 << 20));
    target.create_topic(&name, &config).await?;
    let topic = LoadedTopic::open(target, &name, clock, &args.load).await?;
    let load = args.load.describe(args.turns.rate, clock);
    let mut report = RunReport::new("compare", &config, load, machine);
    let durability = report.environment.durability.clone();
    let mut ours = System::new(topic, "Seamlog".to_owned(), durability);

    for turn in 1..=args.turns.pairs {
        ours.take_turn(turn, args).await;
        for other in &mut others {
            other.take_turn(turn, args).await;
        }
    }
    report.config.duration_s = clock.now_us() as f64 / 1e6;
    ours.report(&mut report);
    others.into_iter().for_each(|it| it.report(&mut report));
    let on_time = JudgedClaim::generator_on_time(&report.environment, args.load.allow_late);
    report.claims.push(on_time);
    Ok(report)
}
