//! What a node and metad's leader tell each other about copies of sealed segments.
//!
//! Each heartbeat carries an [`Inventory`], and its answer carries [`CopyOrder`]s. A node says only
//! what it has. The leader knows what the node should have, and closes the difference.
//!
//! A closed copy is the complete, synced file of a sealed segment, with a footer. A batch is sound
//! if its checksum is right. A hole is a range of offsets that no node can read, and a gap entry is
//! a batch without records that stands for one.

use crate::batch::BatchHeader;
use crate::mix::SplitMix64;
use crate::{Incarnation, NodeId, Offset, SegmentId};
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// The most copies that one [`Inventory`] lists.
pub const MAX_INVENTORY_COPIES: usize = 16_384;
/// The most holes that one copy may have.
pub const MAX_HOLES: usize = 4096;

/// A hash over the offset, length and checksum of each batch of a sealed segment, in order.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Digest(pub u64);

impl Digest {
    /// The digest of a segment without batches.
    pub const EMPTY: Digest = Digest(0);

    /// Returns the digest after one more batch. It does not depend on who wrote the batch, or in
    /// which epoch.
    #[must_use]
    pub fn with(self, batch: &BatchHeader) -> Digest {
        let mix = |hash: u64, word: u64| SplitMix64(hash ^ word).next_u64();
        let content = u64::from(batch.length) << 32 | u64::from(batch.crc);
        Digest(mix(mix(self.0, batch.base_offset.0), content))
    }
}

/// What one node has of one segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum CopyState {
    /// The node has a usable replica, which is not closed yet and may be incomplete.
    Open,
    /// The node has synced every batch up to the end that metad committed.
    Closed(Digest),
    /// The node cannot read or cannot trust a part of its data. Only repairs read the rest.
    #[serde(rename = "Damaged")]
    Corrupt,
    /// The node no longer has anything of the segment.
    Absent,
}

/// The part of a heartbeat that describes the node's copies.
///
/// The first heartbeats of a session list all copies, page by page, without a pause between them.
/// Later ones list only changes. The leader discards what an earlier session told it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inventory {
    /// The copies that changed, and then the next page, if any is left.
    pub copies: Vec<(SegmentId, CopyState)>,
    /// The session has now listed every copy of the node at least once.
    pub complete: bool,
    /// All segments whose [`Repair`] is queued or running, or has a failure that did not fit into
    /// `failed`.
    #[serde(rename = "filling")]
    pub repairing: Vec<SegmentId>,
    /// Repairs that this session ordered and that failed. The node lists each failure once.
    pub failed: Vec<FailedRepair>,
    /// The node has not finished a [`CopyOrder::Verify`], or has not listed all that it found.
    pub verifying: bool,
    /// The followers of this node's heads that have lacked committed records for seconds.
    pub lagging: Vec<(SegmentId, NodeId)>,
    /// The processes of other nodes that do not answer this node's packets.
    pub silent_peers: Vec<(NodeId, Incarnation)>,
    /// The node's rate limit for repairs, or without one the recent peak rate of its background
    /// work.
    pub repair_bytes_per_s: u64,
    /// The size of the node's data disk; 0 if unknown.
    pub disk_bytes: u64,
    /// The node's load. About one heartbeat in a second has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub load: Option<crate::load::LoadReport>,
    /// Each heartbeat has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "builder")]
    pub compactor: Option<crate::compaction::CompactorReport>,
    /// Each heartbeat of a node with a bucket has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bucket: Option<crate::bucket::BucketReport>,
}

/// A [`Repair`] that ended without a closed copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedRepair {
    pub segment: SegmentId,
    /// The offsets that neither the node nor any source can read, in order. Empty if the repair
    /// failed for another reason, such as a silent source or a full disk.
    pub holes: Vec<Range<Offset>>,
    /// The digest of a copy with a gap entry for each of `holes`; `None` without holes.
    pub patched: Option<Digest>,
}

/// What the leader asks a node to do with its copies. A node refuses to delete a segment whose view
/// it has reported as disputed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CopyOrder {
    #[serde(rename = "Fill")]
    Repair(Repair),
    /// Delete a copy that enough other nodes hold. The node obeys only if the order is fresh, and
    /// its view of the segment has the same `holders_version` and does not name it as a holder.
    DeleteSpare {
        segment: SegmentId,
        holders_version: u32,
    },
    /// Delete a segment that this cluster created and has since trimmed or reclaimed. The node
    /// refuses while its view still retains the segment.
    DeleteDiscarded { segment: SegmentId },
    /// Read these copies and replicas in full, and list those that are corrupt.
    Verify(Vec<SegmentId>),
    /// Build the outputs of a compaction.
    #[serde(rename = "Build")]
    Compact(crate::compaction::CompactionOrder),
    /// Do some work in the bucket.
    Bucket(crate::bucket::BucketJob),
}

/// An order to build a closed copy from the node's own sound batches and those of other nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repair {
    pub segment: SegmentId,
    /// The live nodes that have any data of the segment, those with a confirmed copy first.
    /// [`OBJECT_SOURCE`](crate::bucket::OBJECT_SOURCE) comes last if the segment has an object.
    pub sources: Vec<NodeId>,
    /// The digest that the copy must have; `None` until metad has committed one.
    pub digest: Option<Digest>,
    /// The offsets whose loss an operator accepted. The copy gets a gap entry for each range.
    pub holes: Vec<Range<Offset>>,
}

impl Repair {
    /// Returns whether the bucket is the only source.
    pub fn is_download(&self) -> bool {
        self.sources == [crate::bucket::OBJECT_SOURCE]
    }
}
