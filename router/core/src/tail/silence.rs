//! Detects a stream that stays silent although records are due.
//!
//! A replica of a sealed segment always has records or `End` to send. On an open segment silence is
//! normal, so the relay (the tail's state machine) first asks the primary whether more is
//! committed.

use super::{Context, Effect, RelaySettings, RelayState, TailRelay};
use seamlog_wire::{ErrorCode, Offset, SegmentId, Tick, WireError};

/// What the relay knows about the silence on the stream that it reads.
#[derive(Clone, Copy, Debug)]
pub(super) enum SilenceTimer {
    /// The segment is open. The relay asks for the high watermark `wait_us` after `since`.
    Idle { since: Tick, wait_us: u64 },
    /// The relay asked after waiting `wait_us`, and the answer is outstanding.
    Asking { wait_us: u64 },
    /// At this time the primary answered that records or the segment's end are due. The relay
    /// leaves the stream if it is still silent `stall_us` later.
    Behind(Tick),
    /// The segment is sealed. The time is that of the last message or of learning about the seal.
    /// The relay leaves the replica `stall_us` later.
    Sealed(Tick),
}

impl SilenceTimer {
    /// Returns the timer of an open segment whose stream was last active at `since`.
    pub fn start(since: Tick, settings: &RelaySettings) -> Self {
        let wait_us = settings.silence_us;
        Self::Idle { since, wait_us }
    }

    pub fn is_sealed(&self) -> bool {
        matches!(self, Self::Sealed(_))
    }

    /// Returns when the relay must ask or leave the replica, or `None` while it awaits an answer.
    pub fn due(&self, settings: &RelaySettings) -> Option<Tick> {
        match *self {
            Self::Idle { since, wait_us } => Some(since.after_us(wait_us)),
            Self::Asking { .. } => None,
            Self::Behind(since) | Self::Sealed(since) => Some(since.after_us(settings.stall_us)),
        }
    }
}

impl TailRelay {
    /// Restarts the current stream's timer at `now`, with the shortest wait. Does nothing without a
    /// current stream.
    pub(super) fn restart_silence_timer(&mut self, now: Tick) {
        if let RelayState::Reading(source) = &mut self.state {
            source.silence = if source.silence.is_sealed() {
                SilenceTimer::Sealed(now)
            } else {
                SilenceTimer::start(now, &self.settings)
            };
        }
    }

    /// If the timer is due, asks the primary for the high watermark or leaves the silent replica.
    pub(super) fn check_silence(&mut self, cx: &mut Context<'_>) {
        let RelayState::Reading(source) = &mut self.state else {
            return;
        };
        let segment = source.segment;
        let due = source.silence.due(&self.settings);
        if due.is_none_or(|due| cx.now < due) {
            return;
        }
        if let SilenceTimer::Idle { wait_us, .. } = source.silence {
            source.silence = SilenceTimer::Asking { wait_us };
            return match cx.chains.primary(segment) {
                Some(node) => cx.out.push(Effect::AskEnd { segment, node }),
                None => self.on_committed(cx.now, segment, None),
            };
        }
        let detail = if source.silence.is_sealed() {
            self.counters.stalls += 1;
            format!("a replica of sealed {segment} stopped sending before its end")
        } else {
            self.counters.stuck += 1;
            let from = self.next_offset;
            format!("{segment} sent nothing although offset {from} is committed")
        };
        self.leave_replica(cx, Some(WireError::retry(ErrorCode::Unavailable, detail)));
    }

    /// Takes the primary's answer: its high watermark and, if decided, the segment's final end. The
    /// timer becomes `Behind` if records or the end are due. Otherwise, and after a failed query
    /// (`None`), the wait doubles up to its bound. Ignores the answer if a message has arrived
    /// meanwhile.
    pub(super) fn on_committed(
        &mut self,
        now: Tick,
        segment: SegmentId,
        bounds: Option<(Offset, Option<Offset>)>,
    ) {
        if let RelayState::Reading(source) = &mut self.state
            && let SilenceTimer::Asking { wait_us } = source.silence
            && source.segment == segment
        {
            source.silence = match bounds {
                Some((committed, end)) if committed > self.next_offset || end.is_some() => {
                    SilenceTimer::Behind(now)
                }
                Some(_) | None => SilenceTimer::Idle {
                    since: now,
                    wait_us: wait_us.saturating_mul(2).min(self.settings.silence_max_us),
                },
            };
        }
    }
}
