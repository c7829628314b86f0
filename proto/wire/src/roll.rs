//! The measurements of a roll or recovery. They are for people; no decision depends on them.
//!
//! Each measure is declared once, here, in the struct of the process that measures it. Reports and
//! commands carry these structs unchanged into the [`RollRecord`] that metad stores and the SDK
//! returns. `docs/reference/settings.md` shows the comments of the fields.
//!
//! Each duration is measured on one clock, in microseconds. It is 0 if the phase did not happen or
//! if the measurement was lost in a change of metad's leader.

use crate::meta::RollReason;
use crate::{Epoch, NodeId, Offset, RangeId, SegmentId};
use serde::{Deserialize, Serialize};

/// One completed move of a range's head from an old segment to a new one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RollRecord {
    /// The id of the range, which is not its index in the topic.
    pub range: RangeId,
    /// The old segment.
    pub segment: SegmentId,
    /// The new segment.
    pub next: SegmentId,
    /// The first offset of the old segment.
    pub start: Offset,
    /// The offset after the old segment's last record, where the new segment starts.
    pub end: Offset,
    /// Whether a recovery ended the old segment, and not its own primary.
    pub by_recovery: bool,
    /// What the old primary measured.
    pub stats: RollStats,
    /// What metad's leader measured while it prepared the new segment.
    pub opening: OpeningStats,
    /// Time that metad's leader took to commit that the new segment is ready.
    pub ready_us: u64,
    /// Time that metad's leader took to commit the old segment's end.
    pub record_us: u64,
    /// What the new primary measured.
    pub gate: GateStats,
    /// How the recovery went. Absent for a planned roll.
    pub recovery: Option<RecoveryStats>,
    /// What the roll cost clients. Absent until an append has met the roll, and for about a second
    /// more. metad records it from format level 5 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(!skip_serializing_if))]
    pub pause: Option<RollPause>,
}

/// The longest time that a router took to answer an append that met a roll or a recovery.
///
/// An append *meets* it if the router has the append when the head moves, or gets it before the new
/// segment's first ack. So a roll that nobody feels has the pause of an ordinary ack.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RollPause {
    /// Time from that append's arrival at the router until its answer.
    pub took_us: u64,
    /// When the router answered, in Unix milliseconds on its clock.
    pub ended_unix_ms: u64,
}

impl RollPause {
    /// Returns the longer of two routers' pauses.
    pub fn longer(self, other: Option<RollPause>) -> RollPause {
        other.filter(|it| it.took_us > self.took_us).unwrap_or(self)
    }
}

impl RollRecord {
    /// Returns `recovery`, or the [name](RollCause::name) of what made the switch due.
    pub fn reason(&self) -> &'static str {
        match self.stats.switched_by {
            _ if self.by_recovery => "recovery",
            Some(cause) => cause.name(),
            None => "unknown",
        }
    }

    /// Returns the network's part of `announce_to_ready_us`, both ways together: what remains after
    /// the leader's `commit_us`, `open_us` and `ready_us`, or 0 if nothing does.
    pub fn announce_us(&self) -> u64 {
        let accounted = self.opening.commit_us + self.opening.open_us + self.ready_us;
        self.stats.announce_to_ready_us.saturating_sub(accounted)
    }
}

/// What the old primary measured during a roll. A recovery leaves the durations at 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RollStats {
    /// Time from the first request for a successor until the primary saw a ready candidate.
    pub announce_to_ready_us: u64,
    /// Time that the ready candidate stood by before the switch.
    pub ready_to_switch_us: u64,
    /// Time from when the roll was due until the switch; 0 if a candidate stood by.
    pub switch_wait_us: u64,
    /// Time from the switch until the seal entry was durable on an ack quorum.
    pub seal_us: u64,
    /// Time from the switch until the new primary confirmed its start offset.
    pub begin_us: u64,
    /// Whether the segment reached its hard cap before a candidate was ready.
    pub not_ready: bool,
    /// Number of appends that the primary held back because no candidate was ready.
    pub appends_waited: u64,
    /// Bytes written past the hard cap.
    pub overrun_bytes: u64,
    /// The soft mark of the old segment.
    pub soft_mark_bytes: u64,
    /// The final size of the old segment.
    pub bytes: u64,
    /// The write rate of the old segment.
    pub rate_bytes_per_s: u64,
    /// Time from the decision until the primary reported it to metad. The primary delays the report
    /// so that the new segment's first records go first.
    pub record_after_us: u64,
    /// Why the primary asked for a successor when it did. Absent if it never asked.
    pub announced: Option<Announcement>,
    /// What made the switch due. Absent after a recovery.
    pub switched_by: Option<RollCause>,
}

/// The figures with which the old primary decided to ask for a successor.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Announcement {
    /// The limit or request that caused the roll. It sets the unit of the amounts below: records
    /// for `records`, milliseconds for `age`, and otherwise bytes.
    pub cause: RollCause,
    /// The rule that set the soft mark.
    pub basis: MarkBasis,
    /// The hard cap.
    pub hard: u64,
    /// The soft mark.
    pub mark: u64,
    /// How full the segment was at the announcement.
    pub fill: u64,
    /// The distance from the hard cap that a roll needs: rate times latency times safety factor.
    pub lead: u64,
    /// How fast the segment filled.
    pub rate_per_s: u64,
    /// The expected time from the announcement to a ready candidate, measured or assumed.
    pub roll_latency_us: u64,
    /// The safety factor by which the latency is multiplied.
    pub safety: u64,
}

/// What makes a roll due.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum RollCause {
    /// The topic's `segment_bytes` limit.
    #[default]
    Bytes,
    /// The topic's `segment_records` limit.
    Records,
    /// The topic's `max_age_ms` limit.
    Age,
    /// A request from metad.
    Asked(RollReason),
}

impl RollCause {
    /// Returns the word for this cause in JSON output, such as `bytes` or `drain`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Bytes => "bytes",
            Self::Records => "records",
            Self::Age => "age",
            Self::Asked(RollReason::Operator) => "operator",
            Self::Asked(RollReason::Drain) => "drain",
            Self::Asked(RollReason::ReplicaLost) => "replica-lost",
            Self::Asked(RollReason::ReplicaCount) => "replica-count",
            Self::Asked(RollReason::Retention) => "retention",
            Self::Asked(RollReason::Expiry) => "expiry",
            Self::Asked(RollReason::DiskSpace) => "disk-space",
            Self::Asked(RollReason::Load) => "load",
        }
    }
}

/// The rule that set a segment's soft mark.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum MarkBasis {
    /// The mark lies [`Announcement::lead`] below the hard cap.
    #[default]
    Lead,
    /// The mark lies a tenth below the hard cap, because the computed lead was smaller.
    Floor,
    /// Like `Lead` or `Floor`, with an assumed latency because no roll was measured yet.
    Unmeasured,
    /// The topic has `anticipation = at-open`, so the mark is 0.
    AtOpen,
    /// The topic has `anticipation = off`, so the mark is the hard cap.
    Off,
}

/// What metad's leader measured while it prepared a candidate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OpeningStats {
    /// Time from receiving the request for a successor until proposing a placement.
    pub placement_us: u64,
    /// Time from receiving that request until the placement was committed. Includes `placement_us`.
    pub commit_us: u64,
    /// Time from that commit until the new primary reported the candidate ready.
    pub open_us: u64,
}

/// What the new primary measured after its segment was begun, that is, given its start offset.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GateStats {
    /// Time from the begin until the new primary knew that the old segment is decided.
    pub gate_us: u64,
    /// Time from the begin to the first append; 0 if one was waiting. Absent until there is one.
    pub first_append_us: Option<u64>,
    /// Time from the begin until the first records were committed. Absent until then.
    pub first_commit_us: Option<u64>,
    /// Time from the begin until the first records were sent to a reader. Absent until then.
    pub first_delivery_us: Option<u64>,
}

/// Why metad started a recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum RecoveryCause {
    /// The primary's node sent no heartbeat for too long.
    Silent,
    /// The primary's process restarted.
    Restarted,
    /// The primary's disk failed.
    DiskFailed,
    /// A node reported that the segment makes no progress.
    Stalled,
    /// The primary's disk hung, or a router could not reach the primary.
    Suspect,
    /// The primary's session with the leader broke, and the node opened no new one in time.
    SessionBroken,
}

/// What metad's leader measured during a recovery.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RecoveryStats {
    /// The epoch of the recovery that succeeded. Each appointment of an agent raises the epoch.
    pub epoch: Epoch,
    /// The node that ran the recovery.
    pub agent: NodeId,
    /// Why metad started the recovery. Absent if metad's leader changed since then.
    pub cause: Option<RecoveryCause>,
    /// Time from the primary's last heartbeat, or from the report of a stall, until the leader
    /// declared the primary failed.
    pub detect_us: u64,
    /// Time from then until the leader proposed this agent, including failed appointments.
    pub wait_us: u64,
    /// Time that the leader took to commit the appointment.
    pub appoint_us: u64,
    /// Time from that commit until the agent's result arrived.
    pub work_us: u64,
    /// What the recovery agent measured.
    pub stats: AgentStats,
}

/// What a recovery agent measured, starting when it saw its appointment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AgentStats {
    /// Time from the appointment until enough replicas were fenced to fix the end.
    pub fence_us: u64,
    /// Time from the appointment until the agent began the new segment. Absent if it did not.
    pub begin_us: Option<u64>,
    /// Time from the appointment until enough replicas held all records up to the end.
    pub safe_us: u64,
    /// Number of replicas that were fenced by then.
    pub promised: u8,
    /// Number of records copied to replicas that lacked them.
    pub copied_records: u64,
    /// Size of the batches in the agent's own replica.
    pub bytes: u64,
}
