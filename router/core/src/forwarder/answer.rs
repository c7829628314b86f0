//! Handles the messages that a primary sends on an upstream, the router's append stream to it.

use super::stream::UpstreamState;
use super::{BatchId, Context, Effect, RangeForwarder, Sequencing, UpstreamId};
use seamlog_wire::msg::FromSegd;
use seamlog_wire::{Certainty, WireError};

impl RangeForwarder {
    /// Acks, fails or requeues batches as `msg` says. Follows `Moved` to the new head, and treats
    /// `Error` as a broken stream. Ignores messages from closed upstreams.
    pub(super) fn on_message(&mut self, cx: &mut Context<'_>, up: UpstreamId, msg: FromSegd) {
        let Some(stream) = self.streams.get_mut(&up) else {
            return;
        };
        let segment = stream.segment;
        let opening = stream.state == UpstreamState::Opening;
        match msg {
            FromSegd::AppendOpened if opening => stream.state = UpstreamState::Open,
            FromSegd::AppendAck { seq, base_offset } => {
                if let Some(id) = stream.answered(seq) {
                    self.measure_ack(cx.now, segment, id);
                    let append = self.inflight.remove(id).append;
                    self.counters.acks += 1;
                    self.numbering.backoffs = 0;
                    cx.out.push(Effect::AckClient {
                        client: append.client,
                        seq: append.seq,
                        base_offset,
                        payload: append.payload,
                        took_us: cx.now.since(append.received),
                    });
                }
                self.retries.remove(&segment);
                self.close_if_drained(cx, up);
            }
            FromSegd::AppendError { seq, error } => {
                match stream.answered(seq) {
                    // This segment cannot take the batch, but the next head may.
                    Some(id) if error.code.refers_to_segment() => {
                        if stream.usable() {
                            let wait_us = self.settings.moved_patience_us;
                            stream.state = UpstreamState::Refusing;
                            stream.give_up_at = Some(cx.now.after_us(wait_us));
                        }
                        let drained = stream.sent.is_empty();
                        self.retry(cx, id, &error);
                        if drained {
                            self.delay_reopen(cx.now, segment);
                            self.close_stream(cx, up);
                            self.follow_head(cx);
                        }
                    }
                    Some(id) => self.on_refused(cx, id, error),
                    None => {}
                }
                self.close_if_drained(cx, up);
            }
            FromSegd::Moved { next, .. } if stream.moved() => {
                self.counters.anomalies += u64::from(stream.state != UpstreamState::Moved(next));
                self.follow_head(cx);
            }
            FromSegd::Moved {
                next,
                accepted_through,
                primary,
                ..
            } => {
                let accepted = |(seq, _): &(u64, _)| Some(*seq) <= accepted_through;
                for (_, id) in stream.sent.split_off(stream.sent.partition_point(accepted)) {
                    self.counters.moved_batches += 1;
                    self.inflight.requeue(id, false);
                }
                stream.state = UpstreamState::Moved(next);
                stream.give_up_at = None;
                self.counters.moved += 1;
                self.counters.warm_moves += u64::from(self.usable_stream(next).is_some());
                self.moved_to.insert(segment, next);
                let named = primary.map(|node| (next, node));
                self.named_primary = self.named_primary.max(named);
                // Avoid a tight loop if the old segment looks like the head again.
                self.delay_reopen(cx.now, segment);
                self.follow_head(cx);
            }
            FromSegd::Error { error } => {
                // A primary that refuses to open the stream has taken none of its batches.
                let fate = if opening {
                    error.certainty
                } else {
                    Certainty::Indeterminate
                };
                self.break_stream(cx, up, fate);
                self.follow_head(cx);
            }
            _unexpected => self.counters.anomalies += 1,
        }
    }

    /// Fails a batch that a primary has refused, unless the forwarder can get past the cause.
    fn on_refused(&mut self, cx: &mut Context<'_>, id: BatchId, error: WireError) {
        let batch = self.inflight.get_mut(id);
        match batch.append.sequencing {
            Sequencing::ByRouter { .. } => self.on_numbered_refused(cx, id, error),
            Sequencing::MayResume if error.is_unknown_producer() && !batch.resumes => {
                batch.resumes = true;
                self.counters.resumed += 1;
                self.inflight.requeue(id, false);
            }
            Sequencing::MayResume | Sequencing::Strict => self.fail_batch(cx, id, error),
        }
    }

    /// Closes `up` if it takes no more appends and has answered all that it took.
    fn close_if_drained(&mut self, cx: &mut Context<'_>, up: UpstreamId) {
        let stream = self.streams.get(&up);
        if stream.is_some_and(|stream| !stream.usable() && stream.sent.is_empty()) {
            self.close_stream(cx, up);
        }
    }
}
