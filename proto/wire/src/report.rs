//! The reports that a segd node sends to metad's leader.

pub use crate::roll::{AgentStats, Announcement, GateStats, MarkBasis, RollCause, RollStats};
use crate::{Epoch, Incarnation, NodeId, Offset, SegmentId, TraceContext};
use serde::{Deserialize, Serialize};

/// A report about one segment. Reports are idempotent, and the node repeats each until the leader
/// confirms it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Report {
    /// The primary asks for a successor, usually because the segment passed its soft mark. It
    /// repeats the report until the watch shows a candidate.
    SoftMark {
        segment: SegmentId,
        /// The current size of the segment.
        bytes: u64,
        /// The offset after the last record that the primary has accepted.
        end: Offset,
        /// The current write rate.
        rate_bytes_per_s: u64,
        /// The size at which the primary planned to ask for a successor.
        soft_mark_bytes: u64,
        /// The number of the candidate that the primary asks for; see `SegmentSpec::attempt`.
        attempt: u32,
        /// The roll's trace. The node's shell starts one if the segment's view has none.
        trace: Option<TraceContext>,
    },
    /// Enough nodes (`open_on`) have created the candidate for a roll to choose it. Its primary,
    /// running as `incarnation`, reports again when more nodes have.
    Ready {
        segment: SegmentId,
        open_on: Vec<NodeId>,
        incarnation: Incarnation,
    },
    /// The primary asks metad to record that the segment holds `start..end` and `next` follows.
    Sealed {
        segment: SegmentId,
        start: Offset,
        end: Offset,
        next: SegmentId,
        stats: RollStats,
    },
    /// The gate of the new segment opened: its predecessor is decided, so it may commit. Sent again
    /// after the first commit and delivery.
    GateOpened { segment: SegmentId, gate: GateStats },
    /// The prior segment's primary promises never to switch to the candidate `segment`.
    Released { segment: SegmentId },
    /// This node deleted its replica of a reclaimed or trimmed segment (or never had one).
    Reclaimed { segment: SegmentId, node: NodeId },
    /// The segment needs a recovery: its primary cannot reach an ack quorum, or its successor has
    /// waited too long for it to be decided.
    Stalled { segment: SegmentId },
    /// The recovery agent lacks a recovery quorum, and the `corrupt` replicas cannot help. The
    /// range cannot be recovered if too few of the others live. The agent keeps asking.
    Undecidable {
        segment: SegmentId,
        epoch: Epoch,
        #[serde(rename = "damaged")]
        corrupt: Vec<NodeId>,
    },
    /// The recovery agent has found the segment's `end` and successor, and has made the end safe.
    Recovered {
        segment: SegmentId,
        epoch: Epoch,
        end: Offset,
        next: SegmentId,
        stats: AgentStats,
    },
    /// metad's view contradicts what the node has stored, so the node keeps its replica as it is.
    Disputed { segment: SegmentId },
    /// metad has sealed the segment below `committed`, up to which the node knows that records were
    /// acknowledged. So the disks that answered the recovery had lost synced writes.
    Shortened {
        segment: SegmentId,
        committed: Offset,
    },
}

impl Report {
    /// Returns the segment that the report is about.
    pub fn segment(&self) -> SegmentId {
        match *self {
            Self::SoftMark { segment, .. }
            | Self::Ready { segment, .. }
            | Self::Sealed { segment, .. }
            | Self::GateOpened { segment, .. }
            | Self::Released { segment }
            | Self::Reclaimed { segment, .. }
            | Self::Stalled { segment }
            | Self::Disputed { segment }
            | Self::Shortened { segment, .. }
            | Self::Undecidable { segment, .. }
            | Self::Recovered { segment, .. } => segment,
        }
    }
}
