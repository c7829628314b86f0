//! The end of a run. All faults stop, and the cluster must then settle: every append has an
//! outcome, every tail is at the end, every roll is finished, and no stray candidate is left.
//! Finally the log is read once more and checked, and every segment must have all its copies.

use super::bucket::{ending, restore};
use super::coverage::Situation;
use super::files::segments_on;
use super::servers::replace_disk;
use super::{World, compaction, inject, log, maintenance, plan, world};
use crate::host;
use seamlog_wire::meta::SegmentState;
use seamlog_wire::{NodeId, Offset, RangeId, SegmentId};
use segd_core::primary::Phase;

/// A run's message budget for each ack and each delivery. The busiest runs use a quarter of the
/// budget, and a retry storm exceeds it many times.
const MESSAGES_PER_RECORD: u64 = 50;
/// The additional message budget for each simulated millisecond.
const MESSAGES_PER_MS: u64 = 20;
/// The interval between checks of whether the cluster has settled.
const CHECK_INTERVAL_US: u64 = 50_000;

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
    /// An operator deletes the topic during a repair. Only some plans have this stage.
    Deleting,
    /// A drill aims scripted faults at groups, or a restore runs. Both have their own checks, and
    /// the oracle follows only the bucket.
    Drill,
}

/// Ends the faults, runs the remaining stages and makes the final checks.
pub async fn settle() {
    let kafka = plan().kafka;
    if plan().bucket.as_ref().is_some_and(|it| it.restores) {
        restore::run().await;
        return log().check_replay();
    }
    if kafka.is_some_and(|it| it.only_drill) {
        wait_for(World::uncreated).await;
    } else {
        settle_load().await;
    }
    if let Some(delay_us) = plan().delete_after_us {
        world(|world| world.stage = Stage::Deleting);
        replace_disk(0, 1);
        host::sleep_us(delay_us).await;
        maintenance::start(maintenance::delete_topic);
        wait_for(World::undeleted).await;
        if plan().bucket.is_some() {
            wait_for(World::unswept).await;
        }
    } else if let Some(drill) = kafka.and_then(|it| it.drill) {
        world(|world| world.stage = Stage::Drill);
        drill.run().await;
        world(|world| world.stats.simulated_us = host::now_us());
    }
    log().check_replay();
}

async fn settle_load() {
    inject::heal();
    host::spawn(maintenance::end_mutual_wait());
    wait_for(World::unsettled).await;
    let hangs = plan().bucket.as_ref().is_some_and(|it| it.hangs_at_probes);
    if hangs {
        ending::repair_during_hang().await;
    }
    world(|world| {
        world.stage = Stage::Probing;
        world.busy_producers = world.plan.sizes.producers + world.plan.sizes.kafka_producers;
    });
    if hangs {
        ending::end_hang().await;
    }
    wait_for(World::unsettled).await;
    // The final read must see the whole log, so no record may come after it has begun.
    if let Some(left_us) = world(|world| world.abandoned_until_us).checked_sub(host::now_us()) {
        host::sleep_us(left_us).await;
        wait_for(World::unsettled).await;
    }
    if plan().compaction.is_some() {
        maintenance::start(compaction::request);
        wait_for(World::uncompacted).await;
    }
    if plan().merges() {
        ending::await_merge().await;
    }
    // The final read then gets the old records from their objects.
    if plan().bucket.is_some() {
        wait_for(World::unuploaded).await;
        wait_for(World::unhealed).await;
    }
    world(|world| {
        world.stage = Stage::FinalRead;
        world.see_readers();
        // The first consumers each have a different range.
        let ranges = world.plan.topic.ranges as usize;
        for consumer in world.consumers.iter_mut().take(ranges) {
            consumer.in_final_read = true;
        }
    });
    wait_for(World::unsettled).await;
    if plan().bucket.is_some() {
        wait_for(World::unswept).await;
    }
    wait_for(World::unhealed).await;
    world(World::finish);
}

/// Waits until `missing` describes nothing. Panics if the plan's time for that runs out.
pub(super) async fn wait_for(missing: fn(&World) -> String) {
    let deadline = world(|world| world.plan.heal_at_us + world.plan.settle_us);
    loop {
        host::sleep_us(CHECK_INTERVAL_US).await;
        let missing = world(|world| missing(world));
        if missing.is_empty() {
            return;
        }
        assert!(host::now_us() < deadline, "liveness: {missing}");
    }
}

impl World {
    fn uncreated(&self) -> String {
        let missing = self.operator.is_none().then_some("the topic");
        missing.unwrap_or_default().to_owned()
    }

    /// Describes everything that has not settled. Returns an empty string if the cluster has
    /// settled.
    pub(super) fn unsettled(&self) -> String {
        let mut missing = Vec::new();
        let Some(topic) = self.meta.topic_named(super::TOPIC) else {
            return "the topic".to_owned();
        };
        let busy = self.busy_producers;
        if busy > 0 {
            missing.push(format!("{busy} producers wait for outcomes"));
        }
        for (index, range) in topic.ranges.iter().enumerate() {
            let head = self.meta.range(*range).and_then(|range| range.head);
            let end = head.and_then(|head| self.high_watermark(head));
            let Some((head, end)) = head.zip(end) else {
                missing.push(format!("{range} has no head that writes: {head:?}"));
                continue;
            };
            let start = self.meta.range(*range).map(|range| range.start);
            for (n, consumer) in self.consumers.iter().enumerate() {
                let next = consumer.next;
                // The SDK reports no trim to a reader from `Earliest` that has no record yet.
                let passed = start.filter(|_| consumer.first.is_none() && next.is_some());
                let is_done = next.max(passed) >= Some(end) && !consumer.in_final_read;
                if consumer.range as usize == index && !is_done {
                    missing.push(format!("consumer {n} is at {next:?} of {end} in {range}"));
                }
            }
            missing.extend(self.group_lag(index as u32, end));
            self.note_candidates(*range, head, &mut missing);
        }
        missing.extend(self.unsettled_members());
        if let Some(log) = self.group.log
            && let Some(head) = self.meta.range(log).and_then(|range| range.head)
        {
            self.note_candidates(log, head, &mut missing);
        }
        self.note_leftovers(&mut missing);
        if self.leader.is_none() {
            missing.push("metad has no leader".to_owned());
        }
        let waits = &self.backlog;
        if waits.recoveries + waits.paced + waits.proposals > 0 {
            missing.push(format!("metad waits: {waits:?}"));
        }
        missing.join("; ")
    }

    /// Returns the high watermark of `head` if its primary is open and has nothing uncommitted.
    pub(super) fn high_watermark(&self, head: SegmentId) -> Option<Offset> {
        let view = self.meta.segment(head)?;
        let primary = self.primary_of(&view)?;
        let at_rest =
            primary.phase() == Phase::Open && primary.committed() == Some(primary.assigned());
        primary.committed().filter(|_| at_rest)
    }

    fn note_candidates(&self, range: RangeId, head: SegmentId, missing: &mut Vec<String>) {
        for id in self.meta.candidates(range) {
            let view = self.meta.segment(id).expect("candidates exist");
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
        if let Some(recovery) = self.meta.segment(head).and_then(|view| view.recovery) {
            missing.push(format!("{head} is being recovered: {recovery:?}"));
        }
    }

    /// Returns whether candidate `id` can never become ready. metad reclaims such a candidate only
    /// at the next roll, so it may remain behind an idle head. Either one of its replicas has a new
    /// disk, or its primary crashed while opening it and another candidate is ready.
    fn stays_planned(&self, range: RangeId, head: SegmentId, id: SegmentId) -> bool {
        let view = self.meta.segment(id).expect("candidates exist");
        let segd = |node: &NodeId| self.node_by_id(*node);
        let on_new_disk = view
            .spec
            .replicas
            .iter()
            .any(|node| segd(node).disk_mark > Some(id));
        let unfit = segd(&view.spec.primary()).replica(id).end_unknown;
        on_new_disk || (unfit && self.has_ready(range, head))
    }

    fn has_ready(&self, range: RangeId, head: SegmentId) -> bool {
        self.meta.candidates(range).into_iter().any(|id| {
            let view = self.meta.segment(id).expect("candidates exist");
            view.spec.prior == Some(head) && matches!(view.state, SegmentState::Ready { .. })
        })
    }

    /// Notes deleted segments that are still on a disk (invariant R10).
    fn note_leftovers(&self, missing: &mut Vec<String>) {
        let meta = &self.meta;
        for (id, nodes) in meta.reclaiming() {
            missing.push(format!("{id} is still on {nodes:?}"));
        }
        for node in 1..=self.plan.sizes.segds {
            let on_disk = segments_on(node - 1).into_iter();
            let deleted = on_disk.filter(|id| meta.was_removed(*id));
            missing.extend(deleted.map(|id| format!("segd-{node} still has the deleted {id}")));
        }
    }

    fn finish(&mut self) {
        self.compare_copies();
        self.meta.assert_invariants();
        self.finish_stats();
        let messages = self.stats.messages;
        let ms = host::now_us() / 1_000;
        let records = self.stats.acks + self.stats.deliveries;
        assert!(
            messages <= MESSAGES_PER_RECORD * records + MESSAGES_PER_MS * ms,
            "traffic: {messages} messages for {records} acks and deliveries in {ms} ms"
        );
    }

    /// Fills in the counters that come from the network and from metad's final state.
    fn finish_stats(&mut self) {
        let counters = self.meta.counters();
        self.stats.candidates = counters.made;
        self.stats.reclaimed = counters.reclaimed;
        self.stats.simulated_us = host::now_us();
        let network = host::counters();
        let reached = &mut self.stats.reached;
        reached.hit_times(Situation::MessageLost, network.lost);
        reached.hit_times(Situation::MessageTwice, network.duplicated);
        reached.hit_times(Situation::MessageMeetsCut, network.stalled);
        self.stats.messages = network.messages;
        for range in self.ranges() {
            for record in self.meta.history(range, 0) {
                self.stats.rolls += 1;
                self.stats.unplanned_rolls += u64::from(record.by_recovery);
                self.stats.empty_segments += u64::from(record.start == record.end);
            }
        }
    }
}
