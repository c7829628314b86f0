//! The produce stream of a range: opens it, detects a stall, and reopens it at another router.

use super::{Effect, ProduceStreamId, RangeProducer};
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{Tick, WireError};

/// The state of the produce stream.
#[derive(Debug)]
pub(super) enum Link {
    /// There is no stream. The next batch opens one.
    Idle,
    /// The shell is opening `stream`. The attempt times out at `until`.
    Opening {
        stream: ProduceStreamId,
        until: Tick,
    },
    Open(OpenLink),
    /// The last stream failed. From `until` on, a pending batch opens one at another router.
    Backoff {
        until: Tick,
    },
}

#[derive(Debug)]
pub(super) struct OpenLink {
    pub stream: ProduceStreamId,
    /// The number of the next append on this stream, from 0.
    pub next_seq: u64,
    /// Time of the last answer from the router, or of the oldest unanswered append if that is
    /// later. The stall timer runs from here.
    pub silent_since: Tick,
    /// Set after a retryable refusal. The producer sends nothing before this time, nor before all
    /// appends in flight are answered.
    pub resume_at: Option<Tick>,
    /// The stream takes no more appends, and the next one opens after its last answer.
    pub is_leaving: bool,
}

impl Link {
    /// Returns the stream that is open or being opened.
    pub fn stream(&self) -> Option<ProduceStreamId> {
        match self {
            Link::Opening { stream, .. } | Link::Open(OpenLink { stream, .. }) => Some(*stream),
            Link::Idle | Link::Backoff { .. } => None,
        }
    }
}

impl<T> RangeProducer<T> {
    /// Asks the shell for a new stream, at another router if the last stream failed.
    pub(super) fn open_link(&mut self, now: Tick, out: &mut Vec<Effect<T>>) {
        let elsewhere = matches!(self.link, Link::Backoff { .. });
        let stream = ProduceStreamId(self.next_stream);
        self.next_stream += 1;
        let until = now.after_us(self.settings.open_us);
        self.link = Link::Opening { stream, until };
        out.push(Effect::Open { stream, elsewhere });
    }

    /// Marks the link as open if `stream` is the one being opened.
    pub(super) fn on_opened(&mut self, now: Tick, stream: ProduceStreamId) {
        if matches!(self.link, Link::Opening { stream: opening, .. } if opening == stream) {
            self.unknown_since = None;
            self.link = Link::Open(OpenLink {
                stream,
                next_seq: 0,
                silent_since: now,
                resume_at: None,
                is_leaving: false,
            });
        }
    }

    /// Stops sending on `stream`, if that is the open one.
    pub(super) fn on_leave(&mut self, stream: ProduceStreamId) {
        if let Link::Open(open) = &mut self.link {
            open.is_leaving |= open.stream == stream;
        }
    }

    /// Replaces a stream that the producer leaves, once all its appends are answered. No batch is
    /// then at two routers, so none can overtake another or end in doubt.
    pub(super) fn finish_leaving(&mut self, now: Tick, out: &mut Vec<Effect<T>>) {
        if let Link::Open(OpenLink {
            stream,
            is_leaving: true,
            ..
        }) = self.link
            && !self.has_in_flight()
        {
            out.push(Effect::Close { stream });
            self.open_link(now, out);
        }
    }

    /// Gives the refused stream up. Retries after a backoff, or fails all batches and goes idle if
    /// `error` is final. An unknown topic or range is final only after `unknown_patience_us`.
    pub(super) fn on_refused(&mut self, now: Tick, error: WireError, out: &mut Vec<Effect<T>>) {
        let router_may_lag = error.code.is_unknown_topic_or_range() && {
            let since = *self.unknown_since.get_or_insert(now);
            now.since(since) < self.settings.unknown_patience_us
        };
        self.break_link(now, error.to_string());
        if !error.retryable && !router_may_lag {
            self.link = Link::Idle;
            while !self.queue.is_empty() {
                self.fail(0, error.clone(), out);
            }
        }
    }

    /// Gives the stream up and starts a backoff, which is 0 for the first failure since an ack. The
    /// batches in flight wait for a resend, and count as possibly written. `detail` goes into the
    /// errors of batches that expire later.
    pub(super) fn break_link(&mut self, now: Tick, detail: String) {
        for batch in self.queue.iter_mut().filter(|batch| batch.is_in_flight()) {
            batch.in_flight_seq = None;
            batch.may_exist = true;
            if traps::active(Trap::RetriedAsNew) {
                batch.may_exist = false;
                batch.base_sequence = None;
                self.has_sequence_gap = true;
            }
        }
        self.last_failure = Some(detail);
        let doublings = self.failures.checked_sub(1);
        let until = now.after_us(doublings.map_or(0, |count| self.settings.backoff_us(count)));
        self.failures = self.failures.saturating_add(1);
        self.link = Link::Backoff { until };
    }

    /// Returns when the link needs a tick: at the open timeout, at the end of the backoff, at the
    /// stall timeout while appends are in flight, or else at `resume_at`. Without batches only the
    /// open timeout runs.
    pub(super) fn link_deadline(&self) -> Option<Tick> {
        match &self.link {
            Link::Idle => None,
            Link::Backoff { .. } | Link::Open(_) if self.queue.is_empty() => None,
            Link::Opening { until, .. } | Link::Backoff { until } => Some(*until),
            Link::Open(open) if self.has_in_flight() => {
                let factor = 1 << self.stalls.min(20);
                let stall_us = self.settings.stall_us.saturating_mul(factor);
                Some(open.silent_since.after_us(stall_us))
            }
            Link::Open(open) => open.resume_at,
        }
    }

    /// Acts on a [`Self::link_deadline`] that has passed. Opens a stream after a backoff, and
    /// closes one that did not open or has stalled. A stall doubles the next stall timeout. Does
    /// nothing for `resume_at`.
    pub(super) fn on_link_deadline(&mut self, now: Tick, out: &mut Vec<Effect<T>>) {
        match self.link {
            Link::Backoff { .. } => self.open_link(now, out),
            Link::Opening { stream, .. } => {
                out.push(Effect::Close { stream });
                self.break_link(now, "no router opened the stream in time".to_owned());
            }
            Link::Open(OpenLink { stream, .. }) if self.has_in_flight() => {
                out.push(Effect::Close { stream });
                self.stalls_total += 1;
                self.stalls = self.stalls.saturating_add(1);
                self.break_link(now, "the appends got no answer in time".to_owned());
            }
            Link::Idle | Link::Open(_) => {}
        }
    }
}
