//! Makes and ends reservations, records absences, and forgets nodes that have left.
//!
//! A reservation is metad's promise to an operator that a node may be stopped or wiped.

use super::standing::Presence;
use crate::planner::admin::invalid;
use crate::planner::proposals::Waiter;
use crate::planner::{Answer, Context, Planner, ReplyId};
use crate::{Command, Departure, Refusal, Reservation};
use seam_wire::health::{CheckAnswer, CheckFor, NodeCheck};
use seam_wire::{NodeId, WireError};

impl Planner {
    /// Answers whether `node` may be stopped or wiped. With `reserve`, a yes reserves the node for
    /// at most `reservation_ms`, and is answered once that is committed. Fails for an unknown node,
    /// and leaves that answer to the caller.
    pub(in crate::planner) fn on_check(
        &mut self,
        cx: Context<'_>,
        node: NodeId,
        purpose: CheckFor,
        reserve: bool,
        reply: ReplyId,
    ) -> Result<(), WireError> {
        let unknown = || invalid(Refusal::UnknownNode(node));
        let incarnation = cx.meta.incarnation(node).ok_or_else(unknown)?;
        self.count_copies(cx);
        let mut check = self.check_node(cx.now, cx.meta, node, purpose);
        if (purpose, check.answer) == (CheckFor::Wipe, CheckAnswer::Yes)
            && let Some(progress) = self.verify_for(cx, node)
        {
            (check.answer, check.verifying) = (CheckAnswer::Unknown, true);
            check.reasons.push(progress);
        }
        if !reserve || check.answer != CheckAnswer::Yes {
            self.reply(reply, Answer::Checked(check));
            return Ok(());
        }
        let until_uptime_ms = self
            .uptime_ms(cx.now)
            .saturating_add(self.timing.repair.reservation_ms);
        let departure = Departure::Reserve {
            reservation: Reservation {
                purpose,
                incarnation,
                until_uptime_ms,
            },
            counted: cx.meta.departures.reservations.keys().copied().collect(),
        };
        self.propose_for(
            cx,
            Command::Depart { node, departure },
            Waiter::Request(reply),
        );
        Ok(())
    }

    /// Returns the answer for the operator whose `departure` was committed: a yes for `Reserve`,
    /// and `Recorded` for all others.
    pub(in crate::planner) fn departure_answer(
        &self,
        cx: Context<'_>,
        node: NodeId,
        departure: &Departure,
    ) -> Answer {
        if !matches!(departure, Departure::Reserve { .. }) {
            return Answer::Recorded;
        }
        Answer::Checked(NodeCheck {
            answer: CheckAnswer::Yes,
            reasons: Vec::new(),
            unprotected: super::check::unprotected_on(cx.meta, node),
            reserved_ms: Some(self.timing.repair.reservation_ms),
            verifying: false,
        })
    }

    /// Proposes at most one command for each node: to forget it, to end its reservation, or to
    /// record its absence or return. Also makes rebalancing treat a leaving or long absent node as
    /// new when it returns.
    pub(super) fn propose_departures(&mut self, cx: Context<'_>) {
        for &node in cx.meta.nodes.keys() {
            let standing = self.standing(node);
            if standing.leaving || standing.presence == Presence::Gone {
                self.copies.rebalancing.forget(node);
            }
            if let Some(departure) = self.due_departure(cx, node) {
                self.propose(cx, Command::Depart { node, departure });
            }
        }
    }

    fn due_departure(&self, cx: Context<'_>, node: NodeId) -> Option<Departure> {
        let standing = self.standing(node);
        if cx.meta.may_forget(node) {
            return Some(Departure::Forget);
        }
        if let Some(reservation) = cx.meta.reservation(node) {
            let restarted = cx.meta.incarnation(node) != Some(reservation.incarnation);
            let expired = self.uptime_ms(cx.now) >= reservation.until_uptime_ms;
            if expired || (restarted && standing.is_present()) {
                return Some(Departure::EndReservation(reservation));
            }
        }
        let committed = cx.meta.departures.absent_since_ms.get(&node).copied();
        // A failure's recoveries go first, and an absence matters only for sealed segments.
        let matters = standing.absent_since_ms.is_none_or(|since_ms| {
            self.uptime_ms(cx.now) >= since_ms.saturating_add(self.timing.node_suspect_ms)
                && cx.meta.holdings.by_node.get(node).count > 0
        });
        let differs = matters && !standing.is_unknown() && standing.absent_since_ms != committed;
        differs.then_some(Departure::AbsentSince(standing.absent_since_ms))
    }
}
