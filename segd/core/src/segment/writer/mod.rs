//! The primary of a segment, with the messages, buffers and timers around the rules of [`Primary`].
//!
//! In the order of a segment's life: `begin` opens the replicas and finds the start, `append`
//! assigns offsets, `followers` replicates, this file commits, and `roll` hands the head over to
//! the successor. `window` holds unanswered appends, and `timings` measures the start.

mod append;
mod begin;
mod followers;
mod roll;
mod timings;
mod window;

pub(crate) use window::PendingAppend;

use super::LocalReplica;
use crate::io::Effect;
use crate::marks::Marks;
use crate::node::context::Context;
use crate::node::timers::Timer;
use crate::node::usage::Usage;
use crate::primary::{Phase, Primary};
use crate::table::ReuseGuard;
use crate::traps::{self, Trap};
use seamlog_wire::meta::{SegmentSpec, SegmentView};
use seamlog_wire::msg::{Decision, RollPace};
use seamlog_wire::report::Report;
use seamlog_wire::txn::ProducerState;
use seamlog_wire::{Offset, SegmentId};

/// A segment whose primary is this process.
#[derive(Debug)]
pub(crate) struct Writer {
    spec: SegmentSpec,
    /// The phase, offsets, ack quorum and gate.
    pub primary: Primary,
    /// The primary's own replica. It is written and fenced like any other.
    pub(super) replica: LocalReplica,
    /// What has arrived from the old segment while this segment has no start.
    pending_start: begin::PendingStart,
    /// The appends that wait for an answer.
    window: window::AppendWindow,
    /// The producers that must take a new epoch before they write again.
    reuse: ReuseGuard,
    /// What each follower was sent, and the batches cached for them.
    followers: followers::Followers,
    /// The segment's size and rates, which say when to roll.
    marks: Marks,
    /// The roll that will end this segment.
    pub(super) roll: roll::OutgoingRoll,
    /// When the segment began, first committed and first served a reader; for traces and reports.
    timings: timings::StartTimings,
    /// The high watermark and the decision that tails (read streams) were last given. `None` until
    /// begun.
    published: Option<(Offset, Option<Decision>)>,
    /// The high watermark at the previous stall check, or `None` if nothing was waiting then.
    committed_at_last_check: Option<Offset>,
}

impl Writer {
    /// Makes this process the primary of an empty replica. Lets readers wait for its records, asks
    /// the followers to open the segment, and subscribes to the old segment's seal entry.
    pub(super) fn open(
        spec: &SegmentSpec,
        primary: Primary,
        replica: LocalReplica,
        cx: &mut Context<'_>,
    ) -> Self {
        let mut writer = Writer {
            spec: spec.clone(),
            primary,
            replica,
            pending_start: Default::default(),
            window: Default::default(),
            reuse: Default::default(),
            followers: followers::Followers::new(&spec.replicas[1..]),
            marks: Marks::new(&spec.config, cx.now, RollPace::default()),
            roll: Default::default(),
            timings: Default::default(),
            published: None,
            committed_at_last_check: None,
        };
        writer.timings.opening_since = Some(cx.now);
        // Routers open tails ahead of the roll. Those wait for the first records.
        cx.publish(None, Offset::default(), None);
        if writer.replica.header_durable {
            writer.on_opened(cx.me, cx);
        }
        writer.ask_followers_to_open(cx);
        writer.subscribe_to_seal(cx);
        writer
    }

    /// Commits, rolls and replicates as far as possible. Replication comes last, so that the seal
    /// entry travels in one message with the batch that filled the segment.
    pub fn settle(&mut self, cx: &mut Context<'_>) {
        self.commit(cx);
        self.advance_roll(cx);
        self.replicate(cx);
    }

    /// Shows newly committed records to tails and acknowledges them. Readers see nothing that is
    /// not committed (invariant R6).
    fn commit(&mut self, cx: &mut Context<'_>) {
        let Some(committed) = self.primary.committed().filter(|_| self.is_writing()) else {
            return;
        };
        self.replica.committed = committed;
        let start = self.primary.start();
        let decision = self.primary.decision();
        let mut visible = committed;
        if traps::active(Trap::PastCommitted) {
            visible = visible.max(self.replica.state.durable_end());
        }
        // Publish first: a client that asks for the end after an ack must find its record.
        if self.published.replace((visible, decision)) != self.published {
            cx.out.push(Effect::Publish {
                segment: cx.segment,
                start,
                committed: visible,
                decision,
                open_from: self.replica.table.open_from(),
                serves: true,
            });
        }
        if self.primary.gate().is_open() {
            let roll_trace = match self.timings.first_commit {
                None => cx.metadata.trace_starting(cx.segment),
                Some(_) => None,
            };
            self.window.ack_through(committed, roll_trace, cx);
            self.followers.cache.drop_traces_through(committed);
            self.timings.gate_opened.get_or_insert(cx.now);
            if Some(visible) > start {
                self.timings.first_commit.get_or_insert(cx.now);
            }
        }
        if self.spec.prior.is_some() {
            self.timings.report_changes(cx);
        }
        if let Some(decision) = decision {
            self.finish_roll(decision, cx);
        }
    }

    /// Reports `Stalled` if appends or the seal entry have waited since the previous check without
    /// a commit. While the old segment is undecided, the report names that one, which is the cause.
    /// Schedules the next check while anything waits and the primary is not closed.
    pub(super) fn check_for_stall(&mut self, cx: &mut Context<'_>) {
        self.check_for_lag(cx);
        let waiting =
            self.window.has_unacked() || matches!(self.primary.phase(), Phase::Switched(_));
        let before = self.committed_at_last_check.take();
        if !waiting || self.primary.is_closed() {
            return;
        }
        self.committed_at_last_check = self.primary.committed();
        cx.set_timer(Timer::Stall, cx.settings.stall_patience_us);
        if before.is_some() && before == self.committed_at_last_check {
            let undecided_prior = self.spec.prior.filter(|_| !self.primary.gate().is_open());
            let segment = undecided_prior.unwrap_or(cx.segment);
            cx.report(Report::Stalled { segment });
        }
    }

    /// Takes the segment's start and any request for a roll from the segment's own view. A start
    /// also opens the gate, or closes the primary if the view names another incarnation as the
    /// primary.
    pub(super) fn on_view(&mut self, view: &SegmentView, cx: &mut Context<'_>) {
        if let Some(start) = view.state.retained_start() {
            let chosen = view.primary_incarnation.unwrap_or(cx.incarnation);
            if chosen == cx.incarnation || traps::active(Trap::PrimaryResumes) {
                // The start implies the old segment's decision, even if that segment is deleted.
                let end = start;
                let next = cx.segment;
                self.primary.prior_decided(Decision { end, next });
                self.learn_start(start, None, cx);
            } else {
                self.primary.end(); // An earlier process on this node was the primary.
            }
        }
        self.note_roll_request(view, cx.now);
        cx.settle_later();
    }

    /// Handles metad's decision on this segment. Unless this primary reached the same decision
    /// itself, it closes, acknowledges what is safe, and closes its streams so that routers resend
    /// the rest.
    pub(super) fn on_sealed(&mut self, decision: Decision, cx: &mut Context<'_>) {
        if matches!(self.primary.phase(), Phase::Decided(seal) if seal.decision() == decision) {
            return;
        }
        let safe_end = if cx.view().is_some_and(SegmentView::lost) {
            self.primary.settle_lost(decision)
        } else {
            self.primary.settle(decision)
        };
        // Tails may stay on this node only if its replica holds the whole segment.
        let serves = self.replica.state.complete().is_some();
        cx.out.push(Effect::Publish {
            segment: cx.segment,
            start: self.primary.start(),
            committed: decision.end,
            decision: serves.then_some(decision),
            open_from: None,
            serves,
        });
        std::mem::take(&mut self.window).close(safe_end, cx);
        cx.close_streams();
    }

    /// Closes the primary at once, before the promise is durable, and stops answering for the
    /// range's end. Further appends would miss the local replica, and so the producer table that
    /// the successor inherits (invariants R8 and R9).
    pub(super) fn on_own_replica_fenced(&mut self, cx: &mut Context<'_>) {
        self.primary.end();
        cx.cancel_timer(Timer::Roll);
        let segment = cx.segment;
        cx.out.push(Effect::Moving { segment });
    }

    /// Notes the time at which the first records were sent to a tail.
    pub fn on_delivered(&mut self, cx: &mut Context<'_>) {
        self.timings.first_delivery.get_or_insert(cx.now);
        cx.settle_later();
    }

    /// Returns true if the segment has begun and the primary is not closed.
    pub(super) fn is_writing(&self) -> bool {
        self.primary.start().is_some() && !self.primary.is_closed()
    }

    /// Returns true if no append waits for its ack, and either the primary is closed or the segment
    /// is decided and every follower holds the seal entry.
    pub(super) fn is_done(&self) -> bool {
        let has_seal = |node| self.primary.quorum().seal_held_by(node);
        let decided = matches!(self.primary.phase(), Phase::Decided(_));
        let replicated = decided && self.followers.nodes().all(has_seal);
        (replicated || self.primary.is_closed()) && !self.window.has_unacked()
    }

    /// Describes the range's producers, while the segment takes appends.
    pub fn producers(&self) -> Option<Vec<ProducerState>> {
        (self.primary.phase() == Phase::Open).then(|| self.replica.table.states())
    }

    pub fn marks(&self) -> &Marks {
        &self.marks
    }

    /// Returns the segment that this one follows; `None` for the first of a range.
    pub fn prior(&self) -> Option<SegmentId> {
        self.spec.prior
    }

    /// Returns what the primary uses, apart from its replica.
    pub(super) fn usage(&self) -> Usage {
        let phase = self.primary.phase();
        let is_head = phase == Phase::Open;
        Usage {
            undecided: 0,
            filling: (is_head && self.marks.is_filling()).into(),
            rolling: (phase == Phase::Ready || (is_head && self.roll.is_announced())).into(),
            recent_bytes: self.followers.cache.bytes,
            sent_bytes: if self.is_writing() {
                self.followers.sent_bytes()
            } else {
                0
            },
            held_bytes: self.window.held_bytes,
        }
    }

    /// Returns the segment's start. Panics if the segment has not begun.
    fn start(&self) -> Offset {
        self.primary.start().expect("the segment has begun")
    }

    /// Panics if the primary's offsets break an invariant.
    pub(super) fn assert_invariants(&self) {
        let id = self.spec.id;
        let primary = &self.primary;
        assert!(self.window.is_in_order(), "R2: {id} acks out of order");
        if let (Some(start), Some(committed)) = (primary.start(), primary.committed()) {
            assert!(
                committed <= primary.assigned(),
                "R6: {id} commits offsets that it never assigned"
            );
            assert!(
                primary.gate().is_open() || committed == start,
                "R4: {id} commits behind its closed gate"
            );
            assert!(
                self.replica.state.start().is_none_or(|own| own == start),
                "R3: the primary of {id} and its own replica have different starts"
            );
        }
    }
}
