//! Compares the bucket with the metadata on an operator's request.
//!
//! A node lists the bucket, and reports each missing object as a suspect. On request, nodes then
//! audit all objects: they read and check each one. Only the leader's memory has the progress, so a
//! new leader starts again.

use super::health::OVERDUE_FAILURES;
use super::workers::JobKind;
use super::{Bucket, JobId, Work};
use crate::planner::Context;
use seamlog_wire::bucket::{BucketTask, JobResult, MAX_SUSPECTS, Verification};
use seamlog_wire::copies::CopyOrder;
use seamlog_wire::{NodeId, SegmentId};

/// A verification keeps this many audits waiting or running.
const AUDITS_AHEAD: usize = 64;
/// It looks at this many segments at most in each `tick_ms`.
const MAX_VISITS: usize = 4096;

#[derive(Clone, Debug)]
pub(super) struct Verifying {
    shown: Verification,
    listing: Option<JobId>,
    /// The segments that still need their audit. Later ones were read back after the request.
    unread: std::ops::Range<SegmentId>,
}

impl Bucket {
    /// Starts a verification. Does nothing while one that reads all objects is running.
    pub(super) fn begin_verification(&mut self, cx: Context<'_>, reads: bool) {
        let running = self.verification().filter(|it| !it.is_finished);
        if running.is_some_and(|it| it.reads) {
            return;
        }
        // Reads that failed before this request must not count in its result.
        self.audits
            .values_mut()
            .for_each(|it| it.failures = Default::default());
        let end = if reads {
            cx.meta.next_segment()
        } else {
            SegmentId(0)
        };
        self.verifying = Some(Verifying {
            shown: Verification {
                reads,
                ..Verification::default()
            },
            listing: None,
            unread: SegmentId(0)..end,
        });
    }

    pub(super) fn verification(&self) -> Option<&Verification> {
        Some(&self.verifying.as_ref()?.shown)
    }

    pub(super) fn order_listing(&mut self, cx: Context<'_>, node: NodeId, to: &mut Vec<CopyOrder>) {
        let is_due = |it: &Verifying| !it.shown.is_listed && !self.is_running(it.listing);
        if self.verifying.as_ref().is_some_and(is_due)
            && self.workers[&node].may_try(cx.now, JobKind::Gc)
        {
            let job = self.order(node, Work::small(BucketTask::List), to);
            self.verifying
                .iter_mut()
                .for_each(|it| it.listing = Some(job));
        }
    }

    pub(super) fn note_listing(&mut self, job: JobId, result: &JobResult) {
        if let Some(own) = self.verifying.as_mut().filter(|it| it.listing == Some(job)) {
            own.shown.is_listed = matches!(result, JobResult::Collected { .. });
        }
    }

    /// Begins the next audits, and ends the verification once all have ended or keep failing.
    pub(super) fn advance_verification(&mut self, cx: Context<'_>) {
        let Some(mut own) = self
            .verifying
            .take_if(|it| it.shown.is_listed && !it.shown.is_finished)
        else {
            return;
        };
        let failing = self
            .audits
            .values()
            .filter(|it| it.failures.count >= OVERDUE_FAILURES)
            .count();
        let mut segments = cx.meta.segments.range(own.unread.clone());
        for _ in 0..MAX_VISITS {
            if self.audits.len() >= (failing + AUDITS_AHEAD).min(MAX_SUSPECTS) {
                break;
            }
            let Some((&id, segment)) = segments.next() else {
                own.unread.start = own.unread.end;
                break;
            };
            own.unread.start = SegmentId(id.0 + 1);
            if segment.is_sealed() && segment.object.is_some() {
                own.shown.read.segments += 1;
                own.shown.read.bytes += segment.bytes;
                self.begin_audit(cx, id, MAX_SUSPECTS);
            }
        }
        // Stop at `MAX_SUSPECTS` objects whose reads keep failing: the leader tracks no more.
        let is_through = own.unread.is_empty() || failing >= MAX_SUSPECTS;
        let is_settled = self
            .audits
            .values()
            .all(|it| it.is_routine || it.failures.count >= OVERDUE_FAILURES);
        (own.shown.refused, own.shown.is_finished) = (failing as u64, is_through && is_settled);
        self.verifying = Some(own);
    }
}
