//! The appends that a primary has received and not yet answered.

use crate::io::{Counter, StreamId};
use crate::node::context::Context;
use bytes::Bytes;
use seamlog_wire::batch::BatchHeader;
use seamlog_wire::error::{ErrorCode, WireError};
use seamlog_wire::msg::FromSegd;
use seamlog_wire::{Offset, TraceContext};
use std::collections::{BTreeSet, VecDeque};

/// One batch from a router that has no offsets yet.
#[derive(Debug)]
pub(crate) struct PendingAppend {
    pub stream: StreamId,
    /// The append's number on its stream, which the answer repeats. Not the producer's sequence.
    pub seq: u64,
    pub header: BatchHeader,
    /// The encoded batch, header included.
    pub batch: Bytes,
    /// The router guarantees that no earlier batch of the producer is still to be written.
    pub resumes: bool,
    /// Set if the append is sampled for tracing.
    pub trace: Option<TraceContext>,
}

/// An ack to send when the offsets `base..end` are committed. Sorts by `end`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PendingAck {
    pub end: Offset,
    pub stream: StreamId,
    /// The append's number on its stream.
    seq: u64,
    base: Offset,
}

impl PendingAck {
    /// Creates the ack for `append`, whose first record has the offset `base`.
    pub fn new(append: &PendingAppend, base: Offset) -> Self {
        PendingAck {
            end: base.plus(append.header.span),
            stream: append.stream,
            seq: append.seq,
            base,
        }
    }

    /// Sends `AppendAck` with the offset `base` on the append's stream.
    pub fn send(self, trace: Option<TraceContext>, cx: &mut Context<'_>) {
        let (seq, base_offset) = (self.seq, self.base);
        cx.reply(self.stream, FromSegd::AppendAck { seq, base_offset }, trace);
    }
}

#[derive(Debug, Default)]
pub(super) struct AppendWindow {
    /// Appends that wait for offsets, oldest first, because the segment has not begun, or is
    /// overfull and has no successor yet.
    held: VecDeque<PendingAppend>,
    /// The total batch size of `held`.
    pub held_bytes: usize,
    /// The written but uncommitted appends in offset order, each with its batch size in bytes.
    unacked: VecDeque<(PendingAck, usize)>,
    /// The total batch size of `unacked`.
    pub unacked_bytes: usize,
    /// Acks for retries whose original is not committed yet.
    pub retries: BTreeSet<PendingAck>,
}

impl AppendWindow {
    /// Queues an append that cannot get offsets yet, or answers `Overloaded` if the queue is full.
    pub fn hold(&mut self, append: PendingAppend, cx: &mut Context<'_>) {
        let segment = cx.segment;
        let limit = cx.held_limit();
        let seq = append.seq;
        if self.has_held() && self.held_bytes + append.batch.len() > limit {
            // No `accept_through` here: `Moved` would then cover the held appends before this one.
            let detail = format!("{segment} cannot hold back more than {limit} bytes of appends");
            let error = WireError::retry(ErrorCode::Overloaded, detail);
            cx.count(Counter::Overloaded);
            return cx.reply(append.stream, FromSegd::AppendError { seq, error }, None);
        }
        self.held_bytes += append.batch.len();
        self.held.push_back(append);
    }

    pub fn has_held(&self) -> bool {
        !self.held.is_empty()
    }

    /// Removes and returns the oldest held append.
    pub fn pop_held(&mut self) -> Option<PendingAppend> {
        let append = self.held.pop_front()?;
        self.held_bytes -= append.batch.len();
        Some(append)
    }

    pub fn push_unacked(&mut self, ack: PendingAck, batch_bytes: usize) {
        self.unacked_bytes += batch_bytes;
        self.unacked.push_back((ack, batch_bytes));
    }

    /// Returns true if a written append waits for its ack. Held appends and retries do not count.
    pub fn has_unacked(&self) -> bool {
        !self.unacked.is_empty()
    }

    /// Acknowledges all appends and retries whose records lie below `end`. The first ack on each
    /// stream carries `trace`.
    pub fn ack_through(&mut self, end: Offset, trace: Option<TraceContext>, cx: &mut Context<'_>) {
        let mut traced = BTreeSet::new();
        let mut send = |ack: PendingAck| ack.send(trace.filter(|_| traced.insert(ack.stream)), cx);
        while let Some(&(ack, bytes)) = self.unacked.front().filter(|(ack, _)| ack.end <= end) {
            self.unacked.pop_front();
            self.unacked_bytes -= bytes;
            send(ack);
        }
        while let Some(&ack) = self.retries.first().filter(|ack| ack.end <= end) {
            self.retries.pop_first();
            send(ack);
        }
    }

    /// Acknowledges the written appends below `end`. Drops all others, and all retries, unanswered.
    pub fn close(mut self, end: Offset, cx: &mut Context<'_>) {
        self.retries.clear();
        self.ack_through(end, None, cx);
    }

    /// Returns true if the ends of the unacknowledged appends strictly increase.
    pub fn is_in_order(&self) -> bool {
        self.unacked.iter().is_sorted_by(|a, b| a.0.end < b.0.end)
    }
}
