//! Assesses a segment that has an object in the bucket: when its holders are dropped (the
//! *offload*), when their copies are deleted, and when the object is read again or replaced. The
//! planner's `bucket` part carries out what becomes due.
//!
//! An offload deletes nothing: the copies become spares, copies on nodes that are not holders. They
//! are deleted only after a node has read and checked the object again, and once the newest backup
//! in the bucket names it (invariant B2).

use super::Copies;
use super::evidence::VALID_MS;
use super::ledger::{Assessment, Finding, Task};
use super::survey::Survey;
use crate::planner::Context;
use crate::{BucketStep, Command};
use seamlog_wire::bucket::Object;
use seamlog_wire::health::CopyCondition::Confirmed;
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{SegmentId, Tick};

/// Nodes read a bad object again no faster than this, to notice if somebody has restored it.
const RECHECK_BYTES_PER_MS: u64 = 1 << 10;
/// After a roll, the leader assesses at most this many older segments. A scan finds any others.
const MAX_FREED_BY_ROLL: usize = 64;

/// What the bucket's part has learned about a segment's committed object.
#[derive(Clone, Copy, Debug)]
pub enum ObjectEvent {
    /// A node has read all of the object, and agrees with its mark as good or bad.
    Read(Object),
    /// A node doubts a good object, so earlier readings no longer count.
    Suspected,
}

/// A full read of an object that has confirmed its mark as good or bad.
#[derive(Clone, Copy, Debug)]
pub(super) struct ObjectReading {
    object: Object,
    at: Tick,
}

impl Survey<'_> {
    /// Plans the offload of a good object, or the replacement of a bad one.
    pub(super) fn plan_object(&self, found: &mut Assessment) {
        let Some(object) = self.segment.object() else {
            return;
        };
        if !self.topic_uploads() && !self.is_vouched_for() {
            found.findings.push(Finding::NeedsObject);
        }
        if object.is_bad {
            self.plan_replacement(found, object);
        } else if self.cx.meta.may_offload(self.id, self.segment) {
            found.schedule(self.cx.now, self.offload_at(), Task::Offload);
        }
    }

    /// Schedules rereads of a bad object, and a new upload if a good copy is left.
    fn plan_replacement(&self, found: &mut Assessment, bad: Object) {
        let pause_ms = bad.bytes / RECHECK_BYTES_PER_MS + self.cx.timing.bucket.backup_ms;
        let next_reading = self.read_at(bad).map(|at| at.after_ms(pause_ms));
        let now = self.cx.now;
        found.needs_readings = true;
        found.schedule(now, next_reading.unwrap_or(now), Task::ReadObject);
        if self.topic_uploads() && self.count(Confirmed) > 0 {
            found.findings.push(Finding::Due(Task::Replace));
        }
    }

    /// Returns when to offload: `local_age_ms` after the seal, or now if a holder lacks disk space.
    fn offload_at(&self) -> Tick {
        if self.holders.iter().any(|copy| copy.standing.lacks_room) {
            return self.cx.now;
        }
        let local_age_ms = self.cx.meta.config_of(self.segment).local_age_ms;
        let due_ms = self.segment.sealed_uptime_ms.saturating_add(local_age_ms);
        let wait_ms = due_ms.saturating_sub(self.cx.uptime_ms());
        self.cx.now.after_ms(wait_ms)
    }

    /// Plans the `deletion` of an offloaded segment's spare. It first awaits a backup that names
    /// the object, and then a recent reading of the object.
    pub(super) fn plan_freeing(&self, found: &mut Assessment, deletion: Task) {
        let Some(stored) = &self.segment.object else {
            return;
        };
        let reading_expires_at = self.read_at(stored.object).map(|at| at.after_ms(VALID_MS));
        let is_read = reading_expires_at > Some(self.cx.now) || traps::active(Trap::StaleReading);
        let task = if !self.is_backed_up(stored.since_version) {
            Task::AwaitBackup
        } else if !is_read {
            Task::ReadObject
        } else {
            deletion
        };
        found.needs_readings = true;
        found.review(self.cx.now, reading_expires_at);
        if !found.findings.contains(&Finding::Due(task)) {
            found.findings.push(Finding::Due(task));
        }
    }

    /// Returns whether a restore would have the metadata of `version`. A cluster that only reads
    /// the bucket cannot know that.
    fn is_backed_up(&self, version: u64) -> bool {
        let bucket = &self.cx.meta.bucket;
        let has_version = bucket.newest_version() >= Some(version);
        bucket.read_only.is_none() && (has_version || traps::active(Trap::FreeBeforeBackup))
    }

    /// Returns whether only the object can supply the segment's records.
    pub(super) fn needs_bucket(&self) -> bool {
        self.segment.object.is_some() && !self.copies().any(|copy| copy.is_source())
    }

    fn topic_uploads(&self) -> bool {
        self.cx.meta.config_of(self.segment).uploads()
    }

    /// Returns when a node has last read this very object.
    fn read_at(&self, object: Object) -> Option<Tick> {
        let reading = self.known.object_readings.get(&self.id)?;
        (reading.object == object).then_some(reading.at)
    }
}

impl Copies {
    /// Schedules another assessment of the segment, with what is now known about its object.
    pub fn note_object(&mut self, cx: Context<'_>, id: SegmentId, event: ObjectEvent) {
        match event {
            ObjectEvent::Read(object) => {
                let reading = ObjectReading { object, at: cx.now };
                self.object_readings.insert(id, reading);
            }
            ObjectEvent::Suspected => drop(self.object_readings.remove(&id)),
        }
        self.dirty.insert(id);
    }

    /// Marks for assessment the segments whose objects `command` concerns.
    pub(super) fn note_bucket_changes(&mut self, cx: Context<'_>, command: &Command) {
        match command {
            Command::CommitRoll(roll) if cx.meta.bucket.is_used => {
                self.mark_predecessors(cx, roll.segment);
            }
            Command::AlterTopic {
                topic,
                expected: old,
                config: new,
            } if (old.bucket, old.local_age_ms) != (new.bucket, new.local_age_ms) => {
                self.scan_due |= cx.meta.holdings.uploaded.get(*topic).count > 0;
            }
            Command::Bucket(BucketStep::RecordBackup { .. }) => {
                self.dirty.extend(self.ledger.queue(Task::AwaitBackup));
            }
            Command::Bucket(BucketStep::Yield(_) | BucketStep::Adopt { .. }) => {
                self.scan_due = true;
                self.object_readings.clear();
            }
            _ => {}
        }
    }

    /// Marks the segments before `sealed`, back to the one that has provided the range's producer
    /// table so far. They may be offloaded once a newer segment provides it.
    fn mark_predecessors(&mut self, cx: Context<'_>, sealed: SegmentId) {
        let prior = |id: &SegmentId| cx.meta.sealed(*id)?.prior;
        for (count, id) in std::iter::successors(prior(&sealed), prior).enumerate() {
            self.dirty.insert(id);
            let segment = cx.meta.sealed(id);
            if segment.is_none_or(|it| it.provides_producer_table()) {
                return;
            }
            if count == MAX_FREED_BY_ROLL {
                self.scan_due = true;
                return;
            }
        }
    }
}
