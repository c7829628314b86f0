//! The requests and answers of metad's admin service.
//!
//! metad builds the answers, the SDK returns them unchanged, and `seam --json` prints them.

mod group;
pub mod request;
mod status;

pub use group::{GroupNeeds, LogModel, MAX_SESSION_MS};
pub use status::{NodeStatus, SegmentStatus};

use crate::health::{CheckFor, CopyHealth, NodeCopies, SegmentCopies};
use crate::roll::RollRecord;
use crate::topic::{AlterTopic, NewTopic, TopicConfig};
use crate::{NodeId, Offset, SegmentId, TopicId, TraceContext};
use serde::{Deserialize, Serialize};

/// A request to metad's leader, as it goes on the wire. [`request`] has the types of the answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AdminRequest {
    /// Changes the cluster's state.
    Change(AdminChange),
    /// Lists or changes metad's members.
    Members(crate::members::MembersRequest),
    /// Raises the format level to the newest that any process knows. Refused unless all know it.
    /// The answer is the level, also if it was that high before.
    FinishUpgrade,
    /// Asks for all topics.
    ListTopics,
    /// Asks for the topic with this name.
    DescribeTopic(String),
    /// Like `DescribeTopic`, but lists no sealed segments, so its cost does not grow with them.
    DescribeHeads(String),
    /// Asks for all nodes.
    ListNodes,
    /// Asks for each node's orphans: segments on its disk that belong to no range's chain.
    ListOrphans,
    /// Asks for the state of all copies.
    Health,
    /// Asks which sealed records of a range of the topic `name` no live node can read.
    SealedLoss { name: String, range_index: u32 },
    /// Asks for the `last` newest rolls of each range of the topic `name`; 0 asks for all that
    /// metad keeps. The answer lists them range by range, oldest first.
    RollHistory { name: String, last: u32 },
    /// Asks whether all nodes of the zone with this name may be stopped at once.
    CheckZone(String),
    /// Asks for the routers that have registered to serve Kafka clients.
    ListRouters,
    /// Lists or changes ACLs, users, quotas and the ACL mode (`off`, `warn` or `enforce`).
    Access(crate::policy::AccessRequest),
    /// Creates a group's log, or raises its settings. A retry is safe.
    EnsureGroup(GroupNeeds),
    /// Asks for the cluster's time in Unix milliseconds. It needs no ACL.
    ClusterTime,
    /// Like `ListTopics`, but lists neither ranges nor segments, so it costs far less.
    SummarizeTopics,
    /// Asks for the newest segments and rolls of a few ranges. Its cost is bounded.
    DescribeRecent(crate::gauges::RangeSpan),
    /// A router says which services it can reach, and asks about other routers and about copies.
    CheckIn(crate::routers::CheckIn),
    /// Asks whether all nodes of the host with this name may be stopped at once.
    CheckHost(String),
    /// A node asks which objects in the bucket are garbage.
    FindGarbage(crate::bucket::GarbageQuestion),
    /// Asks for the cluster's defaults for new topics. It needs no ACL.
    TopicDefaults,
    /// Asks for the `count` rolls with the longest pauses since a time in Unix milliseconds, of all
    /// topics that the caller may describe. It needs format level 5.
    WorstRolls { since_unix_ms: u64, count: u32 },
}

/// An operator's request that changes the cluster's state. `name` is the name of a topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AdminChange {
    /// Creates the topic. Refused if the name is taken. The other fields are those of
    /// [`NewTopic`]; release 0.3 has no defaults, and ignores `options`.
    CreateTopic {
        name: String,
        config: TopicConfig,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        options: Option<Box<crate::topic::TopicOptions>>,
    },
    /// Changes the topic's settings. The answer shows the new ones.
    AlterTopic { name: String, patch: AlterTopic },
    /// Deletes the topic with all its records. With an `id` it spares a later topic of that name.
    DeleteTopic {
        name: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        id: Option<TopicId>,
    },
    /// Asks the head of one range, or of all ranges for `None`, to roll. The answer has the ids of
    /// these segments.
    RollTopic {
        name: String,
        range_index: Option<u32>,
    },
    /// Starts draining the node, or stops if `drain` is `false`.
    DrainNode { node: NodeId, drain: bool },
    /// Drains the node, moves all its copies away and then forgets it. metad answers as soon
    /// as the order is recorded. Ending the drain cancels the removal.
    RemoveNode { node: NodeId },
    /// Asks whether the node may be stopped or wiped. With `reserve`, a yes is recorded, and later
    /// checks count the node as absent.
    CheckNode {
        node: NodeId,
        purpose: CheckFor,
        reserve: bool,
    },
    /// Ends the node's reservation, which `CheckNode` with `reserve` has recorded, if it has one.
    EndReservation { node: NodeId },
    /// Gives up the records of the head `segment` that no reachable replica holds. Refused unless
    /// the range is stuck, which means that its head cannot be recovered.
    AcceptLoss {
        name: String,
        range_index: u32,
        segment: SegmentId,
    },
    /// Gives up the sealed records that no live node can read. Refused unless they are those that
    /// [`AdminRequest::SealedLoss`] listed.
    AcceptSealedLoss {
        name: String,
        range_index: u32,
        consent: crate::loss::LossConsent,
    },
    /// Clears [`ClusterHealth::losses`](crate::health::ClusterHealth::losses), and deletes nothing.
    AcknowledgeLosses,
    /// Gives a router its broker id, or updates its addresses. Only that router may ask for it.
    RegisterRouter(crate::routers::RouterRegistration),
    /// Forgets the router with this name, if it is registered.
    RemoveRouter(String),
    /// Adds ranges until the topic has `total`. Refused if it has more.
    AddRanges { name: String, total: u32 },
    /// Deletes the records below each offset in the range with that index. Refused unless the topic
    /// has this `id`. metad knows no high watermarks, so the caller must check the offsets.
    #[serde(rename = "RaiseStarts")]
    DeleteRecords {
        name: String,
        id: TopicId,
        starts: Vec<(u32, Offset)>,
    },
    /// Like `AlterTopic`, by Kafka's keys, which the topic stores.
    AlterKafkaSettings {
        name: String,
        edits: crate::topic::kafka::KafkaEdits,
    },
    /// Asks for compactions of each range up to its current end. metad answers as soon as the
    /// request is recorded.
    CompactTopic { name: String },
    /// Lets a cluster that was bootstrapped again write to its bucket. Without `force` it is
    /// refused if the old cluster has written a backup since, or if the bucket lacks the cluster's
    /// backups, and must be repeated until the old cluster's next backup is overdue.
    AdoptBucket { force: bool },
    /// Changes the defaults for new topics. It needs format level 5.
    AlterTopicDefaults(crate::topic::AlterDefaults),
    /// Starts to compare the bucket with the metadata, and with `read` to read all its objects.
    /// metad answers at once, and its health shows the progress. It needs format level 5.
    VerifyBucket { read: bool },
    /// Lets the garbage collector delete the objects that belong to no range's chain. It needs
    /// format level 5.
    DeleteOrphanObjects,
}

impl AdminChange {
    /// Returns the request that creates the topic `name`.
    pub fn create_topic(name: impl Into<String>, topic: impl Into<NewTopic>) -> Self {
        let NewTopic { config, options } = topic.into();
        AdminChange::CreateTopic {
            name: name.into(),
            config,
            options: options.map(Box::new),
        }
    }

    /// Returns the name and the settings of the topic that this request creates, if it does.
    pub fn new_topic(&self) -> Option<(&str, NewTopic)> {
        let AdminChange::CreateTopic {
            name,
            config,
            options,
        } = self
        else {
            return None;
        };
        let config = config.clone();
        let options = options.as_deref().copied();
        Some((name, NewTopic { config, options }))
    }
}

impl From<AdminChange> for AdminRequest {
    fn from(change: AdminChange) -> Self {
        AdminRequest::Change(change)
    }
}

/// The segments on one node that are in no chain, but may hold acknowledged records. Nobody serves
/// or deletes them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeOrphans {
    pub node: String,
    /// How many the node has. `None` if it has not listed its copies to this leader.
    pub count: Option<u64>,
    /// The lowest of their ids, at most 10,000. The files are `segments/ID.log`.
    pub segments: Vec<u64>,
}

/// A roll and its trace. The trace is `None` if there was none or the old segment is deleted.
pub type TracedRoll = (RollRecord, Option<TraceContext>);

/// A roll or recovery with the range whose head it has moved.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangeRoll {
    pub topic: String,
    /// The index of the range in its topic, from 0.
    pub range: u32,
    pub roll: RollRecord,
    /// `None` if the roll had no trace, or the old segment is deleted.
    pub trace: Option<TraceContext>,
}

impl RangeRoll {
    /// The most rolls of one answer.
    pub const MAX_LISTED: u32 = 1000;
}

/// The size of a topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicSummary {
    pub name: String,
    pub ranges: u32,
    pub replicas: u8,
    /// Number of retained sealed segments.
    pub sealed: u64,
    /// Total size of one copy of these segments.
    pub sealed_bytes: u64,
}

/// The newest part of some ranges' chains.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecentSegments {
    /// Lists only these ranges, and its `copies` do not describe the whole topic.
    pub topic: TopicInfo,
    /// Up to [`Self::ROLLS`] of each range, range by range, oldest first.
    pub rolls: Vec<TracedRoll>,
}

impl RecentSegments {
    /// The most rolls, and sealed segments, of one range.
    pub const ROLLS: usize = 24;
}

/// A topic with its ranges and their segments.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicInfo {
    pub id: u64,
    pub name: String,
    pub config: TopicConfig,
    pub ranges: Vec<RangeInfo>,
    pub copies: CopyHealth,
    /// `None` if the topic has `bucket = off` and no objects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bucket: Option<crate::bucket::TopicBucket>,
}

impl TopicInfo {
    /// Iterates over the segments of all ranges, candidates included.
    pub fn segments(&self) -> impl Iterator<Item = &SegmentInfo> {
        self.ranges.iter().flat_map(|range| &range.segments)
    }
}

/// One range of a topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangeInfo {
    /// Identifies the range in the whole cluster.
    pub id: u64,
    /// The position of the range in its topic, from 0.
    pub index: u32,
    /// The log start: the first offset that neither retention nor a client has deleted.
    pub start: Offset,
    /// Total size of the retained sealed segments.
    pub sealed_bytes: u64,
    /// Set if writes have stopped because too many replicas of the head are lost to recover it. The
    /// text names the replicas and the remedy.
    pub stuck: Option<String>,
    /// Set to the cause and the remedy if writes wait for another reason, such as silent nodes or
    /// no place for a successor. This may pass by itself.
    pub unserved: Option<String>,
    /// The chain in offset order, followed by the candidates.
    pub segments: Vec<SegmentInfo>,
    /// `segments` lacks the oldest of the chain, because of metad's `limits.listed_segments`.
    pub truncated: bool,
    /// `None` unless the topic is compacted, or a compaction is due to erase deleted records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compaction: Option<crate::compaction::CompactionInfo>,
    /// Says in a sentence how far the merge of small segments is, if one runs or waits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub merge: Option<String>,
}

impl RangeInfo {
    /// Iterates over the sealed segments and the open one, in offset order.
    pub fn chain(&self) -> impl Iterator<Item = &SegmentInfo> {
        let segments = self.segments.iter();
        segments
            .filter(|segment| matches!(segment.state, SegmentStatus::Open | SegmentStatus::Sealed))
    }

    /// Returns the open segment, or `None` while the range's first segment is being prepared.
    pub fn head(&self) -> Option<&SegmentInfo> {
        self.segments
            .iter()
            .find(|segment| segment.state == SegmentStatus::Open)
    }
}

/// One segment of a range.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SegmentInfo {
    pub id: u64,
    pub state: SegmentStatus,
    /// The first offset; `None` for a candidate.
    pub start: Option<Offset>,
    /// The offset after the last record; `None` until the segment is sealed.
    pub end: Option<Offset>,
    /// The id of the next segment in the chain; `None` until this one is sealed.
    pub next: Option<u64>,
    /// The id of the segment that this one was prepared to follow; `None` for a range's first, and
    /// for one that a compaction or a merge has made.
    pub prior: Option<u64>,
    /// The ids of the nodes that the segment was written to. The first one is the primary.
    pub replicas: Vec<u32>,
    /// The nodes that should have the segment now, and what they have.
    pub copies: SegmentCopies,
    /// Number of replicas that must hold a record before it is acknowledged.
    pub ack_quorum: u32,
    /// Counts the candidates that metad prepared for `prior`, from 1.
    pub attempt: u32,
    /// The latest recovery, if there was one. It is still running if the segment is open.
    pub recovery: Option<RecoveryInfo>,
    /// Size of the segment's batches; 0 until it is sealed.
    pub bytes: u64,
    /// When the segment was sealed, in Unix milliseconds on the metad leader's clock; 0 before.
    pub sealed_at_ms: u64,
    /// The segment's object in the bucket. The segment is offloaded if it also has no holders.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub object: Option<crate::bucket::Object>,
    /// A merge has made the segment from smaller ones.
    #[serde(default, skip_serializing_if = "crate::codec::is_default")]
    pub is_merged: bool,
}

/// A recovery of a segment whose primary failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryInfo {
    /// The epoch with which the agent fences the replicas.
    pub epoch: u64,
    /// The id of the node that runs the recovery.
    pub agent: u32,
    /// The id of the successor, unless the agent finds a seal entry that names another.
    pub candidate: u64,
    /// Whether an operator gave up the records that no reachable replica holds.
    pub loss_accepted: bool,
}

/// The recovery that metad started because an operator accepted a loss.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcceptedLoss {
    /// The epoch of the recovery.
    pub epoch: u64,
    /// The id of the new segment, which starts with a gap entry.
    pub candidate: u64,
}

/// A segd node as metad's leader sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeInfo {
    pub id: u32,
    /// The name in the node's certificate, such as `segd-3`.
    pub name: String,
    /// The QUIC address, as `host:port`.
    pub addr: String,
    /// The failure domain, such as a rack.
    pub zone: String,
    /// The machine on which the node runs. `None` if the node has not named it to this leader.
    #[serde(default)]
    pub host: Option<String>,
    pub state: NodeStatus,
    /// Rises with each start of the node's process.
    pub incarnation: u64,
    /// Free space on the data disk; 0 if this leader has had no heartbeat from the node.
    pub free_bytes: u64,
    pub space: crate::space::DiskSpace,
    /// Up to three topics with the most bytes on the node. Empty unless `space` needs attention.
    pub largest_topics: Vec<crate::space::TopicBytes>,
    /// The recent write rate of the node's primaries, from its heartbeats.
    pub write_bytes_per_s: u64,
    /// `None` while the node reports no load: it is away, or the format level is below 4.
    #[serde(default)]
    pub load: Option<crate::load::LoadInfo>,
    /// Number of unsealed segments whose primary is on this node.
    pub primaries: u32,
    /// Number of unsealed segments with a replica on this node.
    pub replicas: u32,
    /// Time since the last heartbeat; 0 if this leader has had none.
    pub heartbeat_age_ms: u64,
    /// The disk is broken. The node takes no writes until it is repaired and restarted.
    pub disk_failed: bool,
    /// An operator has ordered the node's removal. Also set while the node is dead.
    pub leaving: bool,
    /// The stop or wipe for which an operator has reserved the node with `CheckNode`, if any.
    pub reserved: Option<CheckFor>,
    /// The node runs, but cannot register, because it knows another cluster or history than metad.
    #[serde(default)]
    pub refused: bool,
    pub copies: NodeCopies,
}
