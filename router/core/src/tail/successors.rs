//! Holds a stream open on each ready candidate, and moves the tail to one of them at a roll.

use super::{Context, Effect, RelaySettings, RelayState, SourceReplica, TailRelay, TailStream};
use bytes::Bytes;
use seamlog_wire::msg::{FromSegd, TailMode};
use seamlog_wire::{SegmentId, Tick};

/// The relay's stream to one candidate.
#[derive(Clone, Debug, Default)]
pub(super) struct Successor {
    /// The stream. `None` before it is first opened, and after a failure until `backoff_until`.
    source: Option<SourceReplica>,
    /// True once the candidate's primary has answered on the stream.
    confirmed: bool,
    /// The messages, with their payloads, that arrived before the old segment ended.
    early: Vec<(FromSegd, Bytes)>,
    /// Counts the failures since a stream last opened.
    failures: u32,
    /// The relay opens no new stream to the candidate before this time.
    backoff_until: Tick,
}

impl Successor {
    /// Returns when to open the stream again, or `None` while it exists.
    pub fn retry_at(&self) -> Option<Tick> {
        self.source.is_none().then_some(self.backoff_until)
    }

    /// Returns true if `stream` is this candidate's and has not answered yet.
    pub fn is_opening(&self, stream: TailStream) -> bool {
        self.uses(stream) && !self.confirmed
    }

    fn uses(&self, stream: TailStream) -> bool {
        self.source.is_some_and(|source| source.stream == stream)
    }

    /// Forgets the stream and starts a backoff.
    fn back_off(&mut self, now: Tick, settings: &RelaySettings) {
        *self = Successor {
            failures: self.failures.saturating_add(1),
            backoff_until: now.after_us(settings.backoff_us(self.failures)),
            ..Successor::default()
        };
    }
}

impl TailRelay {
    /// Closes the streams of candidates that can no longer be chosen. Then, unless the tail is
    /// bounded or catches up, opens one on each ready candidate of the current segment that has
    /// neither stream nor backoff. Does nothing while the relay reads no segment.
    pub(super) fn open_successors(&mut self, cx: &mut Context<'_>) {
        let Some(segment) = self.segment() else {
            return;
        };
        let chains = cx.chains;
        self.drop_successors(cx, |id| chains.unusable(id));
        if self.until.is_some() || self.mode == TailMode::CatchUp {
            return;
        }
        let ready: Vec<SegmentId> = chains.candidates(self.range, Some(segment)).collect();
        self.successors
            .retain(|id, next| next.source.is_some() || ready.contains(id));
        for id in ready {
            let mut next = self.successors.remove(&id).unwrap_or_default();
            if next.retry_at().is_some_and(|at| at <= cx.now) {
                match chains.readable_replicas(id).first() {
                    Some(primary) => next.source = Some(self.open(cx, id, *primary, None)),
                    None => next.back_off(cx.now, &self.settings),
                }
            }
            self.successors.insert(id, next);
        }
    }

    /// Forgets the candidates for which `pick` returns true, and closes their streams.
    pub(super) fn drop_successors(
        &mut self,
        cx: &mut Context<'_>,
        pick: impl Fn(SegmentId) -> bool,
    ) {
        for (_, next) in self.successors.extract_if(.., |id, _| pick(*id)) {
            if let Some(SourceReplica { stream, .. }) = next.source {
                cx.out.push(Effect::Close { stream });
            }
        }
    }

    /// Marks a candidate's stream as confirmed, and keeps its `Records` and `End` until the old
    /// segment ends. An error counts as a broken stream. Ignores unknown streams.
    pub(super) fn on_successor_message(
        &mut self,
        cx: &mut Context<'_>,
        stream: TailStream,
        msg: FromSegd,
        payload: Bytes,
    ) {
        if let Some(next) = self.successors.values_mut().find(|next| next.uses(stream)) {
            next.confirmed = true;
            match msg {
                FromSegd::TailOpened { .. } => next.failures = 0,
                FromSegd::Records { .. } | FromSegd::End { .. } => next.early.push((msg, payload)),
                _error => self.on_successor_broken(cx, stream),
            }
        }
    }

    /// Closes a candidate's stream and schedules a new one. Ignores unknown streams.
    pub(super) fn on_successor_broken(&mut self, cx: &mut Context<'_>, stream: TailStream) {
        if let Some(next) = self.successors.values_mut().find(|next| next.uses(stream)) {
            self.counters.breaks += 1;
            cx.out.push(Effect::Close { stream });
            next.back_off(cx.now, &self.settings);
        }
    }

    /// Moves from the end of the current segment to its successor `next`, processes the messages
    /// kept from it, and closes all other streams. The relay searches for a replica if it has no
    /// stream on `next`.
    pub(super) fn hand_over(&mut self, cx: &mut Context<'_>, next: SegmentId) {
        self.counters.handovers += 1;
        self.failures = 0;
        self.stop_reading(cx, RelayState::searching(Some(next)));
        let chosen = self.successors.remove(&next).unwrap_or_default();
        self.drop_successors(cx, |_| true);
        if let Some(source) = chosen.source {
            self.counters.warm_handovers += 1;
            self.state = RelayState::Reading(source);
            self.restart_silence_timer(cx.now);
            for (msg, payload) in chosen.early {
                self.on_message(cx, source.stream, msg, payload);
            }
        }
    }
}
