//! The types that metad, nodes and tools share about the bucket: the object store that keeps sealed
//! segments and backups of metad (ADR 103).
//!
//! An **object** is a node's complete file of a sealed segment, byte for byte. A segment is
//! **offloaded** when it has an object and no holders. Only nodes talk to the bucket, on the
//! leader's orders.

mod health;
mod jobs;
mod names;

pub use health::{BucketHealth, BucketNode, BucketUse, OrphanObjects, TopicBucket, Verification};
pub use jobs::{BackupListing, BucketJob, BucketReport, BucketTask, JobResult, MAX_SUSPECTS};
pub use names::{DatedName, Folder, ObjectName};

use crate::identity::HistoryPoint;
use crate::{NodeId, SegmentId};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// Stands for the segment's object among the sources of a repair. No node has this id.
pub const OBJECT_SOURCE: NodeId = NodeId(0);

/// The object of a sealed segment. A second node has read it back (invariant B1).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Object {
    /// The segment's `holders_version` when the leader ordered the upload. metad commits the object
    /// only at this version, and then raises it.
    pub version: u32,
    /// A random number of the uploader, so that no name is written twice.
    pub tag: u64,
    pub bytes: u64,
    /// The byte position of the footer.
    pub footer_at: u64,
    /// The largest timestamp of the records, in Unix milliseconds; `i64::MIN` if there are none.
    pub largest_ms: i64,
    /// Two nodes have found the object missing or corrupt, or an accepted loss has changed the
    /// segment. The segment then needs holders again.
    #[serde(default, skip_serializing_if = "crate::codec::is_default")]
    pub is_bad: bool,
}

/// A backup of metad that a second node has read back, and that the bucket keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct KeptBackup {
    pub name: DatedName,
    /// When the leader recorded the backup, counted in the time for which the cluster has had a
    /// leader.
    pub uptime_ms: u64,
    /// A restore from it has all records that topics with a bucket acknowledged before this Unix
    /// time. It is 0 if some of these topics may lack records of any age.
    pub complete_until_ms: u64,
}

/// The file that `segd --fetch-backup` writes and `metad --from-file` reads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FetchedBackup {
    pub name: DatedName,
    /// The cluster's newest backup at the time of the fetch, which may be newer than `backup`. The
    /// restored cluster takes the lineage number after that of this newest backup.
    pub newest: DatedName,
    /// The backup, as [`crate::backup`] encodes it.
    pub backup: Bytes,
}

/// The most names in one [`GarbageQuestion`].
pub const MAX_QUESTION_NAMES: usize = 1024;

/// A page of the bucket's listing. A node that collects garbage sends it to metad's leader.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GarbageQuestion {
    pub names: Vec<ObjectName>,
    /// The segments for which `names` is complete: the listing has no other object of theirs.
    pub covers: Range<SegmentId>,
    /// metad's state had at least this version when the listing began.
    pub listed_at: u64,
}

/// The leader's answer to a [`GarbageQuestion`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GarbageAnswer {
    /// The state by which the leader has judged.
    pub at: HistoryPoint,
    /// The objects that neither this state nor any later one names.
    pub garbage: Vec<ObjectName>,
    /// At most [`MAX_SUSPECTS`] of the covered segments whose objects the listing lacks.
    pub unlisted: Vec<SegmentId>,
    /// The objects of the page that are not garbage, but belong to no range's chain.
    #[serde(default)]
    pub orphans: OrphanObjects,
}
