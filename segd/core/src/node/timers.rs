//! The one-shot timers of all segments. A segment has at most one deadline for each [`Timer`].

use super::context::Context;
use crate::io::ReportId;
use seamlog_wire::{NodeId, SegmentId, Tick};
use std::collections::{BTreeMap, BTreeSet};

/// What a segment does when the timer fires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    /// Send this unanswered report to metad.
    Report(ReportId),
    /// Repeat `Open` to the followers that have not answered it.
    Open,
    /// Ping the primaries of the segment's ready candidates.
    Ping,
    /// Repeat `Begin` to the successor's primary.
    Begin,
    /// Ask the old segment's replicas again for their seal entry and, if needed, the producer
    /// table.
    Subscribe,
    /// Check this follower's progress, and probe it if there was none.
    Resend(NodeId),
    /// Check whether a roll has to be announced or carried out.
    Roll,
    /// Repeat the unanswered requests of the segment's recovery.
    Recovery,
    /// Check that the segment commits, and report a stall if it does not.
    Stall,
    /// Stop sending the sealed segment to followers that still lack a part of it.
    Retire,
}

/// Identifies a timer. Timers with equal deadlines fire in the order of their keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct TimerKey {
    /// `timer` with any follower id set to 0, so that one segment's resends fire together.
    kind: Timer,
    segment: SegmentId,
    timer: Timer,
}

impl TimerKey {
    fn new(segment: SegmentId, timer: Timer) -> Self {
        let kind = match timer {
            Timer::Resend(_) => Timer::Resend(NodeId(0)),
            other => other,
        };
        TimerKey {
            kind,
            segment,
            timer,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Timers {
    deadlines: BTreeMap<TimerKey, Tick>,
    /// The same entries as `deadlines`, earliest first.
    queue: BTreeSet<(Tick, TimerKey)>,
}

impl Timers {
    /// Sets the timer's deadline, replacing any earlier setting.
    pub fn set(&mut self, segment: SegmentId, timer: Timer, at: Tick) {
        self.cancel(segment, timer);
        let key = TimerKey::new(segment, timer);
        self.deadlines.insert(key, at);
        self.queue.insert((at, key));
    }

    pub fn cancel(&mut self, segment: SegmentId, timer: Timer) {
        if let Some((key, at)) = self.deadlines.remove_entry(&TimerKey::new(segment, timer)) {
            self.queue.remove(&(at, key));
        }
    }

    /// Returns the earliest deadline.
    pub fn next(&self) -> Option<Tick> {
        self.queue.first().map(|(at, _)| *at)
    }

    /// Removes and returns the earliest timer if its deadline is at or before `now`.
    pub fn pop_due(&mut self, now: Tick) -> Option<(SegmentId, Timer)> {
        let &(_, key) = self.queue.first().filter(|(at, _)| *at <= now)?;
        self.cancel(key.segment, key.timer);
        Some((key.segment, key.timer))
    }
}

impl Context<'_> {
    /// Starts or restarts a timer of this segment.
    pub fn set_timer(&mut self, timer: Timer, delay_us: u64) {
        let at = self.now.after_us(delay_us);
        self.queues.timers.set(self.segment, timer, at);
    }

    /// Starts a timer of this segment unless it is running already.
    pub fn ensure_timer(&mut self, timer: Timer, delay_us: u64) {
        let key = TimerKey::new(self.segment, timer);
        if !self.queues.timers.deadlines.contains_key(&key) {
            self.set_timer(timer, delay_us);
        }
    }

    /// Starts a timer of this segment, unless it is set to fire sooner.
    pub fn timer_within(&mut self, timer: Timer, delay_us: u64) {
        let set = self
            .queues
            .timers
            .deadlines
            .get(&TimerKey::new(self.segment, timer));
        if set.is_none_or(|at| *at > self.now.after_us(delay_us)) {
            self.set_timer(timer, delay_us);
        }
    }

    pub fn cancel_timer(&mut self, timer: Timer) {
        self.queues.timers.cancel(self.segment, timer);
    }

    /// Cancels all timers of this segment except those of its reports.
    pub fn cancel_timers(&mut self) {
        use Timer::*;
        for timer in [Open, Ping, Begin, Subscribe, Roll, Recovery, Stall, Retire] {
            self.cancel_timer(timer);
        }
        for &node in self.view().iter().flat_map(|view| &view.spec.replicas) {
            self.cancel_timer(Resend(node));
        }
    }
}
