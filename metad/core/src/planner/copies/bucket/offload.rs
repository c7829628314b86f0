//! Plans the tasks for a segment that has an object: when its holders are dropped, when their
//! copies go, and when the object is read again or replaced.
//!
//! An offload deletes nothing: the copies become spares. They go only after a new reading of the
//! object, and once the newest backup in the bucket names it (invariant B2).

use crate::planner::Context;
use crate::planner::copies::Copies;
use crate::planner::copies::changes::MAX_CHANGES;
use crate::planner::copies::evidence::VALID_MS;
use crate::planner::copies::ledger::{Assessment, Finding, Task};
use crate::planner::copies::survey::Survey;
use crate::{BucketStep, Command, CopyChange, CopyStep};
use seam_wire::bucket::Object;
use seam_wire::health::CopyCondition::Confirmed;
use seam_wire::traps::{self, Trap};
use seam_wire::{RangeId, SegmentId, Tick};

/// Nodes read a bad object again no faster than this, because somebody may have put it back.
const RECHECK_BYTES_PER_MS: u64 = 1 << 10;
/// After a roll, the leader assesses at most this many older segments. A scan finds any others.
const MAX_FREED_BY_ROLL: usize = 64;
/// The leader has the objects of at most this many ranges forgotten in each `sweep_ms`.
const MAX_RETURNS: usize = 64;

impl Survey<'_> {
    /// Plans the offload of a good object, or the replacement of a bad one.
    pub(in crate::planner::copies) fn plan_object(&self, found: &mut Assessment) {
        let (Some(object), now) = (self.segment.object(), self.cx.now) else {
            return;
        };
        let config = self.cx.meta.config_of(self.segment);
        if !config.uploads() && !self.is_vouched_for() {
            found.findings.push(Finding::NeedsObject);
        }
        if object.is_bad {
            let pause_ms = object.bytes / RECHECK_BYTES_PER_MS + self.cx.timing.bucket.backup_ms;
            let at = self.read_at(object).map_or(now, |at| at.after_ms(pause_ms));
            found.needs_readings = true;
            found.schedule(now, at, Task::ReadObject);
            if config.uploads() && self.count(Confirmed) > 0 {
                found.findings.push(Finding::Due(Task::Replace));
            }
        } else if self.cx.meta.may_offload(self.id, self.segment) {
            let due_ms = self
                .segment
                .sealed_uptime_ms
                .saturating_add(config.local_age_ms);
            let is_pressed = self.holders.iter().any(|copy| copy.standing.lacks_room);
            let wait_ms = due_ms.saturating_sub(self.cx.uptime_ms());
            let at = if is_pressed {
                now
            } else {
                now.after_ms(wait_ms)
            };
            found.schedule(now, at, Task::Offload);
        }
    }

    fn read_at(&self, object: Object) -> Option<Tick> {
        let reading = self.known.bucket.readings.get(&self.id)?;
        (reading.object == object).then_some(reading.at)
    }

    /// Makes `deletion` due if the newest backup names this offloaded segment's object, and a node
    /// has read that lately. Otherwise it awaits the backup, or makes the reading due.
    pub(in crate::planner::copies) fn plan_freeing(&self, found: &mut Assessment, deletion: Task) {
        let (Some(stored), bucket) = (&self.segment.object, &self.cx.meta.bucket) else {
            return;
        };
        found.needs_readings = true;
        let is_named = bucket.newest_version() >= Some(stored.since_version)
            || traps::active(Trap::FreeBeforeBackup);
        let expires_at = self.read_at(stored.object).map(|at| at.after_ms(VALID_MS));
        found.review(self.cx.now, expires_at);
        let task = if bucket.read_only.is_some() || !is_named {
            Task::AwaitBackup
        } else if expires_at > Some(self.cx.now) || traps::active(Trap::StaleReading) {
            deletion
        } else {
            Task::ReadObject
        };
        if !found.findings.contains(&Finding::Due(task)) {
            found.findings.push(Finding::Due(task));
        }
    }

    /// Returns whether only the object can supply the segment's records.
    pub(in crate::planner::copies) fn needs_bucket(&self) -> bool {
        self.segment.object.is_some() && !self.copies().any(|copy| copy.is_source())
    }
}

impl Copies {
    /// Marks for assessment the segments whose objects `command` concerns.
    pub(in crate::planner::copies) fn note_bucket_changes(
        &mut self,
        cx: Context<'_>,
        command: &Command,
    ) {
        match command {
            // An older segment may be offloaded once a newer one provides the producer table.
            Command::CommitRoll(roll) if cx.meta.bucket.is_used => {
                let prior = |id: &SegmentId| cx.meta.sealed(*id)?.prior;
                let older = std::iter::successors(prior(&roll.segment), prior);
                for (count, id) in older.enumerate() {
                    self.dirty.insert(id);
                    if cx
                        .meta
                        .sealed(id)
                        .is_none_or(|it| it.provides_producer_table())
                    {
                        break;
                    }
                    if count == MAX_FREED_BY_ROLL {
                        self.scan_due = true;
                        break;
                    }
                }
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
                self.bucket.readings.clear();
                self.bucket.probe_all(cx);
            }
            _ => {}
        }
    }

    /// Returns the offloads that are due. There are none while the bucket fails, because an offload
    /// makes readers depend on the bucket, and ends the repair of the copies.
    pub(super) fn due_offloads(&self, cx: Context<'_>) -> Vec<CopyChange> {
        let works = self.bucket_obstacle(cx).is_none();
        let due = self.ledger.queue(Task::Offload).take(MAX_CHANGES);
        due.filter_map(|id| works.then(|| self.survey(cx, id))?)
            .filter(|survey| survey.is_due(Task::Offload))
            .map(|survey| survey.change(CopyStep::Offload))
            .collect()
    }

    /// Returns some ranges of topics with `bucket = off` whose segments have all their copies
    /// again, and still have objects.
    pub(super) fn ranges_at_home(&self, cx: Context<'_>) -> Vec<RangeId> {
        let uploaded = cx.meta.holdings.uploaded.range(..);
        let topics = uploaded.filter_map(|(id, _)| cx.meta.topic_record(id));
        let returning = topics.filter(|topic| !topic.config().uploads() && !self.is_counting());
        let is_home = |id: &RangeId| {
            cx.meta.ranges[id].last_uploaded.is_some()
                && self.ledger.in_range(*id, Finding::NeedsObject).count == 0
        };
        let ranges = returning.flat_map(|topic| topic.ranges.iter().copied());
        ranges.filter(is_home).take(MAX_RETURNS).collect()
    }
}
