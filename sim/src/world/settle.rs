//! The end of a run. All faults stop, and the cluster must then settle: every append has an
//! outcome, every tail is at the end, every roll is finished, and no stray candidate is left.
//! Finally the log is read once more and checked.

use super::World;
use super::event::{Act, Proc};
use super::trace::trace;
use seam_wire::meta::SegmentState;
use seam_wire::{NodeId, Offset, RangeId, SegmentId};
use segd_core::primary::Phase;

/// A run's message budget for each ack and each delivery. The busiest runs use a quarter of the
/// budget, and a retry storm exceeds it many times.
const MESSAGES_A_RECORD: u64 = 50;
/// The additional message budget for each simulated millisecond.
const MESSAGES_A_MS: u64 = 20;
/// The interval between checks of whether the cluster has settled.
const LOOK_EVERY_US: u64 = 50_000;

/// The stages of a run, in order. After the faults, each stage lasts until the cluster has settled.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// The clients work while the plan's faults happen.
    Faults,
    /// The faults have ended, and the cluster catches up.
    Recovering,
    /// The producers send a few more batches, which must all succeed.
    Probing,
    /// Consumers read the log from its start.
    FinalRead,
    /// The final checks have passed.
    Finished,
}

impl World {
    /// Ends all faults, restarts stopped processes, replaces failed disks and starts the checks.
    pub(super) fn heal(&mut self) {
        trace!(self, "heal");
        self.net.heal();
        self.release_stalled();
        self.metad.slow_by_us = 0;
        self.armed.clear();
        for who in self.plan.sizes.procs() {
            self.resume(who);
            if !self.state(who).up {
                self.start(who);
            }
            if let Proc::Segd(n) = who {
                self.ask_drain(n, false);
                if self.segd(n).disk_failed {
                    self.crash(who, 1);
                    self.lose_disk(n);
                } else if self.segd(n).journal_failed {
                    self.crash(who, 1);
                }
                let segd = self.segd(n);
                segd.slow = None;
                segd.dies_after = None;
            }
        }
        if self.metad.leader.is_none() {
            let term = self.metad.term;
            self.act_at(self.now + 1, Act::Elect { term });
        }
        self.see_clocks();
        self.stage = Stage::Recovering;
        self.act_at(self.now + LOOK_EVERY_US, Act::Look);
    }

    /// Returns whether the faults have ended.
    pub(super) fn is_healed(&self) -> bool {
        self.stage != Stage::Faults
    }

    /// Moves to the next stage if the cluster has settled, and schedules the next check. Panics if
    /// the plan's time for settling has run out.
    pub(super) fn look(&mut self) {
        let missing = self.what_is_missing();
        if missing.is_empty() && self.stage == Stage::FinalRead {
            return self.finish();
        }
        let deadline = self.plan.heal_at_us + self.plan.settle_us;
        assert!(self.now < deadline, "liveness: {missing}");
        if missing.is_empty() && self.stage == Stage::Recovering {
            self.stage = Stage::Probing;
            self.begin_probes();
        } else if missing.is_empty() && self.stage == Stage::Probing {
            self.stage = Stage::FinalRead;
            self.see_readers();
            for range in 0..self.plan.topic.ranges {
                if let Some(consumer) = self.consumer_for(range) {
                    self.oracle.readers.begins_anew(consumer);
                    self.begin_full_read(consumer, range);
                }
            }
        }
        self.act_at(self.now + LOOK_EVERY_US, Act::Look);
    }

    /// Returns the consumer that does the final read of the range, if the range has a consumer.
    fn consumer_for(&self, range: u32) -> Option<u8> {
        let index = self
            .consumers
            .iter()
            .position(|consumer| consumer.range_index == range)?;
        u8::try_from(index).ok()
    }

    /// Describes everything that has not settled. Returns an empty string if the cluster has
    /// settled.
    pub(super) fn what_is_missing(&self) -> String {
        let mut missing = Vec::new();
        let Some(topic) = self.metad.meta.topic_named(super::client::TOPIC) else {
            return "the topic".to_owned();
        };
        let busy = self.producers.iter().filter(|it| !it.is_done()).count();
        if busy > 0 {
            missing.push(format!("{busy} producers wait for outcomes"));
        }
        for (index, range) in topic.ranges.iter().enumerate() {
            let head = self.metad.meta.range(*range).and_then(|range| range.head);
            let end = head.and_then(|head| self.committed_end(head));
            let Some((head, end)) = head.zip(end) else {
                missing.push(format!("{range} has no head that writes: {head:?}"));
                continue;
            };
            for (n, consumer) in self.consumers.iter().enumerate() {
                let next = consumer.next_offset();
                let is_done = next >= Some(end) && (consumer.finished || !consumer.is_full_read);
                if consumer.range_index as usize == index && !is_done {
                    missing.push(format!("consumer {n} is at {next:?} of {end} in {range}"));
                }
            }
            self.note_candidates(*range, head, &mut missing);
        }
        self.note_leftovers(&mut missing);
        if self.metad.leader.is_none() {
            missing.push("metad has no leader".to_owned());
        }
        let waits = self.metad.waits();
        if waits.recoveries + waits.paced + waits.proposals > 0 {
            missing.push(format!("metad waits: {waits:?}"));
        }
        missing.join("; ")
    }

    /// Returns the committed end of `head` if its primary is open and has nothing uncommitted.
    fn committed_end(&self, head: SegmentId) -> Option<Offset> {
        let view = self.metad.meta.segment(head)?;
        let primary = self.primary_of(&view)?;
        let at_rest =
            primary.phase() == Phase::Open && primary.committed() == Some(primary.assigned());
        primary.committed().filter(|_| at_rest)
    }

    fn note_candidates(&self, range: RangeId, head: SegmentId, missing: &mut Vec<String>) {
        for id in self.metad.meta.candidates(range) {
            let view = self.metad.meta.segment(id).expect("candidates exist");
            let placed = match view.state {
                SegmentState::Ready { .. } => true,
                SegmentState::Planned => self.stays_planned(range, head, id),
                _ => false,
            };
            let standing = view.spec.prior == Some(head) && placed;
            if !standing {
                missing.push(format!(
                    "{id} of {range}, after {:?}, is {:?}",
                    view.spec.prior, view.state
                ));
            }
        }
        if let Some(recovery) = self.metad.meta.segment(head).and_then(|view| view.recovery) {
            missing.push(format!("{head} is being recovered: {recovery:?}"));
        }
    }

    /// Returns whether candidate `id` can never become ready. metad reclaims such a candidate only
    /// at the next roll, so it may remain behind an idle head. Either one of its replicas has a new
    /// disk, or its primary crashed while opening it and another candidate is ready.
    fn stays_planned(&self, range: RangeId, head: SegmentId, id: SegmentId) -> bool {
        let view = self.metad.meta.segment(id).expect("candidates exist");
        let segd = |node: &NodeId| self.segd_of(*node);
        let on_new_disk = view
            .spec
            .replicas
            .iter()
            .any(|node| segd(node).disk.founded > Some(id));
        let primary = segd(&view.spec.primary())
            .node
            .as_ref()
            .and_then(|node| node.replica(id));
        let unfit = primary.is_some_and(|replica| !replica.tail_known());
        on_new_disk || (unfit && self.has_ready(range, head))
    }

    fn has_ready(&self, range: RangeId, head: SegmentId) -> bool {
        self.metad.meta.candidates(range).into_iter().any(|id| {
            let view = self.metad.meta.segment(id).expect("candidates exist");
            view.spec.prior == Some(head) && matches!(view.state, SegmentState::Ready { .. })
        })
    }

    /// Notes deleted segments that are still on a disk (invariant R10).
    fn note_leftovers(&self, missing: &mut Vec<String>) {
        let meta = &self.metad.meta;
        for (id, nodes) in meta.reclaiming() {
            missing.push(format!("{id} is still on {nodes:?}"));
        }
        for (node, segd) in (1..).zip(&self.segds) {
            let on_disk = segd.disk.segments().into_iter();
            let deleted = on_disk.filter(|id| meta.was_removed(*id));
            missing.extend(deleted.map(|id| format!("segd-{node} still has the deleted {id}")));
        }
    }

    fn finish(&mut self) {
        for range in 0..self.plan.topic.ranges {
            if let Some(consumer) = self.consumer_for(range) {
                self.oracle.check_full_read(consumer, range);
            }
        }
        self.check_copies();
        self.check_replay();
        self.sweep();
        self.metad.meta.assert_invariants();
        let (stats, ms) = (&self.stats, self.now / 1_000);
        let most = MESSAGES_A_RECORD * (stats.acks + stats.deliveries) + MESSAGES_A_MS * ms;
        assert!(
            stats.messages <= most,
            "L6: {} messages for {} acks in {ms} ms",
            stats.messages,
            stats.acks
        );
        self.stage = Stage::Finished;
    }

    /// Asserts that the replicas of each sealed segment hold identical bytes, and that enough of
    /// them hold all records (invariant R1).
    fn check_copies(&self) {
        for range in self.all_ranges() {
            for id in self.metad.meta.chain(range) {
                let view = self.metad.meta.segment(id).expect("the chain exists");
                let SegmentState::Sealed { start, end, .. } = view.state else {
                    continue;
                };
                let mut reference = std::collections::BTreeMap::new();
                let mut full = 0;
                for node in &view.spec.replicas {
                    let segd = self.segd_of(*node);
                    let disk = &segd.disk;
                    full += usize::from(
                        disk.synced_end(id) >= end || start == end || segd.lost_through >= Some(id),
                    );
                    for (base, bytes) in disk.batches(id).filter(|(base, _)| *base < end) {
                        let first = reference.entry(base).or_insert_with(|| bytes.clone());
                        assert!(
                            first == bytes,
                            "I3: {node} has other bytes at {base} of {id}"
                        );
                    }
                }
                let ack_quorum = usize::from(view.spec.ack_quorum);
                let wanted = match &view.recovery {
                    Some(recovery) if recovery.loss_accepted => 1,
                    _ => view.spec.quorum().recovery().min(ack_quorum),
                };
                assert!(
                    full >= wanted,
                    "R1: {id} is whole on {full} disks only: {view:?}"
                );
            }
        }
    }

    /// Fills in the counters that come from metad's final state.
    pub(super) fn finish_stats(&mut self) {
        let counters = self.metad.meta.counters();
        self.stats.candidates = counters.made;
        self.stats.reclaimed = counters.reclaimed;
        self.stats.trims = self.metad.trims();
        for range in self.all_ranges() {
            for record in self.metad.meta.history(range, 0) {
                self.stats.rolls += 1;
                self.stats.unplanned_rolls += u64::from(record.by_recovery);
                self.stats.empty_segments += u64::from(record.start == record.end);
            }
        }
    }
}
