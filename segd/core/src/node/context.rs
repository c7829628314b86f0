//! What a segment may use of its node: the clock, settings and metadata to read, and ways to send,
//! persist, report and set timers. Other segments are out of reach.
//!
//! This file has the methods for messages. Those for the disk, reports, streams, timers and traces
//! are in the files of these names.

use super::disk::DiskQueue;
use super::metadata::Metadata;
use super::reports::Reports;
use super::streams::StreamProgress;
use super::timers::Timers;
use super::{NodeSettings, Outbox};
use crate::io::{Counter, Effect, StreamId};
use crate::segment::PeerFrame;
use bytes::Bytes;
use seamlog_wire::identity::Verdict;
use seamlog_wire::meta::SegmentView;
use seamlog_wire::msg::{Decision, Peer};
use seamlog_wire::{Incarnation, NodeId, Offset, SegmentId, Tick, TraceContext};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The most entries in [`SharedQueues::early_opens`]. The lowest segment id is dropped first.
const MAX_EARLY_OPENS: usize = 1024;

/// The unfinished work of all segments of a node.
#[derive(Debug, Default)]
pub(super) struct SharedQueues {
    /// The reads and journal writes that the shell has not completed.
    pub disk: DiskQueue,
    pub timers: Timers,
    /// The reports that metad has not confirmed.
    pub reports: Reports,
    /// The open append streams of routers.
    pub streams: BTreeMap<StreamId, StreamProgress>,
    /// The keys of `streams`, by segment.
    pub streams_by_segment: BTreeSet<(SegmentId, StreamId)>,
    /// What all segments use, as of the start of the running handler.
    pub usage: super::usage::Usage,
    /// The bytes that this node's primaries have appended.
    pub written: crate::rate::Rate,
    pub range_work: crate::load::RangeWork,
    /// Messages from this node to itself, oldest first. `settle` delivers them.
    pub loopback: VecDeque<PeerFrame>,
    /// The segments whose primary has to check for commits, rolls and unsent records in `settle`.
    pub unsettled: BTreeSet<SegmentId>,
    /// The sender of each `Open` that arrived before this node had a replica of the segment.
    early_opens: BTreeMap<SegmentId, NodeId>,
}

/// One segment's access to its node, for the duration of one handler.
pub(crate) struct Context<'a> {
    /// The segment whose handler runs: "this segment" in the methods' descriptions.
    pub segment: SegmentId,
    pub now: Tick,
    /// The id of this node.
    pub me: NodeId,
    /// The number of this run of the node's process.
    pub incarnation: Incarnation,
    pub settings: &'a NodeSettings,
    /// The node's copy of metad's views.
    pub metadata: &'a Metadata,
    /// metad's decision on which replicas on this disk the node may trust. Until it arrives, the
    /// node only serves sealed segments.
    pub verdict: Option<Verdict>,
    /// The node's closed and corrupt copies.
    pub copies: &'a mut super::copies::Copies,
    /// Collects the effects for the shell, in order.
    pub out: &'a mut Outbox,
    pub(super) queues: &'a mut SharedQueues,
}

impl<'a> Context<'a> {
    /// Returns metad's view of this segment, if the node has one.
    pub fn view(&self) -> Option<&'a SegmentView> {
        self.metadata.view(self.segment)
    }

    /// Sends a message about this segment. `to` may be this node, here and in the next methods.
    pub fn send(&mut self, to: NodeId, msg: Peer) {
        self.send_about(self.segment, to, msg);
    }

    /// Sends a message whose frame names `segment`, the other segment of a roll.
    pub fn send_about(&mut self, segment: SegmentId, to: NodeId, msg: Peer) {
        self.send_frame(segment, to, msg, Bytes::new(), None);
    }

    /// Sends a message with batches as its payload. The frame carries the trace of the roll that
    /// the message belongs to, or else `append_trace`.
    pub fn send_frame(
        &mut self,
        segment: SegmentId,
        to: NodeId,
        msg: Peer,
        payload: Bytes,
        append_trace: Option<TraceContext>,
    ) {
        if to == self.me {
            self.queues.loopback.push_back(PeerFrame {
                from: self.me,
                segment,
                msg,
                payload,
            });
        } else {
            let trace = self.metadata.frame_trace(segment, &msg).or(append_trace);
            self.out.push(Effect::Send {
                to,
                segment,
                msg,
                payload,
                trace,
            });
        }
    }

    /// Lets tails (read streams) read this segment from this node, up to `committed` (exclusive).
    /// `start` is `None` until the segment begins, and `end` until its end and successor are final.
    pub fn publish(&mut self, start: Option<Offset>, committed: Offset, end: Option<Decision>) {
        self.out.push(Effect::Publish {
            segment: self.segment,
            start,
            committed,
            decision: end,
            open_from: None,
            serves: true,
        });
    }

    /// Adds one to a metric.
    pub fn count(&mut self, counter: Counter) {
        self.out.push(Effect::Count(counter));
    }

    /// Makes this segment's primary check for commits, rolls and unsent records after the node has
    /// handled the current input. Several calls cause one check.
    pub fn settle_later(&mut self) {
        self.queues.unsettled.insert(self.segment);
    }

    /// Remembers that `primary` sent `Open` before this node had a replica of this segment.
    pub fn remember_early_open(&mut self, primary: NodeId) {
        self.queues.early_opens.insert(self.segment, primary);
        if self.queues.early_opens.len() > MAX_EARLY_OPENS {
            self.queues.early_opens.pop_first();
        }
    }

    /// Removes and returns the node stored by [`Context::remember_early_open`].
    pub fn take_early_open(&mut self) -> Option<NodeId> {
        self.queues.early_opens.remove(&self.segment)
    }
}
