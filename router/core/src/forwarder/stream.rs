//! Opens, feeds and ends upstreams: the append streams to the primaries of segments.

use super::{BatchId, Context, Effect, RangeForwarder, Sequencing, UpstreamId};
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{Certainty, ErrorCode, SegmentId, Tick, WireError, backoff};
use std::collections::VecDeque;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum UpstreamState {
    /// The primary has not confirmed the stream yet. Batches may already be sent.
    #[default]
    Opening,
    Open,
    /// The primary switched to this successor. It still acks the batches that it accepted.
    Moved(SegmentId),
    /// The node answered that it cannot write the segment. Answers to other batches are due.
    Refusing,
}

/// One append stream to the primary of `segment`.
#[derive(Clone, Debug, Default)]
pub(super) struct Upstream {
    pub segment: SegmentId,
    pub state: UpstreamState,
    /// The `seq` of the next batch sent on this stream.
    pub next_seq: u64,
    /// The unanswered batches with their `seq` on this stream, oldest first.
    pub sent: VecDeque<(u64, BatchId)>,
    /// When the stream counts as broken if answers are still outstanding. `None` sets no limit.
    pub give_up_at: Option<Tick>,
    /// The `seq` of the last router-numbered batch that expired here, until the primary answers it.
    /// The router numbers no batch meanwhile, or a stalled primary would store each client retry.
    pub overdue: Option<u64>,
}

impl Upstream {
    /// Returns true if the stream takes more appends: it is `Opening` or `Open`.
    pub fn usable(&self) -> bool {
        matches!(self.state, UpstreamState::Opening | UpstreamState::Open)
    }

    /// Returns true once the primary has sent `Moved`.
    pub fn moved(&self) -> bool {
        matches!(self.state, UpstreamState::Moved(_))
    }

    /// Notes that the primary has answered `seq`, and calls [`Self::remove`].
    pub fn answered(&mut self, seq: u64) -> Option<BatchId> {
        self.overdue.take_if(|overdue| *overdue == seq);
        self.remove(seq)
    }

    /// Removes the batch sent as `seq`. Returns `None` if it has expired or was answered.
    pub fn remove(&mut self, seq: u64) -> Option<BatchId> {
        let at = self.sent.binary_search_by_key(&seq, |sent| sent.0).ok()?;
        self.sent.remove(at).map(|(_, id)| id)
    }
}

/// Delays the next upstream to a segment.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ReopenBackoff {
    /// No upstream opens before this time.
    until: Tick,
    /// Counts the delays since the segment's last ack.
    attempts: u32,
}

impl RangeForwarder {
    /// Opens an upstream to `segment`, unless one exists that has not moved, or the primary is
    /// unknown. During a backoff it only sets the timer for the backoff's end.
    pub(super) fn open_stream(&mut self, cx: &mut Context<'_>, segment: SegmentId) {
        let mut streams = self.streams.values();
        if streams.any(|stream| stream.segment == segment && !stream.moved()) {
            return;
        }
        let named = self.named_primary.filter(|(id, _)| *id == segment);
        let until = self.retries.get(&segment).map(|retry| retry.until);
        if let Some(until) = until.filter(|until| *until > cx.now) {
            self.reopen_at = Some(self.reopen_at.map_or(until, |at| at.min(until)));
        } else if let Some(node) = cx.chains.primary(segment).or(named.map(|(_, node)| node)) {
            let up = UpstreamId(self.next_up);
            self.next_up += 1;
            self.streams.entry(up).or_default().segment = segment;
            self.counters.warmed += u64::from(self.head != Some(segment));
            cx.out.push(Effect::OpenUpstream { up, segment, node });
        }
    }

    /// Returns the upstream on which `segment` takes appends, if there is one.
    pub(super) fn usable_stream(&self, segment: SegmentId) -> Option<UpstreamId> {
        let mut usable = self.streams.iter().filter(|(_, stream)| stream.usable());
        usable.find_map(|(up, stream)| (stream.segment == segment).then_some(*up))
    }

    /// Sends the queued batches to the head, oldest first. Sends nothing while the head has no
    /// upstream, or while another upstream may still hand older batches back. Stops at a batch that
    /// cannot get a number yet.
    pub(super) fn send_queued(&mut self, out: &mut Vec<Effect>) {
        let head = self.inflight.first_queued().and(self.head);
        let Some(up) = head.and_then(|head| self.usable_stream(head)) else {
            return;
        };
        let mut others = self.streams.iter().filter(|(other, _)| **other != up);
        if others.any(|(_, stream)| !stream.sent.is_empty() && !stream.moved()) {
            return;
        }
        let stream = self.streams.get_mut(&up).expect("found above");
        while let Some(id) = self.inflight.first_queued() {
            let batch = self.inflight.get_mut(id);
            if let Sequencing::ByRouter { records } = batch.append.sequencing
                && (batch.stamp.is_none()
                    || (traps::active(Trap::ResendRenumbered) && batch.may_exist))
            {
                if stream.overdue.is_some() {
                    return;
                }
                let Some(stamp) = self.numbering.next(id, records) else {
                    return;
                };
                batch.stamp = Some(stamp);
            }
            let seq = stream.next_seq;
            stream.next_seq += 1;
            stream.sent.push_back((seq, id));
            let batch = self.inflight.mark_sent(id, up, seq);
            self.counters.resends += u64::from(batch.may_exist);
            out.push(Effect::Send {
                up,
                segment: stream.segment,
                seq,
                payload: batch.append.payload.clone(),
                stamp: batch.stamp,
                resumes: batch.resumes,
                trace: batch.append.trace,
            });
        }
    }

    /// Forgets the existing upstream `up` without emitting `CloseUpstream`, starts its segment's
    /// backoff, and retries its batches. `fate` is `Definite` if none of them can be in the log.
    pub(super) fn break_stream(&mut self, cx: &mut Context<'_>, up: UpstreamId, fate: Certainty) {
        let Upstream { segment, sent, .. } = self.streams.remove(&up).expect("the stream exists");
        self.counters.breaks += 1;
        self.delay_reopen(cx.now, segment);
        let detail = format!(
            "the stream to {segment} broke before the answer; read the end of the range to see \
             whether the batch is there, or send batches with a producer id"
        );
        let mut error = WireError::retry(ErrorCode::Unavailable, detail);
        error.certainty = fate;
        for (_, id) in sent {
            self.retry(cx, id, &error);
        }
    }

    /// Queues a batch again after an attempt ended in `error`. Fails it instead if the attempt may
    /// have stored it and no primary could recognize it. Drops it if its client has left.
    pub(super) fn retry(&mut self, cx: &mut Context<'_>, id: BatchId, error: &WireError) {
        let may_exist = error.certainty == Certainty::Indeterminate;
        let batch = self.inflight.get(id);
        let is_anonymous = batch.append.producer.is_none() && batch.stamp.is_none();
        if may_exist && is_anonymous && !batch.abandoned {
            self.fail_batch(cx, id, error.clone());
        } else {
            self.inflight.requeue(id, may_exist);
        }
    }

    /// Forgets `up` and emits `CloseUpstream`. The stream must have no unanswered batches.
    pub(super) fn close_stream(&mut self, cx: &mut Context<'_>, up: UpstreamId) {
        if let Some(Upstream { segment, sent, .. }) = self.streams.remove(&up) {
            debug_assert!(sent.is_empty(), "{up:?} still carries {sent:?}");
            cx.out.push(Effect::CloseUpstream { up, segment });
        }
    }

    /// Starts or doubles the backoff before the next upstream to `segment`.
    pub(super) fn delay_reopen(&mut self, now: Tick, segment: SegmentId) {
        let retry = self.retries.entry(segment).or_default();
        let (first, most) = (self.settings.reopen_min_us, self.settings.reopen_max_us);
        retry.until = now.after_us(backoff(first, most, retry.attempts));
        retry.attempts = retry.attempts.saturating_add(1);
    }
}
