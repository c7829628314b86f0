//! Schedules audits. In an audit, a node reads a segment's committed object from the bucket to
//! check it. That happens before the last copies on nodes are deleted (invariant B2), when a reader
//! or a garbage collection suspects the object, and periodically while it is marked as bad.
//!
//! metad marks an object as bad only if two nodes find it so, and clears the mark if one finds it
//! sound. A job that fails says nothing about the object.

use super::workers::{Failures, JobKind};
use super::{Bucket, JobId, Work};
use crate::planner::Context;
use crate::planner::copies::{Copies, ObjectEvent};
use crate::{CopyChange, CopyStep};
use seamlog_wire::bucket::{BucketTask, JobResult, MAX_SUSPECTS, Object};
use seamlog_wire::copies::CopyOrder;
use seamlog_wire::{NodeId, SegmentId};

#[derive(Clone, Debug)]
pub(super) struct Audit {
    object: Object,
    job: Option<JobId>,
    /// The node that has found the object bad.
    accuser: Option<NodeId>,
    /// The result contradicts the object's mark as good or bad, so metad must change it.
    is_overturned: bool,
    /// Only a deletion of copies or a repair needs the audit, so no operator's verification waits.
    pub is_routine: bool,
    pub failures: Failures,
}

impl Bucket {
    /// Starts an audit of the segment's good object. Its leftover copies on nodes stay until the
    /// audit has passed.
    pub(super) fn note_suspect(
        &mut self,
        cx: Context<'_>,
        id: SegmentId,
    ) -> Option<(SegmentId, ObjectEvent)> {
        cx.meta.sealed(id).filter(|it| it.has_good_object())?;
        self.begin_audit(cx, id, 2 * MAX_SUSPECTS);
        Some((id, ObjectEvent::Suspected))
    }

    /// Drops the audits of objects that have changed, and starts those that `copies` asks for.
    pub(super) fn refresh_audits(&mut self, cx: Context<'_>, copies: &Copies) {
        let object_of = |id: SegmentId| cx.meta.sealed(id)?.object();
        self.audits
            .retain(|id, audit| object_of(*id) == Some(audit.object));
        for id in copies.objects_to_read(MAX_SUSPECTS) {
            self.add_audit(cx, id, MAX_SUSPECTS);
        }
    }

    /// Takes the result of `job`, if that belongs to the audit of segment `id`.
    pub(super) fn note_audit(
        &mut self,
        cx: Context<'_>,
        job: JobId,
        id: SegmentId,
        result: &JobResult,
    ) -> Option<(SegmentId, ObjectEvent)> {
        let audit = self.audits.get_mut(&id).filter(|it| it.job == Some(job))?;
        let is_bad = !matches!(result, JobResult::Sound { .. });
        if let JobResult::Failed(why) | JobResult::Skipped(why) = result {
            audit.failures.note(cx, why);
        } else if is_bad == audit.object.is_bad {
            return Some((id, ObjectEvent::Read(self.audits.remove(&id)?.object)));
        } else if is_bad && audit.accuser.is_none() {
            audit.accuser = Some(job.0);
        } else {
            audit.is_overturned = true;
        }
        None
    }

    /// Like [`Self::add_audit`], for a suspicion or a verification.
    pub(super) fn begin_audit(&mut self, cx: Context<'_>, id: SegmentId, most: usize) {
        self.add_audit(cx, id, most);
        self.audits.entry(id).and_modify(|it| it.is_routine = false);
    }

    /// Starts an audit of the segment's object, unless the leader has the `most` audits.
    fn add_audit(&mut self, cx: Context<'_>, id: SegmentId, most: usize) {
        let object = cx.meta.sealed(id).and_then(|segment| segment.object());
        if let Some(object) = object.filter(|_| self.audits.len() < most) {
            self.audits.entry(id).or_insert(Audit {
                object,
                job: None,
                accuser: None,
                is_overturned: false,
                is_routine: true,
                failures: Failures::default(),
            });
        }
    }

    pub(super) fn runs_audit(&self, node: NodeId) -> bool {
        let mut jobs = self.audits.values().filter_map(|audit| audit.job);
        jobs.any(|job| job.0 == node && self.is_running(Some(job)))
    }

    /// Gives the node up to `most` more audits, while it has room.
    pub(super) fn order_audits(
        &mut self,
        cx: Context<'_>,
        node: NodeId,
        most: usize,
        to: &mut Vec<CopyOrder>,
    ) {
        let has_backlog = self.audits.len() > self.workers.len();
        let mut from = SegmentId(0);
        for _ in 0..most {
            if !self.workers[&node].has_room(cx.now, JobKind::Read) {
                return;
            }
            let work_for = |(&id, audit): (&SegmentId, &Audit)| {
                let is_second = |accuser| Bucket::may_read_back(cx, accuser, node);
                let is_due = !audit.is_overturned
                    && cx.now >= audit.failures.retry_at
                    && !self.is_running(audit.job)
                    && audit.accuser.is_none_or(is_second);
                let segment = is_due.then(|| cx.meta.sealed(id))??;
                let bytes = segment.object().filter(|it| *it == audit.object)?.bytes;
                let task = BucketTask::Check {
                    name: segment.object_name(id)?,
                    bytes,
                    end: segment.state.decision()?.end,
                    digest: segment.digest?,
                };
                Some((
                    id,
                    Work {
                        task,
                        bytes,
                        is_routine: audit.is_routine && !has_backlog,
                    },
                ))
            };
            let Some((id, work)) = self.audits.range(from..).find_map(work_for) else {
                return;
            };
            let job = Some(self.order(node, work, to));
            self.audits.entry(id).and_modify(|it| it.job = job);
            from = id;
        }
    }

    /// Returns the changes of the marks that audits have overturned.
    pub(super) fn verdicts(&self, cx: Context<'_>) -> impl Iterator<Item = CopyChange> {
        let overturned = self.audits.iter().filter(|(_, it)| it.is_overturned);
        overturned.filter_map(move |(&id, audit)| {
            let segment = cx.meta.sealed(id)?;
            let is_bad = !segment.object().filter(|it| *it == audit.object)?.is_bad;
            Some(CopyChange {
                segment: id,
                holders_version: segment.holders_version,
                step: CopyStep::MarkObject { is_bad },
            })
        })
    }
}
