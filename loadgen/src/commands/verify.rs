//! The arguments of `loadgen verify`, and the loads that they add to [`crate::verify::run`].

use super::{CommandError, topic_prefix};
use crate::cli::{ClusterArgs, TopicArgs};
use crate::clock::micros;
use crate::cluster::ClusterTarget;
use crate::report::contract::{Environment, RunReport};
use crate::verify::faults::{FaultKind, open_lab, parse_kinds};
use crate::verify::{self, FaultTarget, VerifySettings, bucket, groups, logins, transactions};
use futures::FutureExt;
use loadgen_history::Requirements;
use seam_lab::Lab;
use seamlog_wire::topic::BucketMode;
use seamlog_wire::units::{parse_bytes, parse_duration};
use std::path::{Path, PathBuf};
use std::time::Duration;

const AFTER_HELP: &str = "\
Producers and tails record everything they send and receive across many rolls. At the end the whole
topic is read back, and ten checks judge the history: for example, no acked record is lost, no
record is duplicated, and no reader skips an offset. A run in which too little happened fails too.

--fault breaks a local cluster during the load, one fault at a time. After each fault the run waits
until the cluster is healthy again. Name single faults or these groups:
  all       kill-primary, kill-follower, kill-ready-successor, kill-begun-successor, kill-agent,
            kill-metad-leader, kill-router, kill-all, pause-primary, kill-host, pause-host,
            rotate-certs
  links     cut-primary, deaf-primary, mute-primary, cut-primary-from-metad, cut-metad-leader,
            cut-primary-from-followers, cut-host, lose-packets, loss-and-zombie
  disks     power-loss, power-loss-all, lying-disk, full-disk, failing-disk, slow-disk
  machines  replace-disk, remove-node, remove-dead-node, wipe-member, replace-member
  bucket    lose-bucket
A host is metad's leader, the primary and, if there are several routers, one of them.
`links` needs `seam dev up --netns`, and `disks` needs `seam dev up --disks`. Both need root.
`machines` destroys disks, and with them the records of topics that have a single replica.
`bucket` and --bucket need `seam dev up --bucket`.

Examples:
  loadgen verify --json verify.json
  loadgen verify --fault kill-primary --rounds 30
  loadgen verify --fault all --pause 30s --transactions --groups --logins
  loadgen verify --bucket --fault bucket,kill-primary --pause 10s
  loadgen verify --fault cut-primary,lose-packets,power-loss-all --pause 20s
  loadgen verify --rate 2000 --segment-bytes 1MiB --duration 120s --min-rolls 100";

/// By default a segment holds this many seconds of load.
const SEGMENT_S: u64 = 2;

#[derive(clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct VerifyArgs {
    #[command(flatten)]
    pub cluster: ClusterArgs,
    /// The faults to inject, in this order. The flag may be repeated.
    #[arg(long = "fault", value_name = "KIND[,KIND…]", value_parser = parse_kinds)]
    pub(super) faults: Vec<Vec<FaultKind>>,
    /// How many times to go through the list of faults.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1000))]
    rounds: u32,
    /// How long a paused process, a broken link or a bad disk stays that way. `verify` extends the
    /// time until appends succeed again; `soak` draws a time from 2 s up to this one.
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "30s")]
    pause: Duration,
    /// Fail if such a fault stops appends for this long, and for all of --pause.
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "15s")]
    takeover: Duration,
    /// The seed of the faults' random choices [default: random, and written to the report].
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// How long the cluster may take to become healthy after a fault, and tails to reach the end.
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "1m")]
    patience: Duration,
    /// Records a second, over all producers.
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u64).range(1..))]
    rate: u64,
    /// The size of a record's value.
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes, default_value = "512")]
    record_bytes: u64,
    /// The size at which a segment rolls [default: about 2 s of load].
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    segment_bytes: Option<u64>,
    /// The minimum length of the load. Faults and the wait for --min-rolls can make it longer.
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "20s")]
    duration: Duration,
    /// The number of producers.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=64))]
    producers: u32,
    /// How many of the producers have a short deadline, so that faults give them indeterminate
    /// appends. One producer always keeps the long deadline.
    #[arg(long, default_value_t = 1)]
    impatient: u32,
    /// The append deadline of the impatient producers.
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "300ms")]
    impatient_deadline: Duration,
    /// The number of tails. All except the first close and reopen every few seconds.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u32).range(1..=64))]
    tails: u32,
    #[command(flatten)]
    topic: TopicArgs,
    /// Fail if fewer records are acked [default: one second of load].
    #[arg(long)]
    min_acks: Option<u64>,
    /// Fail if the topic rolls fewer times, or if a tail crosses fewer rolls.
    #[arg(long, default_value_t = 3)]
    min_rolls: u64,
    /// How long after its deadline an append may return.
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "5s")]
    lateness: Duration,
    /// Fail if acks or deliveries stop for this long while records wait and no fault is active
    /// [default: no limit].
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    max_silence: Option<Duration>,
    /// Like --max-silence, but while a fault is active [default: no limit].
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    max_fault_silence: Option<Duration>,
    /// Also run transactions on a second topic, and check that each has one outcome for its
    /// records and its offsets.
    #[arg(long)]
    pub transactions: bool,
    /// Compact the topic of the transactions meanwhile.
    #[arg(long, requires = "transactions")]
    compact: bool,
    /// Also run a consumer group whose members join and leave all the time. Check that they get
    /// every record in order, and that no commit runs ahead of them.
    #[arg(long)]
    pub groups: bool,
    /// Let a third of the clients log in with tokens that last 5 s, and a third with a password.
    /// This replaces the `logins` and `[oidc]` of a local cluster's routers, and adds a user and
    /// ACLs. All of that stays after the run.
    #[arg(long)]
    pub logins: bool,
    /// Move each segment to the bucket a second after its seal, and read it from there. The run
    /// fails unless it reads segments that no node has.
    #[arg(long)]
    pub bucket: bool,
    /// Write the whole history to this file, as JSON.
    #[arg(long, value_name = "FILE")]
    pub history: Option<PathBuf>,
}

impl VerifyArgs {
    /// Opens the local cluster in `dir` if `--bucket` is given. Fails unless it has a bucket.
    pub fn lab_with_bucket(&self, dir: Option<&Path>) -> anyhow::Result<Option<Lab>> {
        let open = || open_lab(dir, &[FaultKind::LoseBucket]);
        self.bucket.then(open).transpose()
    }

    /// Makes one run, with the loads that the flags add. `with_bucket` comes from
    /// [`Self::lab_with_bucket`].
    pub async fn run(
        &self,
        target: &ClusterTarget,
        settings: &VerifySettings,
        faults: Option<FaultTarget>,
        with_bucket: Option<&Lab>,
        machine: Environment,
    ) -> Result<RunReport, CommandError> {
        let mut work = verify::run(target, settings, faults, machine).boxed_local();
        if self.transactions {
            work = transactions::beside(target, settings, self.compact, work).boxed_local();
        }
        if self.groups {
            work = groups::beside(target, settings, work).boxed_local();
        }
        if self.logins {
            work = logins::beside(target, work).boxed_local();
        }
        match with_bucket {
            Some(lab) => bucket::beside(target, lab, settings, work).await,
            None => work.await,
        }
    }

    /// Fills in the defaults, repeats the faults `rounds` times, and with faults raises the append
    /// deadline to 120 s. Each call draws a new topic name, and a new seed if none was given.
    pub fn settings(&self) -> VerifySettings {
        let whole_kib = self.rate * self.record_bytes * SEGMENT_S / 1024 * 1024;
        let default_size = whole_kib.clamp(64 << 10, 1 << 30);
        let deadline_min = Duration::from_secs(if self.faults.is_empty() { 1 } else { 120 });
        let segment_bytes = self.segment_bytes.unwrap_or(default_size);
        let mut topic_config = self.topic.config(segment_bytes);
        if self.bucket {
            topic_config.bucket = BucketMode::On;
            topic_config.local_age_ms = bucket::LOCAL_AGE_MS;
        }
        VerifySettings {
            topic: topic_prefix() + "-verify",
            topic_config,
            record_bytes: self.record_bytes,
            rate_per_s: self.rate,
            producers: self.producers,
            impatient: self.impatient.min(self.producers - 1),
            deadline: self.cluster.producer.deadline.max(deadline_min),
            impatient_deadline: self.impatient_deadline.max(Duration::from_millis(1)),
            tails: self.tails,
            duration: self.duration,
            faults: self.faults.concat().repeat(self.rounds as usize),
            pause: self.pause,
            takeover: self.takeover,
            seed: self.seed.unwrap_or(rand::random::<u32>().into()),
            patience: self.patience.max(Duration::from_secs(1)),
            required: Requirements {
                acks_min: self.min_acks.unwrap_or(self.rate),
                rolls_min: self.min_rolls,
                faults_min: 0,
                crossings_min: self.min_rolls,
                queries_min: 10,
                chains_min: 2.min(self.min_rolls + 1),
                lateness_us: Some(micros(self.lateness)),
                silence_us: self.max_silence.map(micros),
                fault_silence_us: self.max_fault_silence.map(micros),
            },
            history: self.history.clone(),
        }
    }
}
