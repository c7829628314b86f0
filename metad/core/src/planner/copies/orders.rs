//! Tells a node which copies to repair, read and delete, and follows up on its repairs.
//!
//! The task queues in `ledger` may be stale, so the leader checks a segment's copies again before
//! each order.
//!
//! A holder is a node that should have a copy.
//! A closed copy is a finished one, with a digest.

use super::ledger::Task;
use super::{Copies, copies_of};
use crate::planner::{Context, Nodes};
use crate::state::records::SegmentRecord;
use seamlog_wire::copies::{CopyOrder, CopyState, FailedRepair, Repair};
use seamlog_wire::{NodeId, SegmentId, Tick, backoff};
use std::collections::BTreeSet;

/// A node gets no further repairs while those that wait on it have this size. This bounds the wait
/// of an urgent repair.
const MAX_QUEUED_BYTES: u64 = 1 << 30;
/// A node gets this many repairs whatever their size, if `queued_repairs` allows, so that it does
/// not idle between heartbeats.
const MIN_QUEUED_REPAIRS: usize = 4;
/// A node gets only this many repairs from the bucket at once, so that a slow bucket leaves it room
/// for repairs from other nodes.
const DOWNLOADS: usize = 2;
/// A count and a size in bytes. A node gets more than `DOWNLOADS` repairs from the bucket while
/// they stay below both.
const SMALL_DOWNLOADS: (usize, u64) = (8, 4 << 20);
/// One answer to a heartbeat orders at most this many deletions of each kind.
const MAX_DELETIONS: usize = 256;
/// So many failures in a row need an operator. With the default backoff they take 15 seconds.
const PERSISTENT_FAILURES: u32 = 6;

/// What a repair was ordered with.
#[derive(Clone, Debug)]
pub(super) struct RepairOrder {
    /// The version of the segment's holders at the time of the order.
    holders_version: u32,
    /// A new source may exist: a node has arrived since the order, or a closed copy has appeared
    /// since the repair failed. The failure then does not prove that records are lost.
    outdated: bool,
    /// Only the segment's object has the records.
    is_download: bool,
}

/// How much a node has repaired since it last had no repairs.
#[derive(Clone, Copy, Debug)]
pub(super) struct RepairProgress {
    pub since: Tick,
    /// The number of repairs that have succeeded.
    pub repairs: u64,
    /// The total size of their segments.
    pub bytes: u64,
}

/// The failed repairs of one holder for one segment.
#[derive(Clone, Debug)]
pub(super) struct RepairFailure {
    /// Number of failures in a row.
    pub count: u32,
    /// Since when the repairs fail for another reason than unreadable offsets, such as a full disk.
    /// `None` if the latest one found such offsets.
    pub failing_since: Option<Tick>,
    backoff_ends_at: Tick,
    /// The order of the latest failure.
    pub order: RepairOrder,
    /// What the node said about the latest failure.
    report: FailedRepair,
}

impl RepairFailure {
    /// Returns whether the repairs keep failing, for another reason than unreadable offsets.
    pub fn persists(&self) -> bool {
        self.count >= PERSISTENT_FAILURES && self.failing_since.is_some()
    }

    fn is_current(&self, segment: &SegmentRecord) -> bool {
        !self.order.outdated && self.order.holders_version == segment.holders_version
    }

    /// Returns when to repair again: after the backoff, or `Tick(0)` if the order is outdated or
    /// the holders have changed.
    pub fn retry_at(&self, segment: &SegmentRecord) -> Tick {
        if self.is_current(segment) {
            self.backoff_ends_at
        } else {
            Tick(0)
        }
    }

    /// Returns the node's report if it found unreadable offsets, unless the order is outdated or
    /// the holders have changed.
    pub fn holes_in(&self, segment: &SegmentRecord) -> Option<&FailedRepair> {
        (self.is_current(segment) && !self.report.holes.is_empty()).then_some(&self.report)
    }
}

impl Copies {
    /// Returns the next orders for a node that has the repairs in `repairing` already, and records
    /// them as given: a copy to delete counts as absent at once. While the leader awaits any node's
    /// list of copies, it orders only the deletion of discarded segments. Panics if the node has no
    /// inventory.
    pub fn orders_for(
        &mut self,
        cx: Context<'_>,
        nodes: &Nodes,
        node: NodeId,
        repairing: &BTreeSet<SegmentId>,
        reaches_bucket: bool,
    ) -> Vec<CopyOrder> {
        let inventory = self.inventory_mut(node);
        inventory.ordered.retain(|id, _| repairing.contains(id));
        let discarded = inventory.discarded.iter().take(MAX_DELETIONS);
        let mut orders: Vec<_> = discarded
            .map(|&segment| CopyOrder::DeleteDiscarded { segment })
            .collect();
        if !self.awaits_inventory() {
            orders.extend(self.due_deletions(cx, nodes, node));
            orders.extend(self.due_repairs(cx, node, repairing, reaches_bucket));
            orders.extend(self.due_verification(cx, node));
            orders.extend(self.due_reading(cx, node));
        }
        for order in &orders {
            match *order {
                CopyOrder::Repair(ref repair @ Repair { segment, .. }) => {
                    let order = RepairOrder {
                        holders_version: cx.meta.record(segment).holders_version,
                        outdated: false,
                        is_download: repair.is_download(),
                    };
                    self.inventory_mut(node).ordered.insert(segment, order);
                }
                CopyOrder::Verify(_) | CopyOrder::Compact(_) | CopyOrder::Bucket(_) => {}
                // From now on the copy may vanish at any time. A node that keeps it lists it again.
                CopyOrder::DeleteSpare { segment, .. } | CopyOrder::DeleteDiscarded { segment } => {
                    self.note_copy(cx, node, segment, CopyState::Absent);
                }
            }
        }
        let inventory = self.inventory_mut(node);
        let progress = inventory.progress.unwrap_or(RepairProgress {
            since: cx.now,
            repairs: 0,
            bytes: 0,
        });
        inventory.progress = (!inventory.ordered.is_empty()).then_some(progress);
        orders
    }

    fn due_deletions(&self, cx: Context<'_>, nodes: &Nodes, node: NodeId) -> Vec<CopyOrder> {
        let task = Task::DeleteSpare(node);
        let due = self.ledger.queue(task).take(MAX_DELETIONS);
        due.filter_map(|id| self.survey(cx, id))
            .filter(|survey| survey.is_due(task))
            .filter(|survey| survey.good_holders().all(|id| nodes.is_prompt(cx, id)))
            .map(|survey| CopyOrder::DeleteSpare {
                segment: survey.id,
                holders_version: survey.segment.holders_version,
            })
            .collect()
    }

    /// Returns the repairs from other nodes that are due, and then those from the bucket. Each kind
    /// has its own limit, so that no repair waits for the bucket (invariant B4).
    fn due_repairs(
        &self,
        cx: Context<'_>,
        node: NodeId,
        repairing: &BTreeSet<SegmentId>,
        reaches_bucket: bool,
    ) -> Vec<CopyOrder> {
        let ordered = &self.inventories[&node].ordered;
        let is_download = |id: &SegmentId| ordered.get(id).is_some_and(|it| it.is_download);
        let (downloads, others) = repairing.iter().copied().partition(is_download);
        let has_room = |count, bytes| count < MIN_QUEUED_REPAIRS || bytes < MAX_QUEUED_BYTES;
        let mut orders = self.next_repairs(cx, node, Task::Repair(node), others, has_room);
        if reaches_bucket {
            let (small_count, small_bytes) = SMALL_DOWNLOADS;
            let has_room =
                |count, bytes| count < DOWNLOADS || (count < small_count && bytes < small_bytes);
            orders.extend(self.next_repairs(cx, node, Task::Download(node), downloads, has_room));
        }
        orders.retain(|order| !repairing.contains(&order.segment));
        orders.into_iter().map(CopyOrder::Repair).collect()
    }

    /// Takes repairs from the queue of `task` while `has_room` allows. That gets the number and the
    /// size of the repairs so far, with those that are already `queued`.
    fn next_repairs(
        &self,
        cx: Context<'_>,
        node: NodeId,
        task: Task,
        queued: BTreeSet<SegmentId>,
        has_room: impl Fn(usize, u64) -> bool,
    ) -> Vec<Repair> {
        let sizes = queued
            .iter()
            .filter_map(|id| Some(cx.meta.sealed(*id)?.bytes));
        let mut queued_bytes = sizes.fold(0, u64::saturating_add);
        let due = self.ledger.queue(task).filter(|id| !queued.contains(id));
        let due = due.take(
            cx.timing
                .repair
                .queued_repairs
                .max(1)
                .saturating_sub(queued.len()),
        );
        let mut repairs = Vec::new();
        for survey in due.filter_map(|id| self.survey(cx, id)) {
            if !has_room(queued.len() + repairs.len(), queued_bytes) {
                break;
            }
            if survey.is_due(task) {
                queued_bytes = queued_bytes.saturating_add(survey.segment.bytes);
                repairs.push(Repair {
                    segment: survey.id,
                    sources: survey.sources(node),
                    digest: survey.segment.digest,
                    holes: survey.segment.holes.to_vec(),
                });
            }
        }
        repairs
    }

    /// Records the failure and starts the backoff. Ignores a repair that this session did not
    /// order.
    pub(super) fn note_failed_repair(
        &mut self,
        cx: Context<'_>,
        node: NodeId,
        report: FailedRepair,
    ) {
        let id = report.segment;
        let Some(order) = self.inventory_mut(node).ordered.remove(&id) else {
            return;
        };
        let earlier = self.failures.get(&(id, node));
        let count = earlier.map_or(0, |earlier| earlier.count);
        let since = earlier.and_then(|earlier| earlier.failing_since);
        let doublings = count.min(if report.holes.is_empty() { 5 } else { 10 });
        let wait_ms = backoff(cx.timing.repair.retry_ms, u64::MAX, doublings);
        let failure = RepairFailure {
            count: count.saturating_add(1),
            failing_since: report.holes.is_empty().then(|| since.unwrap_or(cx.now)),
            backoff_ends_at: cx.now.after_ms(wait_ms),
            order,
            report,
        };
        // Without a good copy, any other node would fail too.
        if failure.persists() && self.survey(cx, id).is_some_and(|survey| survey.good() > 0) {
            self.inventory_mut(node).failing_at = Some(cx.now);
        }
        self.failures.insert((id, node), failure);
        self.repairs_failed += 1;
        self.dirty.insert(id);
    }

    /// Ends the node's repair of a known segment, and lets the other holders try again at once.
    pub(super) fn note_closed_copy(&mut self, cx: Context<'_>, node: NodeId, id: SegmentId) {
        let inventory = self.inventory_mut(node);
        if inventory.ordered.remove(&id).is_some()
            && let Some(progress) = &mut inventory.progress
        {
            progress.bytes = progress.bytes.saturating_add(cx.meta.record(id).bytes);
            progress.repairs += 1;
            self.repairs_done += 1;
        }
        self.failures.remove(&(id, node));
        for (_, failure) in self.failures.range_mut(copies_of(id)) {
            failure.order.outdated = true;
        }
    }

    /// Ends all waits after failed repairs, because a node has arrived that may have the records.
    /// Marks the orders of failed and running repairs as outdated.
    pub(super) fn retry_all_repairs(&mut self) {
        let failed = self.failures.values_mut().map(|failure| &mut failure.order);
        let running = self
            .inventories
            .values_mut()
            .flat_map(|i| i.ordered.values_mut());
        failed
            .chain(running)
            .for_each(|order| order.outdated = true);
    }
}
