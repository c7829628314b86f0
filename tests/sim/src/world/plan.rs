//! The plan of a run: cluster size, topic, load, delays and faults, all drawn from one seed.
//!
//! Each seed enables only some kinds of faults (swarm testing). Fields that end in `_us` are
//! microseconds, and those that end in `_ppm` are chances per million.

use super::MS;
use super::bucket::{self, plan::BucketPlan};
use super::compaction::{self, CompactionPlan};
use super::fault::Fault;
use super::kafka::{self, plan::KafkaPlan};
use super::members::{self, plan::MembersPlan};
use super::process::Proc;
use super::rng::Rng;
use super::{draw_episodes, draw_faults, draw_growth};
use seamlog_wire::topic::{AckMode, Anticipation, Placement, TopicConfig};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The number of processes of each kind.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Sizes {
    pub metads: u8,
    pub segds: u8,
    pub routers: u8,
    pub producers: u8,
    pub consumers: u8,
    /// Every second one, from the first on, is idempotent.
    #[serde(default)]
    pub kafka_producers: u8,
    /// The members of the group. They are classic ones, unless the plan has `members`.
    #[serde(default)]
    pub kafka_members: u8,
}

impl Sizes {
    pub fn clients(&self) -> u8 {
        self.sdk_clients() + self.kafka_producers + self.kafka_members
    }

    pub fn sdk_clients(&self) -> u8 {
        self.producers + self.consumers
    }

    /// Returns the total number of processes.
    pub fn all(&self) -> usize {
        usize::from(self.metads + self.segds + self.routers + self.clients())
    }

    /// Returns the position of `who` in [`Sizes::procs`].
    pub fn index(&self, who: Proc) -> usize {
        let metads = usize::from(self.metads);
        let servers = metads + usize::from(self.segds);
        match who {
            Proc::Metad(n) => usize::from(n),
            Proc::Segd(n) => metads + usize::from(n),
            Proc::Router(n) => servers + usize::from(n),
            Proc::Client(n) => servers + usize::from(self.routers) + usize::from(n),
        }
    }

    /// Returns all processes except the clients.
    pub fn servers(&self) -> Vec<Proc> {
        self.procs().take(self.index(Proc::Client(0))).collect()
    }

    /// Returns all processes: metad members, nodes, routers, clients.
    pub fn procs(&self) -> impl Iterator<Item = Proc> + use<> {
        let metads = (0..self.metads).map(Proc::Metad);
        let segds = (0..self.segds).map(Proc::Segd);
        let routers = (0..self.routers).map(Proc::Router);
        let clients = (0..self.clients()).map(Proc::Client);
        metads.chain(segds).chain(routers).chain(clients)
    }
}

/// The behavior of the network.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NetPlan {
    /// Each (sender, receiver) pair gets a fixed one-way delay between this and `base_max_us`.
    pub base_min_us: u64,
    pub base_max_us: u64,
    /// The most random delay that is added to every message.
    pub jitter_us: u64,
    /// The chance that a message meets a delay spike.
    pub slow_ppm: u32,
    /// The most delay that a spike adds.
    pub slow_us: u64,
    /// Whether messages between two nodes keep their order per segment.
    pub ordered: bool,
    /// The chance that a message between nodes is lost. Ignored if `ordered`.
    pub loss_ppm: u32,
    /// The chance that a message between nodes arrives twice. Ignored if `ordered`.
    pub dup_ppm: u32,
    /// The chance that a message between nodes breaks its link.
    pub break_ppm: u32,
    /// How long a connection survives a cut or a paused peer.
    pub idle_us: u64,
}

/// The rate error of a process's clock, in parts per million. A positive value runs fast.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Drift(pub i32);

impl Drift {
    fn rate(self) -> u128 {
        u128::try_from(1_000_000 + i64::from(self.0)).expect("a clock never runs backwards")
    }

    /// Converts true elapsed time to the time that this clock shows.
    pub fn local_us(self, true_us: u64) -> u64 {
        u64::try_from(u128::from(true_us) * self.rate() / 1_000_000).expect("a run is short")
    }

    /// Returns the first true time at which this clock shows at least `local_us`.
    pub fn true_us(self, local_us: u64) -> u64 {
        let after = (u128::from(local_us) * 1_000_000).div_ceil(self.rate());
        u64::try_from(after).unwrap_or(u64::MAX)
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DiskPlan {
    /// Each sync takes between this and `sync_max_us`.
    pub sync_min_us: u64,
    pub sync_max_us: u64,
    /// The chance that a sync meets a delay spike.
    pub slow_ppm: u32,
    /// The most delay that a spike adds.
    pub slow_us: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MetadPlan {
    /// Each proposal takes between this and `commit_max_us` to commit.
    pub commit_min_us: u64,
    pub commit_max_us: u64,
    /// The longest delay until a follower applies a committed command.
    pub follower_lag_us: u64,
    /// How long metad has no leader after the leader fails.
    pub election_us: u64,
    /// A watcher that is behind by more than this number of versions gets a snapshot.
    pub retained: usize,
}

/// What the clients do.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LoadPlan {
    /// The number of batches that each producer sends before the probes. The SDK may merge them.
    pub batches: u32,
    /// The number of batches that each producer sends after the faults. All must succeed.
    pub probe_batches: u32,
    /// The interval between two batches of a producer.
    pub gap_us: u64,
    /// For each of the SDK's producers, how many times longer its interval is. It sends that many
    /// times fewer batches. Empty if all have the same pace.
    #[serde(default)]
    pub slowdowns: Vec<u32>,
    /// What the SDK's producers send first. The Kafka producers wait for its end.
    #[serde(default)]
    pub warm_up: Option<WarmUp>,
    /// The most records in a batch.
    pub max_records: u32,
    /// The size of each record's value.
    pub value_bytes: usize,
    /// The most unanswered batches per producer.
    pub in_flight: usize,
    /// How long a producer keeps trying a batch.
    pub deadline_us: u64,
    /// The number of rolls that an operator requests, at random times.
    pub rolls_by_hand: u32,
    /// How long a router keeps trying an append.
    #[serde(default = "long_patience_us")]
    pub append_patience_us: u64,
    /// How long a consumer disconnects after every few records. 0: it stays connected.
    pub tail_step_us: u64,
}

/// A burst of batches with one record each, and then a trickle of them.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct WarmUp {
    /// The size of each producer's burst, before its slowdown.
    pub batches: u32,
    /// When the trickle ends.
    pub until_us: u64,
    /// The episodes and the operator's rolls wait until this time.
    pub faults_us: u64,
}

/// Whether seeds draw faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum FaultMode {
    /// No faults.
    None,
    /// Each seed draws from all kinds of faults.
    All,
    /// Like `all`, but every seed has Kafka clients, and not only every fourth.
    Kafka,
    /// Every seed runs transactions under faults, in place of the usual load.
    Transactions,
    /// Like `all`, but every seed has a bucket, and not only every third.
    Bucket,
    /// Like `all`, but every seed has members whose ranges routers assign, and not only every
    /// fourth.
    Members,
}

/// Everything that determines a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Plan {
    /// Seeds the random choices during the run, such as each message's delay.
    pub seed: u64,
    pub sizes: Sizes,
    pub topic: TopicConfig,
    pub load: LoadPlan,
    /// If set, the routers serve Kafka clients, and `sizes` has at least one member of a group.
    #[serde(default)]
    pub kafka: Option<KafkaPlan>,
    /// If set, routers assign the ranges of that group.
    #[serde(default)]
    pub members: Option<MembersPlan>,
    /// If set, the topic is compacted.
    #[serde(default)]
    pub compaction: Option<CompactionPlan>,
    /// If set, the nodes have a bucket.
    #[serde(default)]
    pub bucket: Option<BucketPlan>,
    pub net: NetPlan,
    pub disk: DiskPlan,
    pub metad: MetadPlan,
    /// The most candidates that metad allows per segment.
    pub candidates: u32,
    /// Each fault with its start time in microseconds, sorted by time.
    pub faults: Vec<(u64, Fault)>,
    /// Groups of faults, each fault with its delay in microseconds. A group begins when the cluster
    /// is healthy after the one before. If that takes too long, the remaining groups are skipped.
    #[serde(default)]
    pub episodes: Vec<Vec<(u64, Fault)>>,
    /// If set, the cluster starts at the oldest format level, and from this time on an operator
    /// tries to finish the upgrade. Otherwise it starts at the newest level.
    #[serde(default)]
    pub upgrade_at_us: Option<u64>,
    /// If set, the topic starts with one range. At this interval an operator then adds the others
    /// one by one, and deletes the older half of each range's records.
    #[serde(default)]
    pub reshape_every_us: Option<u64>,
    /// Whether metad has an admin and rules. Plans that were saved before rules existed have none.
    #[serde(default)]
    pub has_rules: bool,
    /// Whether metad moves copies to even out the disks.
    #[serde(default)]
    pub rebalance: bool,
    /// Whether the services detect failures with their default timeouts, not with shortened ones.
    #[serde(default)]
    pub default_timeouts: bool,
    /// Settings under `[limits]` of all nodes, which replace the simulator's usual ones.
    #[serde(default)]
    pub segd_limits: BTreeMap<String, u64>,
    /// If set, a node loses its disk after the final checks, and an operator deletes the topic this
    /// much later.
    #[serde(default)]
    pub delete_after_us: Option<u64>,
    /// The time at which all faults end and stopped processes restart, unless episodes are left.
    pub heal_at_us: u64,
    /// The run fails if it has not finished this long after `heal_at_us`.
    pub settle_us: u64,
    /// How long a range stays stuck before an operator accepts the loss. `None`: there is no
    /// operator.
    #[serde(default)]
    pub operator_us: Option<u64>,
    /// The drift of each process, indexed by [`Sizes::index`]. Empty if all clocks are exact.
    pub drift: Vec<Drift>,
}

impl Plan {
    /// Derives the plan of `seed`.
    pub fn draw(seed: u64, mode: FaultMode) -> Plan {
        let mut plan = Plan::draw_without_bucket(seed, mode);
        members::plan::draw(&mut plan, mode, &mut Rng::new(seed, 120));
        bucket::plan::draw(&mut plan, mode, &mut Rng::new(seed, 103));
        plan
    }

    /// Derives the plan of `seed` with neither a bucket nor members whose ranges routers assign.
    pub fn draw_without_bucket(seed: u64, mode: FaultMode) -> Plan {
        if mode == FaultMode::Transactions {
            return kafka::transactions::draw(seed);
        }
        let mut plan = Plan::draw_uncompacted(seed, mode);
        let mut rng = Rng::new(seed, 100);
        if rng.below(3) == 0 {
            compaction::draw(&mut plan, &mut rng);
        }
        plan
    }

    /// Derives the plan of `seed` with a topic that is not compacted.
    pub fn draw_uncompacted(seed: u64, mode: FaultMode) -> Plan {
        let mut plan = Plan::draw_without_kafka(seed, mode);
        if seed % 7 == 3 {
            draw_growth::draw(&mut plan, mode, &mut Rng::new(seed, 91));
        }
        if mode == FaultMode::Kafka || (seed.is_multiple_of(4) && mode != FaultMode::Members) {
            kafka::plan::draw(&mut plan, mode, &mut Rng::new(seed, 82));
        }
        plan
    }

    /// Derives the plan of `seed` with the SDK's clients alone, and without joins or skew.
    pub fn draw_without_kafka(seed: u64, mode: FaultMode) -> Plan {
        let mut rng = Rng::new(seed, 1);
        let sizes = Sizes {
            metads: 3,
            segds: u8::try_from(rng.between(5, 7)).expect("small"),
            routers: u8::try_from(rng.between(1, 2)).expect("small"),
            producers: u8::try_from(rng.between(1, 3)).expect("small"),
            consumers: u8::try_from(rng.between(1, 3)).expect("small"),
            kafka_producers: 0,
            kafka_members: 0,
        };
        let load = draw_load(&mut rng);
        let heal_at_us = 500 * MS + u64::from(load.batches) * load.gap_us * 12 / 10;
        let mut plan = Plan {
            seed,
            sizes,
            topic: draw_topic(&mut rng, &load, mode),
            load,
            kafka: None,
            members: None,
            compaction: None,
            bucket: None,
            net: draw_net(&mut rng),
            disk: DiskPlan {
                sync_min_us: 50,
                sync_max_us: rng.pick(&[100, 500, 3_000]),
                slow_ppm: 0,
                slow_us: 0,
            },
            metad: MetadPlan {
                commit_min_us: 500,
                commit_max_us: rng.pick(&[1_000, 5_000, 40_000]),
                follower_lag_us: rng.pick(&[500, 5_000, 50_000]),
                election_us: rng.between(20 * MS, 200 * MS),
                retained: rng.pick(&[4, 64, 4096]),
            },
            candidates: Rng::new(seed, 8).pick(&[1, 2, 4, 4]),
            faults: Vec::new(),
            episodes: Vec::new(),
            has_rules: true,
            rebalance: false,
            upgrade_at_us: None,
            reshape_every_us: None,
            segd_limits: BTreeMap::new(),
            delete_after_us: None,
            heal_at_us,
            settle_us: 60_000 * MS,
            operator_us: None,
            default_timeouts: false,
            drift: Vec::new(),
        };
        draw_retention(&mut plan.topic, &mut Rng::new(seed, 3));
        plan.load.tail_step_us = Rng::new(seed, 9).pick(&[0, 0, 0, MS, 20 * MS, 100 * MS]);
        let long = long_patience_us();
        plan.load.append_patience_us = Rng::new(seed, 14).pick(&[long, long, long, 300 * MS]);
        if mode != FaultMode::None {
            let has_episodes = Rng::new(seed, 16).percent(50);
            if has_episodes {
                draw_episodes::prepare(&mut plan, &mut Rng::new(seed, 17));
            }
            draw_faults::draw(&mut plan, &mut Rng::new(seed, 2));
            draw_faults::draw_drift(&mut plan, &mut Rng::new(seed, 6));
            draw_faults::draw_corruption(&mut plan, &mut Rng::new(seed, 7));
            draw_faults::draw_moments(&mut plan, &mut Rng::new(seed, 10));
            draw_faults::draw_drains_and_cuts(&mut plan, &mut Rng::new(seed, 12));
            draw_episodes::draw_clock_jumps(&mut plan, &mut Rng::new(seed, 18));
            draw_faults::draw_full_disks(&mut plan, &mut Rng::new(seed, 20));
            plan.segd_limits = draw_small_limits(&mut Rng::new(seed, 21));
            plan.faults.sort_by_key(|(at, _)| *at);
            if has_episodes {
                draw_episodes::draw(&mut plan, &mut Rng::new(seed, 19));
            } else {
                draw_faults::draw_replicated(&mut plan, &mut Rng::new(seed, 13));
                draw_faults::draw_losses(&mut plan, &mut Rng::new(seed, 15));
            }
            plan.upgrade_at_us = draw_upgrade(&plan, &mut Rng::new(seed, 45));
        }
        plan
    }

    /// Spreads the load and the faults over at least `min_us`.
    pub(super) fn stretch(&mut self, min_us: u64) {
        let old_us = self.heal_at_us;
        let new_us = self.heal_at_us.max(min_us);
        let starts = self.faults.iter_mut().map(|(at, _)| at);
        for time in starts.chain([&mut self.load.gap_us, &mut self.topic.max_age_ms]) {
            *time = *time * new_us / old_us;
        }
        self.heal_at_us = new_us;
    }
}

fn draw_upgrade(plan: &Plan, rng: &mut Rng) -> Option<u64> {
    rng.percent(20).then(|| rng.below(plan.heal_at_us))
}

fn long_patience_us() -> u64 {
    4_000 * MS
}

fn draw_load(rng: &mut Rng) -> LoadPlan {
    LoadPlan {
        batches: u32::try_from(rng.between(20, 100)).expect("small"),
        probe_batches: 5,
        slowdowns: Vec::new(),
        warm_up: None,
        gap_us: rng.pick(&[4 * MS, 10 * MS, 25 * MS]),
        max_records: u32::try_from(rng.between(1, 4)).expect("small"),
        value_bytes: 16 + rng.index(64),
        in_flight: rng.index(8) + 1,
        deadline_us: rng.pick(&[800 * MS, 5_000 * MS, 30_000 * MS]),
        append_patience_us: long_patience_us(),
        tail_step_us: 0,
        rolls_by_hand: if rng.percent(40) {
            u32::try_from(rng.between(1, 5)).expect("small")
        } else {
            0
        },
    }
}

fn draw_topic(rng: &mut Rng, load: &LoadPlan, mode: FaultMode) -> TopicConfig {
    let (replicas, ack_quorum) = match mode {
        FaultMode::None => rng.pick(&[(3, 2), (3, 2), (3, 2), (3, 3), (2, 2), (4, 3), (1, 1)]),
        // `draw_corruption` destroys no disk where the recovery quorum is smaller than the ack
        // quorum.
        FaultMode::All
        | FaultMode::Kafka
        | FaultMode::Transactions
        | FaultMode::Bucket
        | FaultMode::Members => rng.pick(&[
            (3, 2),
            (3, 2),
            (3, 2),
            (3, 2),
            (4, 2),
            (5, 3),
            (5, 3),
            (1, 1),
            (3, 3),
            (2, 2),
            (4, 3),
        ]),
    };
    let records = u64::from(load.batches) * u64::from(load.max_records + 1) / 2;
    TopicConfig {
        ranges: if rng.percent(25) { 2 } else { 1 },
        replicas,
        ack_quorum,
        ack: AckMode::Durable,
        placement: rng.pick(&[
            Placement::Balanced,
            Placement::Balanced,
            Placement::RoundRobin,
            Placement::Sticky,
        ]),
        anticipation: rng.pick(&[
            Anticipation::Soft,
            Anticipation::Soft,
            Anticipation::AtOpen,
            Anticipation::Off,
        ]),
        segment_bytes: 1 << 20,
        segment_records: (records / rng.between(2, 10)).max(3),
        max_age_ms: if rng.percent(20) {
            rng.between(50, 400)
        } else {
            0
        },
        retention_ms: 0,
        ..TopicConfig::default()
    }
}

/// Has its own generator, so that adding retention did not change the rest of older seeds.
fn draw_retention(topic: &mut TopicConfig, rng: &mut Rng) {
    if rng.percent(25) {
        topic.retention_bytes = rng.pick(&[0, 1, 1_000, 5_000]);
        topic.retention_ms = rng.pick(&[0, 100, 500, 2_000]);
    }
}

/// Draws limits that even a short run reaches, each in a fifth of the seeds.
fn draw_small_limits(rng: &mut Rng) -> BTreeMap<String, u64> {
    let limits = [
        ("journal_files", 3),
        ("open_files", rng.pick(&[0, 2])),
        ("memory_bytes", rng.pick(&[16_000, 64_000])),
        ("cache_idle_ms", 100),
    ];
    let drawn = limits.into_iter().filter(|_| rng.percent(20));
    drawn
        .map(|(name, value)| (name.to_owned(), value))
        .collect()
}

fn draw_net(rng: &mut Rng) -> NetPlan {
    let base_max_us = rng.pick(&[200, 1_000, 5_000]);
    NetPlan {
        base_min_us: 50,
        base_max_us,
        jitter_us: rng.pick(&[0, 100, 2_000]),
        slow_ppm: 0,
        slow_us: 0,
        ordered: true,
        loss_ppm: 0,
        dup_ppm: 0,
        break_ppm: 0,
        idle_us: rng.pick(&[100 * MS, 400 * MS]),
    }
}
