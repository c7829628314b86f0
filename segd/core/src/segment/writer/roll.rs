//! A roll at the old primary. The new primary's side is in `begin`.
//!
//! 1. At the soft mark, the primary announces the roll: it asks metad for a candidate.
//! 2. When a candidate is ready, the primary sends it the producer table and starts pinging it.
//! 3. At the hard cap, the primary switches, without waiting for metad (invariant R12).
//! 4. When an ack quorum holds the seal entry, the primary tells its followers and metad.

use super::Writer;
use crate::handoff::Handoff;
use crate::io::{Counter, Effect};
use crate::marks::{BEAT_US, RollUrgency, SLOW_BEAT_US};
use crate::node::context::Context;
use crate::node::reports::ReportKind;
use crate::node::timers::Timer;
use crate::primary::Phase;
use crate::table::ProducerTable;
use crate::traps::{self, Trap};
use seamlog_wire::meta::{BeginRight, RollReason, SegmentSpec, SegmentState, SegmentView};
use seamlog_wire::msg::{Decision, Peer};
use seamlog_wire::report::{Report, RollStats};
use seamlog_wire::{Offset, SegmentId, Tick};
use std::collections::BTreeMap;

/// A candidate that leaves this many pings in a row unanswered is not chosen until it answers.
const MAX_UNANSWERED_PINGS: u32 = 3;

/// The progress of the roll that ends a segment. A time is `None` until its event happens.
#[derive(Debug, Default)]
pub(crate) struct OutgoingRoll {
    /// The candidates, and the choice among them.
    handoff: Handoff,
    /// The producer table that was sent ahead to each ready candidate. `Begin` carries the changes.
    tables_sent: BTreeMap<SegmentId, ProducerTable>,
    /// The number of pings sent to each candidate since its last answer.
    unanswered_pings: BTreeMap<SegmentId, u32>,
    /// The segment's end at the latest ping.
    end_at_ping: Offset,
    /// The segment is idle, so its next ping comes later than usual.
    pings_slowed: bool,
    /// The highest value of the view's `roll_requested` counter that was acted on.
    requests_seen: u32,
    /// The *beat* at which the roll is announced, unless its soft mark comes first. A beat is a
    /// periodic tick on which a node with many rolls does their steps together.
    beat_at: Option<Tick>,
    /// When the first `SoftMark` report was made.
    first_announced_at: Option<Tick>,
    /// When the latest `SoftMark` report was made. Cleared when a candidate falls silent.
    last_announced_at: Option<Tick>,
    /// When the latest candidate became ready.
    ready_at: Option<Tick>,
    /// When the switch became due, by size, age or request.
    due_at: Option<Tick>,
    switched_at: Option<Tick>,
    /// When the successor's `Begun` arrived.
    begun_at: Option<Tick>,
    /// The decision was sent to the followers and queued for metad.
    finished: bool,
    /// The measurements for the `Sealed` report.
    pub(super) stats: RollStats,
}

impl OutgoingRoll {
    pub fn is_announced(&self) -> bool {
        self.first_announced_at.is_some()
    }

    /// Notes that the primary of `candidate` answered a ping, so the candidate may be chosen.
    pub fn on_pong(&mut self, candidate: SegmentId, cx: &mut Context<'_>) {
        self.unanswered_pings.remove(&candidate);
        self.handoff.answers(candidate, true);
        cx.settle_later();
    }

    /// Stops repeating `Begin` if `successor` is the chosen candidate.
    pub fn on_begun(&mut self, successor: SegmentId, cx: &mut Context<'_>) {
        if self.handoff.chosen() == Some(successor) && self.begun_at.is_none() {
            self.begun_at = Some(cx.now);
            cx.span_as_old("roll.begin", self.switched_at);
            cx.cancel_timer(Timer::Begin);
        }
    }

    /// Returns the attempt number to ask metad for. It exceeds that of the latest candidate, and so
    /// asks for another one, if all ready candidates are silent.
    fn attempt_to_request(&self) -> u32 {
        let is_silent = |(id, _)| self.unanswered_pings.get(&id) > Some(&MAX_UNANSWERED_PINGS);
        let replace = self.handoff.ready().next().is_some() && self.handoff.ready().all(is_silent);
        (self.handoff.last_attempt() + u32::from(replace)).max(1)
    }
}

impl Writer {
    /// Announces or switches if size, age or a request call for it, and sets the timer for the age
    /// limit. Admits held appends if the segment is below its ceiling again. Does nothing unless
    /// the phase is `Open`.
    pub(super) fn advance_roll(&mut self, cx: &mut Context<'_>) {
        if self.primary.phase() != Phase::Open {
            return;
        }
        self.marks.spread_over(cx.roll_spread_us(), cx.segment);
        if let Some(at) = self.marks.next_age_deadline(cx.now) {
            cx.timer_within(Timer::Roll, at.since(cx.now));
        }
        let urgency = self.marks.urgency(cx.now);
        if self.roll.pings_slowed && self.roll.end_at_ping != self.primary.assigned() {
            self.ping_candidates(cx);
        }
        if urgency == RollUrgency::NotDue {
            return self.announce_on_beat(cx);
        }
        if self.roll.handoff.best(true).is_none() {
            self.announce(cx);
        }
        if urgency >= RollUrgency::Switch {
            self.try_to_switch(urgency >= RollUrgency::HardCap, cx);
        }
        self.admit_held(cx);
    }

    /// Makes the switch due if the view contains a new request to roll.
    pub(super) fn note_roll_request(&mut self, view: &SegmentView, now: Tick) {
        if view.roll_requested > self.roll.requests_seen {
            self.roll.requests_seen = view.roll_requested;
            self.roll.due_at.get_or_insert(now);
            let reason = view.roll_reason.or(self.marks.requested);
            self.marks.requested = reason.or(Some(RollReason::Operator));
        }
    }

    /// Announces at the node's next beat if the soft mark is near. The mark itself waits for no
    /// beat, so a successor is never prepared later for this.
    fn announce_on_beat(&mut self, cx: &mut Context<'_>) {
        if self.roll.is_announced() || !self.marks.nears_soft_mark(cx.now) {
            return;
        }
        let next_beat = cx.now.after_us(cx.on_beat_us(SLOW_BEAT_US, 0));
        match self.roll.beat_at.get_or_insert(next_beat).since(cx.now) {
            0 => self.announce(cx),
            left_us => cx.timer_within(Timer::Roll, left_us),
        }
    }

    /// Asks metad for a candidate, at most once in each retry interval.
    fn announce(&mut self, cx: &mut Context<'_>) {
        let retry_us = cx.unhurried_us(cx.settings.announce_retry_us);
        let roll = &mut self.roll;
        let now = cx.now;
        let elapsed_us = roll.last_announced_at.map_or(retry_us, |at| now.since(at));
        if elapsed_us < retry_us {
            return cx.timer_within(Timer::Roll, retry_us - elapsed_us);
        }
        roll.last_announced_at = Some(now);
        if roll.first_announced_at.is_none() {
            roll.first_announced_at = Some(now);
            roll.stats.soft_mark_bytes = self.marks.soft_bytes();
            roll.stats.announced = Some(self.marks.announcement(now));
        }
        cx.timer_within(Timer::Roll, retry_us);
        cx.report(Report::SoftMark {
            segment: cx.segment,
            bytes: self.marks.bytes(),
            end: self.primary.assigned(),
            rate_bytes_per_s: self.marks.pace(now).rate_bytes_per_s,
            soft_mark_bytes: roll.stats.soft_mark_bytes,
            attempt: roll.attempt_to_request(),
            trace: cx.metadata.trace_ending(cx.segment),
        });
    }

    /// Acts on the changed view of `id`, a segment that was prepared to follow this one: adds,
    /// updates or removes the candidate. If metad asks, releases it (promises never to choose it)
    /// unless it is chosen. Ignores a recovery's candidate. Panics if `id` has no view.
    pub fn on_candidate_view(&mut self, id: SegmentId, cx: &mut Context<'_>) {
        let view = &cx.metadata.views[&id];
        let spec = &view.spec;
        let handoff = &mut self.roll.handoff;
        let open_on = match &view.state {
            _ if spec.begin_right != BeginRight::Primary => return,
            SegmentState::Planned => 0,
            SegmentState::Ready { open_on } => open_on.len(),
            SegmentState::Reclaiming | SegmentState::Reclaimed => return handoff.remove(id),
            _ => return,
        };
        let node = spec.primary();
        let incarnation = view.primary_incarnation;
        if incarnation.is_none_or(|incarnation| cx.metadata.is_current(node, incarnation)) {
            handoff.update(id, spec.attempt, node, open_on, spec.replicas.len());
            if open_on > 0 && !self.roll.tables_sent.contains_key(&id) {
                self.on_candidate_ready(spec, cx);
            }
        } else {
            handoff.remove(id); // Its primary has restarted and may no longer write it.
        }
        let release = view.release_asked && !traps::active(Trap::NoRelease);
        if release && !self.primary.is_closed() && self.roll.handoff.release(id) {
            cx.report(Report::Released { segment: id });
        }
        cx.settle_later();
    }

    fn on_candidate_ready(&mut self, candidate: &SegmentSpec, cx: &mut Context<'_>) {
        let roll = &mut self.roll;
        let table = &self.replica.table;
        roll.ready_at = Some(cx.now);
        if let Some(latency_us) = roll.first_announced_at.map(|at| cx.now.since(at)) {
            roll.stats.announce_to_ready_us = latency_us;
            self.marks.observe_roll_latency(latency_us);
        }
        cx.withdraw_report(cx.segment, ReportKind::SoftMark);
        cx.span_as_old("roll.announce", roll.first_announced_at);
        roll.tables_sent.insert(candidate.id, table.clone());
        let msg = Peer::Table {
            prior: cx.segment,
            end: self.primary.assigned(),
            snapshot: table.snapshot(),
        };
        cx.send_about(candidate.id, candidate.primary(), msg);
        self.ping_candidates(cx);
    }

    /// Pings the primary of each ready candidate, rules out those that stay silent, and schedules
    /// the next ping. Does nothing once the primary has switched or closed.
    pub fn ping_candidates(&mut self, cx: &mut Context<'_>) {
        let roll = &mut self.roll;
        if roll.handoff.chosen().is_some() || self.primary.is_closed() {
            return;
        }
        // An idle segment may stand between its soft mark and its hard cap for months.
        let end = self.primary.assigned();
        let usual_us = cx.settings.ping_interval_us;
        let is_idle = std::mem::replace(&mut roll.end_at_ping, end) == end
            && roll.due_at.is_none()
            && roll.unanswered_pings.is_empty();
        let interval_us = if is_idle {
            cx.unhurried_us(usual_us)
        } else {
            usual_us
        };
        roll.pings_slowed = interval_us > usual_us;
        // A beat may come a little early, or a timer that fires late would skip each second one.
        let interval_us = match cx.roll_spread_us() {
            0 => interval_us,
            _ => cx.on_beat_us(BEAT_US, interval_us - usual_us / 2),
        };
        let nonce = cx.segment.0; // The node routes the `Pong` by this number.
        for (id, candidate) in roll.handoff.ready().collect::<Vec<_>>() {
            let unanswered = roll.unanswered_pings.entry(id).or_default();
            *unanswered += 1;
            if *unanswered == MAX_UNANSWERED_PINGS + 1 {
                roll.last_announced_at = None; // Ask for another candidate at once.
            }
            if *unanswered > MAX_UNANSWERED_PINGS {
                roll.handoff.answers(id, false);
            }
            cx.send_about(id, candidate.primary, Peer::Ping { nonce });
            cx.set_timer(Timer::Ping, interval_us);
            cx.settle_later();
        }
    }

    /// Switches if a candidate is usable and this segment's own gate is open. Below the hard cap,
    /// the primary waits a while for a candidate that is open on all its replicas.
    fn try_to_switch(&mut self, at_hard_cap: bool, cx: &mut Context<'_>) {
        let waited_us = cx.now.since(*self.roll.due_at.get_or_insert(cx.now));
        let patience_us = cx.settings.full_patience_us.saturating_sub(waited_us);
        let best = self.roll.handoff.best(at_hard_cap || patience_us == 0);
        if let Some(next) = best.filter(|_| self.primary.may_switch()) {
            self.switch(next, cx);
        } else if !at_hard_cap {
            // Any other event that allows the switch makes the node check this segment again.
            if patience_us > 0 {
                cx.timer_within(Timer::Roll, patience_us);
            }
        } else if !self.roll.stats.not_ready {
            self.roll.stats.not_ready = true;
            cx.count(Counter::SwitchedNotReady);
        }
    }

    /// Moves the head to `next`. `Begin`, the seal entry and `Moved` all leave in this one step.
    fn switch(&mut self, next: SegmentId, cx: &mut Context<'_>) {
        // `Moving` must precede the seal entry, which may join a write already in the outbox.
        let segment = cx.segment;
        cx.out.insert(0, Effect::Moving { segment });
        self.roll.handoff.choose(next);
        let seal = self.primary.switch(next, self.replica.table.stable_hash());
        self.measure_switch(cx);
        cx.cancel_timer(Timer::Roll);
        cx.ensure_timer(Timer::Stall, cx.settings.stall_patience_us);
        cx.withdraw_report(segment, ReportKind::SoftMark);

        self.send_begin(self.roll.tables_sent.get(&next), cx);
        self.replica.write_own_seal(self.start(), seal, cx);
        self.replicate(cx);
        // Routers resend the held appends to the successor.
        while self.window.pop_held().is_some() {}
        cx.move_streams(seal.decision());
    }

    fn measure_switch(&mut self, cx: &mut Context<'_>) {
        let roll = &mut self.roll;
        let now = cx.now;
        roll.switched_at = Some(now);
        roll.stats.switch_wait_us = roll.due_at.map_or(0, |at| now.since(at));
        roll.stats.switched_by = Some(self.marks.switch_cause(now));
        roll.stats.overrun_bytes = self.marks.over_hard_bytes();
        roll.stats.bytes = self.marks.bytes();
        roll.stats.rate_bytes_per_s = self.marks.pace(now).rate_bytes_per_s;
        cx.count(Counter::Switched);
        cx.span_as_old("roll.switch", roll.due_at);
    }

    /// Sends `Begin` with the changes to the producer table since `base`, or with the whole table.
    /// Returns `None` and sends nothing if the primary is closed or the successor's view is gone.
    fn send_begin(&self, base: Option<&ProducerTable>, cx: &mut Context<'_>) -> Option<()> {
        let seal = self.primary.seal()?;
        let new_primary = cx.metadata.views.get(&seal.next)?.spec.primary();
        let empty = ProducerTable::default();
        let (delta, removed) = self.replica.table.delta_since(base.unwrap_or(&empty));
        let begin = Peer::Begin {
            prior: cx.segment,
            begin_right: BeginRight::Primary,
            end: seal.end.plus(traps::active(Trap::OffByOneStart).into()),
            delta,
            removed,
            table_hash: seal.table_hash,
            pace: self
                .marks
                .pace_for_successor(cx.now, self.roll.stats.switch_wait_us),
        };
        cx.send_about(seal.next, new_primary, begin);
        cx.set_timer(Timer::Begin, cx.settings.begin_retry_us);
        Some(())
    }

    /// Repeats an unanswered `Begin`, with the whole producer table in case the early one was lost.
    pub fn repeat_begin(&self, cx: &mut Context<'_>) {
        if self.roll.begun_at.is_none() && !traps::active(Trap::BeginSentOnce) {
            self.send_begin(None, cx);
        }
    }

    /// Tells the followers, the local replica and, after `record_delay_us`, metad that an ack
    /// quorum holds the seal entry. Only the first call has an effect.
    pub(super) fn finish_roll(&mut self, decision: Decision, cx: &mut Context<'_>) {
        if std::mem::replace(&mut self.roll.finished, true) {
            return;
        }
        for node in self.followers.nodes() {
            cx.send(node, Peer::Decided { decision });
        }
        if self.replica.state.decide(decision) {
            self.replica.persist_decision(cx);
        }
        let switched_at = self.roll.switched_at.unwrap_or(cx.now);
        cx.span_as_old("roll.seal", Some(switched_at));
        let mut record_after_us = cx.settings.record_delay_us;
        if self.marks.is_unhurried(cx.now) {
            record_after_us = cx.on_beat_us(BEAT_US, record_after_us);
        }
        let stats = RollStats {
            seal_us: cx.now.since(switched_at),
            begin_us: self.roll.begun_at.map_or(0, |at| at.since(switched_at)),
            ready_to_switch_us: self.roll.ready_at.map_or(0, |at| switched_at.since(at)),
            record_after_us,
            ..self.roll.stats
        };
        let report = Report::Sealed {
            segment: cx.segment,
            start: self.start(),
            end: decision.end,
            next: decision.next,
            stats,
        };
        cx.report_after(record_after_us, report);
    }
}
