//! Keeps what each node has said about its copies on its newest session. None of it is replicated.
//!
//! A holder is a node that should have a copy, and a spare is a copy on another node. In a repair,
//! a holder fetches the records of a copy that it lacks.

use super::copy_map::CopyMap;
use super::orders::{RepairOrder, RepairProgress};
use super::{Copies, copies_of};
use crate::planner::requests::{invalid, unavailable};
use crate::planner::{Context, SessionId};
use seamlog_wire::copies::{CopyState, Inventory, MAX_INVENTORY_COPIES};
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{Incarnation, NodeId, SegmentId, Tick, WireError};
use std::collections::{BTreeMap, BTreeSet};

/// An inventory may have this many more entries than the cluster has segments. Beyond that, the
/// leader ignores unknown segments until the node's next session (invariant H13).
const MAX_SURPLUS_COPIES: usize = 1 << 20;

/// The inventory of one heartbeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InventoryPage {
    pub node: NodeId,
    pub incarnation: Incarnation,
    pub session: SessionId,
    /// Counts the session's heartbeats from 0. The planner refuses a page after a gap.
    pub number: u64,
    pub inventory: Inventory,
}

/// What a node has reported in all pages of one session.
#[derive(Clone, Debug, Default)]
pub(super) struct NodeInventory {
    pub incarnation: Incarnation,
    pub session: SessionId,
    /// The `number` that the next page must have.
    next_page: u64,
    /// When the first page arrived.
    pub began_at: Tick,
    /// The segments from this id on were created during the session.
    pub first_new_segment: SegmentId,
    /// The node's latest heartbeat has told whether it has a bucket. A node of release 0.3 tells
    /// that only once it has learned the format level.
    pub has_reported_bucket: bool,
    /// The node has listed all its copies.
    pub complete: bool,
    /// The segments' assessments have taken the complete list into account.
    pub counted: bool,
    /// What the node has listed, without the copies that it was since ordered to delete.
    pub copies: CopyMap,
    /// The copies of segments that this cluster has deleted.
    pub discarded: BTreeSet<SegmentId>,
    /// The copies of segments that are in no chain, and that nobody may delete.
    pub orphans: BTreeSet<SegmentId>,
    /// The node is reading copies to check them for corruption, on the leader's order.
    pub verifying: bool,
    /// The segments of that order, if dropping a holder or deleting a spare waits for it. Empty if
    /// the order serves the check whether a node may be wiped.
    pub reading_for_evidence: Vec<SegmentId>,
    /// Since when the node has said without a break that it is reading.
    pub verifying_since: Option<Tick>,
    /// The followers of this node's heads that lack committed records.
    pub lagging: BTreeSet<(SegmentId, NodeId)>,
    /// The repairs that the leader ordered on this session, and that have not ended.
    pub ordered: BTreeMap<SegmentId, RepairOrder>,
    /// `None` while the node has no repairs.
    pub progress: Option<RepairProgress>,
    /// When a repair last failed that had failed several times before.
    pub failing_at: Option<Tick>,
    /// The fastest rate at which the node expects to repair.
    pub repair_bytes_per_s: u64,
    /// The total size of the node's data disk.
    pub disk_bytes: u64,
}

impl Copies {
    /// Records the inventory of a page that [`Self::accept_page`] has accepted. Does not look at
    /// its running repairs or silent peers.
    pub fn note_inventory(&mut self, cx: Context<'_>, node: NodeId, inventory: Inventory) {
        for (id, state) in inventory.copies {
            self.note_copy(cx, node, id, state);
        }
        for failed in inventory.failed {
            self.note_failed_repair(cx, node, failed);
        }
        let known = self.inventory_mut(node);
        known.complete |= inventory.complete;
        known.has_reported_bucket = inventory.compactor.is_some();
        known.repair_bytes_per_s = inventory.repair_bytes_per_s;
        known.disk_bytes = inventory.disk_bytes;
        known.verifying = inventory.verifying;
        let since = known.verifying_since.unwrap_or(cx.now);
        known.verifying_since = inventory.verifying.then_some(since);
        known.lagging = BTreeSet::from_iter(inventory.lagging);
        if !inventory.verifying {
            self.finish_readings(cx, node);
        }
    }

    /// Checks that the page starts a new session or continues the newest one. The first page of a
    /// newer session replaces all that the node has listed. Refuses a page that is too long, out of
    /// sequence, or from a dead or outdated incarnation.
    pub fn accept_page(&mut self, cx: Context<'_>, page: &InventoryPage) -> Result<(), WireError> {
        let Inventory {
            copies,
            repairing,
            failed,
            lagging,
            ..
        } = &page.inventory;
        if copies
            .len()
            .max(repairing.len())
            .max(failed.len())
            .max(lagging.len())
            > MAX_INVENTORY_COPIES
        {
            return Err(invalid(format!(
                "a heartbeat may list at most {MAX_INVENTORY_COPIES} copies"
            )));
        }
        let alive = cx.meta.check_alive(page.node, page.incarnation);
        alive.map_err(unavailable)?;
        let known = self.inventories.get_mut(&page.node);
        if page.number == 0
            && known
                .as_ref()
                .is_none_or(|known| known.session < page.session)
        {
            let mut new = NodeInventory {
                incarnation: page.incarnation,
                session: page.session,
                next_page: 1,
                began_at: cx.now,
                first_new_segment: cx.meta.next_segment(),
                ..NodeInventory::default()
            };
            if let Some(old) = known.filter(|_| traps::active(Trap::OldInventoryCounts)) {
                new.copies = std::mem::take(&mut old.copies);
            }
            self.forget_inventory(page.node);
            self.inventories.insert(page.node, new);
            return Ok(());
        }
        let expected = (page.incarnation, page.session, page.number);
        let known =
            known.filter(|known| (known.incarnation, known.session, known.next_page) == expected);
        let why = "the leader has missed a part of this session: open a new one";
        known.ok_or_else(|| unavailable(why))?.next_page += 1;
        Ok(())
    }

    /// Forgets the node's list of copies, its spares, its readings and its failed repairs.
    pub(super) fn forget_inventory(&mut self, node: NodeId) {
        self.inventories.remove(&node);
        self.spares.retain(|(_, on), _| *on != node);
        self.readings.retain(|(_, on), _| *on != node);
        self.failures.retain(|(_, on), _| *on != node);
    }

    /// Returns the inventory of a node whose page was just accepted. Panics if the node has none.
    pub(super) fn inventory_mut(&mut self, node: NodeId) -> &mut NodeInventory {
        let inventory = self.inventories.get_mut(&node);
        inventory.expect("the first page of a session creates the inventory")
    }

    /// Records what `node` has of a segment now. Once the node's list is complete, this also has
    /// the segment assessed again, and a `Closed` copy ends its repair. Ignores an unknown segment
    /// beyond [`MAX_SURPLUS_COPIES`]. Panics if the node has no inventory.
    pub(super) fn note_copy(
        &mut self,
        cx: Context<'_>,
        node: NodeId,
        id: SegmentId,
        state: CopyState,
    ) {
        let inventory = self.inventory_mut(node);
        let is_full = inventory.copies.len() >= cx.meta.segments.len() + MAX_SURPLUS_COPIES;
        let is_known = cx.meta.segments.contains_key(&id);
        if is_full && !is_known && state != CopyState::Absent {
            return;
        }
        let has_changed = inventory.copies.get(id) != state;
        inventory.copies.set(id, state);
        // A scan follows the complete list, so its pages mark no segments.
        if inventory.complete && is_known {
            self.dirty.insert(id);
            match state {
                CopyState::Closed(_) => self.note_closed_copy(cx, node, id),
                // The copy is not late but gone.
                CopyState::Absent => _ = self.sealed_at.remove(&id),
                CopyState::Open | CopyState::Corrupt => {}
            }
        }
        if has_changed {
            self.readings.remove(&(id, node));
        }
        self.index_copy(cx, node, id);
    }

    /// Updates the indexes of spares, orphans, discarded copies and failures after a segment has
    /// changed.
    pub(super) fn index_copies(&mut self, cx: Context<'_>, id: SegmentId) {
        // A node without a copy is in no index: it left them when it listed the copy as absent.
        let all = self.inventories.iter();
        let having = all.filter(|(_, listed)| listed.copies.get(id) != CopyState::Absent);
        for node in Vec::from_iter(having.map(|(node, _)| *node)) {
            self.index_copy(cx, node, id);
        }
        let holders = cx
            .meta
            .sealed(id)
            .map_or(&[][..], |segment| segment.holders());
        let failures = &mut self.failures;
        let obsolete = failures.extract_if(copies_of(id), |(_, node), _| !holders.contains(node));
        obsolete.for_each(drop);
    }

    fn index_copy(&mut self, cx: Context<'_>, node: NodeId, id: SegmentId) {
        let Some(inventory) = self.inventories.get_mut(&node) else {
            return;
        };
        let exists = inventory.copies.get(id) != CopyState::Absent;
        let sealed = exists.then(|| cx.meta.sealed(id)).flatten();
        if exists && sealed.is_none() && cx.meta.was_removed(id) {
            inventory.discarded.insert(id);
        } else {
            inventory.discarded.remove(&id);
        }
        if exists && cx.meta.is_orphan(id) {
            inventory.orphans.insert(id);
        } else {
            inventory.orphans.remove(&id);
        }
        if sealed.is_some_and(|segment| !segment.holders().contains(&node)) {
            self.spares.entry((id, node)).or_insert(cx.now);
        } else {
            self.spares.remove(&(id, node));
        }
    }
}
