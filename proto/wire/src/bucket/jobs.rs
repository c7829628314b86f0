//! The work that metad's leader gives a node in the bucket.
//!
//! A job arrives in the answer to a heartbeat, and a later heartbeat of that session has its
//! result. The node drops its jobs when the session ends, and the leader orders them again.

use super::{DatedName, ObjectName};
use crate::copies::Digest;
use crate::identity::Lineage;
use crate::{Offset, SegmentId};
use serde::{Deserialize, Serialize};

/// The most suspects that a node or the leader remembers. A suspect is an object that a node has
/// found missing or corrupt, or that the store has refused to send.
pub const MAX_SUSPECTS: usize = 1024;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketJob {
    /// Rises with each job of one leader.
    pub id: u64,
    pub task: BucketTask,
    /// Nobody waits for this `Put` or `Check`, so the node spreads it over time (ADR 108).
    #[serde(default, skip_serializing_if = "crate::codec::is_default")]
    pub is_routine: bool,
}

/// What a job does. Each task may also end as [`JobResult::Failed`] or [`JobResult::Skipped`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BucketTask {
    /// List the cluster's backups, and answer `Listed`. `expected` is the version of the newest
    /// that metad has recorded. A bucket without such a backup is not the cluster's.
    Probe { expected: Option<u64> },
    /// Upload the node's copy with this digest under `name`, with a new tag. Answer `Put`.
    Put { name: ObjectName, digest: Digest },
    /// Read the whole object, and answer `Sound` or `Bad`.
    Check {
        name: ObjectName,
        bytes: u64,
        /// The offset after the segment's last record.
        end: Offset,
        digest: Digest,
    },
    /// Upload a new backup that is dated `unix_ms`, delete the older ones that metad no longer
    /// keeps, and answer `BackupPut`. `kept` has the versions that stay, oldest first.
    PutBackup { kept: Vec<u64>, unix_ms: u64 },
    /// Read the whole backup, and answer `BackupSound` or `Bad`.
    CheckBackup { name: DatedName, bytes: u64 },
    /// Delete what was garbage in the oldest kept backup, list the new garbage, and answer
    /// `Collected`.
    #[serde(rename = "Sweep")]
    CollectGarbage { oldest_kept: u64 },
    /// Like `CollectGarbage`, but neither write nor delete. It needs format level 5.
    List,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobResult {
    Listed {
        backups: BackupListing,
        /// A stranger without credentials can read the newest backup.
        is_public: bool,
    },
    Put {
        tag: u64,
        bytes: u64,
    },
    /// The fields are those of [`super::Object`].
    Sound {
        footer_at: u64,
        largest_ms: i64,
    },
    /// The bucket has given wrong bytes, or it lacks the object although it has the cluster's
    /// backups.
    Bad(String),
    /// The name and the size of the uploaded backup; `None` if metad has no newer one yet.
    BackupPut(Option<(DatedName, u64)>),
    BackupSound,
    #[serde(rename = "Swept")]
    Collected {
        /// The listing lacked objects that metad names. The node reports them as suspects.
        lacks_objects: bool,
        #[serde(default)]
        orphans: super::OrphanObjects,
    },
    /// The bucket has not answered, or has refused. That says nothing about any object.
    Failed(String),
    /// The job has ended for a reason outside the bucket.
    Skipped(String),
}

/// The newest backups of one cluster in a listing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupListing {
    /// The newest of the reader's lineage.
    pub own: Option<DatedName>,
    /// The newest of all other lineages.
    pub other: Option<DatedName>,
}

impl BackupListing {
    pub fn new(names: impl IntoIterator<Item = DatedName>, lineage: Lineage) -> BackupListing {
        let (own, other): (Vec<_>, Vec<_>) =
            names.into_iter().partition(|it| it.lineage == lineage);
        let newest = |names: Vec<DatedName>| names.into_iter().max_by_key(|it| it.version);
        BackupListing {
            own: newest(own),
            other: newest(other),
        }
    }

    pub fn newest(&self) -> Option<DatedName> {
        let both = self.own.into_iter().chain(self.other);
        both.max_by_key(|it| it.version)
    }

    /// Returns whether the bucket has a backup of the `expected` version, or a later one.
    pub fn has(&self, expected: Option<u64>) -> bool {
        self.newest().map(|it| it.version) >= expected
    }

    /// Returns a backup which shows that another bootstrap has taken the bucket from `lineage`.
    pub fn rival(&self, lineage: Lineage) -> Option<DatedName> {
        self.other.filter(|it| it.lineage.number >= lineage.number)
    }
}

/// The part of a heartbeat that concerns the bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketReport {
    /// The node's `bucket.url`. It has no credentials.
    pub url: String,
    /// The jobs that have ended, by id. The node lists each once.
    pub results: Vec<(u64, JobResult)>,
    /// The segments whose objects a read or a garbage collection has found missing, corrupt or
    /// refused.
    pub suspects: Vec<SegmentId>,
}
