//! What operators see of the bucket.

use super::{KeptBackup, ObjectName};
use crate::identity::Lineage;
use serde::{Deserialize, Serialize};

/// The state of the cluster's bucket. Its size does not depend on the number of segments.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketHealth {
    /// The nodes that have listed their copies to the leader.
    pub nodes: Vec<BucketNode>,
    /// The cluster's lineage. Entries of `backups` may belong to earlier lineages.
    pub lineage: Lineage,
    /// Why the cluster only reads the bucket, with the remedy. `None` if it also writes.
    pub read_only: Option<String>,
    /// The backups of metad that the bucket keeps, oldest first.
    pub backups: Vec<KeptBackup>,
    /// The Unix time on the leader's clock.
    pub now_ms: u64,
    /// If all disks were lost now, a restore would have the records that topics with a bucket and
    /// their groups acknowledged before this Unix time. `None` if it may lack records of any age.
    pub complete_until_ms: Option<u64>,
    /// The topic whose uploads are furthest behind, or the log of a group.
    pub slowest_topic: Option<String>,
    /// Number of topics with `bucket = on`, without the groups' logs.
    pub topics_on: u64,
    /// Number of other topics. A restore brings them back empty.
    pub topics_off: u64,
    /// Sums all topics and the groups' logs.
    pub total: TopicBucket,
    /// What the latest listing has found.
    #[serde(default)]
    pub orphans: OrphanObjects,
    /// The latest verification that this leader was asked for.
    #[serde(default)]
    pub verification: Option<Verification>,
}

/// The objects that the old cluster has uploaded after the backup from which this one was restored.
/// No reader gets their records, and the objects may be their only copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OrphanObjects {
    pub count: u64,
    /// The one with the lowest segment id.
    pub first: Option<ObjectName>,
}

impl OrphanObjects {
    /// Adds the objects of a later part of the listing.
    pub fn add(&mut self, later: OrphanObjects) {
        self.count = self.count.saturating_add(later.count);
        self.first = self.first.or(later.first);
    }
}

/// How far the leader has compared the bucket with the metadata. An object that it finds missing or
/// corrupt counts in [`TopicBucket::bad`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verification {
    /// Whether the nodes also read every byte.
    pub reads: bool,
    /// A node has listed the bucket since the request.
    pub is_listed: bool,
    /// The objects that the nodes have read or are reading, and their size.
    pub read: BucketUse,
    /// The number of objects that the store keeps refusing to send.
    pub refused: u64,
    pub is_finished: bool,
}

impl BucketHealth {
    /// Returns the age of the oldest record that a restore may lack now; `None` if it has no bound.
    pub fn loss_ms(&self) -> Option<u64> {
        Some(self.now_ms.saturating_sub(self.complete_until_ms?))
    }
}

/// One node's access to the bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketNode {
    pub name: String,
    /// `None` if the node has no `bucket.url`.
    pub url: Option<String>,
    /// Why the node's jobs keep failing, if they do.
    pub failure: Option<String>,
}

/// Where the sealed segments of a topic are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicBucket {
    /// The segments that have an object.
    pub uploaded: BucketUse,
    /// The uploaded segments that have no holders, so readers depend on the bucket.
    pub offloaded: BucketUse,
    /// The uploaded segments whose object is missing or corrupt.
    pub bad: BucketUse,
    /// The segments that wait for their first upload.
    pub pending: BucketUse,
}

/// A number of sealed segments, and the size of their batches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketUse {
    pub segments: u64,
    pub bytes: u64,
}
