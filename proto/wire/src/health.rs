//! What metad's leader tells operators about copies: which are lacking, why, and for how long.
//!
//! A holder is a node that should have a copy. It repairs a lacking copy by reading from other
//! nodes. A copy is closed once it is complete and synced, and its digest is a hash of its batches.
//! A range is stuck if its newest segment, the head, cannot be recovered.

use crate::admin::NodeInfo;
use serde::{Deserialize, Serialize};

/// The state of all copies in the cluster. Its size does not depend on the number of segments.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterHealth {
    pub copies: CopyHealth,
    pub nodes: Vec<NodeInfo>,
    /// The names of the nodes that are not dead and have not listed their copies to this leader.
    pub unknown_nodes: Vec<String>,
    /// Only the ranges that are stuck or have an under-replicated segment.
    pub ranges: Vec<RangeHealth>,
    /// Number of ranges of all topics.
    pub range_count: u64,
    /// The names of the topics that ask for a single copy.
    pub unprotected: Vec<String>,
    /// Sentences about records that nodes keep although no topic has them any more. They stay until
    /// an operator acknowledges them.
    pub losses: Vec<String>,
    /// What the cluster waits for.
    #[serde(default)]
    pub waits: Vec<Wait>,
    /// The topics that the loss of one zone can stop. Empty unless the cluster has several zones.
    #[serde(default)]
    pub zone_dependent: Vec<String>,
    /// The names of the nodes whose removal is complete, and that have not joined again.
    #[serde(default)]
    pub removed_nodes: Vec<String>,
    /// What routers do not reach although it runs, sorted.
    #[serde(default)]
    pub router_cuts: Vec<crate::routers::RouterCut>,
    /// The nodes whose TCP port a router does not reach, sorted.
    #[serde(default)]
    pub bulk_cuts: Vec<crate::routers::RouterCut>,
    /// The loads of the running routers, by name.
    #[serde(default)]
    pub routers: Vec<crate::routers::RouterLoad>,
    /// `None` if no node has a bucket, and the cluster has never used one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bucket: Option<crate::bucket::BucketHealth>,
}

/// One reason why writes or repairs do not go on.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Wait {
    /// False if the wait lasts until an operator acts.
    pub ends_by_itself: bool,
    /// A sentence that names the cause and the remedy.
    pub why: String,
    /// The code that `seam status` shows, such as `too-few-nodes`.
    #[serde(default)]
    pub code: String,
    /// The end of `why` that says what to do. Empty if there is nothing to do.
    #[serde(default)]
    pub remedy: String,
    /// The names of the nodes that the cluster waits for, if it waits for certain ones.
    #[serde(default)]
    pub nodes: Vec<String>,
}

/// A range that is stuck or has an under-replicated segment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangeHealth {
    pub topic: String,
    /// The index of the range in its topic.
    pub range: u32,
    /// Why the head cannot be recovered, if that is the case.
    pub stuck: Option<String>,
    /// Number of under-replicated segments, sealed or open.
    pub under_replicated: u64,
    /// Number of sealed segments with records that no live node can read.
    pub unreadable: u64,
    /// The names of the nodes whose copies are lacking.
    pub missing: Vec<String>,
}

/// Whether the segments have their copies, and if not, whether that mends itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HealthState {
    /// Every segment has all the copies that its topic asks for, and none is crowded into too few
    /// zones or hosts.
    Healthy,
    /// Copies are lacking, and the cluster will make them even if no absent node returns.
    Healing,
    /// A range is stuck, or a segment is unreadable, disputed, blocked or failing, or a [`Wait`]
    /// does not end by itself.
    NeedsOperator,
    /// The leader is waiting for inventories or still counting. The counts may be out of date.
    #[default]
    Unknown,
}

/// The state of the copies of one topic or of the cluster. The counts are numbers of segments.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyHealth {
    pub state: HealthState,
    /// All sealed segments that retention has not deleted.
    pub sealed: u64,
    /// Sealed segments with too few good copies: `missing + corrupt + away + disputed`.
    pub under_replicated: u64,
    /// A live holder lacks its copy, or the segment has too few holders.
    pub missing: u64,
    /// A holder cannot read its copy, or the copy has the wrong digest.
    #[serde(rename = "damaged")]
    pub corrupt: u64,
    /// A holder is dead or silent, or its disk failed.
    pub away: u64,
    /// The copies differ, and no digest has more votes than all others.
    pub disputed: u64,
    /// Under-replicated segments with records that no live node can read.
    pub unreadable: u64,
    /// Segments that need another holder while no node can become one. The remedy is a new node.
    pub blocked: u64,
    /// Under-replicated or crowded segments whose repair keeps failing. The node's log says why.
    pub failing: u64,
    /// Segments that have all their copies and are not crowded, while one moves to another node.
    pub moving: u64,
    /// Open segments that lack a replica. A roll replaces them.
    pub open_under_replicated: u64,
    /// Sealed and open segments in too few zones: two copies share a zone, although another zone
    /// has none and has a node in service. The same holds for hosts. The leader moves a copy there.
    #[serde(default)]
    pub crowded: u64,
    /// Crowded segments for which the other zones and hosts lack room. An operator must make room.
    #[serde(default)]
    pub crowded_without_room: u64,
    /// The size of all copies that are still to be made, for repairs and moves.
    pub bytes_left: u64,
    /// How long copying `bytes_left` takes, without any wait for an absent node. `None` if nothing
    /// is left, or if a part cannot be copied before an operator acts.
    pub seconds_left: Option<u64>,
}

/// The copies of one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeCopies {
    /// Number of sealed segments that name the node as a holder. A removal brings it to 0.
    pub held: u64,
    /// Total size of these segments.
    pub held_bytes: u64,
    /// Number of copies that the node has yet to repair.
    #[serde(rename = "to_fill")]
    pub to_repair: u64,
    /// Total size of these copies.
    pub bytes_left: u64,
    /// Number of unsealed segments whose replica the node lacks.
    pub open_lacking: u64,
    /// The node's ceiling for repairs, or without one the recent peak of its background work; 0 if
    /// unknown.
    pub repair_bytes_per_s: u64,
    /// How long the repairs take. `None` if nothing is left, the rate is unknown, or a repair
    /// cannot succeed.
    pub seconds_left: Option<u64>,
}

/// What the leader knows of one holder's copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CopyCondition {
    /// The node reported a closed copy with the right digest, or a replica of an unsealed segment.
    Confirmed,
    /// The segment was created or sealed moments ago, and the node's report is not due yet.
    CatchingUp,
    /// The node is live and has no complete copy.
    Missing,
    /// The node cannot read its copy, or the copy has the wrong digest.
    #[serde(rename = "damaged")]
    Corrupt,
    /// The copy differs from another, and the leader cannot tell which is right.
    Disputed,
    /// The node is dead or silent, or its disk failed.
    Away,
    /// The node has not listed its copies to this leader yet.
    Unknown,
    /// The segment is open, and the replica has lacked committed records for seconds.
    Lagging,
}

impl CopyCondition {
    /// Returns whether the copy counts toward the topic's replica count.
    pub fn is_good(self) -> bool {
        matches!(self, Self::Confirmed | Self::CatchingUp)
    }
}

/// The copies of one segment. Empty for a segment that is being deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SegmentCopies {
    pub holders: Vec<HolderInfo>,
    /// Fewer copies are good than the topic asks for.
    pub under_replicated: bool,
    /// The segment is sealed, and has records that no live node can read.
    pub unreadable: bool,
}

/// A node that should have a copy of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HolderInfo {
    pub node: u32,
    pub condition: CopyCondition,
}

/// What an operator wants to do to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CheckFor {
    /// Stop it, and start it again with its data.
    Stop,
    /// Stop it and destroy its data. Before a yes, the other holders read their copies of the
    /// node's segments. The answer is `Unknown` meanwhile; ask at least every five seconds.
    Wipe,
    /// Like `Wipe`, but nobody reads anything, so corruption that no node has noticed yet is
    /// missed.
    QuickWipe,
}

/// Whether a node may be stopped or wiped now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CheckAnswer {
    Yes,
    No,
    /// The leader does not know all copies yet. Ask again in a moment.
    Unknown,
}

/// The result of checking a node, a host or a zone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeCheck {
    pub answer: CheckAnswer,
    /// A few sentences that say why the answer is not yes, and name the remedy.
    pub reasons: Vec<String>,
    /// The topics that ask for a single copy and have data on the node.
    pub unprotected: Vec<String>,
    /// The longest time for which later checks count the node as absent. `None` if this check made
    /// no such reservation.
    pub reserved_ms: Option<u64>,
    /// The answer is `Unknown` only because the other holders are still reading their copies.
    pub verifying: bool,
}
