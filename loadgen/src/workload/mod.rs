//! Describes the load of `loadgen bench`. Flags and [`file`](mod@file)s both become a [`Workload`].

pub mod file;
pub mod payload;
pub mod share;

use payload::Payload;
use seamlog_wire::topic::MAX_RANGES;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use thiserror::Error;

/// The closed loop's window, unless the user chooses a load.
const DEFAULT_WINDOW: u32 = 256;
/// The rate at which a search begins, unless the user gives one.
pub const FIRST_SEARCH_RATE: u64 = 1_000;
/// The most producers and readers of a workload, over all topics and shares.
const CLIENTS_MAX: u128 = 10_000_000;
const YEAR_US: u64 = 365 * 86_400_000_000;

/// Why loadgen cannot run a workload. Each message says what to change.
#[derive(Debug, Error)]
pub enum WorkloadError {
    #[error("cannot read {0:?}: {1}")]
    Read(PathBuf, std::io::Error),
    #[error("{0:?}: {1}")]
    File(PathBuf, String),
    #[error("{0}")]
    Invalid(String),
}

/// What `loadgen bench` writes and reads. Field names are JSON keys of the report.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Workload {
    pub name: String,
    pub topics: u32,
    /// The names that the user gave the topics. If it is empty, loadgen names them.
    pub topic_names: Vec<String>,
    /// The ranges of each topic that loadgen creates.
    pub ranges: u32,
    /// The producers of each topic.
    pub producers: u32,
    /// The consumers of each topic that belong to no group. Each reads all records.
    pub consumers: u32,
    /// The consumer groups of each topic.
    pub groups: u32,
    /// The members of each group.
    pub members: u32,
    /// The number of different keys. With 0, records have no key.
    pub keys: u32,
    pub key_order: KeyOrder,
    pub payload: Payload,
    /// The appends in flight in the closed loop. With 0, that loop does not run.
    pub window: u32,
    pub pace: Pace,
    /// The unread bytes, summed over consumers and groups, at which paused readers resume.
    pub backlog_bytes: u64,
    /// The share of that backlog, 0 to 1, that the readers must drain.
    pub drain_ratio: f64,
    /// How long each loop runs before its measured part.
    pub warm_up_us: u64,
    pub duration_us: u64,
}

/// How records get their keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum KeyOrder {
    Random,
    RoundRobin,
}

/// How the open loop gets its rate, in records a second.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Pace {
    /// The open loop does not run.
    Skipped,
    /// It takes a quarter of the closed loop's throughput, which leaves CPU time for a generator
    /// that shares its cores with the cluster.
    QuarterOfClosed,
    Fixed(u64),
    /// It searches for the highest rate whose acks keep this p99.
    Search {
        p99_us: u64,
        first_rate: u64,
    },
}

impl Default for Workload {
    fn default() -> Self {
        Workload {
            name: "Rate and latency under load".to_owned(),
            topics: 1,
            topic_names: Vec::new(),
            ranges: 1,
            producers: 1,
            consumers: 1,
            groups: 0,
            members: 1,
            keys: 0,
            key_order: KeyOrder::Random,
            payload: Payload::random(1024),
            window: DEFAULT_WINDOW,
            pace: Pace::QuarterOfClosed,
            backlog_bytes: 0,
            drain_ratio: 1.0,
            warm_up_us: 1_000_000,
            duration_us: 10_000_000,
        }
    }
}

impl Workload {
    /// Returns how many times the load reads each record: once for each consumer and each group.
    pub fn readers(&self) -> u32 {
        self.consumers + self.groups
    }

    /// Fails if the settings contradict each other, or exceed what a cluster allows.
    pub fn validate(&self) -> Result<(), WorkloadError> {
        let has_backlog = self.backlog_bytes > 0;
        let has_rate = matches!(self.pace, Pace::Fixed(_) | Pace::Search { .. });
        let mut names = self.topic_names.clone();
        names.sort();
        let members = u128::from(self.groups) * u128::from(self.members);
        let per_topic = u128::from(self.producers + self.consumers) + members;
        let problem = if self.ranges > MAX_RANGES {
            let ranges = self.ranges;
            &format!("a topic has at most {MAX_RANGES} ranges, not {ranges}; pass fewer --ranges")
        } else if let Some(pair) = names.windows(2).find(|pair| pair[0] == pair[1]) {
            &format!("--topic names {} twice; name it once", pair[0])
        } else if self.window == 0 && !has_rate {
            "without the closed loop, the run needs a --rate above 0 or --max-p99"
        } else if per_topic * u128::from(self.topics) > CLIENTS_MAX {
            &format!("the load has over {CLIENTS_MAX} producers and readers; pass fewer --topics")
        } else if !(1..=YEAR_US).contains(&self.duration_us) || self.warm_up_us > YEAR_US {
            "pass a --duration above 0, and keep it and --warm-up within a year"
        } else if has_backlog && !matches!(self.pace, Pace::Fixed(_)) {
            "a backlog needs a fixed rate; pass --rate without --max-p99, or --backlog 0"
        } else if has_backlog && self.readers() == 0 {
            "nobody would drain the backlog; pass --consumers or --groups, or --backlog 0"
        } else {
            return Ok(());
        };
        Err(WorkloadError::Invalid(problem.to_owned()))
    }
}
