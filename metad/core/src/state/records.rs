//! The stored form of nodes, topics, ranges and segments. The names of the fields are part of the
//! snapshot format.

use super::bucket::StoredObject;
use super::disks::DiskRecord;
use super::recent_rolls::RecentRolls;
use seamlog_wire::codec::is_default;
use seamlog_wire::copies::Digest;
use seamlog_wire::meta::{BeginRight, NodeState, NodeView, Recovery, RollReason, SegmentState};
use seamlog_wire::report::GateStats;
use seamlog_wire::roll::OpeningStats;
use seamlog_wire::topic::TopicConfig;
use seamlog_wire::{
    Epoch, Incarnation, NodeId, Offset, Quorum, RangeId, SegmentId, TopicId, TraceContext,
};
use serde::{Deserialize, Serialize};
use std::ops::Range;

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct NodeRecord {
    /// What watchers see of the node.
    pub view: NodeView,
    /// An operator has ordered a drain. Unlike `view.state`, this stays set while the node is dead.
    pub draining: bool,
    /// The node's latest disks, in the order of their last registration.
    pub disks: Vec<DiskRecord>,
    /// Number of planned, ready or open segments whose primary is this node.
    pub primaries: u32,
    /// Number of planned, ready or open segments with a replica on this node, in any role.
    pub replicas: u32,
}

impl NodeRecord {
    /// Returns the state that the node has while it is not dead.
    pub fn alive_state(&self) -> NodeState {
        if self.draining {
            NodeState::Draining
        } else {
            NodeState::Live
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct TopicRecord {
    pub name: String,
    /// Every version of the settings, oldest first. Each segment refers to the version that it was
    /// prepared with.
    pub configs: Vec<TopicConfig>,
    /// The topic's ranges, in index order.
    pub ranges: Vec<RangeId>,
    /// A deleted topic keeps its record, so that its id is never reused.
    pub deleted: bool,
    /// The principal whose quota the topic counts against.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
}

impl TopicRecord {
    /// Returns the current settings.
    pub fn config(&self) -> &TopicConfig {
        self.configs.last().expect("a topic always has settings")
    }

    /// Adds a version of the settings.
    pub fn set_config(&mut self, config: TopicConfig) {
        self.forget_kafka_keys();
        self.configs.push(config);
    }

    /// Drops from the current settings what Kafka's clients have set under Kafka's names. The
    /// record stays forever, so only a live topic's current settings keep that.
    pub fn forget_kafka_keys(&mut self) {
        if let Some(current) = self.configs.last_mut() {
            current.kafka = Default::default();
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct RangeRecord {
    pub topic: TopicId,
    /// The range's position in its topic, from 0.
    pub index: u32,
    /// The oldest segment that is not trimmed. `None` until the first segment opens. After the
    /// topic is deleted, it may name a removed segment.
    pub first: Option<SegmentId>,
    /// The start of `first`. It never decreases.
    pub start: Offset,
    /// A client has deleted the records below this offset, which may lie inside a segment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub floor: Option<Offset>,
    /// Total size of the sealed segments in the chain.
    pub sealed_bytes: u64,
    /// The newest segment that [`SegmentRecord::provides_producer_table`]. Retention never trims
    /// it, because a new primary may need that table. `None` if there is none, or the topic is
    /// deleted.
    pub last_filled: Option<SegmentId>,
    /// The newest segment with an object in the bucket. All older segments of the chain have one
    /// too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_uploaded: Option<SegmentId>,
    /// The open segment. `None` until the first segment opens, and after the topic is deleted.
    pub head: Option<SegmentId>,
    /// Number of candidates ever prepared for the range's first segment.
    pub root_attempts: u32,
    /// Candidates for the first segment that are not chosen and not yet fully deleted, oldest
    /// first.
    pub roots: Vec<SegmentId>,
    /// The most recent rolls, oldest first.
    pub history: RecentRolls,
}

impl RangeRecord {
    /// Returns the first offset that clients can read.
    pub fn log_start(&self) -> Offset {
        self.start.max(self.floor.unwrap_or_default())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct SegmentRecord {
    pub topic: TopicId,
    pub range: RangeId,
    /// The segment that this one follows, or is prepared to follow. `None` for a range's first
    /// segment and for a compaction's output. Compaction may have replaced it since.
    pub prior: Option<SegmentId>,
    /// The segment's number among the candidates of `prior`, or among those for the range's first
    /// segment, from 1.
    pub attempt: u32,
    /// The primary first, then the followers.
    pub replicas: Vec<NodeId>,
    /// The holders of a sealed segment, if they differ from `replicas`.
    pub moved_to: Option<Box<[NodeId]>>,
    /// Counts the changes of the holders.
    pub holders_version: u32,
    /// The digest of a good copy. `None` until enough holders of the sealed segment agree on it.
    pub digest: Option<Digest>,
    /// The offsets of the sealed segment whose loss an operator accepted, in order.
    pub holes: Vec<Range<Offset>>,
    /// The segment's object in the bucket. Only a segment with one may have no holders.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub object: Option<Box<StoredObject>>,
    /// The number of replicas that must hold a record before it is acknowledged.
    pub ack_quorum: u8,
    /// The one party that may begin the segment, that is, set its start offset: the primary or the
    /// recovery agent of the segment before it.
    pub begin_right: BeginRight,
    /// The index in [`TopicRecord::configs`] of the settings that the segment was prepared with.
    pub config_index: u32,
    pub state: SegmentState,
    /// The segment is or was in the chain, or is an output. Only retention, compaction or the
    /// deletion of its topic may delete it.
    pub chosen: bool,
    /// A compaction or a merge has made the segment. It was never a candidate.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_output: bool,
    /// The segment is the output of a merge, so it has all entries of its inputs.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_merged: bool,
    /// The merged segment that has taken the place of the successor. `state` goes on naming that
    /// successor, as the segment's files do (invariant H4).
    #[serde(default, skip_serializing_if = "is_default")]
    pub merged_next: Option<SegmentId>,
    /// The segment is a compaction's output that is not in the chain yet, or a replaced input.
    #[serde(default, skip_serializing_if = "is_default")]
    pub off_chain: bool,
    /// Total size of the segment's batches. 0 until it is sealed.
    pub bytes: u64,
    /// Unix time on the leader that recorded the seal. 0 until the segment is sealed.
    pub sealed_at_ms: u64,
    /// The cluster's uptime at the seal: the total time for which metad had had a leader. Retention
    /// counts in it, so that a wrong clock deletes nothing early. 0 until the segment is sealed.
    pub sealed_uptime_ms: u64,
    /// The incarnation (process run) of the primary that opened the segment; no other may write it.
    /// `None` until the segment is ready.
    pub primary_incarnation: Option<Incarnation>,
    /// The latest recovery of this segment, running or finished.
    pub recovery: Option<Box<Recovery>>,
    /// metad has asked the old primary to give up this candidate. Cleared if the candidate becomes
    /// the head after all.
    pub release_asked: bool,
    /// Number of times that metad has asked the primary to roll.
    pub roll_requested: u32,
    /// The reason for the latest such request.
    pub roll_reason: Option<RollReason>,
    /// The trace of the roll or recovery that ends this segment.
    pub trace: Option<TraceContext>,
    /// Number of candidates ever prepared to follow this segment. Those of recovery agents count
    /// too.
    pub attempts: u32,
    /// Candidates to follow this segment that are not chosen and not yet fully deleted, oldest
    /// first.
    pub candidates: Vec<SegmentId>,
    /// While the segment is reclaiming or trimmed: the holders that have not confirmed its
    /// deletion. Nodes that were marked dead are left out.
    pub unconfirmed: Vec<NodeId>,
    /// How long the segment took to open. `CommitRoll` copies this into the roll's record.
    pub opening: OpeningStats,
    /// How long commits waited at the gate: the rule that a new segment commits nothing until the
    /// old segment's end is decided. Set only if the report arrived while the history had no record
    /// of the roll into this segment.
    pub gate: GateStats,
}

impl SegmentRecord {
    /// Returns whether the segment is sealed, not trimmed and not empty.
    pub fn has_sealed_records(&self) -> bool {
        matches!(self.state, SegmentState::Sealed { start, end, .. } if end > start)
    }

    /// Returns whether a successor can rely on this sealed segment for the producer table: it has
    /// records, or its primary sealed it for that purpose. A recovered one may never have begun.
    pub fn provides_producer_table(&self) -> bool {
        self.has_sealed_records()
            || (self.roll_reason == Some(RollReason::Retention) && self.recovery.is_none())
    }

    /// Returns the nodes that should have the segment's records.
    pub fn holders(&self) -> &[NodeId] {
        self.moved_to.as_deref().unwrap_or(&self.replicas)
    }

    /// Returns whether the segment is sealed, and neither trimmed nor off the chain.
    pub fn is_sealed(&self) -> bool {
        matches!(self.state, SegmentState::Sealed { .. }) && !self.off_chain
    }

    pub fn primary(&self) -> NodeId {
        self.replicas[0]
    }

    pub fn quorum(&self) -> Quorum {
        Quorum {
            replicas: self.replicas.len(),
            ack: self.ack_quorum.into(),
        }
    }

    /// Returns the epoch of the latest recovery, or the primary's epoch if there was none.
    pub fn epoch(&self) -> Epoch {
        self.recovery.as_ref().map_or(Epoch::PRIMARY, |r| r.epoch)
    }

    /// Returns whether the segment's recovery may end it without a recovery quorum, and so lose its
    /// last records. Records that were given up after the seal are in `holes` instead.
    pub fn last_records_given_up(&self) -> bool {
        self.recovery.as_ref().is_some_and(|r| r.loss_accepted)
    }

    /// Returns whether the segment is a candidate in state `Ready`.
    pub fn is_ready(&self) -> bool {
        matches!(self.state, SegmentState::Ready { .. })
    }

    /// Returns the start offset if the segment is its range's head.
    pub fn open_start(&self) -> Option<Offset> {
        self.state.start().filter(|_| self.state.is_unsealed())
    }

    /// Returns the next segment if this one is sealed, and neither trimmed nor off the chain.
    pub fn next_in_chain(&self) -> Option<SegmentId> {
        let next = self.merged_next.unwrap_or(self.state.decision()?.next);
        self.is_sealed().then_some(next)
    }

    /// Returns whether the segment is the output of a compaction that is no merge. Such segments
    /// are the front of their chain.
    pub fn is_compacted(&self) -> bool {
        self.is_output && !self.is_merged
    }
}
