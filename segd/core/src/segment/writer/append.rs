//! An append at the primary: it is checked against the producer table, gets its offsets, and goes
//! to the local journal and to the followers side by side.
//!
//! A retry gets the offset of its original (invariant R9), but only after the original is committed
//! (invariant R14).

use super::window::PendingAck;
use super::{PendingAppend, Writer};
use crate::io::{Counter, StreamId};
use crate::marks::RollUrgency;
use crate::node::context::Context;
use crate::node::timers::Timer;
use crate::primary::Phase;
use crate::replica::WriteRequest;
use crate::segment::Chunk;
use crate::table::{MarkerCheck, SequenceCheck, claim};
use crate::traps::{self, Trap};
use seamlog_wire::error::{ErrorCode, WireError};
use seamlog_wire::msg::FromSegd;
use seamlog_wire::txn::Marker;
use seamlog_wire::{Epoch, Offset, TraceContext, batch};

impl Writer {
    /// Processes the append now if it can. Holds it back while the segment has not begun, is at its
    /// ceiling (the most it may hold without a successor), or holds earlier appends. Drops it
    /// unanswered once the primary has switched or closed.
    pub fn on_append(&mut self, append: PendingAppend, cx: &mut Context<'_>) {
        // The node checks for a roll only once for many appends. Switch now if an earlier one
        // filled the segment.
        if self.marks.urgency(cx.now) >= RollUrgency::Switch {
            self.advance_roll(cx);
        }
        match self.primary.phase() {
            Phase::Opening | Phase::Ready => self.window.hold(append, cx),
            Phase::Open if self.has_room(cx) && !self.window.has_held() => self.admit(append, cx),
            Phase::Open => {
                self.roll.stats.appends_waited += 1;
                cx.count(Counter::AppendsWaited);
                self.window.hold(append, cx);
                cx.settle_later();
            }
            // The append belongs to the successor. After a switch the stream is sent `Moved`, and
            // the router resends. A closed primary moves or closes its streams when metad's
            // decision arrives.
            Phase::Switched(_) | Phase::Decided(_) | Phase::Closed => {}
        }
    }

    /// Drops the waiting retries of a closed stream. They would pile up while nothing commits.
    pub fn forget_stream(&mut self, stream: StreamId) {
        self.window.retries.retain(|ack| ack.stream != stream);
    }

    /// Returns true if the segment is open and below its ceiling.
    fn has_room(&self, cx: &Context<'_>) -> bool {
        self.primary.phase() == Phase::Open && self.marks.urgency(cx.now) != RollUrgency::Ceiling
    }

    /// Processes held appends, oldest first, while the segment is open and below its ceiling.
    pub(super) fn admit_held(&mut self, cx: &mut Context<'_>) {
        while self.has_room(cx)
            && let Some(append) = self.window.pop_held()
        {
            self.admit(append, cx);
        }
    }

    /// Writes the append, treats it as a retry, or answers with an error.
    fn admit(&mut self, append: PendingAppend, cx: &mut Context<'_>) {
        let stream = append.stream;
        let seq = append.seq;
        let limit = cx.settings.unacked_bytes;
        cx.accept_through(stream, seq);
        if let Some(marker) = append.header.marker() {
            return self.admit_marker(&marker, append, cx);
        }
        if !self.reuse.admits(&self.replica.table, &append.header) {
            cx.count(Counter::OutOfSequence);
            let error = WireError::reused_sequence();
            return cx.reply(stream, FromSegd::AppendError { seq, error }, None);
        }
        let is_unchecked =
            append.header.is_transactional && traps::active(Trap::TransactionalRetryWritten);
        let claim = claim(&append.header).filter(|_| !is_unchecked);
        let verdict = claim.map(|claim| match append.resumes {
            true => self.replica.table.check_resumed(&claim),
            false => self.replica.table.check_sequence(&claim),
        });
        // A batch after a refused one is out of sequence, but the full disk is the cause.
        if !matches!(verdict, Some(SequenceCheck::Duplicate { .. }))
            && let Some(error) = cx.disk_full_error(&self.spec)
        {
            cx.count(Counter::DiskFull);
            return cx.reply(stream, FromSegd::AppendError { seq, error }, None);
        }
        let error = match verdict {
            _ if self.window.unacked_bytes + append.batch.len() > limit => {
                cx.count(Counter::Overloaded);
                let detail = format!("{} allows only {limit} uncommitted bytes", cx.segment);
                WireError::retry(ErrorCode::Overloaded, detail)
            }
            None | Some(SequenceCheck::New) => {
                match self.replica.table.check_transaction(&append.header) {
                    Ok(()) => return self.write_new(append, cx),
                    Err(error) => error,
                }
            }
            Some(SequenceCheck::Duplicate { base_offset }) => {
                return self.ack_retry(PendingAck::new(&append, base_offset), cx);
            }
            Some(SequenceCheck::Fenced { current }) => {
                cx.count(Counter::ProducerFenced);
                let detail = format!("this producer was replaced by its newer epoch {current}");
                WireError::refused(ErrorCode::ProducerFenced, detail)
            }
            Some(SequenceCheck::OutOfSequence { expected }) => {
                cx.count(Counter::OutOfSequence);
                WireError::out_of_sequence(expected)
            }
        };
        cx.reply(stream, FromSegd::AppendError { seq, error }, None);
    }

    /// Refuses no marker for a full disk, because readers wait for it. It commits once an ack
    /// quorum has room.
    fn admit_marker(&mut self, marker: &Marker, append: PendingAppend, cx: &mut Context<'_>) {
        let table = &self.replica.table;
        match table.check_marker(marker, self.primary.assigned()) {
            MarkerCheck::Write => self.write_new(append, cx),
            MarkerCheck::Acknowledge { end } => {
                let last = Offset(end.0.saturating_sub(1));
                self.ack_retry(PendingAck::new(&append, last), cx);
            }
        }
    }

    /// Acknowledges a retry, now or when its original is committed. An original in the old segment
    /// counts as committed once the gate is open.
    fn ack_retry(&mut self, ack: PendingAck, cx: &mut Context<'_>) {
        cx.count(Counter::Duplicates);
        let committed = self.primary.gate().is_open() && Some(ack.end) <= self.primary.committed();
        if committed || traps::active(Trap::EarlyDuplicate) {
            ack.send(None, cx);
        } else {
            self.window.retries.insert(ack);
        }
    }

    fn write_new(&mut self, append: PendingAppend, cx: &mut Context<'_>) {
        let records = append.header.span;
        let base = self.primary.assign(records);
        let ack = PendingAck::new(&append, base);
        let batch = batch::stamped(append.batch, base).expect("the shell parsed this header");
        self.timings.first_append.get_or_insert(cx.now);
        self.marks.appended(cx.now, batch.len() as u64, records);
        cx.count_written(self.spec.range, batch.len() as u64);
        self.window.push_unacked(ack, batch.len());
        self.write(Chunk::new(base..ack.end, batch), append.trace, cx);
    }

    /// Journals a batch that has its offsets, queues it for the followers, and starts the stall
    /// check. `trace` is set for a sampled append. Panics if the segment has not begun.
    pub(super) fn write(
        &mut self,
        batch: Chunk,
        trace: Option<TraceContext>,
        cx: &mut Context<'_>,
    ) {
        self.followers.cache.push(batch.clone(), trace);
        let request = WriteRequest::records(Epoch::PRIMARY, self.start(), batch.base..batch.next);
        self.replica.write(cx.me, request, None, batch.payload, cx);
        cx.ensure_timer(Timer::Stall, cx.settings.stall_patience_us);
        cx.settle_later();
    }
}
