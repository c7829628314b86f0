//! The messages, retries and timings of a recovery. [`Agent`] and [`Salvage`] have its rules.
//!
//! The agent fences the replicas and chooses the end from their answers. It fetches the records
//! that its local replica lacks, copies records to the other replicas, begins its candidate, and
//! reports the end. Nothing is final until metad commits that report.
//!
//! `local` is always this node's replica, if it has one. A return value of `None` only means that
//! there was nothing to do.

use super::{Chunk, LocalReplica};
use crate::io::Counter;
use crate::node::context::Context;
use crate::node::disk::ReadPurpose;
use crate::node::timers::Timer;
use crate::recovery::Agent;
use crate::replica::WriteRequest;
use crate::salvage::{Salvage, SalvageStep};
use crate::traps::{self, Trap};
use seamlog_wire::meta::{Recovery, SegmentSpec};
use seamlog_wire::msg::{Decision, Peer, ReplicaTail, RollPace};
use seamlog_wire::report::{AgentStats, Report};
use seamlog_wire::table::TableSnapshot;
use seamlog_wire::topic::AckMode;
use seamlog_wire::{Epoch, NodeId, Offset, Tick};
use std::collections::{BTreeMap, BTreeSet};

/// One recovery, in one epoch, with this node as the agent.
#[derive(Debug)]
pub(super) struct RecoveryRun {
    /// The replicas' answers, and the end chosen from them.
    pub agent: Agent,
    /// The primary of the recovery's candidate has answered `Begun`.
    pub candidate_begun: bool,
    /// The answers of corrupt replicas, for the case that the sound ones are too few.
    salvage: Salvage,
    /// The latest step of `salvage` in this retry round.
    salvage_step: Option<SalvageStep>,
    /// The appointment from metad.
    order: Recovery,
    /// The nodes that metad placed the segment on.
    replicas: Vec<NodeId>,
    /// If the primary has restarted, the agent collects promises here until all live replicas have
    /// answered, at most for the first retry round; otherwise `None`. After a restart, disks may
    /// have been rolled back unnoticed, and a replica outside the quorum may be the only one with
    /// all acknowledged records.
    gathered: Option<BTreeMap<NodeId, ReplicaTail>>,
    /// A `RecoveryFetch` of this retry round has not brought new records yet.
    fetching: bool,
    /// The replicas for which a read of the local replica is running.
    reading_for: BTreeSet<NodeId>,
    /// The replicas that the latest `Undecidable` report has named.
    reported_corrupt: Vec<NodeId>,
    /// The `Recovered` report was sent.
    reported_end: bool,
    started_at: Tick,
    /// The durations and counts for the `Recovered` report.
    stats: AgentStats,
}

impl RecoveryRun {
    /// Starts the recovery: sends `Fence` to all replicas and sets the retry timer.
    pub fn start(spec: &SegmentSpec, order: &Recovery, cx: &mut Context<'_>) -> Self {
        let mut agent = Agent::new(spec, order.epoch, order.candidate, order.start);
        if order.loss_accepted {
            agent = agent.accepting_loss();
        }
        let opener = cx.view().and_then(|view| view.primary_incarnation);
        // Only the primary itself knows that it has not restarted: a view may be out of date.
        let has_written = opener == Some(cx.incarnation);
        if spec.config.ack == AckMode::Replicated && spec.primary() == cx.me && has_written {
            agent = agent.relying_on(cx.me);
        }
        let restarted = opener.is_some_and(|run| !cx.metadata.is_current(spec.primary(), run));
        let run = RecoveryRun {
            gathered: restarted.then(BTreeMap::new),
            agent,
            salvage: Salvage::new(spec, order.start),
            salvage_step: None,
            candidate_begun: false,
            order: order.clone(),
            replicas: spec.replicas.clone(),
            fetching: false,
            reading_for: BTreeSet::new(),
            reported_corrupt: Vec::new(),
            reported_end: false,
            started_at: cx.now,
            stats: AgentStats::default(),
        };
        cx.count(Counter::RecoveryStarted);
        run.send_fences(cx);
        run
    }

    /// Returns this recovery if it runs in `epoch`. Filters out answers to earlier recoveries.
    pub fn in_epoch(&mut self, epoch: Epoch) -> Option<&mut Self> {
        (self.order.epoch == epoch).then_some(self)
    }

    /// Starts a new round: repeats all unanswered requests, and stops waiting for silent replicas
    /// where the others suffice.
    pub fn retry(&mut self, local: Option<&LocalReplica>, cx: &mut Context<'_>) {
        self.end_gathering(cx);
        // Only metad knows whether the silent replicas are lost too. This comes before the agent
        // gives up on them, so that a replica that was still being created is asked twice.
        if self.agent.too_few_promises().is_some() {
            let mut corrupt = self.unable();
            corrupt.retain(|node| !self.salvage.has_testified(*node));
            self.report_undecidable(corrupt, cx);
        }
        let is_awaited = |node| self.agent.depends_on(node) && !cx.metadata.dead.contains(&node);
        if !self.replicas.iter().copied().any(is_awaited)
            && self.agent.give_up_on_silent().is_some()
        {
            self.measure_fencing(cx);
        }
        let is_expected = |node: &NodeId| {
            !(self.agent.has_answered(*node)
                || self.agent.is_unable(*node)
                || cx.metadata.dead.contains(node))
        };
        let is_final = !self.replicas.iter().any(is_expected);
        if self.salvage_step.take() == Some(SalvageStep::Blocked) && is_final {
            self.report_undecidable(self.unable(), cx);
        }
        self.salvage.begin_round();
        self.fetching = false;
        self.reading_for.clear();
        self.send_fences(cx);
        self.advance(local, cx);
    }

    fn send_fences(&self, cx: &mut Context<'_>) {
        let fence = Peer::Fence {
            epoch: self.order.epoch,
            loss_accepted: self.order.loss_accepted,
        };
        for &node in &self.replicas {
            if !self.agent.has_answered(node) {
                cx.send(node, fence.clone());
            }
        }
        cx.set_timer(Timer::Recovery, cx.settings.ask_retry_us);
    }

    /// Notes that the replica on `from` is fenced, and that its start, end and seal entry are
    /// `tail`. This may choose the end. Call [`RecoveryRun::advance`] next.
    pub fn on_promised(&mut self, from: NodeId, tail: ReplicaTail, cx: &mut Context<'_>) {
        if let Some(gathered) = &mut self.gathered {
            gathered.insert(from, tail);
            self.end_gathering_if_complete(cx);
        } else if self.agent.promised(from, tail).is_some() {
            self.measure_fencing(cx);
        }
    }

    fn end_gathering_if_complete(&mut self, cx: &mut Context<'_>) {
        let is_heard = |node: &NodeId| {
            self.gathered.iter().any(|it| it.contains_key(node))
                || self.agent.is_unable(*node)
                || cx.metadata.dead.contains(node)
        };
        if self.replicas.iter().all(is_heard) {
            self.end_gathering(cx);
        }
    }

    /// Passes the gathered promises on, the longest replica first, so that it sets the end.
    fn end_gathering(&mut self, cx: &mut Context<'_>) {
        let mut promises = Vec::from_iter(self.gathered.take().into_iter().flatten());
        promises.sort_by_key(|(_, tail)| std::cmp::Reverse((tail.seal, tail.durable_end)));
        for (node, tail) in promises {
            self.on_promised(node, tail, cx);
        }
    }

    /// Notes that `from` may have lost records, and tells metad once if too few replicas remain.
    /// After an accepted loss, this may choose the end instead.
    pub fn on_cannot_answer(&mut self, from: NodeId, cx: &mut Context<'_>) {
        if self.agent.cannot_answer(from).is_some() {
            self.measure_fencing(cx);
        }
        self.end_gathering_if_complete(cx);
        let is_short = self.agent.undecidable().is_some() && !self.agent.has_whole_primary();
        if is_short && !self.salvage.may_reach_quorum(&self.agent, &self.replicas) {
            self.report_undecidable(self.unable(), cx);
        }
    }

    /// Returns the replicas that have answered `CannotAnswer` or `Testified`.
    fn unable(&self) -> Vec<NodeId> {
        let replicas = self.replicas.iter().copied();
        replicas.filter(|it| self.agent.is_unable(*it)).collect()
    }

    /// Tells metad that the `corrupt` replicas do not help, unless it was told of them all.
    fn report_undecidable(&mut self, corrupt: Vec<NodeId>, cx: &mut Context<'_>) {
        if corrupt.iter().any(|it| !self.reported_corrupt.contains(it)) {
            self.reported_corrupt.clone_from(&corrupt);
            cx.report(Report::Undecidable {
                segment: cx.segment,
                epoch: self.order.epoch,
                corrupt,
            });
        }
    }

    /// Notes that the corrupt replica on `from` is fenced, and ends with `tail`. Call
    /// [`RecoveryRun::advance`] next.
    pub fn on_testified(&mut self, from: NodeId, tail: ReplicaTail, cx: &mut Context<'_>) {
        self.salvage.testified(from, tail);
        self.on_cannot_answer(from, cx);
    }

    /// Takes the next step of the salvage, unless it is under way.
    fn continue_salvage(&mut self, local: Option<&LocalReplica>, cx: &mut Context<'_>) {
        let epoch = self.order.epoch;
        let step = self.salvage.next_step(&self.agent);
        if std::mem::replace(&mut self.salvage_step, step) == step {
            return;
        }
        match step {
            Some(SalvageStep::Fetch(source, from)) => {
                cx.send(source, Peer::RecoveryFetch { epoch, from });
            }
            Some(SalvageStep::Report(decision)) => {
                self.agent.adopt(decision);
                self.measure_fencing(cx);
                self.stats.bytes = local.map_or(0, |local| local.bytes);
                self.report_end(decision, cx);
            }
            Some(SalvageStep::Blocked) | None => {}
        }
    }

    /// Passes the batches that `source` has read for the salvage on to the sound replicas that lack
    /// them. `start_table` is the producer table at the segment's start, if they begin there.
    pub fn on_salvaged(
        &mut self,
        source: NodeId,
        start_table: Option<TableSnapshot>,
        chunk: Chunk,
        cx: &mut Context<'_>,
    ) {
        let offsets = chunk.base..chunk.next;
        for &node in &self.replicas {
            if self
                .agent
                .held_by(node)
                .is_some_and(|end| offsets.contains(&end))
            {
                self.stats.copied_records += chunk.base.until(chunk.next);
                let msg = Peer::Replicate {
                    epoch: self.order.epoch,
                    start: self.order.start,
                    base: chunk.base,
                    next: chunk.next,
                    committed: self.order.start,
                    seal: None,
                    table: start_table.clone(),
                };
                cx.send_frame(cx.segment, node, msg, chunk.payload.clone(), None);
            }
        }
        self.salvage.fetched(source, offsets);
    }

    /// Records how long it took to choose the end.
    fn measure_fencing(&mut self, cx: &mut Context<'_>) {
        self.stats.fence_us = cx.now.since(self.started_at);
        self.stats.promised = u8::try_from(self.agent.promises()).unwrap_or(u8::MAX);
        cx.span_as_old("agent.fence", Some(self.started_at));
    }

    /// Continues after more records have become durable in the local replica. Does nothing unless
    /// that replica has promised this epoch and no higher one.
    pub fn on_local_progress(&mut self, local: &LocalReplica, cx: &mut Context<'_>) {
        if self.agent.has_answered(cx.me) && local.state.epoch() == self.order.epoch {
            self.agent.holds(cx.me, local.state.durable_end());
            self.advance(Some(local), cx);
        }
    }

    /// Takes each possible step: salvage, and with a chosen end fetch, copy, begin and report.
    pub fn advance(&mut self, local: Option<&LocalReplica>, cx: &mut Context<'_>) -> Option<()> {
        self.continue_salvage(local, cx);
        let epoch = self.order.epoch;
        let decision = self.agent.decision()?;
        if let Some(durable_here) = self.agent.held_by(cx.me) {
            // Records that are in the journal but not yet durable need not be fetched again.
            let begun = local.filter(|local| local.state.start().is_some());
            let from = begun.map_or(self.order.start, |local| local.state.written_end());
            if from < decision.end
                && !self.fetching
                && let Some(source) = self.agent.source(from)
            {
                self.fetching = true;
                cx.send(source, Peer::RecoveryFetch { epoch, from });
            }
            if durable_here >= decision.end {
                for (node, end) in self.agent.behind() {
                    self.read_for_copy(node, end, cx);
                }
                if let Some(local) = local {
                    self.begin_candidate(decision, local, cx);
                }
            }
        }
        if self.agent.safe().is_some() && !self.reported_end {
            self.stats.bytes = local.map_or(0, |local| local.bytes);
            self.report_end(decision, cx);
        }
        Some(())
    }

    fn report_end(&mut self, Decision { end, next }: Decision, cx: &mut Context<'_>) {
        self.reported_end = true;
        self.stats.safe_us = cx.now.since(self.started_at);
        cx.count(Counter::RecoveryDone);
        let fenced_at = self.started_at.after_us(self.stats.fence_us);
        cx.span_as_old("agent.copy", Some(fenced_at));
        cx.report(Report::Recovered {
            segment: cx.segment,
            epoch: self.order.epoch,
            end,
            next,
            stats: self.stats,
        });
    }

    /// Lets the recovery's candidate take appends early. Its gate stays closed until metad decides.
    /// If the local replica lacks the producer table at the end, the candidate fetches it later.
    fn begin_candidate(&mut self, decision: Decision, local: &LocalReplica, cx: &mut Context<'_>) {
        if decision.next == self.order.candidate
            && !self.candidate_begun
            && local.has_table_at(decision.end)
            && let Some(candidate) = cx.metadata.views.get(&decision.next)
        {
            let begin = Peer::Begin {
                prior: cx.segment,
                begin_right: self.order.begin_right(),
                end: decision.end,
                delta: local.table.snapshot(),
                removed: Vec::new(),
                table_hash: local.table.stable_hash(),
                pace: RollPace::default(),
            };
            let elapsed_us = cx.now.since(self.started_at);
            self.stats.begin_us.get_or_insert(elapsed_us);
            cx.send_about(decision.next, candidate.spec.primary(), begin);
        }
    }

    /// Writes the fetched batches below the chosen end to the local replica, and fetches more if
    /// any were new. `start` and `start_table` are the segment's start and the producer table
    /// there, according to the source.
    pub fn on_fetched(
        &mut self,
        start: Offset,
        start_table: Option<TableSnapshot>,
        mut chunk: Chunk,
        local: &mut LocalReplica,
        cx: &mut Context<'_>,
    ) -> Option<()> {
        // A source that promised late may hold records beyond the chosen end.
        let chunk = chunk.split_to(self.agent.decision()?.end);
        if chunk.is_empty() {
            return None; // The next round fetches again.
        }
        self.stats.copied_records += chunk.base.until(chunk.next);
        let end_before = local.state.written_end();
        let request = WriteRequest::records(self.order.epoch, start, chunk.base..chunk.next);
        local.write(cx.me, request, start_table, chunk.payload, cx);
        if local.state.written_end() > end_before {
            self.fetching = false;
            self.advance(Some(local), cx);
        }
        Some(())
    }

    /// Starts reading the local replica at `from` for the replica on `node`. Does nothing if no end
    /// is chosen, `node` is this node, or a read for it is running. [`RecoveryRun::send_copy`] gets
    /// the result.
    pub fn read_for_copy(&mut self, node: NodeId, from: Offset, cx: &mut Context<'_>) {
        if self.agent.decision().is_some() && node != cx.me && self.reading_for.insert(node) {
            cx.read(from.max(self.order.start), ReadPurpose::RecoveryCopy(node));
        }
    }

    /// Sends the batches below the chosen end to the replica on `to`. The seal entry is never
    /// copied, because only entries from the primary may count as votes at the successor's gate.
    pub fn send_copy(
        &mut self,
        to: NodeId,
        mut chunk: Chunk,
        local: &LocalReplica,
        cx: &mut Context<'_>,
    ) -> Option<()> {
        self.reading_for.remove(&to);
        let start = self.order.start;
        let end = self.agent.decision()?.end;
        let chunk = chunk.split_to(end);
        let copies_seal = traps::active(Trap::CopiedSealsVote) && chunk.next == end;
        let seal = local.state.tail().seal.filter(|_| copies_seal);
        if chunk.is_empty() && seal.is_none() {
            return None;
        }
        self.stats.copied_records += chunk.base.until(chunk.next);
        let msg = Peer::Replicate {
            epoch: self.order.epoch,
            start,
            base: chunk.base,
            next: chunk.next,
            committed: start,
            seal,
            table: (chunk.base == start).then(|| local.start_table.clone()),
        };
        cx.send_frame(cx.segment, to, msg, chunk.payload, None);
        Some(())
    }
}
