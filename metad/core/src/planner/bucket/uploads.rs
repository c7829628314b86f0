//! Has one node upload a segment and another read it back, and commits the object (invariant B1).
//!
//! metad commits nothing about an unfinished upload. The next leader starts it again, and the
//! garbage collection later finds the first object to be garbage.

use super::workers::{Failures, JobKind};
use super::{Bucket, JobId, Work};
use crate::planner::Context;
use crate::planner::copies::Copies;
use crate::planner::copies::MAX_CHANGES;
use crate::{CopyChange, CopyStep};
use seamlog_wire::bucket::{BucketTask, JobResult, Object, ObjectName};
use seamlog_wire::copies::{CopyOrder, CopyState, Digest};
use seamlog_wire::meta::{RollReason, SegmentState};
use seamlog_wire::topic::is_internal;
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{NodeId, Offset, RangeId, SegmentId};
use std::collections::BTreeSet;

/// The leader follows about this many uploads at once, but at least one for each range.
const MAX_UPLOADS: usize = 4096;
/// It looks this many segments beyond a range's last object.
const MAX_UPLOADS_OF_RANGE: usize = 128;
/// An upload that has not ended this long after the seal is part of a backlog.
const BACKLOG_MS: u64 = 60_000;

/// What an upload must store. The upload starts again if this changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Target {
    /// The object's name, with 0 for the random tag that the uploader chooses.
    name: ObjectName,
    end: Offset,
    digest: Digest,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    ToPut,
    ToCheck { tag: u64, bytes: u64, by: NodeId },
    Checked(Object),
}

#[derive(Clone, Debug)]
pub(super) struct Upload {
    target: Target,
    stage: Stage,
    job: Option<JobId>,
    /// The node whose latest put has failed. Its copy may be corrupt, so others go first.
    shunned: Option<NodeId>,
    pub failures: Failures,
}

impl Upload {
    fn object(&self) -> Option<Object> {
        match self.stage {
            Stage::Checked(object) => Some(object),
            Stage::ToPut | Stage::ToCheck { .. } => None,
        }
    }
}

fn target_of(cx: Context<'_>, id: SegmentId, digest: Option<Digest>) -> Option<Target> {
    let segment = cx.meta.segments.get(&id)?;
    let SegmentState::Sealed { start, end, .. } = segment.state else {
        return None;
    };
    let name = ObjectName {
        segment: id,
        range: segment.range,
        start,
        version: segment.holders_version,
        tag: 0,
    };
    let digest = digest.or(segment.digest)?;
    Some(Target { name, end, digest })
}

/// Returns whether the segment's upload may take its time. A backlog may not, and neither may the
/// segments of a compaction or of an operator's flush.
fn is_routine(cx: Context<'_>, id: SegmentId) -> bool {
    cx.meta.segments.get(&id).is_some_and(|segment| {
        !segment.is_output
            && segment.roll_reason != Some(RollReason::Operator)
            && cx.uptime_ms() < segment.sealed_uptime_ms + BACKLOG_MS
    })
}

/// Iterates over the sealed segments of a range that have no object, oldest first.
fn waiting(cx: Context<'_>, range: RangeId) -> impl Iterator<Item = SegmentId> {
    let next = move |id: &SegmentId| cx.meta.record(*id).next_in_chain();
    let chain = std::iter::successors(cx.meta.first_without_object(range), next);
    chain.take_while(move |id| cx.meta.record(*id).is_sealed())
}

impl Bucket {
    /// Rebuilds the queue of uploads. First come the `outputs` whose range has objects, then the
    /// segments with bad objects, and then the next segments of each range.
    pub(super) fn refresh_uploads(
        &mut self,
        cx: Context<'_>,
        copies: &Copies,
        outputs: &[(SegmentId, Digest)],
    ) {
        let old = std::mem::take(&mut self.uploads);
        self.upload_queue.clear();
        if cx.meta.bucket.read_only.is_some() || cx.meta.bucket.backups.is_empty() {
            return;
        }
        let is_behind = |range: &RangeId| waiting(cx, *range).next().is_some();
        let ranges = Vec::from_iter(cx.meta.uploading_ranges().filter(is_behind));
        let most = (MAX_UPLOADS / ranges.len().max(1)).clamp(1, MAX_UPLOADS_OF_RANGE);
        // The ranges take turns, so that a long history holds up no other topic. The logs of groups
        // go first, because they are small.
        let turns = |range: &RangeId| {
            let is_large = !is_internal(cx.meta.topic_name(cx.meta.ranges[range].topic));
            let segments = waiting(cx, *range).take(most).enumerate();
            segments.map(move |(turn, id)| (is_large, turn, id))
        };
        let mut first = Vec::from_iter(ranges.iter().flat_map(turns));
        first.sort_unstable();
        let again = copies.objects_to_replace().take(MAX_UPLOADS_OF_RANGE);
        let needs_object = |(id, _): &&(SegmentId, Digest)| {
            let range = cx.meta.record(*id).range;
            cx.meta.ranges[&range].last_uploaded.is_some()
        };
        // A compaction keeps its compactors busy until its outputs are uploaded.
        let outputs = outputs.iter().filter(needs_object);
        let outputs = outputs.map(|(id, digest)| (*id, Some(*digest)));
        let others = again.chain(first.into_iter().map(|it| it.2));
        let due = outputs.chain(others.map(|id| (id, None)));
        for target in due.filter_map(|(id, digest)| target_of(cx, id, digest)) {
            let id = target.name.segment;
            let known = old.get(&id).filter(|it| it.target == target);
            let upload = known.cloned().unwrap_or_else(|| Upload {
                target,
                stage: Stage::ToPut,
                job: None,
                shunned: None,
                failures: Failures::default(),
            });
            self.uploads.insert(id, upload);
            self.upload_queue.push(id);
        }
    }

    /// Gives `node` the read-backs and the puts that it can do, and has room for.
    pub(super) fn order_uploads(
        &mut self,
        cx: Context<'_>,
        copies: &Copies,
        node: NodeId,
        to: &mut Vec<CopyOrder>,
    ) {
        let worker = self.workers.get_mut(&node);
        let doubtful = worker.map(|it| std::mem::take(&mut it.to_verify));
        to.extend(doubtful.filter(|it| !it.is_empty()).map(CopyOrder::Verify));
        for kind in [JobKind::Read, JobKind::Write] {
            let mut from = 0;
            while self.workers[&node].has_room(cx.now, kind) {
                let mut queue = self.upload_queue.iter().enumerate().skip(from);
                let Some((at, id, work)) = queue.find_map(|(at, id)| {
                    Some((
                        at,
                        *id,
                        self.work_for(cx, copies, &self.uploads[id], node, kind)?,
                    ))
                }) else {
                    break;
                };
                let job = Some(self.order(node, work, to));
                self.uploads.entry(id).and_modify(|it| it.job = job);
                from = at + 1;
            }
        }
    }

    /// Returns the next step of `upload`, if it is of this kind and `node` can take it now.
    fn work_for(
        &self,
        cx: Context<'_>,
        copies: &Copies,
        upload: &Upload,
        node: NodeId,
        kind: JobKind,
    ) -> Option<Work> {
        let Target { name, end, digest } = upload.target;
        if cx.now < upload.failures.retry_at || self.is_running(upload.job) {
            return None;
        }
        let work = |task, bytes| Work {
            task,
            bytes,
            is_routine: is_routine(cx, name.segment),
        };
        match upload.stage {
            Stage::ToPut if kind == JobKind::Write => {
                let segment = cx.meta.segments.get(&name.segment)?;
                let has_copy = |node: NodeId| {
                    copies.listed(node, name.segment) == Some(CopyState::Closed(digest))
                };
                let is_better = |other: &NodeId| {
                    let worker = self.workers.get(other);
                    let works = worker.is_some_and(|it| it.reaches_bucket() && !it.fails());
                    *other != node && works && has_copy(*other)
                };
                let yields =
                    upload.shunned == Some(node) && segment.holders().iter().any(is_better);
                // An output has no size before its swap.
                let bytes = if segment.off_chain {
                    u64::MAX
                } else {
                    segment.bytes
                };
                let task = BucketTask::Put { name, digest };
                (has_copy(node) && !yields).then(|| work(task, bytes))
            }
            Stage::ToCheck { tag, bytes, by } if kind == JobKind::Read => {
                let name = ObjectName { tag, ..name };
                let task = BucketTask::Check {
                    name,
                    bytes,
                    end,
                    digest,
                };
                Bucket::may_read_back(cx, by, node).then(|| work(task, bytes))
            }
            Stage::ToPut | Stage::ToCheck { .. } | Stage::Checked(_) => None,
        }
    }

    /// Returns the objects of these outputs of a compaction, once all have been read back.
    pub fn objects_of(&self, outputs: impl Iterator<Item = SegmentId>) -> Option<Vec<Object>> {
        outputs.map(|id| self.uploads.get(&id)?.object()).collect()
    }

    /// Returns whether the upload of this segment keeps failing.
    pub fn upload_fails(&self, id: SegmentId) -> bool {
        let upload = self.uploads.get(&id);
        upload.is_some_and(|it| it.failures.count >= super::health::OVERDUE_FAILURES)
    }

    /// Takes the result of `job`, if that belongs to the upload of segment `id`.
    pub(super) fn note_upload(
        &mut self,
        cx: Context<'_>,
        job: JobId,
        id: SegmentId,
        result: &JobResult,
    ) {
        let Some(upload) = self.uploads.get_mut(&id).filter(|it| it.job == Some(job)) else {
            return;
        };
        let version = upload.target.name.version;
        let object = |tag, bytes, footer_at, largest_ms| Object {
            version,
            tag,
            bytes,
            footer_at,
            largest_ms,
            is_bad: false,
        };
        match (upload.stage, result) {
            (Stage::ToPut, &JobResult::Put { tag, bytes }) if traps::active(Trap::NoReadBack) => {
                upload.stage = Stage::Checked(object(tag, bytes, 0, i64::MAX));
            }
            (Stage::ToPut, &JobResult::Put { tag, bytes }) => {
                let by = job.0;
                upload.stage = Stage::ToCheck { tag, bytes, by };
            }
            (
                Stage::ToCheck { tag, bytes, .. },
                &JobResult::Sound {
                    footer_at,
                    largest_ms,
                },
            ) => {
                upload.stage = Stage::Checked(object(tag, bytes, footer_at, largest_ms));
                upload.failures = Failures::default();
            }
            (Stage::ToCheck { by, bytes, .. }, JobResult::Bad(why)) => {
                let why = format!("{} has read back what {by} has put, and {why}", job.0);
                (upload.stage, upload.shunned) = (Stage::ToPut, Some(by));
                upload.failures.note_costly(cx, &why, bytes);
                self.workers
                    .entry(by)
                    .and_modify(|it| it.to_verify.push(id));
            }
            (Stage::ToPut, JobResult::Skipped(why)) => {
                upload.shunned = Some(job.0);
                upload.failures.note(cx, &format!("{} {why}", job.0));
            }
            (_, JobResult::Failed(why)) => upload.failures.note(cx, why),
            _ => {}
        }
    }

    /// Returns the commits of the uploads that are read back, each range in the order of its chain.
    pub(super) fn finished_uploads(&self, cx: Context<'_>) -> Vec<CopyChange> {
        let object_of = |id: SegmentId| Some((id, self.uploads.get(&id)?.object()?));
        let mut ranges = BTreeSet::new();
        let mut commits = Vec::new();
        for (id, object) in self.uploads.keys().filter_map(|id| object_of(*id)) {
            match cx.meta.sealed(id) {
                Some(segment) if segment.object.is_some() => commits.push((id, object)),
                Some(segment) => _ = ranges.insert(segment.range),
                None => {}
            }
        }
        for range in ranges {
            commits.extend(waiting(cx, range).map_while(object_of));
        }
        let commit = |(segment, object): (SegmentId, Object)| CopyChange {
            segment,
            holders_version: object.version,
            step: CopyStep::SetObject(object),
        };
        commits.into_iter().take(MAX_CHANGES).map(commit).collect()
    }
}
