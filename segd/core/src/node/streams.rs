//! The append streams that routers have open to this node. Each stream belongs to one segment.

use super::context::Context;
use crate::io::{Effect, StreamId};
use seamlog_wire::msg::{Decision, FromSegd};
use seamlog_wire::{SegmentId, TraceContext};

#[derive(Debug)]
pub(super) struct StreamProgress {
    pub segment: SegmentId,
    /// The stream sequence of the last append that this segment has answered or will answer; `None`
    /// if there is none. After `Moved`, the router resends all later appends to the successor.
    accepted_through: Option<u64>,
    /// The stream was sent `Moved`. Its further appends are dropped.
    pub moved: bool,
}

impl Context<'_> {
    /// Answers on an append stream. `trace` is set if the answer is a step of a traced roll.
    pub fn reply(&mut self, stream: StreamId, reply: FromSegd, trace: Option<TraceContext>) {
        self.out.push(Effect::Reply {
            stream,
            reply,
            trace,
        });
    }

    /// Registers a new stream for this segment and answers `AppendOpened`. If `moved` is set, also
    /// redirects the stream to that decision's successor.
    pub fn accept_stream(&mut self, stream: StreamId, moved: Option<Decision>) {
        let open = StreamProgress {
            segment: self.segment,
            accepted_through: None,
            moved: moved.is_some(),
        };
        self.queues.streams.insert(stream, open);
        self.queues
            .streams_by_segment
            .insert((self.segment, stream));
        self.reply(stream, FromSegd::AppendOpened, None);
        if let Some(decision) = moved {
            self.reply_moved(stream, decision, None);
        }
    }

    /// Notes that this segment will answer the stream's appends up to and including `seq`. Ignores
    /// a closed stream.
    pub fn accept_through(&mut self, stream: StreamId, seq: u64) {
        if let Some(open) = self.queues.streams.get_mut(&stream) {
            open.accepted_through = Some(seq);
        }
    }

    /// Sends `Moved` on each stream of this segment that has not had it yet.
    pub fn move_streams(&mut self, decision: Decision) {
        for stream in self.own_streams() {
            if let Some(open) = self
                .queues
                .streams
                .get_mut(&stream)
                .filter(|open| !open.moved)
            {
                open.moved = true;
                let accepted_through = open.accepted_through;
                self.reply_moved(stream, decision, accepted_through);
            }
        }
    }

    /// Like [`Context::move_streams`], but makes routers resend every append. This is for a
    /// candidate that was not chosen, and so never acknowledged anything.
    pub fn move_streams_unanswered(&mut self, decision: Decision) {
        for stream in self.own_streams() {
            let open = self.queues.streams.entry(stream);
            open.and_modify(|open| open.accepted_through = None);
        }
        self.move_streams(decision);
    }

    /// Closes all streams of this segment. Routers then resend unanswered appends to the head.
    pub fn close_streams(&mut self) {
        for stream in self.own_streams() {
            self.queues
                .streams_by_segment
                .remove(&(self.segment, stream));
            self.queues.streams.remove(&stream);
            self.out.push(Effect::CloseStream { stream });
        }
    }

    fn own_streams(&self) -> Vec<StreamId> {
        let own = (self.segment, StreamId(0))..=(self.segment, StreamId(u64::MAX));
        self.queues
            .streams_by_segment
            .range(own)
            .map(|(_, stream)| *stream)
            .collect()
    }

    fn reply_moved(&mut self, stream: StreamId, to: Decision, accepted_through: Option<u64>) {
        let next = self.metadata.views.get(&to.next).map(|view| &view.spec);
        let successor = next.filter(|spec| spec.prior == Some(self.segment));
        let moved = FromSegd::Moved {
            next: to.next,
            start: to.end,
            accepted_through,
            primary: successor.map(|spec| spec.primary()),
        };
        self.reply(stream, moved, self.metadata.trace_starting(to.next));
    }
}
