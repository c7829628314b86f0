//! How a segment follows metad's view of it: the replica is created, the node becomes primary or
//! recovery agent, the segment is sealed, and at last the replica is deleted.
//!
//! A return value of `None` only means that a handler stopped early, with nothing more to do.
//! Callers ignore it.

use super::{LocalReplica, RecoveryRun, ReplicaRole, Segment, Writer};
use crate::gate::Gate;
use crate::io::Effect;
use crate::node::context::Context;
use crate::node::reports::ReportKind;
use crate::node::timers::Timer;
use crate::primary::Primary;
use crate::traps::{self, Trap};
use seamlog_wire::meta::{SegmentState, SegmentView};
use seamlog_wire::msg::Decision;
use seamlog_wire::report::Report;
use seamlog_wire::{Epoch, Offset};

impl Segment {
    /// Does whatever the segment's current view asks for and has not been done yet.
    pub fn on_view(&mut self, cx: &mut Context<'_>) -> Option<()> {
        let view = cx.view()?;
        if cx.verdict.is_none() {
            self.serve_before_verdict(view, cx);
            return None;
        }
        if self.disputes(view, cx) {
            return None;
        }
        match view.state {
            SegmentState::Planned | SegmentState::Ready { .. } | SegmentState::Open { .. } => {
                self.open_if_assigned(cx);
                self.recover_if_appointed(view, cx);
            }
            SegmentState::Sealed { start, end, next } => {
                self.on_sealed(start, Decision { end, next }, cx)
            }
            SegmentState::Trimmed { log_start, .. } => {
                let range = view.spec.range;
                let start = log_start;
                cx.out.push(Effect::LogStart { range, start });
                self.delete(Some(log_start), cx);
                confirm_deletion(view, cx);
            }
            SegmentState::Reclaiming => {
                self.delete(None, cx);
                confirm_deletion(view, cx);
            }
            SegmentState::Reclaimed => self.delete(None, cx),
        }
        self.role.writer_mut()?.on_view(view, cx);
        Some(())
    }

    /// Creates the replica of an unsealed segment that metad placed on this node, unless the node
    /// may have held and lost it. Makes this process the primary if it is entitled to be.
    fn open_if_assigned(&mut self, cx: &mut Context<'_>) -> Option<()> {
        let view = cx.view()?;
        if !view.state.is_unsealed() || !view.spec.replicas.contains(&cx.me) {
            return None;
        }
        // The view cannot tell whether a replica was lost: a segment that it shows as planned may
        // have records already. A replica that never existed may be created even during a recovery.
        let is_new = self.role.replica().is_none() && !cx.copies.may_have_held(cx.segment);
        if is_new && cx.no_other_disk_had_it() {
            self.role = ReplicaRole::Follower(Box::new(LocalReplica::create(&view.spec, cx)));
        }
        let primary = self.entitled_primary(view, cx)?;
        self.role = match std::mem::take(&mut self.role) {
            ReplicaRole::Follower(replica) => {
                ReplicaRole::Primary(Box::new(Writer::open(&view.spec, primary, *replica, cx)))
            }
            other => other,
        };
        Some(())
    }

    /// Returns a new primary state if this process may write the segment. Only the process that
    /// reports `Ready` may, so a primary never resumes after a restart.
    fn entitled_primary(&self, view: &SegmentView, cx: &Context<'_>) -> Option<Primary> {
        let spec = &view.spec;
        let replica = &self.role.replica()?.state;
        let entitled = match view.state {
            _ if traps::active(Trap::PrimaryResumes) => view.state.is_candidate(),
            // A view older than this process may hide that an earlier process reported `Ready`.
            SegmentState::Planned => cx.metadata.is_current(cx.me, cx.incarnation),
            SegmentState::Ready { .. } => view.primary_incarnation == Some(cx.incarnation),
            _ => false,
        };
        let surely_empty = replica.start().is_none() && replica.tail_known();
        if spec.primary() != cx.me || !entitled || !surely_empty {
            return None;
        }
        if spec.prior.is_none() {
            return Some(Primary::new(spec, Gate::root(spec.id)));
        }
        let prior = cx.metadata.prior(spec.id)?;
        let gate = Gate::after(spec.id, prior.spec.replicas.clone(), prior.spec.ack_quorum);
        let mut primary = Primary::new(spec, gate);
        if let SegmentState::Sealed { end, next, .. } = prior.state {
            primary.prior_decided(Decision { end, next });
        }
        Some(primary)
    }

    /// Starts the view's recovery if metad appointed this process. An agent does not resume after a
    /// restart, because it has forgotten which end it chose.
    fn recover_if_appointed(&mut self, view: &SegmentView, cx: &mut Context<'_>) -> Option<()> {
        let order = view.recovery.as_ref()?;
        self.drop_recovery_below(order.epoch, cx);
        let appointed = order.agent == cx.me
            && (order.agent_incarnation == cx.incarnation || traps::active(Trap::AgentResumes));
        if appointed && self.recovery.is_none() && matches!(view.state, SegmentState::Open { .. }) {
            let recovery = RecoveryRun::start(&view.spec, order, cx);
            self.recovery = Some(Box::new(recovery));
        }
        Some(())
    }

    /// Abandons this node's recovery if its epoch is lower than `epoch`.
    pub(super) fn drop_recovery_below(&mut self, epoch: Epoch, cx: &mut Context<'_>) {
        let superseded = self.recovery.take_if(|run| run.agent.epoch() < epoch);
        if superseded.is_some() {
            cx.cancel_timer(Timer::Recovery);
        }
    }

    fn on_sealed(&mut self, start: Offset, decision: Decision, cx: &mut Context<'_>) {
        use ReportKind::*;
        for kind in [Sealed, Recovered, SoftMark, Undecidable] {
            cx.withdraw_report(cx.segment, kind);
        }
        self.recovery = None;
        if self.serve_closed_copy(cx).is_some() {
            return;
        }
        if let Some(replica) = self.role.replica_mut() {
            replica.state.decided_bounds(start, decision.end);
        }
        self.decide(decision, cx);
        if let Some(writer) = self.role.writer_mut() {
            writer.on_sealed(decision, cx);
        }
        self.retire_writer_if_done(cx);
    }

    /// Stores the decision that metad or the primary sent, and serves reads if the replica is
    /// complete. After an accepted loss, metad's decision replaces that of a cut-off primary.
    pub(super) fn decide(&mut self, decision: Decision, cx: &mut Context<'_>) -> Option<()> {
        let replica = self.role.replica_mut()?;
        let lost = cx.view().filter(|view| view.lost());
        let is_new = match lost.and_then(|view| view.state.decision()) {
            Some(by_loss) => replica.state.overrule(by_loss),
            None => replica.state.decide(decision),
        };
        if is_new {
            replica.persist_decision(cx);
        }
        self.publish_if_complete(cx);
        Some(())
    }

    /// Lets tails read from a follower that holds the whole decided segment, and closes its copy
    /// once metad has sealed the segment. A primary publishes as it commits instead.
    pub(super) fn publish_if_complete(&self, cx: &mut Context<'_>) {
        if let ReplicaRole::Follower(replica) = &self.role
            && let Some((start, end)) = replica.state.complete()
        {
            cx.publish(Some(start), end, replica.state.decision());
            self.close_if_sealed(cx);
        }
    }

    /// Frees the primary's cached batches once the segment is sealed, and turns the primary into a
    /// follower when it has nothing left to send, or at the latest after `catch_up_us`.
    pub(super) fn retire_writer_if_done(&mut self, cx: &mut Context<'_>) -> Option<()> {
        cx.view()?.state.decision()?;
        let writer = self.role.writer_mut()?;
        writer.drop_cached_batches();
        if writer.is_done() {
            self.retire_writer(cx);
        } else {
            cx.ensure_timer(Timer::Retire, cx.settings.catch_up_us);
        }
        Some(())
    }

    /// Turns the primary of a sealed segment into a follower.
    pub(super) fn retire_writer(&mut self, cx: &mut Context<'_>) {
        self.role = match std::mem::take(&mut self.role) {
            ReplicaRole::Primary(writer) => ReplicaRole::Follower(Box::new(writer.replica)),
            other => other,
        };
        cx.cancel_timers();
        self.publish_if_complete(cx);
    }

    /// Drops all state of the segment, ends its append streams, and has the shell delete its files.
    /// `log_start` is the range's new start if retention trimmed the segment, and otherwise `None`.
    pub fn delete(&mut self, log_start: Option<Offset>, cx: &mut Context<'_>) {
        let segment = cx.segment;
        let role = std::mem::take(self).role;
        if role.writer().is_some() {
            match (log_start, cx.metadata.redirection(segment)) {
                (None, Some(decision)) => cx.move_streams_unanswered(decision),
                // A trimmed segment may have committed appends that it never acknowledged.
                _ => cx.close_streams(),
            }
        }
        cx.cancel_timers();
        if cx.copies.remove(segment) || role.replica().is_some() {
            cx.out.push(Effect::Forget { segment, log_start });
            self.list_copy(cx);
        }
    }
}

/// Reports to metad that this node holds nothing of the segment, if it was a holder or replica.
fn confirm_deletion(view: &SegmentView, cx: &mut Context<'_>) {
    let (segment, node) = (cx.segment, cx.me);
    if view.holders.contains(&node) || view.spec.replicas.contains(&node) {
        cx.report(Report::Reclaimed { segment, node });
    }
}
