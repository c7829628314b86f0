//! Follows the planner of metad's true leader, and checks what it would tell an operator.
//!
//! The true leader is the member that leads the log now, whatever others believe. A node's
//! inventory is its report of its copies. In a repair, a node fetches a copy that it lacks. Times
//! are simulated microseconds.

use crate::host::{self, Seen};
use crate::world::coverage::Situation;
use crate::world::fault::Moment;
use crate::world::probe::cast;
use crate::world::servers::{CATCH_UP_MS, INVENTORY_COPIES, QUEUED_REPAIRS};
use crate::world::trace::trace;
use crate::world::{MS, World};
use metad_core::{Answer, Command, CopyStep, Effect, Input, InventoryPage, Planner};
use seamlog_transport::clock::Clock;
use seamlog_wire::bucket::{BucketTask, OBJECT_SOURCE};
use seamlog_wire::copies::CopyOrder;
use seamlog_wire::health::{CopyCondition, CopyHealth, HealthState};
use seamlog_wire::{NodeId, SegmentId, Tick};
use std::collections::BTreeMap;

/// The shortest time between two questions to the leader.
const ASK_INTERVAL_US: u64 = 20 * MS;
/// While the leader's verdict stays the same, the oracle checks each segment at this interval.
const AUDIT_INTERVAL_US: u64 = 400 * MS;

#[derive(Default)]
pub struct Health {
    /// The clock of each member's planner, by the member's index.
    pub clocks: BTreeMap<u8, Clock>,
    /// The leader's latest answer to the oracle's question about the health of all copies.
    pub said: CopyHealth,
    /// The nodes that were filling according to that answer. Empty unless it was `Healthy`.
    pub filling_nodes: Vec<NodeId>,
    /// The time of that answer, if it was that the cluster is healthy and no node is filling.
    pub healthy_at: Option<u64>,
    /// Whether every range had a head at the time of that answer.
    pub had_all_heads: bool,
    /// When the log last committed a command or changed its leader.
    pub log_changed_at: u64,
    /// When each segment was sealed, or last changed if it is not sealed yet.
    pub(super) changed_at: BTreeMap<SegmentId, u64>,
    /// When a leader first proposed to seal each segment. Its age cannot count from earlier.
    pub(super) seal_proposed_at: BTreeMap<SegmentId, u64>,
    /// The repairs that each node has listed or been given with its latest heartbeat.
    repairs: BTreeMap<NodeId, Vec<SegmentId>>,
    /// For how long the leader has left each head alone that it could have recovered.
    pub(super) neglected_us: BTreeMap<SegmentId, u64>,
    /// The node whose inventory the leader is answering.
    answering: NodeId,
    /// When the oracle last asked the leader for `said`.
    asked_at: u64,
    /// When the oracle last checked that answer against each sealed segment.
    audited_at: u64,
}

impl Health {
    /// Returns whether `repairs` has the segment for any node, even one that has crashed since.
    pub fn is_being_repaired(&self, segment: SegmentId) -> bool {
        self.repairs
            .values()
            .any(|repairs| repairs.contains(&segment))
    }

    pub fn has_repairs(&self) -> bool {
        self.repairs.values().any(|repairs| !repairs.is_empty())
    }
}

impl World {
    /// Returns whether the leader has surely applied all commands. It does so in no simulated time,
    /// so this is false only in the microsecond in which the log has changed.
    pub(super) fn leader_is_current(&self) -> bool {
        self.oracle.health.log_changed_at < host::now_us()
    }

    /// Observes an input, a step or an effect of the planner of member `n`, the true leader. Checks
    /// inventories, orders and, at intervals, the reported health, and panics at a violation.
    /// Triggers the faults that wait for an order or a proposal.
    pub(in crate::world) fn on_leader(&mut self, n: u8, planner: &Planner, seen: Seen<'_>) {
        match seen {
            Seen::Input(input) => {
                if let Input::Inventory(page, _) = cast(input) {
                    self.on_page(page);
                }
            }
            Seen::Stepped => {
                self.backlog = planner.backlog();
                let is_due = host::now_us() >= self.oracle.health.asked_at + ASK_INTERVAL_US;
                if is_due
                    && planner.leads()
                    && self.leader_is_current()
                    && !self.ranges().is_empty()
                {
                    self.ask(planner, self.oracle.health.clocks[&n].now());
                }
            }
            Seen::Effect(effect) => match cast(effect) {
                Effect::Propose { command, .. } => self.on_proposal(command),
                Effect::Reply {
                    answer: Answer::Orders(orders),
                    ..
                } => {
                    orders.iter().for_each(|order| self.on_order(order));
                }
                _ => {}
            },
        }
    }

    fn on_page(&mut self, page: &InventoryPage) {
        let InventoryPage {
            node, inventory, ..
        } = page;
        let has_results = (inventory.bucket.as_ref()).is_some_and(|it| !it.results.is_empty());
        let has_news = !inventory.copies.is_empty() || !inventory.failed.is_empty() || has_results;
        if has_news || page.number == 0 {
            trace!(self, "the leader hears {page:?}");
        }
        // Repairs of an earlier session may still be running.
        let is_bounded = inventory.copies.len() <= INVENTORY_COPIES
            && inventory.repairing.len() <= 2 * QUEUED_REPAIRS;
        assert!(is_bounded, "H13: {node} sends {inventory:?}");
        self.reached(Situation::InventoryPaged, !inventory.complete);
        self.reached(Situation::RepairFailed, !inventory.failed.is_empty());
        self.oracle.health.answering = *node;
        self.oracle
            .health
            .repairs
            .insert(*node, inventory.repairing.clone());
    }

    fn on_order(&mut self, order: &CopyOrder) {
        let node = self.oracle.health.answering;
        trace!(self, "the leader tells {node}: {order:?}");
        match *order {
            CopyOrder::Repair(ref repair) => {
                self.stats.repairs_ordered += 1;
                self.oracle
                    .health
                    .repairs
                    .entry(node)
                    .or_default()
                    .push(repair.segment);
                self.reach_moment(node, Moment::RepairOrdered);
                if let Some(source) = repair.sources.first().filter(|it| **it != OBJECT_SOURCE) {
                    self.reach_moment(*source, Moment::SourceNamed);
                }
            }
            CopyOrder::DeleteSpare { segment, .. } => {
                self.check_delete_order(node, segment);
                self.reach_moment(node, Moment::DeleteOrdered);
            }
            CopyOrder::Compact(_) => self.reach_moment(node, Moment::RepairOrdered),
            CopyOrder::Bucket(ref job) => match job.task {
                BucketTask::Put { .. } | BucketTask::PutBackup { .. } => {
                    self.reach_moment(node, Moment::PutOrdered);
                }
                BucketTask::Check { .. } | BucketTask::CheckBackup { .. } => {
                    self.reach_moment(node, Moment::CheckOrdered);
                }
                BucketTask::CollectGarbage { .. } => self.reach_moment(node, Moment::GcOrdered),
                BucketTask::Probe { .. } | BucketTask::List => {}
            },
            CopyOrder::Verify(ref segments) => self.note_reading(node, segments),
            CopyOrder::DeleteDiscarded { segment } => {
                let is_gone =
                    segment < self.meta.next_segment() && self.meta.segment(segment).is_none();
                assert!(is_gone, "H6: the leader calls {segment} discarded");
            }
        }
    }

    fn on_proposal(&mut self, command: &Command) {
        self.note_placement(command);
        if let Command::CommitRoll(roll) = command {
            let times = &mut self.oracle.health.seal_proposed_at;
            times.entry(roll.segment).or_insert(host::now_us());
        } else if let Command::ChangeCopies(changes) = command {
            for change in changes {
                if let CopyStep::DropHolder { good_holders, .. } = &change.step {
                    self.check_good_holders(change.segment, good_holders);
                    self.reach_moment(good_holders[0].0, Moment::DropProposed);
                }
            }
        }
    }

    /// Asks for what `seam status` shows.
    fn ask(&mut self, planner: &Planner, now: Tick) {
        let said = planner.copy_health(now, &self.meta, None);
        let now_us = host::now_us();
        self.check_precautions(planner, now, now_us - self.oracle.health.asked_at);
        let is_news = said.state != self.oracle.health.said.state;
        if is_news {
            trace!(self, "the leader says {said:?}");
        }
        self.oracle.health.had_all_heads = self.all_ranges_have_heads();
        let health = &mut self.oracle.health;
        let is_healthy = said.state == HealthState::Healthy;
        let nodes = is_healthy.then(|| planner.node_copies(now, &self.meta));
        let filling = nodes
            .into_iter()
            .flatten()
            .filter(|(id, it)| planner.is_filling(&self.meta, *id, it));
        health.filling_nodes = filling.map(|(id, _)| id).collect();
        health.healthy_at = (is_healthy && health.filling_nodes.is_empty()).then_some(now_us);
        (health.said, health.asked_at) = (said, now_us);
        if is_news || now_us >= health.audited_at + AUDIT_INTERVAL_US {
            health.audited_at = now_us;
            self.audit(planner, now, said);
            self.audit_zones(planner, now, said);
        }
    }

    /// Checks what the leader says about each sealed segment, and that its sums agree.
    fn audit(&self, planner: &Planner, now: Tick, said: CopyHealth) {
        let (mut sealed, mut under_replicated) = (0, 0);
        for view in self.sealed() {
            let id = view.spec.id;
            let copies = planner.segment_copies(now, &self.meta, id);
            for holder in copies
                .holders
                .iter()
                .filter(|it| it.condition == CopyCondition::Confirmed)
            {
                let node = NodeId(holder.node);
                assert!(
                    self.may_count(node, id),
                    "H1: the leader counts {id} on {node}"
                );
            }
            let age_us = host::now_us() - self.oracle.health.changed_at[&id];
            if said.state == HealthState::Healthy && age_us > super::slowest_us(CATCH_UP_MS * MS) {
                self.assert_enough_copies(&view, "H9: the leader says healthy");
            }
            sealed += 1;
            under_replicated += u64::from(copies.under_replicated);
        }
        assert!(
            said.state == HealthState::Unknown
                || (said.sealed, said.under_replicated) == (sealed, under_replicated),
            "H9: {under_replicated} of {sealed} segments lack copies, and the leader says {said:?}"
        );
    }
}
