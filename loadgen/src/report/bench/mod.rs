//! The figures of `loadgen bench`. Field names are JSON keys of the report.

pub mod claims;
mod marks;
pub mod merge;
pub mod table;

pub use marks::{Marks, NodeMark, RollMark};

use crate::drive::priority::Priority;
use crate::measure::latency::{Latencies, Summary};
use crate::measure::{distribution::Distribution, timeline::Timeline};
use crate::measure::{integrity::Integrity, lateness::Lateness};
use crate::report::contract::{RunReport, Throughput};
use crate::workload::{Workload, share::Share};
use serde::{Deserialize, Serialize};

/// The closed loop sends a record whenever one returns. The open loop sends on a schedule. The
/// counts of records cover both, and their warm-ups.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Bench {
    /// The whole workload, also in the report of one share.
    pub workload: Workload,
    pub compression: String,
    /// The name of a run with shares.
    pub run: Option<String>,
    /// Tells the shares that began together from those of another run with the same name. It is
    /// the highest id among the empty topics by which they found each other.
    pub start_id: Option<u64>,
    /// Whether Ctrl-C has ended the load before its time.
    pub interrupted: bool,
    /// The shares that this report covers. It is empty for a run without shares.
    pub shares: Vec<Share>,
    pub topics: Vec<String>,
    /// The ranges of all those topics.
    pub ranges: u64,
    pub closed: Option<Loop>,
    /// The open loop, or the last trial of a search.
    pub open: Option<Loop>,
    pub search: Vec<SearchStep>,
    pub timeline: Timeline,
    pub marks: Marks,
    /// Whether the user accepts a generator that was late or busy.
    pub allow_late: bool,
    /// The latency of a bare program that makes the same syncs. It is `None` without `--bare`.
    pub bare_syncs: Option<Summary>,
    #[serde(flatten)]
    pub integrity: Integrity,
    /// The records that a group got again after a range had moved. They are no duplicates.
    pub redelivered: u64,
    pub errors_seen_by_application: u64,
    /// The messages of the first few errors.
    pub errors: Vec<String>,
    #[serde(flatten)]
    pub digest: Digest,
}

/// The main figures once more. Those of a loop that did not run are 0.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Digest {
    /// Appends in flight in the closed loop.
    pub window: u32,
    /// Append latency in the closed loop.
    pub closed_loop: Summary,
    pub open_loop_rate_per_s: u64,
    /// Latency from due time to ack in the open loop.
    pub append: Summary,
    /// Latency from due time to delivery in the open loop.
    pub tail: Summary,
    /// The open loop's [`Loop::timer_delays`].
    pub machine_pauses: Summary,
    /// The open loop's [`Loop::steal_share`].
    pub steal_share: Option<f64>,
    /// The open loop's percentile curves: (share of records that were slower, latency in us).
    pub append_curve: Vec<(f64, u64)>,
    pub tail_curve: Vec<(f64, u64)>,
    /// The rolls and recoveries of the whole run.
    pub rolls: u64,
}

/// The figures of one loop after its warm-up.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Loop {
    /// The rate of an open loop's schedule.
    pub rate_per_s: u64,
    pub seconds: f64,
    /// The acks in those seconds.
    pub records_per_s: f64,
    /// The size of their values, before compression.
    pub mib_per_s: f64,
    /// The records that were due but had no ack when the loop ended.
    pub overdue: u64,
    /// Those of them that loadgen never sent. The latencies lack them.
    pub unsent: u64,
    /// The appends that ended with an error.
    pub failed: u64,
    /// The times from due to ack, or to the error.
    pub append: Distribution,
    /// The times from due to delivery.
    pub tail: Distribution,
    pub backlog: Option<Backlog>,
    /// The share of the time, 0 to 1, in which loadgen's busiest thread had work.
    pub busy_share: f64,
    pub lateness: Lateness,
    /// How late the generator's timer fired. Its thread has a raised priority, so this shows when
    /// the machine itself stood still.
    pub timer_delays: Distribution,
    pub priority: Priority,
    /// The share of the CPU time that the host of a virtual machine took, 0 to 1 (*steal time*).
    /// It is `None` if the system does not say.
    pub steal_share: Option<f64>,
}

/// How the readers drained a backlog while the producers went on.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Backlog {
    /// The unread values when the readers resumed, summed over consumers and groups.
    pub bytes: u64,
    pub build_s: f64,
    pub drain_s: f64,
    /// The rate of all readers in that time.
    pub read_mib_per_s: f64,
    /// The share of that time, 0 to 1, in which loadgen's busiest thread had work.
    pub busy_share: f64,
    /// Whether the backlog reached its size, and the readers then caught up.
    pub drained: bool,
}

/// One trial of a search.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct SearchStep {
    pub rate_per_s: u64,
    /// Whether the trial had the full length.
    pub confirms: bool,
    pub append_p99_us: u64,
    pub tail_p99_us: u64,
    pub busy_share: f64,
    /// Whether the acks kept the p99, the readers kept up, and nothing failed.
    pub kept: bool,
}

impl Bench {
    /// Puts these figures into `report`, with all that follows from them.
    pub fn conclude(mut self, report: &mut RunReport) {
        let closed = self.closed.clone().unwrap_or_default();
        let open = self.open.clone().unwrap_or_default();
        self.digest = Digest {
            window: self.workload.window,
            closed_loop: closed.append.summary(),
            open_loop_rate_per_s: open.rate_per_s,
            append: open.append.summary(),
            tail: open.tail.summary(),
            machine_pauses: open.timer_delays.summary(),
            steal_share: open.steal_share,
            append_curve: Latencies::from(&open.append).curve(),
            tail_curve: Latencies::from(&open.tail).curve(),
            rolls: self.marks.roll_count,
        };
        let first = self.closed.as_ref().unwrap_or(&open);
        report.throughput = Throughput {
            records_per_s: first.records_per_s,
            mib_per_s: first.mib_per_s,
        };
        report.config.rate_per_s = open.rate_per_s;
        let machine = &mut report.environment;
        machine.generator = open.lateness;
        // A merged report already has the figure of its worst share.
        machine.generator_late_share = open.lateness.share().max(machine.generator_late_share);
        machine.generator_priority = open.priority;
        report.claims = claims::judge(&self, machine);
        report.bench = Some(self);
    }
}
