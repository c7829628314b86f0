//! Makes and ends reservations, records absences, and forgets nodes that have left.
//!
//! A reservation is metad's promise to an operator that a node may be stopped or wiped.

use super::Copies;
use super::ledger::Finding;
use super::standing::Presence;
use crate::planner::{Answer, Context, Outbox};
use crate::{Command, Departure, Reservation};
use seamlog_wire::health::{CheckAnswer, CheckFor, NodeCheck};
use seamlog_wire::{Incarnation, NodeId};

/// Returns the command that reserves `node` for at most `reservation_ms`. The reservation names one
/// `incarnation`, a run of the node's process.
pub(in crate::planner) fn reservation_request(
    cx: Context<'_>,
    node: NodeId,
    incarnation: Incarnation,
    purpose: CheckFor,
) -> Command {
    // A yes to a stop must not take back another operator's yes to a wipe.
    let purpose = match cx.meta.reservation(node) {
        Some(old) if old.incarnation == incarnation && purpose == CheckFor::Stop => old.purpose,
        Some(_) | None => purpose,
    };
    let until_uptime_ms = cx
        .uptime_ms()
        .saturating_add(cx.timing.repair.reservation_ms);
    let departure = Departure::Reserve {
        reservation: Reservation {
            purpose,
            incarnation,
            until_uptime_ms,
        },
        counted: cx.meta.departures.reservations.keys().copied().collect(),
    };
    Command::Depart { node, departure }
}

/// Returns the answer for the operator whose `departure` was committed: a yes for `Reserve`,
/// and `Recorded` for all others.
pub(in crate::planner) fn departure_answer(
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
        reserved_ms: Some(cx.timing.repair.reservation_ms),
        verifying: false,
    })
}

impl Copies {
    /// Proposes at most one command for each node: to forget it, to end its reservation, or to
    /// record its absence or return. Also makes rebalancing treat a leaving or long absent node as
    /// new when it returns.
    pub(super) fn propose_departures(&mut self, cx: Context<'_>, out: &mut Outbox) {
        for &node in cx.meta.nodes.keys() {
            let standing = self.standing(node);
            if standing.leaving || standing.presence == Presence::Gone {
                self.rebalancing.forget(node);
            }
            if let Some(departure) = self.due_departure(cx, node) {
                out.propose(cx, Command::Depart { node, departure });
            }
        }
    }

    /// Returns whether a running node that is not a holder may have a copy that a repair needs.
    fn may_have_needed_spare(&self, node: NodeId) -> bool {
        let standing = self.standing(node);
        let is_needed = self.ledger.total(Finding::ForbidsWipe(node)).count > 0;
        standing.is_unknown() || (standing.is_present() && (is_needed || self.is_counting()))
    }

    fn due_departure(&self, cx: Context<'_>, node: NodeId) -> Option<Departure> {
        let standing = self.standing(node);
        if cx.meta.may_forget(node) && !self.may_have_needed_spare(node) {
            return Some(Departure::Forget);
        }
        if let Some(reservation) = cx.meta.reservation(node) {
            let restarted = cx.meta.incarnation(node) != Some(reservation.incarnation);
            let expired = cx.uptime_ms() >= reservation.until_uptime_ms;
            if expired || (restarted && standing.is_present()) {
                return Some(Departure::EndReservation(reservation));
            }
        }
        let committed = cx.meta.departures.absent_since_ms.get(&node).copied();
        // A failure's recoveries go first, and an absence matters only for sealed segments.
        let matters = standing.absent_since_ms.is_none_or(|since_ms| {
            cx.uptime_ms() >= since_ms.saturating_add(cx.timing.node_suspect_ms)
                && cx.meta.holdings.by_node.get(node).count > 0
        });
        let differs = matters && !standing.is_unknown() && standing.absent_since_ms != committed;
        differs.then_some(Departure::AbsentSince(standing.absent_since_ms))
    }
}
