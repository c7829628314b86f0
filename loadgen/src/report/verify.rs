//! The part of the JSON report that `loadgen verify` adds. Field names are JSON keys.

use crate::measure::latency::Summary;
use crate::rolls::RecoveryTimes;
use crate::verify::faults::FaultKind;
use loadgen_history::{Figures, Shortfall, Violation};
use serde::Serialize;
use std::collections::BTreeMap;

#[derive(Clone, Debug, Default, Serialize)]
pub struct Verify {
    pub topic: String,
    /// The ten checks, in order.
    pub checks: Vec<CheckRow>,
    /// The first few violations of each check.
    pub violations: Vec<Violation>,
    /// The message of each entry of `violations`.
    pub violations_in_words: Vec<String>,
    /// The required minimum counts that the run missed. If there is one, the run proves nothing.
    pub vacuous: Vec<Shortfall>,
    pub figures: Figures,
    pub records_acked: u64,
    /// Records in the final read.
    pub records_read: u64,
    /// Acked records that the final read did not have at their offset.
    pub lost: u64,
    /// Entries of `violations` that report a record written twice.
    pub duplicated: u64,
    /// Violations of a producer's order or of real-time order.
    pub out_of_order: u64,
    /// Entries of `violations` that report a reader skipping offsets.
    pub gaps: u64,
    /// Errors of producers and readers. Failed appends of the producers with a short deadline are
    /// expected under faults, and count only in `figures`.
    pub errors_seen_by_application: u64,
    /// The first few of those errors.
    pub errors: Vec<String>,
    /// Decided segments in the last snapshot of the chain, recovered ones included.
    pub rolls: u64,
    /// Rolls in which a recovery decided the old segment's end.
    pub rolls_by_recovery: u64,
    /// Appends that a primary held back because no successor was ready, over all rolls.
    pub appends_waited_for_roll: u64,
    /// Bytes written past the hard cap, over all rolls.
    pub overrun_bytes: u64,
    /// Offset queries, chain requests and attempts to open a tail that failed. Such failures are
    /// expected during a fault.
    pub questions_unanswered: u64,
    /// The latency of acked appends.
    pub append: Summary,
    pub faults: Vec<FaultRow>,
    /// By the name of the fault.
    pub by_fault: BTreeMap<String, FaultSummary>,
    /// Over all kills of a primary.
    pub recovery: RecoveryPhases,
    /// Over all kills of metad's leader.
    pub metad_crash: MetadCrash,
}

/// The result of one of the ten checks.
#[derive(Clone, Debug, Default, Serialize)]
pub struct CheckRow {
    /// The check's number, 1 to 10.
    pub check: u8,
    /// The check's stable key, such as `real_time`.
    pub name: String,
    /// The check's rule in a few words.
    pub words: String,
    /// All violations, including those that the report does not list.
    pub violations: u64,
}

/// One injected fault. The optional times count from `at_us`, and are `None` if the event was not
/// observed.
#[derive(Clone, Debug, Serialize)]
pub struct FaultRow {
    pub fault: FaultKind,
    /// Counts the faults of this kind, from 1.
    pub round: u32,
    /// The time of the injection, on the run's clock; of the last attempt, if there were several.
    pub at_us: u64,
    /// The names of the affected processes, or `all`.
    pub victims: Vec<String>,
    /// The id of the head segment when the fault began; `None` for faults that ignore the head.
    pub segment: Option<u64>,
    /// Until the first ack of a record that was sent after the fault took effect.
    pub next_ack_us: Option<u64>,
    /// Until polling showed that metad had appointed a recovery agent.
    pub appointed_us: Option<u64>,
    /// Until polling showed that the segment was decided.
    pub decided_us: Option<u64>,
    /// Until the cluster was healthy again, including the victims.
    pub whole_us: Option<u64>,
    /// Summed over the rolls during the fault.
    pub appends_waited_for_roll: u64,
    /// Bytes written past the hard cap, summed over the rolls during the fault.
    pub overrun_bytes: u64,
    /// The phases of the recovery of `segment` as metad recorded them, if there was a recovery.
    pub recovery: Option<RecoveryTimes>,
    /// Details of how the fault was injected.
    pub notes: Vec<String>,
    /// The expectations that were not met. Empty if the cluster survived the fault.
    pub failures: Vec<String>,
}

/// Totals over all faults of one kind.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct FaultSummary {
    pub count: u64,
    /// Faults that the cluster did not survive.
    pub failed: u64,
    /// The time from the injection to the next ack.
    pub next_ack: Summary,
    /// The time from the injection until the cluster was healthy again.
    pub whole: Summary,
}

/// How long the recoveries after killed primaries took.
#[derive(Clone, Debug, Default, Serialize)]
pub struct RecoveryPhases {
    /// From the kill to the next ack.
    pub next_ack: Summary,
    /// From the kill until polling showed a recovery agent.
    pub appointed: Summary,
    /// From then until polling showed the segment as decided.
    pub appointed_to_decided: Summary,
    /// The phases that metad recorded, by the names in [`RecoveryTimes::phases`].
    pub phases: BTreeMap<String, Summary>,
}

/// The cost of killing metad's leader, summed over `count` kills.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct MetadCrash {
    pub count: u64,
    /// Must be 0, because no ack depends on metad.
    pub appends_waited_for_roll: u64,
    /// Bytes written past the hard cap while no successor was ready.
    pub overrun_bytes: u64,
}
