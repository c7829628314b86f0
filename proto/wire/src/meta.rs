//! The views of nodes, topics and segments that metad publishes on the watch stream.
//!
//! A view holds the whole current state of its object, so a receiver that missed updates needs only
//! the newest view.

use crate::codec::is_default;
use crate::identity::HistoryPoint;
use crate::msg::Decision;
use crate::topic::TopicConfig;
use crate::{
    Epoch, Incarnation, NodeId, Offset, Quorum, RangeId, SegmentId, TopicId, TraceContext,
};
use serde::{Deserialize, Serialize};

/// The one party that may begin a candidate, that is, set its start offset (invariant R13).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum BeginRight {
    /// Nobody: this is the first segment of its range and starts at offset 0, or an output of
    /// compaction.
    Root,
    /// The primary of the prior segment, when it switches.
    Primary,
    /// The agent that recovers the prior segment in this epoch.
    Recovery(Epoch),
    /// Like `Recovery`, after an operator accepted a loss. The candidate starts with a gap entry.
    Loss(Epoch),
}

impl BeginRight {
    /// Returns the epoch of the recovery that holds the right, if a recovery does.
    pub fn epoch(self) -> Option<Epoch> {
        match self {
            Self::Recovery(epoch) | Self::Loss(epoch) => Some(epoch),
            Self::Root | Self::Primary => None,
        }
    }
}

/// The properties of a segment that never change after metad has planned it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SegmentSpec {
    pub id: SegmentId,
    pub topic: TopicId,
    pub range: RangeId,
    /// The segment this one was prepared to follow; `None` for the first of a range, and for an
    /// output of compaction.
    pub prior: Option<SegmentId>,
    /// Counts the candidates that metad prepared for `prior`, from 1.
    pub attempt: u32,
    /// The distinct nodes that hold the segment. The first one is the primary.
    pub replicas: Vec<NodeId>,
    /// Number of replicas that must hold a record before it is acknowledged.
    pub ack_quorum: u8,
    /// Who may set this segment's start offset.
    pub begin_right: BeginRight,
    /// The topic's settings when the segment was prepared. A spec that metad sent below format
    /// level 4 has the defaults of `max_record_bytes` and `cleanup`; [`TopicView`] always has both.
    /// A spec omits the raw Kafka settings (`config.kafka`), which only the topic's view carries.
    pub config: TopicConfig,
}

impl SegmentSpec {
    /// Returns the node that takes the segment's appends.
    pub fn primary(&self) -> NodeId {
        *self.replicas.first().expect("a segment has replicas")
    }

    pub fn quorum(&self) -> Quorum {
        Quorum {
            replicas: self.replicas.len(),
            ack: self.ack_quorum.into(),
        }
    }
}

/// The stage of a segment's life cycle, as metad has committed it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum SegmentState {
    /// A candidate whose replicas are being created.
    Planned,
    /// A candidate that enough nodes (`open_on`) have created for a roll to choose it.
    Ready { open_on: Vec<NodeId> },
    /// The head of its range. Its first offset is `start`.
    Open { start: Offset },
    /// The segment holds the offsets `start..end`, and `next` is its successor. This is final, even
    /// if a merge replaces `next` later.
    Sealed {
        start: Offset,
        end: Offset,
        next: SegmentId,
    },
    /// Like `Sealed`, but retention has moved the log start past the segment, to `log_start`. The
    /// nodes delete their replicas and confirm that.
    Trimmed {
        start: Offset,
        end: Offset,
        next: SegmentId,
        log_start: Offset,
    },
    /// A candidate that no roll chose, a segment of a deleted topic, or a compaction's replaced
    /// input or unused output. The nodes delete their replicas and confirm that.
    Reclaiming,
    /// The final view of a reclaimed or trimmed segment: every node has confirmed the deletion or
    /// left the cluster, and metad forgets the segment.
    Reclaimed,
}

impl SegmentState {
    /// Returns the first offset of an open, sealed or trimmed segment.
    pub fn start(&self) -> Option<Offset> {
        match *self {
            Self::Open { start } | Self::Sealed { start, .. } | Self::Trimmed { start, .. } => {
                Some(start)
            }
            Self::Planned | Self::Ready { .. } | Self::Reclaiming | Self::Reclaimed => None,
        }
    }

    /// Returns the first offset of an open or sealed segment.
    pub fn retained_start(&self) -> Option<Offset> {
        self.start().filter(|_| !self.is_discarded())
    }

    /// Returns the end and the successor of a sealed or trimmed segment.
    pub fn decision(&self) -> Option<Decision> {
        let (Self::Sealed { end, next, .. } | Self::Trimmed { end, next, .. }) = *self else {
            return None;
        };
        Some(Decision { end, next })
    }

    /// Returns whether the segment is planned or ready.
    pub fn is_candidate(&self) -> bool {
        matches!(self, Self::Planned | Self::Ready { .. })
    }

    /// Returns whether the segment is planned, ready or open, and so may still get records.
    pub fn is_unsealed(&self) -> bool {
        self.is_candidate() || matches!(self, Self::Open { .. })
    }

    /// Returns whether the segment is reclaiming or reclaimed.
    pub fn is_abandoned(&self) -> bool {
        matches!(self, Self::Reclaiming | Self::Reclaimed)
    }

    /// Returns whether the segment is trimmed, reclaiming or reclaimed, so that no node keeps it.
    pub fn is_discarded(&self) -> bool {
        self.is_abandoned() || matches!(self, Self::Trimmed { .. })
    }

    /// Returns the variant's name in lower case.
    pub fn name(&self) -> &'static str {
        self.into()
    }
}

/// metad's appointment of an agent that finds the end of a segment whose primary failed.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Recovery {
    /// The epoch with which the agent fences the replicas.
    pub epoch: Epoch,
    pub agent: NodeId,
    /// The agent's incarnation at its appointment. A restart ends the appointment.
    pub agent_incarnation: Incarnation,
    /// The successor that the agent begins, unless it finds a seal entry that names another.
    pub candidate: SegmentId,
    /// The first offset of the segment under recovery.
    pub start: Offset,
    /// An operator accepted the loss of the records that no reachable replica holds, so the agent
    /// decides without a recovery quorum.
    pub loss_accepted: bool,
}

impl Recovery {
    /// Returns the right with which this recovery begins its candidate.
    pub fn begin_right(&self) -> BeginRight {
        if self.loss_accepted {
            BeginRight::Loss(self.epoch)
        } else {
            BeginRight::Recovery(self.epoch)
        }
    }
}

/// A segment as metad sees it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SegmentView {
    /// Serde leaves out its settings, because [`MetaUpdate::encode`] lists them separately.
    #[serde(with = "crate::message::watch::SpecWithoutSettings")]
    pub spec: SegmentSpec,
    pub state: SegmentState,
    /// The run of the primary's process that reported `Ready`; only that process may write. `None`
    /// before the report.
    pub primary_incarnation: Option<Incarnation>,
    /// The latest recovery of this segment, if any.
    #[serde(default, skip_serializing_if = "is_default")]
    pub recovery: Option<Recovery>,
    /// metad wants to reclaim this candidate. The prior segment's primary reports `Released` unless
    /// it has already switched to the candidate.
    #[serde(default, skip_serializing_if = "is_default")]
    pub release_asked: bool,
    /// Counts metad's requests to roll this segment. The primary rolls when the number rises.
    #[serde(default, skip_serializing_if = "is_default")]
    pub roll_requested: u32,
    /// The reason for the latest of these requests; `None` before the first.
    #[serde(default, skip_serializing_if = "is_default")]
    pub roll_reason: Option<RollReason>,
    /// The trace of the roll or latest recovery that ends this segment, if there is one.
    #[serde(default, skip_serializing_if = "is_default")]
    pub trace: Option<TraceContext>,
    /// The nodes that should have the segment's records. They are its replicas until it is sealed;
    /// repairs may change them later.
    pub holders: Vec<NodeId>,
    /// Counts the changes of `holders`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub holders_version: u32,
    /// The segment is in no chain, and routers ignore it: a compaction has yet to swap it
    /// in, or has swapped it out.
    #[serde(default, skip_serializing_if = "is_default")]
    pub off_chain: bool,
    /// The segment's object in the bucket. With one, `holders` may be empty.
    #[serde(default, skip_serializing_if = "is_default")]
    pub object: Option<Box<crate::bucket::Object>>,
    /// The segment that follows in the chain, if a merge has replaced the successor in `state`. It
    /// needs format level 5.
    #[serde(default, skip_serializing_if = "is_default")]
    pub merged_next: Option<SegmentId>,
}

impl SegmentView {
    /// Creates a view with no primary incarnation, recovery, request or trace.
    pub fn new(spec: SegmentSpec, state: SegmentState) -> Self {
        SegmentView {
            holders: spec.replicas.clone(),
            holders_version: 0,
            off_chain: false,
            object: None,
            merged_next: None,
            spec,
            state,
            primary_incarnation: None,
            recovery: None,
            release_asked: false,
            roll_requested: 0,
            roll_reason: None,
            trace: None,
        }
    }

    /// Returns whether a recovery with an accepted loss sealed the segment, with its own candidate
    /// as the successor. metad's decision may then differ from one that the replicas reached
    /// earlier.
    pub fn lost(&self) -> bool {
        let next = self.state.decision().map(|decision| decision.next);
        let recovery = self.recovery.as_ref();
        recovery.is_some_and(|recovery| recovery.loss_accepted && next == Some(recovery.candidate))
    }

    /// Returns the first offset of an open, sealed or trimmed segment.
    pub fn start(&self) -> Option<Offset> {
        self.state.start()
    }

    /// Returns the segment that has the offsets after a sealed or trimmed one.
    pub fn next_in_chain(&self) -> Option<SegmentId> {
        Some(self.merged_next.unwrap_or(self.state.decision()?.next))
    }
}

/// Why metad asks a primary to roll.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum RollReason {
    /// An operator ran `seam roll`.
    Operator,
    /// One of the segment's nodes is draining.
    Drain,
    /// One of the segment's nodes is dead, has a failed disk, or has lost its replica.
    ReplicaLost,
    /// The topic's replica count or ack quorum has changed.
    ReplicaCount,
    /// Retention by age or compaction needs the roll, or the topic's age limits have changed.
    Retention,
    /// The topic can expire, and metad checks whether anybody still writes to it.
    Expiry,
    /// Other nodes have more room than those of the segment.
    DiskSpace,
    /// Other nodes have less load than those of the segment.
    Load,
}

/// Whether a segd node is alive and takes new segments.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeState {
    Live,
    /// The node is alive but gets no new segments, and metad rolls its open segments away.
    Draining,
    Dead,
}

/// The longest name of a node's host.
pub const MAX_HOST_BYTES: usize = 255;

/// A segd node as metad sees it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct NodeView {
    pub id: NodeId,
    /// The name in its certificate, e.g. `segd-3`.
    pub name: String,
    /// QUIC address, `host:port`.
    pub addr: String,
    /// Failure domain; replicas spread over zones where there are enough.
    pub zone: String,
    /// The run of the node's process that registered last.
    pub incarnation: Incarnation,
    pub state: NodeState,
}

/// A topic as metad sees it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TopicView {
    pub id: TopicId,
    pub name: String,
    pub config: TopicConfig,
    /// The ids of the ranges, by range index.
    pub ranges: Vec<RangeId>,
    /// `true` if the topic was deleted. A newer topic may have the same name.
    pub deleted: bool,
    /// The topic has more ranges than it was created with.
    pub has_grown: bool,
}

/// One upsert of the watch stream.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum MetaItem {
    Topic(TopicView),
    /// A receiver keeps the box, so a snapshot of a million views is never in its memory twice.
    Segment(Box<SegmentView>),
    Node(NodeView),
    /// Sent only in a full snapshot. metad has assigned every segment id below `next_segment`. Such
    /// a segment that the snapshot does not list is in no chain.
    Ids {
        next_segment: SegmentId,
    },
    /// Says which history this update and the next ones belong to. Sent in a full snapshot, and
    /// when a leader's term begins.
    History(HistoryPoint),
    /// All routers that serve Kafka clients, ordered by id. A full snapshot
    /// leaves an empty list out.
    Routers(Vec<crate::routers::RouterView>),
    /// A client has deleted the records of `range` below `floor`. Segments may still hold them, so
    /// routers must not serve them.
    Floor {
        range: RangeId,
        floor: Offset,
    },
    /// Only routers get it. A full snapshot lists the changes that build the whole policy.
    Policy(crate::policy::PolicyChange),
    /// The defaults for new topics. A full snapshot omits them if there are none. They need format
    /// level 5.
    TopicDefaults(crate::topic::TopicOptions),
}

impl From<SegmentView> for MetaItem {
    fn from(view: SegmentView) -> Self {
        MetaItem::Segment(Box::new(view))
    }
}

/// One message of the watch stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetaUpdate {
    /// The version of metad's state that the receiver has after applying `items`.
    pub version: u64,
    /// `true` if `items` is a full snapshot that replaces everything the receiver knows.
    pub reset: bool,
    pub items: Vec<MetaItem>,
}
