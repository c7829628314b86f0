//! What a segment does while the node cannot trust its disk, or metad's view.
//!
//! Until metad has confirmed that the disk has lost no acknowledged write, the node serves only
//! sealed segments (invariant H5). A view that contradicts the stored replica deletes nothing and
//! stops no process (invariant H6).

use super::Segment;
use crate::io::Effect;
use crate::node::context::Context;
use seamlog_wire::Offset;
use seamlog_wire::error::{ErrorCode, WireError};
use seamlog_wire::meta::{SegmentState, SegmentView};
use seamlog_wire::report::Report;

impl Segment {
    /// Takes the replica out of service unless it holds the whole decided segment.
    pub fn distrust_unless_complete(&mut self, _: &mut Context<'_>) {
        if let Some(replica) = self.role.replica_mut()
            && replica.state.complete().is_none()
        {
            replica.state.distrust();
        }
    }

    /// Lets tails read a sealed segment that is complete here. Writes nothing.
    pub(super) fn serve_before_verdict(&mut self, view: &SegmentView, cx: &mut Context<'_>) {
        if self.serve_closed_copy(cx).is_none()
            && let SegmentState::Sealed { start, end, .. } = view.state
            && self.role.replica().and_then(|r| r.state.complete()) == Some((start, end))
            && !self.is_other_segment(view)
        {
            cx.publish(Some(start), end, view.state.decision());
        }
    }

    /// Ends this node's work on a segment that metad no longer lists, and keeps its data.
    pub fn on_unlisted(&mut self, cx: &mut Context<'_>) {
        self.recovery = None;
        if self.role.writer().is_some() {
            cx.close_streams();
            self.retire_writer(cx);
        }
    }

    /// Returns true if the node must not follow `view`: it has another range, start or end than the
    /// replica, which then goes out of service, or it deletes as an unused candidate a segment that
    /// the node knows to be in the chain. Logs and reports that once. A later view that agrees with
    /// the replica ends the dispute, unless it orders that deletion.
    pub(super) fn disputes(&mut self, view: &SegmentView, cx: &mut Context<'_>) -> bool {
        let segment = cx.segment;
        let shortened = self.committed_beyond(view);
        let why = if view.state == SegmentState::Reclaimed && cx.copies.disputed.contains(&segment)
        {
            return true;
        } else if (self.is_other_segment(view) || shortened.is_some())
            && cx.copies.closed(segment).is_none()
        {
            self.on_unlisted(cx);
            self.role
                .replica_mut()
                .into_iter()
                .for_each(|r| r.state.distrust());
            cx.out.push(Effect::Publish {
                segment,
                start: None,
                committed: Default::default(),
                decision: None,
                open_from: None,
                serves: false,
            });
            "metad has another range, start or end for this segment"
        } else if view.state == SegmentState::Reclaiming && self.is_in_chain(view, cx) {
            "metad reclaims a segment that this node knows as decided"
        } else {
            cx.copies.disputed.remove(&segment);
            return false;
        };
        if cx.copies.disputed.insert(segment) {
            let detail = format!("{why}; the node keeps it. Was a disk or metad rolled back?");
            let error = WireError::refused(ErrorCode::Internal, detail);
            cx.out.push(Effect::Note { segment, error });
            cx.report(match shortened {
                Some(committed) => Report::Shortened { segment, committed },
                None => Report::Disputed { segment },
            });
        }
        true
    }

    /// Returns the high watermark that the replica knows, if `view` seals the segment below it
    /// without an accepted loss.
    fn committed_beyond(&self, view: &SegmentView) -> Option<Offset> {
        let (replica, SegmentState::Sealed { start, end, .. }) =
            (self.role.replica()?, &view.state)
        else {
            return None;
        };
        let is_same = replica.range == view.spec.range && replica.state.start() == Some(*start);
        let decided = replica.state.decision().map_or(*start, |own| own.end);
        let committed = replica.committed.max(decided);
        (is_same && committed > *end && !view.lost()).then_some(committed)
    }

    /// Returns whether the replica cannot be of the segment in `view` (invariant H7).
    fn is_other_segment(&self, view: &SegmentView) -> bool {
        self.role.replica().is_some_and(|replica| {
            let starts = replica.state.start().zip(view.start());
            let decisions = replica.state.decision().zip(view.state.decision());
            replica.range != view.spec.range
                || starts.is_some_and(|(own, told)| own != told)
                || (decisions.is_some_and(|(own, told)| own != told) && !view.lost())
        })
    }

    /// Returns whether the segment is decided, and so may be reclaimed only with its topic, by
    /// compaction, or if an accepted loss overruled what cut-off nodes had decided among
    /// themselves.
    fn is_in_chain(&self, view: &SegmentView, cx: &Context<'_>) -> bool {
        let decided = self
            .role
            .replica()
            .is_some_and(|r| r.state.decision().is_some());
        let loss_in_range = |v: &SegmentView| v.spec.range == view.spec.range && v.lost();
        (decided || cx.copies.closed(cx.segment).is_some())
            && !view.off_chain
            && !cx.metadata.deleted_topics.contains(&view.spec.topic)
            && !cx.metadata.views.values().any(|it| loss_in_range(it))
    }
}
