//! Closes the difference between where copies should be and where they are.
//!
//! [`Meta`](crate::Meta) names each sealed segment's holders, and each node's `inventory` says what
//! it has. A `survey` compares the two for one segment, and `assess` turns it into findings. The
//! `ledger` sums the findings for `health` and `check`, and queues them for `orders` and `changes`.
//!
//! A segment is assessed again when its record or one of its copies changes, or when a wait ends.
//! Only a change of a node's `standing` or of a replica count starts a scan of all segments, which
//! runs in small steps. A segment with all its copies has no findings and costs nothing.
//!
//! A holder is a node that should have a copy. In a fill, it fetches the records from other nodes.

mod assess;
mod changes;
mod check;
mod copy_map;
mod departures;
mod health;
mod holes;
mod inventory;
mod ledger;
mod orders;
mod orphans;
mod rebalance;
mod settings;
mod spread;
mod standing;
mod survey;
mod unsealed;
mod verify;

pub use inventory::InventoryPage;
pub use settings::RepairSettings;

use super::{Context, Planner};
use crate::Command;
use inventory::NodeInventory;
use ledger::Ledger;
use orders::FillFailure;
use rebalance::Rebalancing;
use seam_wire::{NodeId, RangeId, SegmentId, Tick};
use standing::Standing;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// The planner assesses at most this many segments before it lets rolls and recoveries run.
const SEGMENTS_PER_STEP: usize = 1024;
/// The time from the start of one such step to the next.
const STEP_INTERVAL_MS: u64 = 2;

/// What this leader knows about copies.
#[derive(Clone, Debug, Default)]
pub(super) struct Copies {
    /// What each node has listed on its newest session.
    pub inventories: BTreeMap<NodeId, NodeInventory>,
    /// Whether the leader can count on each node, as of the last `count_copies`.
    standings: BTreeMap<NodeId, Standing>,
    /// The copies on nodes that are no holders, and when this leader first saw each as a spare.
    spares: BTreeMap<(SegmentId, NodeId), Tick>,
    /// When each segment was sealed. An entry goes after `catch_up_ms`, or once a copy is gone.
    sealed_at: BTreeMap<SegmentId, Tick>,
    /// The holders whose latest fill failed.
    pub failures: BTreeMap<(SegmentId, NodeId), FillFailure>,
    ledger: Ledger,
    /// The segments whose findings may be out of date.
    dirty: BTreeSet<SegmentId>,
    /// The segment at which the running scan continues.
    scan_from: Option<SegmentId>,
    /// A scan must start, after the running one if there is one.
    scan_due: bool,
    /// When the next step may run. `None` if the last step left no work.
    pub next_step: Option<Tick>,
    /// For each range that replaced a segment for a lost replica in the last `reroll_ms`: the next
    /// free segment id then, and the time. Meanwhile only segments below that id are replaced for a
    /// loss that may recur.
    rerolled: BTreeMap<RangeId, (SegmentId, Tick)>,
    rebalancing: Rebalancing,
    /// The readings that checks have started, by the node that is to be wiped.
    verifications: BTreeMap<NodeId, verify::Verification>,
    /// Number of fills that succeeded since the shell last asked.
    fills_done: u64,
    /// Number of fills that failed since the shell last asked.
    fills_failed: u64,
}

impl Copies {
    /// Returns whether a node may be about to list its copies. The leader then plans nothing.
    fn awaits_inventory(&self) -> bool {
        self.standings.values().any(Standing::is_unknown)
    }

    /// Returns whether the ledger may be out of date.
    pub fn is_counting(&self) -> bool {
        self.awaits_inventory()
            || self.scan_due
            || self.scan_from.is_some()
            || !self.dirty.is_empty()
    }
}

/// Returns the keys of all copies of a segment, for maps such as [`Copies::failures`].
pub(super) fn copies_of(id: SegmentId) -> RangeInclusive<(SegmentId, NodeId)> {
    (id, NodeId(0))..=(id, NodeId(u32::MAX))
}

impl Planner {
    /// Marks for assessment what an applied command affects: `segments`, whose views it changed, or
    /// all segments if it changed a replica count. Notes the time of a seal.
    pub(super) fn note_copy_changes(
        &mut self,
        cx: Context<'_>,
        command: &Command,
        segments: &[SegmentId],
    ) {
        let copies = &mut self.copies;
        copies.dirty.extend(segments);
        match command {
            Command::CommitRoll(roll) if segments.contains(&roll.segment) => {
                copies.sealed_at.insert(roll.segment, cx.now);
            }
            Command::AlterTopic {
                expected, config, ..
            } => {
                copies.scan_due |= expected.replicas != config.replicas;
            }
            Command::ChangeCopies(changes) => {
                copies
                    .dirty
                    .extend(changes.iter().map(|change| change.segment));
            }
            _ => {}
        }
    }

    /// Updates the standings, and assesses up to [`SEGMENTS_PER_STEP`] segments for the ledger.
    /// Assesses none before `next_step`, or while the leader awaits a node's list of copies.
    pub(super) fn count_copies(&mut self, cx: Context<'_>) {
        self.update_standings(cx);
        if self.copies.awaits_inventory() {
            self.copies.next_step = None;
            return;
        }
        if self.copies.next_step.is_some_and(|at| cx.now < at) {
            return;
        }
        for _ in 0..SEGMENTS_PER_STEP {
            let due = self.copies.dirty.pop_first();
            if let Some(id) = due.or_else(|| self.copies.ledger.due_review(cx.now)) {
                self.index_copies(cx, id);
                self.reassess(cx, id);
            } else if let Some(id) = self.next_to_scan(cx) {
                self.reassess(cx, id);
            } else {
                self.copies.next_step = None;
                for inventory in self.copies.inventories.values_mut() {
                    inventory.counted = inventory.complete;
                }
                return;
            }
        }
        self.copies.next_step = Some(cx.now.after_ms(STEP_INTERVAL_MS));
    }

    fn next_to_scan(&mut self, cx: Context<'_>) -> Option<SegmentId> {
        let copies = &mut self.copies;
        let first_from = |from: SegmentId| cx.meta.segments.range(from..).next().map(|(id, _)| *id);
        let mut next = copies.scan_from.and_then(first_from);
        if next.is_none() && std::mem::take(&mut copies.scan_due) {
            next = first_from(SegmentId(0));
        }
        copies.scan_from = next.map(|id| SegmentId(id.0 + 1));
        next
    }

    fn reassess(&mut self, cx: Context<'_>, id: SegmentId) {
        let assessment = self.survey(cx, id).map(|survey| survey.assess());
        self.copies.ledger.replace(id, assessment);
    }

    /// Does the periodic work: proposes digests, changes of holders, and departures of nodes.
    pub(super) fn sweep_copies(&mut self, cx: Context<'_>) {
        let RepairSettings {
            catch_up_ms,
            reroll_ms,
            ..
        } = self.timing.repair;
        let copies = &mut self.copies;
        copies
            .sealed_at
            .retain(|_, at| cx.now < at.after_ms(catch_up_ms));
        copies
            .rerolled
            .retain(|_, (_, at)| cx.now < at.after_ms(reroll_ms));
        self.propose_departures(cx);
        self.propose_copy_changes(cx);
    }
}
