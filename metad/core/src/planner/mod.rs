//! The planner makes the leader's decisions and proposes them to the log as commands.
//!
//! Nothing in the planner is replicated. A new leader starts empty and learns about unfinished work
//! from [`Meta`] and from the nodes, which repeat every report until it is answered.
//!
//! An input only marks ranges as dirty. The planner then compares each dirty range with the state
//! that the range should have, and proposes the next missing step. Periodic ticks go round all
//! ranges, so a lost event delays a roll but never blocks it.
//!
//! Nine parts make the decisions: `nodes`, `rolls`, `recoveries`, `copies`, `bucket`, `balance`,
//! `retention`, `compaction` and `storage`. A part keeps its fields private. It gets a `Context` to
//! read, the `Outbox` to act, and shared references to the parts that it reads. Only this file,
//! `admin`, `applied`, `reports`, `queries` and `waits` have the whole planner, and they pass each
//! event to the parts.

mod admin;
mod applied;
mod balance;
mod bucket;
mod clock;
mod compaction;
mod context;
mod copies;
mod io;
mod nodes;
mod outbox;
mod queries;
mod recoveries;
mod reports;
mod requests;
mod retention;
mod rolls;
mod schedule;
mod storage;
mod waits;

pub use bucket::BucketSettings;
pub use compaction::MAX_MERGE_INPUTS;
pub use copies::{InventoryPage, RepairSettings};
pub use io::*;
pub use nodes::NodeReport;
pub use queries::Backlog;
pub use storage::Storage;

use crate::{Command, Meta, PlannerTiming};
use balance::Balance;
use bucket::Bucket;
use clock::Clock;
use compaction::Compaction;
use context::Context;
use copies::Copies;
use nodes::Nodes;
use outbox::Outbox;
use recoveries::Recoveries;
use rolls::Rolls;
use seamlog_wire::copies::CopyOrder;
use seamlog_wire::{Machine, NodeId, RangeId, SegmentId, Tick};
use std::collections::BTreeSet;

/// The decision maker of one member. While the member does not lead, the planner answers every
/// request with `NotLeader`.
#[derive(Debug, Default)]
pub struct Planner {
    timing: PlannerTiming,
    /// Whether this member is the leader.
    leads: bool,
    clock: Clock,
    out: Outbox,
    nodes: Nodes,
    rolls: Rolls,
    recoveries: Recoveries,
    copies: Copies,
    bucket: Bucket,
    balance: Balance,
    compaction: Compaction,
    storage: Storage,
    /// When the planner ticks next.
    next_tick: Tick,
    /// When the planner goes on with the ranges that its last step has left, if any.
    next_step: Option<Tick>,
}

impl Machine for Planner {
    type Input = Input;
    type Effect = Effect;
    type Shared = Meta;

    fn take(&mut self, now: Tick, input: Input, meta: &Meta, out: &mut Vec<Effect>) {
        if self.leads && self.context(now, meta).was_paused() {
            self.nodes.resume_after_pause(now);
        }
        self.clock.last_input_at = now;
        // The context borrows local values, so that the handlers can borrow the whole planner.
        let (timing, clock) = (self.timing, self.clock);
        let cx = Context {
            now,
            meta,
            timing: &timing,
            clock: &clock,
        };
        let routine_of = match &input {
            Input::Heartbeat(beat, _) => Some(beat.node),
            Input::Inventory(page, _) => Some(page.node),
            _ => None,
        };
        self.copies.note_input(routine_of);
        match input {
            Input::BecameLeader => {
                self.stop_leading();
                self.leads = true;
                self.clock.uptime_at_election = (now, meta.uptime_ms());
                self.nodes = Nodes::new(now, meta);
                self.next_tick = now;
            }
            Input::LostLeadership => self.stop_leading(),
            Input::Tick => {}
            Input::Register(_, reply)
            | Input::Heartbeat(_, reply)
            | Input::Inventory(_, reply)
            | Input::GiveUpJournal(_, reply)
            | Input::Report { reply, .. }
            | Input::Admin { reply, .. }
                if !self.leads =>
            {
                self.out.reply(reply, Answer::NotLeader)
            }
            _ if !self.leads => {}
            Input::Unreachable { nodes } => self.nodes.on_unreachable(cx, &mut self.out, &nodes),
            Input::Awaited { ranges } => self.recoveries.on_awaited(cx, &ranges),
            Input::Pauses(pauses) => self.rolls.on_pauses(cx, pauses),
            Input::Host(node, process, name) => self.nodes.on_host(cx, node, process, name),
            Input::Refused(node, why) => self.nodes.on_refused(cx, node, why),
            Input::SessionBroken { session } => self.nodes.on_session_broken(cx, session),
            Input::Register(registration, reply) => {
                self.nodes
                    .on_register(cx, &mut self.out, registration, reply)
            }
            Input::Heartbeat(heartbeat, reply) => {
                self.nodes.on_heartbeat(cx, &mut self.out, heartbeat, reply)
            }
            Input::Inventory(page, reply) => self.on_inventory(cx, page, reply),
            Input::Report {
                node,
                incarnation,
                report,
                reply,
            } => self.on_report(cx, (node, incarnation), report, reply),
            Input::GiveUpJournal(node, reply) => self.on_give_up_journal(cx, node, reply),
            Input::Admin {
                request,
                tenant,
                reply,
            } => self.on_admin(cx, request, tenant, reply),
            Input::Applied {
                token,
                command,
                outcome,
                segments,
            } => {
                let changed = segments.iter().filter_map(|id| meta.segments.get(id));
                for range in BTreeSet::from_iter(changed.map(|it| it.range)) {
                    self.nodes.rebook(cx, range);
                }
                self.copies
                    .note_copy_changes(cx, &self.rolls, &command, &segments);
                self.bucket.on_applied(cx, &command);
                self.on_applied(cx, token, &command, &outcome);
            }
            Input::Lost { token } => self.abandon(token),
        }
        self.out.drain_into(out);
    }

    fn settle(&mut self, now: Tick, meta: &Meta, out: &mut Vec<Effect>) {
        if !self.leads {
            return;
        }
        let (timing, clock) = (self.timing, self.clock);
        let cx = Context {
            now,
            meta,
            timing: &timing,
            clock: &clock,
        };
        while let Some((at, token)) = self.out.next_proposal_timeout(cx.timing)
            && at <= now
        {
            self.abandon(token);
        }
        if self.nodes.check_if_due(cx, &mut self.out) {
            self.copies.note_input(None);
        }
        self.count_copies(cx);
        // A late leader starts the last round's moves first, so that a new round finds them booked.
        self.start_moves(cx);
        if now >= self.next_tick {
            self.tick(cx);
            self.start_moves(cx);
        }
        self.out.schedule.wake_due(now);
        self.reconcile_step(cx);
        self.rolls.propose_timings_if_due(cx, &mut self.out);
        self.out.drain_into(out);
    }

    fn next_deadline(&self) -> Option<Tick> {
        let periodic = self.next_tick.min(self.nodes.next_check());
        let timeout = self
            .out
            .next_proposal_timeout(&self.timing)
            .map(|(at, _)| at);
        let wakeup = self.out.schedule.next_wakeup();
        let steps = [
            self.next_step,
            self.copies.next_step(),
            self.balance.next_start(),
        ];
        let timers = steps.into_iter().chain([timeout, wakeup]);
        let earliest = timers.flatten().fold(periodic, Tick::min);
        self.leads.then_some(earliest)
    }
}

impl Planner {
    /// Creates a planner that does not lead yet.
    pub fn new(timing: PlannerTiming) -> Self {
        Planner {
            timing,
            ..Planner::default()
        }
    }

    /// Tells the planner that the wall clock read `unix_ms` at `now`. The clock may jump: it only
    /// dates seals for operators to read. Ages count in uptime: the time during which the cluster
    /// has had a leader.
    pub fn set_wall_clock(&mut self, now: Tick, unix_ms: u64) {
        self.clock.wall_clock = (now, unix_ms);
    }

    /// Returns the context for a call that changes nothing.
    fn context<'a>(&'a self, now: Tick, meta: &'a Meta) -> Context<'a> {
        Context {
            now,
            meta,
            timing: &self.timing,
            clock: &self.clock,
        }
    }

    /// Answers all waiting callers, and forgets what this term has learned.
    fn stop_leading(&mut self) {
        self.out.end_term();
        *self = Planner {
            out: std::mem::take(&mut self.out),
            clock: Clock {
                uptime_at_election: Default::default(),
                ..self.clock
            },
            ..Planner::new(self.timing)
        };
    }

    /// Does the periodic work: marks ranges as dirty, trims and compacts them, moves heads for
    /// load, and proposes waiting measurements.
    fn tick(&mut self, cx: Context<'_>) {
        self.next_tick = cx.now.after_ms(cx.timing.tick_ms);
        self.commit_uptime(cx);
        self.rolls.expire_turns(cx);
        self.rolls.expire_quota_waits(cx);
        self.rolls.expire_renewals(cx);
        self.storage.tick(cx);
        self.nodes.commit_journal_ends(cx, &mut self.out);
        let (ranges, ends_round) = self.out.schedule.start_tick(cx.meta);
        if ends_round {
            self.forget_finished_segments(cx.meta);
        }
        let group_roll_age_ms = bucket::group_roll_age_ms(cx.meta);
        self.bucket.note_disks(cx, &self.nodes);
        for range in &ranges {
            retention::tick(cx, &mut self.out, *range);
            if let Some(roll) = self.bucket.due_draining_roll(cx, &self.copies, *range) {
                self.out.propose(cx, roll);
            }
            if let Some(roll) = self.storage.due_freeing_roll(cx, *range) {
                self.out.propose(cx, roll);
            }
            self.compaction.tick(cx, &mut self.out, *range);
            bucket::tick_group(cx, &mut self.out, *range, group_roll_age_ms);
        }
        let outputs = self.compaction.built_outputs(cx, &self.nodes, &self.copies);
        self.bucket
            .tick(cx, &self.rolls, &self.copies, &mut self.out, &outputs);
        self.compaction
            .advance(cx, &self.nodes, &self.copies, &self.bucket, &mut self.out);
        if self.balance.starts_round(cx) {
            let movable = self.nodes.refresh_loads(cx);
            self.balance
                .choose(cx, &self.nodes, &self.rolls, &self.out, &movable);
        }
        let heads_move = self.balance.is_moving(cx, &self.nodes);
        let object_changes = self.bucket.object_changes(cx, &self.copies);
        self.copies
            .tick(cx, &self.nodes, &mut self.out, heads_move, object_changes);
        self.rolls.propose_timings(cx, &mut self.out);
    }

    fn start_moves(&mut self, cx: Context<'_>) {
        while let Some(step) = self.balance.take_due(cx, &self.nodes, &self.out) {
            self.rolls.start_move(cx, &mut self.out, step);
        }
    }

    /// Drops the entries of segments that are no longer planned, ready or open.
    fn forget_finished_segments(&mut self, meta: &Meta) {
        let active = |id: &SegmentId| meta.try_record(*id).is_ok_and(|s| s.state.is_unsealed());
        self.rolls.retain(active);
        self.recoveries.retain(active);
    }

    /// Proposes the uptime if the committed one is `uptime_commit_ms` behind. Every roll commits it
    /// too, so a busy cluster needs no extra command.
    fn commit_uptime(&mut self, cx: Context<'_>) {
        let uptime_ms = cx.uptime_ms();
        if uptime_ms.saturating_sub(cx.meta.uptime_ms()) >= cx.timing.uptime_commit_ms {
            self.out.propose(cx, Command::AdvanceUptime { uptime_ms });
        }
    }

    /// Reconciles as many ranges as fit into a step, and schedules another step for the rest.
    fn reconcile_step(&mut self, cx: Context<'_>) {
        self.out.schedule.continue_pass(cx.meta);
        let mut left = schedule::RANGES_PER_STEP;
        while left > 0
            && let Some(range) = self.next_to_reconcile(cx)
        {
            self.reconcile(cx, range);
            left -= 1;
        }
        self.next_step = (left == 0 || self.out.schedule.has_work()).then(|| cx.now.after_ms(1));
    }

    /// Removes and returns a dirty range, or else one whose queued recovery or roll may start now.
    fn next_to_reconcile(&mut self, cx: Context<'_>) -> Option<RangeId> {
        self.out
            .schedule
            .pop_dirty()
            .or_else(|| self.recoveries.next_paced(cx, &self.out))
            .or_else(|| self.rolls.next_in_turn(cx))
    }

    /// Proposes what the range lacks: a first segment, a recovery, a roll off lost or draining
    /// nodes, or requested successors. Ignores an unknown or deleted range.
    fn reconcile(&mut self, cx: Context<'_>, range: RangeId) {
        let Ok(config) = cx.meta.live_config(range) else {
            return;
        };
        let nodes = &self.nodes;
        let out = &mut self.out;
        let Some(id) = cx.meta.ranges[&range].head else {
            return self
                .rolls
                .ensure_first_segment(cx, nodes, out, range, config);
        };
        if self.recoveries.needs_recovery(cx, nodes, out, id) {
            self.recoveries.ensure_recovery(cx, nodes, out, id);
        } else {
            self.rolls.reconcile_head(cx, nodes, &self.copies, out, id);
        }
        self.rolls.reconcile_candidates(cx, nodes, out, id);
    }

    /// Gives up on a proposal that was lost or timed out. Ignores an unknown token.
    fn abandon(&mut self, token: ProposalId) {
        if let Some(command) = self.out.abandon_proposal(token) {
            self.rolls.on_abandoned(&command);
        }
    }

    /// Records a page of a node's inventory. Answers with the node's orders, or says why it refuses
    /// the page.
    fn on_inventory(&mut self, cx: Context<'_>, page: InventoryPage, reply: ReplyId) {
        if let Err(error) = self.copies.accept_page(cx, &page) {
            return self.out.reply(reply, Answer::Failed(error));
        }
        let node = page.node;
        let mut inventory = page.inventory;
        if page.number == 0 {
            self.bucket.forget(node);
        }
        let repairing = BTreeSet::from_iter(std::mem::take(&mut inventory.repairing));
        let silent = std::mem::take(&mut inventory.silent_peers);
        if let Some(report) = inventory.load.take() {
            self.storage.on_report(cx, node, &report.head_sizes);
            let lagging = inventory.lagging.iter().map(|(_, follower)| *follower);
            self.nodes
                .on_load(cx, node, &report, !repairing.is_empty(), lagging);
        }
        if let Some(report) = inventory.compactor.clone() {
            self.compaction
                .note_report(cx.now, node, page.incarnation, report);
        }
        let bucket_report = inventory.bucket.take();
        self.copies.note_inventory(cx, node, inventory);
        self.nodes
            .note_silent_peers(cx, &mut self.out, node, page.number == 0, silent);
        self.count_copies(cx);
        // The leader must learn of a suspect object before it has the nodes' copies deleted.
        if let Some(report) = bucket_report {
            for (id, event) in self.bucket.on_report(cx, &mut self.out, node, report) {
                self.copies.note_object(cx, id, event);
            }
        }
        let orders = self.orders_for(cx, node, &repairing);
        self.out.reply(reply, Answer::Orders(orders));
    }

    /// Collects the parts' orders for a node that is `repairing` these segments.
    fn orders_for(
        &mut self,
        cx: Context<'_>,
        node: NodeId,
        repairing: &BTreeSet<SegmentId>,
    ) -> Vec<CopyOrder> {
        let Planner {
            nodes,
            copies,
            bucket,
            compaction,
            out,
            ..
        } = self;
        let jobs = bucket.orders_for(cx, copies, node);
        let mut orders = copies.orders_for(cx, nodes, node, repairing, bucket.is_reached_by(node));
        orders.extend(jobs);
        orders.extend(compaction.answer(cx, nodes, copies, bucket, out, node));
        orders
    }

    /// Updates which nodes' copies the leader can count on, forgets removed nodes, and assesses
    /// segments.
    fn count_copies(&mut self, cx: Context<'_>) {
        for node in self.copies.update_standings(cx, &self.nodes) {
            self.nodes.forget(node);
            self.bucket.forget(node);
            self.compaction.forget(node);
        }
        self.copies.assess_step(cx);
    }
}
