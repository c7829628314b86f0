//! Changes a tail between live mode (QUIC, for a low latency) and catch-up mode (a bulk TCP
//! connection and background threads, for a low cost). See ADR 109.
//!
//! The tail's state machine, the relay, closes its stream and opens another at its next offset. So
//! it drops what the old stream still holds, and delivers each record once (invariant R6).

use super::{Context, RelayState, SourceReplica, TailRelay, TailStream};
use seamlog_wire::Tick;
use seamlog_wire::msg::TailMode;

impl TailRelay {
    /// Returns the mode of the streams that the relay opens now. It starts as live.
    pub fn mode(&self) -> TailMode {
        self.mode
    }

    /// Starts the relay in `mode`, for a reader that an earlier relay has served in it.
    #[must_use]
    pub fn in_mode(self, mode: TailMode) -> Self {
        TailRelay { mode, ..self }
    }

    /// Reads on from the same replica in the `mode` that it suggests, unless the tail has only just
    /// become live.
    pub(super) fn follow_suggestion(
        &mut self,
        cx: &mut Context<'_>,
        old: SourceReplica,
        mode: TailMode,
    ) {
        let is_early = mode == TailMode::CatchUp && cx.now < self.live_until;
        if mode == self.mode || is_early {
            return;
        }
        self.set_mode(cx.now, mode);
        self.stop_reading(cx, RelayState::searching(Some(old.segment)));
        self.drop_successors(cx, |_| true);
        let SourceReplica { stream, .. } =
            self.open(cx, old.segment, old.node, Some(self.next_offset));
        // The old timer knows that the segment is sealed, also if retention has deleted it since.
        self.state = RelayState::Reading(SourceReplica { stream, ..old });
        self.restart_silence_timer(cx.now);
    }

    /// Opens `stream` again as a live one, on the same node.
    pub(super) fn on_no_bulk(&mut self, cx: &mut Context<'_>, stream: TailStream) {
        if let Some(source) = self.source().filter(|source| source.stream == stream) {
            self.follow_suggestion(cx, source, TailMode::Live);
        }
    }

    /// Sets the mode of the next streams.
    pub(super) fn set_mode(&mut self, now: Tick, mode: TailMode) {
        if std::mem::replace(&mut self.mode, mode) != mode {
            self.counters.mode_changes += 1;
            self.live_until = now.after_us(self.settings.min_live_us);
        }
    }
}
