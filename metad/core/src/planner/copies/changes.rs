//! Decides when a sealed segment gets its digest, another holder, or one holder fewer.
//!
//! A copy moves in two independent steps. First the segment gets one holder too many. When that
//! holder has its copy, the least useful holder is dropped. So a new leader needs no record of the
//! moves that are under way.
//!
//! A spare is a copy on a node that is not a holder. A good holder has reported a copy with the
//! right digest, and is neither leaving the cluster nor reserved for a stop or a wipe. A segment is
//! crowded if its copies lie in too few zones or on too few hosts.

use super::Copies;
use super::ledger::Task;
use super::spread::Spread;
use super::standing::Presence;
use super::survey::{NodeCopy, Survey};
use crate::planner::outbox::Subject;
use crate::planner::{Context, Nodes, Outbox};
use crate::{Command, CopyChange, CopyStep};
use seamlog_wire::copies::Digest;
use seamlog_wire::health::CopyCondition::*;
use seamlog_wire::{NodeId, Tick};

/// Limits the size and the work of one log entry. The next tick proposes the rest.
pub const MAX_CHANGES: usize = 1024;

/// The next change that a segment needs.
#[derive(Clone, Copy)]
pub(super) enum Change {
    /// Commit this digest, which two holders report. One suffices if the segment has only one
    /// holder or needs only one copy.
    SetDigest(Digest),
    /// Make the node with this good spare a holder again.
    TakeBack(NodeId),
    /// Add the holder that spreads the copies best over zones, hosts and disks.
    AddBest,
    /// Add a holder in a zone or on a host that the crowded segment does not use.
    AddToSpread,
    /// Drop this holder, which is not among the good ones.
    Drop(NodeId),
    /// Drop the fullest of the good holders that share a zone or host with the most others.
    DropLeastUseful,
}

impl Change {
    pub(super) fn is_drop(self) -> bool {
        matches!(self, Change::Drop(_) | Change::DropLeastUseful)
    }
}

impl Survey<'_> {
    /// Returns the change that is needed and possible now, if any. The digest goes first. A holder
    /// is dropped only while the segment keeps as many good holders as its topic asks for copies.
    pub(super) fn next_change(&self) -> Option<Change> {
        // One node's memory error must not make all good copies wrong, so two must agree.
        let votes = self.holders.len().min(self.wanted).min(2);
        if self.segment.digest.is_none() && self.count(Confirmed) >= votes {
            return self.digest.map(Change::SetDigest);
        }
        if self.is_vouched_for() {
            let useless =
                |copy: &&NodeCopy<'_>| copy.condition == Away || !self.is_counted_on(copy);
            let surplus =
                (self.good_holders().count() > self.wanted).then_some(Change::DropLeastUseful);
            let useless = self.holders.iter().find(useless);
            let drop = useless.map(|copy| Change::Drop(copy.node)).or(surplus);
            return drop.or_else(|| self.spreading_change());
        }
        if !self.can_get_holder() {
            return None;
        }
        let spare = self.spares.iter().find(|spare| spare.is_good_and_stays());
        let spare = spare.filter(|_| self.good() < self.wanted);
        let new = self.needs_holder().then_some(Change::AddBest);
        spare.map(|spare| Change::TakeBack(spare.node)).or(new)
    }

    /// Returns whether the segment needs another holder, but no node qualifies or it is at its
    /// limit of holders. False if no node can supply any of its records.
    pub(super) fn is_blocked(&self) -> bool {
        self.needs_holder() && !self.can_get_holder()
    }

    fn needs_holder(&self) -> bool {
        let counted = || self.holders.iter().filter(|copy| self.is_counted_on(copy));
        let outside_outage = counted().filter(|copy| copy.standing.presence != Presence::InOutage);
        let can_be_repaired = self.has_source() || !self.has_records();
        can_be_repaired
            && (counted().count() < self.wanted || outside_outage.count() < self.wanted.min(2))
    }

    fn can_get_holder(&self) -> bool {
        self.cx.meta.takes_holder(self.segment) && self.possible_holders().next().is_some()
    }

    /// Iterates over the working nodes that have listed their copies, and are not holders, leaving
    /// or reserved.
    pub(super) fn possible_holders(&self) -> impl Iterator<Item = NodeId> {
        let standings = self.known.standings.iter();
        let nodes = standings.filter_map(|(id, node)| node.is_dependable().then_some(*id));
        nodes.filter(|id| !self.segment.holders().contains(id))
    }

    /// Returns whether the holder has its copy or can be expected to get it, and will stay.
    fn is_counted_on(&self, copy: &NodeCopy<'_>) -> bool {
        !copy.standing.leaving
            && copy.standing.presence != Presence::Gone
            && self
                .patience_ends_at(copy)
                .is_none_or(|at| self.cx.now < at)
    }

    /// Returns when the leader gives up on a holder whose repairs fail. `None` if they do not, or
    /// if no other node would do better.
    pub(super) fn patience_ends_at(&self, copy: &NodeCopy<'_>) -> Option<Tick> {
        let fails = matches!(copy.condition, Missing | Corrupt) && self.good() > 0;
        let since = copy.failure.filter(|_| fails)?.failing_since?;
        Some(since.after_ms(self.cx.timing.repair.patience_ms))
    }

    /// Chooses the node for the next change, and books the change in `spread`. Returns `None` for a
    /// drop until all good holders have read their copies.
    fn next_step(&self, spread: &mut Spread) -> Option<CopyStep> {
        let add = |spread: &mut Spread, node| {
            spread.add(node, self.segment.bytes);
            CopyStep::AddHolder(node)
        };
        let change = self.next_change()?;
        if change.is_drop() && self.unread_good_holders().next().is_some() {
            return None;
        }
        let node = match change {
            Change::SetDigest(digest) => return Some(CopyStep::SetDigest(digest)),
            Change::TakeBack(node) => return Some(add(spread, node)),
            Change::AddBest => {
                let staying = self.holders.iter().filter(|copy| self.is_counted_on(copy));
                let staying: Vec<_> = staying.map(|copy| copy.node).collect();
                let node = spread.best_addition(&staying, self.possible_holders())?;
                return Some(add(spread, node));
            }
            Change::AddToSpread => {
                let nodes = self.spreading_receivers().into_iter();
                let nodes = nodes.filter(|id| spread.has_room(*id));
                let node = spread.best_addition(self.segment.holders(), nodes)?;
                return Some(add(spread, node));
            }
            Change::Drop(node) => node,
            Change::DropLeastUseful => spread.least_useful(&Vec::from_iter(self.good_holders()))?,
        };
        spread.remove(node, self.segment.bytes);
        let good_holders = self.good_holders().filter(|holder| *holder != node);
        let good_holders = good_holders.map(|id| (id, self.known.inventories[&id].incarnation));
        Some(CopyStep::DropHolder {
            node,
            good_holders: good_holders.collect(),
        })
    }

    /// Returns the change that applies `step` to the segment as it is now.
    pub(super) fn change(&self, step: CopyStep) -> CopyChange {
        CopyChange {
            segment: self.id,
            holders_version: self.segment.holders_version,
            step,
        }
    }
}

impl Copies {
    /// Proposes the most urgent changes as one command, and uses any room left for rebalancing.
    /// Does nothing while such a command is in flight, or the leader awaits a node's list of
    /// copies.
    pub(super) fn propose_copy_changes(
        &mut self,
        cx: Context<'_>,
        nodes: &Nodes,
        out: &mut Outbox,
        heads_move: bool,
        object_changes: Vec<CopyChange>,
    ) {
        if self.awaits_inventory() || out.is_proposed(&Subject::ChangeCopies) {
            return;
        }
        let mut spread = self.spread(cx, nodes);
        let due = self.ledger.queue(Task::Change).take(MAX_CHANGES);
        let mut changes: Vec<_> = due
            .filter_map(|id| self.survey(cx, id))
            .filter_map(|survey| Some(survey.change(survey.next_step(&mut spread)?)))
            .collect();
        if !heads_move || self.standings.values().any(|node| node.lacks_room) {
            changes.extend(self.rebalance(cx, &mut spread, MAX_CHANGES - changes.len()));
        }
        // An object takes the version of its upload, so it must come before a change of holders.
        changes.splice(..0, object_changes);
        if !changes.is_empty() {
            out.propose(cx, Command::ChangeCopies(changes));
        }
    }
}
