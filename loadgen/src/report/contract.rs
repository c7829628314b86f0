//! The JSON report that all commands write. The printed tables and the page are made from it.
//!
//! Field names are JSON keys, and the keys are a contract: they stay, and new ones may be added.

use crate::drive::priority::Priority;
use crate::measure::lateness::Lateness;
use crate::report::bench::Bench;
use crate::report::{claim::JudgedClaim, repair::RepairFigures, roll::Run, verify::Verify};
use seamlog::unstable::{AckMode, TopicConfig};
use serde::{Deserialize, Serialize};

/// The result of one command. Of the optional parts, only the command's own is set.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RunReport {
    /// The version of the format. It rises when the meaning of a key changes.
    pub schema: u32,
    /// The name of the command. `soak` reports its last round as `verify`.
    pub command: String,
    pub config: RunConfig,
    pub environment: Environment,
    /// For `roll` and `demo`, one entry for each metadata round trip. Empty for other commands.
    pub runs: Vec<Run>,
    pub throughput: Throughput,
    /// The statements that decide whether the run passed.
    #[serde(default)]
    pub claims: Vec<JudgedClaim>,
    /// For `demo`, the claims that `roll` makes about the same figures. They decide nothing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub strict_claims: Vec<JudgedClaim>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bench: Option<Bench>,
    #[serde(skip_serializing_if = "Option::is_none", skip_deserializing)]
    pub repair: Option<RepairFigures>,
    /// The paired measurements of `reads`.
    #[serde(skip_serializing_if = "Vec::is_empty", skip_deserializing)]
    pub ratios: Vec<super::ratio::PairedRatio>,
    /// Set by `roll --topics`, which leaves `runs` empty.
    #[serde(skip_serializing_if = "Option::is_none", skip_deserializing)]
    pub crowd: Option<super::crowd::CrowdFigures>,
    #[serde(skip_serializing_if = "Option::is_none", skip_deserializing)]
    pub replay: Option<ReplayFigures>,
    #[serde(skip_serializing_if = "Option::is_none", skip_deserializing)]
    pub verify: Option<Verify>,
}

impl RunReport {
    /// Starts the report of a command that loads a topic with the settings `topic`. `load` supplies
    /// the fields of the report's `config` that do not come from the topic. `machine` becomes the
    /// environment, with `durability` filled in.
    pub fn new(
        command: &str,
        topic: &TopicConfig,
        load: RunConfig,
        mut machine: Environment,
    ) -> Self {
        let copies = format!("{} of {} replicas", topic.ack_quorum, topic.replicas);
        machine.durability = match topic.ack {
            AckMode::Durable => format!("on disk (fdatasync) at {copies} before the ack"),
            AckMode::Replicated => format!("received by {copies} before the ack, not yet on disk"),
        };
        RunReport {
            schema: 1,
            command: command.to_owned(),
            config: RunConfig {
                segment_bytes: topic.segment_bytes,
                replicas: topic.replicas.into(),
                ack_quorum: topic.ack_quorum.into(),
                ack: topic.ack.to_string(),
                placement: topic.placement.to_string(),
                anticipation: topic.anticipation.to_string(),
                ..load
            },
            environment: machine,
            ..RunReport::default()
        }
    }

    /// Sets the throughput to `records` records of the configured size in `took_us`.
    pub fn set_throughput(&mut self, records: u64, took_us: u64) {
        let per_s = records as f64 / (took_us.max(1) as f64 / 1e6);
        self.throughput.records_per_s = per_s;
        self.throughput.mib_per_s = per_s * self.config.record_bytes as f64 / f64::from(1 << 20);
    }

    /// Returns whether every claim holds; `true` without claims. An inconclusive claim does not
    /// hold.
    pub fn all_hold(&self) -> bool {
        self.claims.iter().all(|claim| claim.holds)
    }
}

/// The settings of the load and of its topic.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RunConfig {
    /// Records a second over all producers. For `bench` that of the open loop; 0 for `replay`.
    pub rate_per_s: u64,
    pub record_bytes: u64,
    pub segment_bytes: u64,
    pub replicas: u32,
    pub ack_quorum: u32,
    /// The ack mode: `durable` or `replicated`.
    pub ack: String,
    pub producers: u32,
    pub consumers: u32,
    /// Wall time of the whole run.
    pub duration_s: f64,
    /// The topic's policy for choosing the nodes of a new segment.
    pub placement: String,
    /// `soft` or `at-open`. The reactive topic of `roll` has `off` instead.
    pub anticipation: String,
    /// The spacing of due times: `fixed` or `poisson`; empty for `replay`.
    pub arrivals: String,
    /// The seed of the run's random choices; 0 for `replay`, and for a `bench` that has none.
    pub seed: u64,
}

/// The machine and the conditions of the run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Environment {
    /// The directory in which the run times syncs. Reports leave it out.
    #[serde(skip)]
    pub data_dir: Option<std::path::PathBuf>,
    /// The type of the data directory's file system, such as `ext4`. It is empty, and the sync
    /// times are 0, if `bench` loads a remote cluster without `--data-dir`.
    pub file_system: String,
    /// The time to write and sync 4 KiB in the data directory, measured before the run.
    pub fdatasync_p50_us: u64,
    pub fdatasync_p99_us: u64,
    pub cores: u32,
    /// The processor's model name.
    pub cpu: String,
    pub kernel: String,
    /// The share of records, 0 to 1, that the generator submitted more than 1 ms late.
    pub generator_late_share: f64,
    /// How late the generator submitted its records. All 0 for `replay` and `verify`.
    pub generator: Lateness,
    /// The scheduling priority that the generator's thread obtained.
    pub generator_priority: Priority,
    /// What an ack meant in this run, in words.
    pub durability: String,
    /// One round trip between router and segd, taken as half the time of an offset query. Only
    /// `roll` measures it, and treats smaller differences in silence as none.
    pub data_round_trip_us: u64,
    /// The version of loadgen.
    pub version: String,
    /// Seconds since 1970 at the start of the run.
    pub started_unix_s: u64,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Throughput {
    pub records_per_s: f64,
    pub mib_per_s: f64,
}

/// The figures of `loadgen replay`. The input is the file, and the output is what was read back.
#[derive(Clone, Debug, Default, Serialize)]
pub struct ReplayFigures {
    pub topic: String,
    pub input_bytes: u64,
    pub output_bytes: u64,
    /// Records read back.
    pub records: u64,
    pub rolls: u64,
    /// Whether no byte differed, and both sides have the same length and checksum.
    pub identical: bool,
    /// The position of the first byte that differs; `None` if no compared byte differs.
    pub first_difference: Option<u64>,
    /// In hexadecimal.
    pub input_crc32c: String,
    pub output_crc32c: String,
    pub errors_seen_by_application: u64,
    /// The messages of the first few errors.
    pub errors: Vec<String>,
}
