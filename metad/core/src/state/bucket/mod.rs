//! What the state knows about the bucket (ADR 103): the kept backups, whether this cluster may
//! write, and the segments' `objects`. A `restore` starts from these alone.

mod objects;
mod restore;

pub(crate) use objects::StoredObject;
pub use restore::{RestorePoint, Restored, backup_reuse_ms};

use super::{CommandResult, Meta};
use crate::Outcome;
use seamlog_wire::bucket::{DatedName, KeptBackup};
use seamlog_wire::{RangeId, SegmentId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Range;

/// The bucket keeps about this many backups, evenly spread, and the newest.
pub(crate) const KEPT_BACKUPS: u64 = 24;

/// What a [`Command::Bucket`](crate::Command::Bucket) does.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum BucketStep {
    /// Adds a backup that a second node has read back, unless a newer one is recorded. Thins out
    /// the others, so that they reach `keep_ms` of uptime back.
    RecordBackup { backup: KeptBackup, keep_ms: u64 },
    /// Makes the cluster only read the bucket, because another history has written this backup.
    Yield(DatedName),
    /// Lets the cluster write to the bucket. `starts_anew` forgets the kept backups, because the
    /// bucket lacks them.
    Adopt { starts_anew: bool },
    /// Forgets all objects of a range whose topic has `bucket = off`. It changes nothing while one
    /// of the range's segments has no holders.
    ForgetObjects(RangeId),
    /// Makes garbage of the objects of all current orphans, the segments that no chain has. It
    /// needs format level 5.
    DeleteOrphans,
    /// Records the leader's `bucket.backup_ms`, so that each backup says when the next one is due.
    /// It needs format level 5.
    RecordBackupPeriod { ms: u64 },
}

/// Why the cluster neither writes nor deletes anything in the bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum ReadOnly {
    /// The cluster was bootstrapped again and has had no `Adopt`, so the old one may still run. A
    /// backup of the old one above `known_version` shows that it has run since.
    Unadopted { known_version: u64 },
    /// Another history of this cluster has written this backup.
    Superseded(DatedName),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct BucketRecord {
    /// Oldest first. No object that one of them names is deleted (invariant B3).
    pub backups: Vec<KeptBackup>,
    pub read_only: Option<ReadOnly>,
    /// This lineage has started from the bucket alone, so no recovery waits for old replicas.
    pub is_restored: bool,
    /// The cluster has recorded a backup at some time, so it may have objects.
    pub is_used: bool,
    /// An operator has given up the objects of the orphans below this id.
    #[serde(default, skip_serializing_if = "seamlog_wire::codec::is_default")]
    pub orphans_deleted_below: SegmentId,
    /// The segments that restores have made heads, each with the versions of the objects that the
    /// old cluster may have uploaded for it. Those objects are orphans too.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub cut_heads: BTreeMap<SegmentId, Range<u32>>,
    /// The `bucket.backup_ms` of the last leader that wrote backups. `None` means the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup_ms: Option<u64>,
}

impl BucketRecord {
    /// Returns whether a snapshot may omit the state of the bucket, which release 0.2 lacks.
    pub(super) fn is_unused(&self) -> bool {
        *self == BucketRecord::default()
    }

    /// Returns the version of the newest kept backup.
    pub fn newest_version(&self) -> Option<u64> {
        Some(self.backups.last()?.name.version)
    }

    fn record_backup(&mut self, backup: KeptBackup, keep_ms: u64) {
        if self.read_only.is_some() || self.newest_version() >= Some(backup.name.version) {
            return;
        }
        if let [.., before, newest] = self.backups[..]
            && newest.uptime_ms < before.uptime_ms.saturating_add(keep_ms / KEPT_BACKUPS)
        {
            self.backups.pop();
        }
        self.backups.push(backup);
        self.is_used = true;
        let is_old = |it: &KeptBackup| it.uptime_ms.saturating_add(keep_ms) <= backup.uptime_ms;
        while self.backups.get(1).is_some_and(is_old) {
            self.backups.remove(0);
        }
    }
}

impl Meta {
    /// Returns the backups that the bucket keeps, oldest first.
    pub fn kept_backups(&self) -> &[KeptBackup] {
        &self.bucket.backups
    }

    /// Returns whether a topic uploads, or still has objects. If not, the nodes may do without the
    /// bucket.
    pub(crate) fn needs_bucket(&self) -> bool {
        let has_objects = self.holdings.uploaded.range(..).next().is_some();
        self.bucket.is_used && (has_objects || self.uploading_ranges().next().is_some())
    }

    pub(super) fn change_bucket(&mut self, step: &BucketStep) -> CommandResult {
        match *step {
            BucketStep::RecordBackup { backup, keep_ms } => {
                self.uptime_ms = self.uptime_ms.max(backup.uptime_ms);
                self.bucket.record_backup(backup, keep_ms);
            }
            BucketStep::Yield(rival) => self.bucket.read_only = Some(ReadOnly::Superseded(rival)),
            BucketStep::Adopt { starts_anew } => {
                self.bucket.read_only = None;
                self.bucket.backups.retain(|_| !starts_anew);
            }
            BucketStep::DeleteOrphans => {
                self.bucket.orphans_deleted_below = self.next_segment();
                self.bucket.cut_heads.clear();
            }
            BucketStep::RecordBackupPeriod { ms } => self.bucket.backup_ms = Some(ms),
            BucketStep::ForgetObjects(range) => return self.forget_objects(range),
        }
        Ok(Outcome::Done)
    }

    /// Makes a lineage that starts from this state only read the bucket.
    pub(super) fn await_adoption(&mut self) {
        self.bucket.is_restored = false;
        // The new lineage has other orphans than those that an operator has given up.
        self.bucket.orphans_deleted_below = SegmentId(0);
        if self.bucket.is_used {
            let known_version = self.version;
            self.bucket.read_only = Some(ReadOnly::Unadopted { known_version });
        }
    }
}

#[test]
fn the_kept_backups_reach_a_day_back_in_steps_of_an_hour() {
    const MINUTE_MS: u64 = 60_000;
    let mut record = BucketRecord::default();
    for minute in 1..3 * 24 * 60 {
        let mut backup: KeptBackup = seamlog_golden::sample();
        (backup.name.version, backup.uptime_ms) = (minute, minute * MINUTE_MS);
        record.record_backup(backup, 24 * 60 * MINUTE_MS);
        let minutes = Vec::from_iter(record.backups.iter().map(|it| it.name.version));
        assert_eq!(minutes.last(), Some(&minute));
        assert!(minutes[0] <= minute.saturating_sub(24 * 60).max(1));
        assert!(minutes.len() <= 26 && minutes.windows(2).all(|it| it[1] - it[0] <= 60));
    }
}
