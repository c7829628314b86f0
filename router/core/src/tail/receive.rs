//! Handles the messages of the replica that a tail's relay (its state machine) reads now.

use super::payload::undelivered_batches;
use super::{Context, Effect, TailRelay, TailStream};
use bytes::Bytes;
use seamlog_wire::msg::FromSegd;
use seamlog_wire::{ErrorCode, Offset, WireError};

impl TailRelay {
    /// Delivers records, moves on at a segment's end, or leaves a faulty replica. Fails the tail if
    /// the replica reports its next offset as trimmed. Passes messages of any other stream than the
    /// current one to `on_successor_message`.
    pub(super) fn on_message(
        &mut self,
        cx: &mut Context<'_>,
        stream: TailStream,
        msg: FromSegd,
        payload: Bytes,
    ) {
        let Some(source) = self.source().filter(|source| source.stream == stream) else {
            return self.on_successor_message(cx, stream, msg, payload);
        };
        self.restart_silence_timer(cx.now);
        // A replica of a sealed segment must do more than open the stream to count as serving.
        let only_opened = matches!(msg, FromSegd::TailOpened { .. }) && source.silence.is_sealed();
        if !only_opened && !matches!(msg, FromSegd::Error { .. } | FromSegd::Waiting) {
            self.unserved_since = None;
            self.no_copy_at = None;
            self.last_error = None;
        }
        let from = self.next_offset;
        let fault = match msg {
            FromSegd::TailOpened { .. } => return,
            // The first node waits for the bucket. That does not count toward `NoCopy`, because
            // another node may reach the bucket.
            FromSegd::Waiting if self.failures == 0 => {
                return (self.no_copy_at, self.unserved_since) = (None, None);
            }
            FromSegd::Waiting => return,
            FromSegd::SuggestMode { mode } => return self.follow_suggestion(cx, source, mode),
            FromSegd::Records { next } => {
                match undelivered_batches(payload, from, self.until, next) {
                    Ok((batches, next)) => return self.deliver(cx, next, batches),
                    Err(fault) => fault,
                }
            }
            FromSegd::End { end, next } if end <= from => return self.hand_over(cx, next),
            FromSegd::End { end, .. } => {
                format!("the replica ended the segment at {end} without sending {from}")
            }
            FromSegd::Error { error } => {
                // metad has committed the trim, so every other replica would answer the same.
                if matches!(error.code, ErrorCode::Trimmed { start } if start > from) {
                    return self.fail(cx, error);
                }
                return self.on_broken(cx, stream, Some(error));
            }
            unexpected => format!("the replica sent {unexpected:?} on a tail stream"),
        };
        self.counters.order_faults += 1;
        let error = WireError::retry(ErrorCode::Internal, fault);
        self.on_broken(cx, stream, Some(error));
    }

    fn deliver(&mut self, cx: &mut Context<'_>, next: Offset, payload: Bytes) {
        self.failures = 0;
        if !payload.is_empty() {
            let from = std::mem::replace(&mut self.next_offset, next);
            assert!(next > from, "R6: the tail goes back from {from} to {next}");
            cx.out.push(Effect::Deliver { next, payload });
        }
    }
}
