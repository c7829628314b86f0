//! Has the good holders verify their copies, by reading them in full, before a holder is dropped or
//! a spare is deleted (invariant H15). An inventory shows only the corruption that its node has
//! noticed.
//!
//! Such a check, a *reading*, counts only for the drops and deletions that wait for it. The leader
//! forgets it when none waits any more, when a replica count or the copy changes, and when the
//! session ends.
//!
//! A spare is a copy on a node that is not a holder. A good holder has reported a copy with the
//! right digest, and is neither leaving the cluster nor reserved for a stop or a wipe.

use super::ledger::{Assessment, Finding, Task};
use super::survey::Survey;
use super::verify::{ORDER_BYTES, ORDER_SEGMENTS};
use super::{Copies, copies_of};
use crate::planner::Context;
use crate::tally::Amount;
use seamlog_wire::copies::CopyOrder;
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{NodeId, SegmentId, Tick};

/// A passed reading is valid for this long. The holder repeats it if the others take longer.
pub(super) const VALID_MS: u64 = 3_600_000;

/// How far one good holder is with reading its copy of one segment.
#[derive(Clone, Copy, Debug)]
pub(super) enum Reading {
    Ordered,
    /// The node has read the whole copy, and has listed no corruption.
    Passed {
        expires_at: Tick,
    },
}

impl Survey<'_> {
    /// Returns when the node's passed reading expires. `None` if it has none that counts now.
    fn reading_expires_at(&self, node: NodeId) -> Option<Tick> {
        match *self.known.readings.get(&(self.id, node))? {
            Reading::Ordered => None,
            Reading::Passed { expires_at } => (self.cx.now < expires_at).then_some(expires_at),
        }
    }

    /// Iterates over the good holders that have yet to read their copies.
    pub(super) fn unread_good_holders(&self) -> impl Iterator<Item = NodeId> {
        self.good_holders().filter(|node| {
            self.reading_expires_at(*node).is_none() && !traps::active(Trap::UnreadCopiesVouch)
        })
    }

    /// Makes `task` due if all good holders have read their copies, and else makes the readings
    /// due.
    pub(super) fn plan_after_reading(&self, found: &mut Assessment, task: Task) {
        if !std::mem::replace(&mut found.needs_readings, true) {
            found
                .findings
                .extend(self.unread_good_holders().map(Finding::ToRead));
        }
        for node in self.good_holders() {
            found.review(self.cx.now, self.reading_expires_at(node));
        }
        let mut due = Vec::from_iter(self.unread_good_holders().map(Task::Read));
        if due.is_empty() {
            due.push(task);
        }
        found.findings.extend(due.into_iter().map(Finding::Due));
    }
}

impl Copies {
    /// Sums the copies that the node must read before drops and deletions go on.
    pub fn to_read(&self, node: NodeId) -> Amount {
        self.ledger.total(Finding::ToRead(node))
    }

    /// Returns whether the node has been reading for so long that other nodes' readings expire.
    pub fn is_reading_overdue(&self, cx: Context<'_>, node: NodeId) -> bool {
        let since = self
            .present_inventory(node)
            .and_then(|it| it.verifying_since);
        since.is_some_and(|since| cx.now >= since.after_ms(VALID_MS))
    }

    /// Returns the next copies for a good holder to read, unless it is still reading. All nodes
    /// read the oldest segments first, so that the readings of one segment lie close together.
    pub(super) fn due_reading(&mut self, cx: Context<'_>, node: NodeId) -> Option<CopyOrder> {
        if self.present_inventory(node)?.verifying {
            return None;
        }
        let task = Task::Read(node);
        let mut ids = Vec::new();
        let mut bytes = 0;
        for id in self.ledger.queue(task).take(ORDER_SEGMENTS) {
            if bytes >= ORDER_BYTES {
                break;
            }
            if let Some(survey) = self.survey(cx, id).filter(|survey| survey.is_due(task)) {
                ids.push(id);
                bytes = survey.segment.bytes.saturating_add(bytes);
            }
        }
        if ids.is_empty() {
            return None;
        }
        let ordered = ids.iter().map(|id| ((*id, node), Reading::Ordered));
        self.readings.extend(ordered);
        let inventory = self.inventory_mut(node);
        inventory.verifying = true;
        inventory.reading_for_evidence.clone_from(&ids);
        Some(CopyOrder::Verify(ids))
    }

    /// Records that the node has finished its readings. The caller must first record any corruption
    /// that the node has found.
    pub(super) fn finish_readings(&mut self, cx: Context<'_>, node: NodeId) {
        let expires_at = cx.now.after_ms(VALID_MS);
        for id in std::mem::take(&mut self.inventory_mut(node).reading_for_evidence) {
            if let Some(reading) = self.readings.get_mut(&(id, node)) {
                *reading = Reading::Passed { expires_at };
                self.dirty.insert(id);
            }
        }
    }

    /// Forgets the segment's readings, also those that are still running.
    pub(super) fn forget_readings(&mut self, id: SegmentId) {
        let readings = self.readings.extract_if(copies_of(id), |_, _| true);
        readings.for_each(drop);
        self.object_readings.remove(&id);
    }
}
