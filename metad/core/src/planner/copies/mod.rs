//! This part of the planner repairs, moves and deletes the copies of sealed segments. It reads the
//! nodes, the rolls and the recoveries.
//!
//! [`Meta`](crate::Meta) names each sealed segment's holders, and each node's `inventory` says what
//! it has. A `survey` compares the two for one segment, and `assess` turns it into findings. The
//! `ledger` sums the findings for `health` and `check`, and queues them for `orders` and `changes`.
//! Before a holder is dropped or a copy is deleted, `evidence` has nodes verify the copies that
//! stay. The `objects` in the bucket take the place of the holders of old segments.
//!
//! A segment is assessed again when its record or one of its copies changes, or when a wait ends.
//! Only a change of a node's `standing` (such as working, absent or being removed) or of a replica
//! count starts a scan of all segments, which runs in small steps. A segment with all its copies,
//! in enough `zones` and on enough hosts, has no findings.
//!
//! A holder is a node that should have a copy.

mod assess;
mod changes;
mod check;
mod copy_map;
mod departures;
mod evidence;
mod for_bucket;
mod for_compaction;
mod health;
mod holes;
mod inventory;
mod ledger;
mod objects;
mod orders;
mod orphans;
mod rebalance;
mod settings;
mod spread;
mod standing;
mod survey;
mod unsealed;
mod verify;
mod zones;

pub(super) use changes::MAX_CHANGES;
pub(super) use departures::{departure_answer, reservation_request};
pub use inventory::InventoryPage;
pub(super) use objects::ObjectEvent;
pub use settings::RepairSettings;

use super::{Context, Nodes, Outbox, Rolls};
use crate::location::ZoneId;
use crate::{Command, CopyChange, RollBy};
use inventory::NodeInventory;
use ledger::Ledger;
use orders::RepairFailure;
use rebalance::Rebalancing;
use seamlog_wire::{NodeId, SegmentId, Tick};
use standing::Standing;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// The planner assesses at most this many segments before it lets rolls and recoveries run.
const SEGMENTS_PER_STEP: usize = 1024;
/// In a large cluster it assesses fewer: this number divided by that of the nodes.
const LOOKUPS_PER_STEP: usize = 128 << 10;
/// The time from the start of one such step to the next.
const STEP_INTERVAL_MS: u64 = 2;

/// What this leader knows about copies.
#[derive(Clone, Debug, Default)]
pub(super) struct Copies {
    /// What each node has listed on its newest session.
    inventories: BTreeMap<NodeId, NodeInventory>,
    /// Whether the leader can count on each node, as of the last `update_standings`.
    standings: BTreeMap<NodeId, Standing>,
    /// When all standings were last computed. `None` if an input may have changed any of them.
    standings_at: Option<Tick>,
    /// The nodes that have sent a heartbeat since the last `update_standings`.
    heard: BTreeSet<NodeId>,
    /// The zones in which one of `standings` is in service.
    zones_in_service: BTreeSet<ZoneId>,
    /// The copies on nodes that are not holders (*spares*), and when this leader first saw each as
    /// one.
    spares: BTreeMap<(SegmentId, NodeId), Tick>,
    /// When each segment was sealed. An entry goes after `catch_up_ms`, or once a copy is gone.
    sealed_at: BTreeMap<SegmentId, Tick>,
    /// The replicas that may have lacked records at a seal in `sealed_at`.
    behind_at_seal: BTreeSet<(SegmentId, NodeId)>,
    /// The holders whose latest repair failed.
    failures: BTreeMap<(SegmentId, NodeId), RepairFailure>,
    /// The readings of the segments that wait for a drop or a deletion.
    readings: BTreeMap<(SegmentId, NodeId), evidence::Reading>,
    /// The latest reading of each object for which a deletion or a repair waits.
    object_readings: BTreeMap<SegmentId, objects::ObjectReading>,
    ledger: Ledger,
    /// The segments whose findings may be out of date.
    dirty: BTreeSet<SegmentId>,
    /// The segment at which the running scan continues.
    scan_from: Option<SegmentId>,
    /// A scan must start, after the running one if there is one.
    scan_due: bool,
    /// When the next step may run. `None` if the last step left no work.
    next_step: Option<Tick>,
    rebalancing: Rebalancing,
    /// The readings that checks have started, by the node that is to be wiped.
    verifications: BTreeMap<NodeId, verify::Verification>,
    /// Number of repairs that succeeded since the shell last asked.
    repairs_done: u64,
    /// Number of repairs that failed since the shell last asked.
    repairs_failed: u64,
}

/// Returns the keys of all copies of a segment, for maps such as [`Copies::failures`].
fn copies_of(id: SegmentId) -> RangeInclusive<(SegmentId, NodeId)> {
    (id, NodeId(0))..=(id, NodeId(u32::MAX))
}

impl Copies {
    /// Returns whether a node may be about to list its copies. The leader then plans nothing.
    pub fn awaits_inventory(&self) -> bool {
        self.standings.values().any(Standing::is_unknown)
    }

    /// Returns whether the ledger may be out of date.
    fn is_counting(&self) -> bool {
        self.awaits_inventory()
            || self.scan_due
            || self.scan_from.is_some()
            || !self.dirty.is_empty()
    }

    /// Returns when the next step of assessments may run. `None` if the last one left no work.
    pub fn next_step(&self) -> Option<Tick> {
        self.next_step
    }

    /// Marks for assessment what an applied command affects: `segments`, whose views it changed, or
    /// all segments if it changed a replica count. Notes the time of a seal, and which replicas
    /// were behind.
    pub fn note_copy_changes(
        &mut self,
        cx: Context<'_>,
        rolls: &Rolls,
        command: &Command,
        segments: &[SegmentId],
    ) {
        self.dirty.extend(segments);
        self.note_bucket_changes(cx, command);
        match command {
            Command::CommitRoll(roll) if segments.contains(&roll.segment) => {
                self.sealed_at.insert(roll.segment, cx.now);
                // A recovery brings only some of the replicas up to the end.
                for (node, condition) in self.replicas(cx, rolls, roll.segment) {
                    if !condition.is_good() || roll.by != RollBy::Planned {
                        self.behind_at_seal.insert((roll.segment, node));
                    }
                }
            }
            Command::AlterTopic {
                expected, config, ..
            } if expected.replicas != config.replicas => {
                self.scan_due = true;
                self.readings.clear();
            }
            Command::ChangeCopies(changes) => {
                self.dirty
                    .extend(changes.iter().map(|change| change.segment));
            }
            _ => {}
        }
    }

    /// Assesses up to [`SEGMENTS_PER_STEP`] segments for the ledger.
    /// Assesses none before `next_step`, or while the leader awaits a node's list of copies.
    pub fn assess_step(&mut self, cx: Context<'_>) {
        if self.awaits_inventory() {
            self.next_step = None;
            return;
        }
        if self.next_step.is_some_and(|at| cx.now < at) {
            return;
        }
        // A changed segment is looked up in the inventory of each node.
        let most = SEGMENTS_PER_STEP.min(LOOKUPS_PER_STEP / self.inventories.len().max(1));
        for _ in 0..most.max(1) {
            let due = self.dirty.pop_first();
            if let Some(id) = due.or_else(|| self.ledger.due_review(cx.now)) {
                self.index_copies(cx, id);
                self.reassess(cx, id);
            } else if let Some(id) = self.next_to_scan(cx) {
                self.reassess(cx, id);
            } else {
                self.next_step = None;
                for inventory in self.inventories.values_mut() {
                    inventory.counted = inventory.complete;
                }
                return;
            }
        }
        self.next_step = Some(cx.now.after_ms(STEP_INTERVAL_MS));
    }

    fn next_to_scan(&mut self, cx: Context<'_>) -> Option<SegmentId> {
        let first_from = |from: SegmentId| cx.meta.segments.range(from..).next().map(|(id, _)| *id);
        let mut next = self.scan_from.and_then(first_from);
        if next.is_none() && std::mem::take(&mut self.scan_due) {
            next = first_from(SegmentId(0));
        }
        self.scan_from = next.map(|id| SegmentId(id.0 + 1));
        next
    }

    fn reassess(&mut self, cx: Context<'_>, id: SegmentId) {
        let assessment = self.survey(cx, id).map(|survey| survey.assess());
        if assessment.as_ref().is_none_or(|it| !it.needs_readings) {
            self.forget_readings(id);
        }
        self.ledger.replace(id, assessment);
    }

    /// Does the periodic work: proposes digests, changes of holders, and departures of nodes.
    /// While `heads_move` for load, no copy moves only to even out the disks. `object_changes`
    /// go into the same command.
    pub fn tick(
        &mut self,
        cx: Context<'_>,
        nodes: &Nodes,
        out: &mut Outbox,
        heads_move: bool,
        object_changes: Vec<CopyChange>,
    ) {
        let catch_up_ms = cx.timing.repair.catch_up_ms;
        self.sealed_at
            .retain(|_, at| cx.now < at.after_ms(catch_up_ms));
        self.behind_at_seal
            .retain(|(id, _)| self.sealed_at.contains_key(id));
        self.propose_departures(cx, out);
        self.propose_copy_changes(cx, nodes, out, heads_move, object_changes);
    }
}
