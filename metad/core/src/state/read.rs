//! Read-only access to the state, for watchers, operators and the planner.

use super::records::SegmentRecord;
use super::{CandidateCounts, Meta};
use crate::RollRecord;
use seamlog_wire::admin::RangeRoll;
use seamlog_wire::meta::{BeginRight, MetaItem, NodeView, SegmentSpec, SegmentView, TopicView};
use seamlog_wire::{NodeId, Offset, RangeId, SegmentId, TopicId};

/// A range as operators see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RangeView {
    pub id: RangeId,
    pub topic: TopicId,
    /// The range's position in its topic, from 0.
    pub index: u32,
    /// The open segment. `None` until the first segment opens, and after the topic is deleted.
    pub head: Option<SegmentId>,
    /// The log start. It is 0 until retention trims a segment or a client deletes records.
    pub start: Offset,
    /// Total size of the sealed segments that are not trimmed.
    pub sealed_bytes: u64,
}

/// The size and seal time of a segment. All are 0 until the segment is sealed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SealInfo {
    /// Total size of the segment's batches.
    pub bytes: u64,
    /// Unix time on the leader that recorded the seal.
    pub sealed_at_ms: u64,
    /// The cluster's uptime at the seal. Retention counts from it.
    pub sealed_uptime_ms: u64,
    /// A merge has made the segment. It has the seal times of its newest input.
    pub is_merged: bool,
}

impl Meta {
    /// Returns the number of commands applied so far, including refused ones.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Returns the committed uptime of the cluster. It lags behind [`crate::Planner::uptime_ms`],
    /// so a wait that started from this value would end early.
    pub fn uptime_ms(&self) -> u64 {
        self.uptime_ms
    }

    /// Resets the version to 0, so that a model checker treats states as equal that differ only in
    /// their version.
    pub fn forget_version(&mut self) {
        self.version = 0;
    }

    /// Returns the id that the next new segment gets. All earlier segments have lower ids.
    pub fn next_segment(&self) -> SegmentId {
        SegmentId(self.next_segment)
    }

    /// Returns how many candidates were made, and what became of them.
    pub fn counters(&self) -> CandidateCounts {
        self.counters
    }

    /// Returns a registered node, even a dead one.
    pub fn node(&self, id: NodeId) -> Option<&NodeView> {
        self.nodes.get(&id).map(|n| &n.view)
    }

    /// Returns all registered nodes, including dead ones, in id order.
    pub fn nodes(&self) -> impl Iterator<Item = &NodeView> {
        self.nodes.values().map(|n| &n.view)
    }

    /// Returns a topic, even a deleted one.
    pub fn topic(&self, id: TopicId) -> Option<TopicView> {
        self.topics.get(&id).map(|t| TopicView {
            id,
            name: t.name.clone(),
            config: t.config().clone(),
            ranges: t.ranges.clone(),
            deleted: t.deleted,
            has_grown: t.config().ranges > t.configs[0].ranges,
        })
    }

    /// Returns what watchers see of a topic.
    pub(super) fn topic_item(&self, id: TopicId) -> Option<MetaItem> {
        self.topic(id).map(MetaItem::Topic)
    }

    /// Returns what watchers see of the offset below which a client has deleted records, if any.
    pub(super) fn floor_item(&self, range: RangeId) -> Option<MetaItem> {
        let floor = self.ranges.get(&range)?.floor?;
        Some(MetaItem::Floor { range, floor })
    }

    /// Returns the topics that are not deleted, in name order.
    pub fn topics(&self) -> impl Iterator<Item = TopicView> {
        self.names.values().filter_map(|id| self.topic(*id))
    }

    /// Returns the topic with this name, unless it is deleted.
    pub fn topic_named(&self, name: &str) -> Option<TopicView> {
        self.names.get(name).and_then(|id| self.topic(*id))
    }

    /// Returns the name of the topic of a range that exists.
    pub(crate) fn topic_name_of(&self, range: RangeId) -> &str {
        &self.topics[&self.ranges[&range].topic].name
    }

    /// Returns a range, even one of a deleted topic.
    pub fn range(&self, id: RangeId) -> Option<RangeView> {
        self.ranges.get(&id).map(|r| RangeView {
            id,
            topic: r.topic,
            index: r.index,
            head: r.head,
            start: r.log_start(),
            sealed_bytes: r.sealed_bytes,
        })
    }

    /// Returns a segment's size and seal time, or `None` for an unknown segment.
    pub fn seal_info(&self, id: SegmentId) -> Option<SealInfo> {
        self.segments.get(&id).map(|s| SealInfo {
            bytes: s.bytes,
            sealed_at_ms: s.sealed_at_ms,
            sealed_uptime_ms: s.sealed_uptime_ms,
            is_merged: s.is_merged,
        })
    }

    /// Returns all segments that are not removed yet, in any state, in id order.
    pub fn segments(&self) -> impl Iterator<Item = SegmentView> {
        self.segments.iter().map(|(id, s)| self.view(*id, s))
    }

    /// Returns whether the segment once existed and was removed after all live replicas had deleted
    /// it. Only then may a node delete what it still has of it (invariant H6). False for an orphan,
    /// which is in no chain but may hold acknowledged records.
    pub fn was_removed(&self, id: SegmentId) -> bool {
        self.is_gone(id) && !self.is_orphan(id)
    }

    /// Returns whether the state does not have the segment, and never will.
    pub(crate) fn is_gone(&self, id: SegmentId) -> bool {
        id.0 < self.next_segment && !self.segments.contains_key(&id)
    }

    /// Returns a segment in any state. `None` if it never existed or was removed.
    pub fn segment(&self, id: SegmentId) -> Option<SegmentView> {
        self.segments.get(&id).map(|s| self.view(id, s))
    }

    fn view(&self, id: SegmentId, s: &SegmentRecord) -> SegmentView {
        SegmentView {
            spec: SegmentSpec {
                id,
                topic: s.topic,
                range: s.range,
                prior: s.prior,
                attempt: s.attempt,
                replicas: s.replicas.clone(),
                ack_quorum: s.ack_quorum,
                begin_right: s.begin_right,
                config: self.prepared_config(s).without_kafka(),
            },
            state: s.state.clone(),
            holders: s.holders().to_vec(),
            holders_version: s.holders_version,
            off_chain: s.off_chain,
            object: s.object().map(Box::new),
            merged_next: s.merged_next,
            primary_incarnation: s.primary_incarnation,
            recovery: s.recovery.as_deref().cloned(),
            release_asked: s.release_asked,
            roll_requested: s.roll_requested,
            roll_reason: s.roll_reason,
            trace: s.trace,
        }
    }

    /// Returns the segments of a range from its log start to its head. Empty before the first
    /// segment opens, and for an unknown or deleted range.
    pub fn chain(&self, range: RangeId) -> impl Iterator<Item = SegmentId> {
        let first = self.ranges.get(&range).and_then(|range| range.first);
        let first = first.filter(|id| !self.is_discarded(*id));
        std::iter::successors(first, |id| self.segments.get(id)?.next_in_chain())
    }

    /// Returns the last `count` segments of [`Meta::chain`], without walking the others.
    pub fn chain_end(&self, range: RangeId, count: usize) -> Vec<SegmentId> {
        let head = self.ranges.get(&range).and_then(|range| range.head);
        let prior = |id: &SegmentId| {
            self.record(*id)
                .prior
                .filter(|id| self.sealed(*id).is_some())
        };
        let mut ids = Vec::from_iter(std::iter::successors(head, prior).take(count));
        ids.reverse();
        // The walk back has stopped at an output: no segment names one as its prior.
        if let Some(&oldest) = ids.first().filter(|_| ids.len() < count) {
            let outputs = Vec::from_iter(self.chain(range).take_while(|id| *id != oldest));
            let skipped = outputs.len().saturating_sub(count - ids.len());
            ids.splice(..0, outputs.into_iter().skip(skipped));
        }
        ids
    }

    /// Returns the number of a topic's sealed segments that are not trimmed.
    pub fn sealed_count(&self, topic: TopicId) -> u64 {
        self.holdings.by_topic.get(topic).count
    }

    /// Returns a range's planned, ready and reclaiming candidates, in id order. Omits the
    /// candidates of segments that have left the chain.
    pub fn candidates(&self, range: RangeId) -> Vec<SegmentId> {
        self.candidates_after(range, &Vec::from_iter(self.chain(range)))
    }

    /// Like [`Meta::candidates`], for only this part of the chain.
    pub fn candidates_after(&self, range: RangeId, chain: &[SegmentId]) -> Vec<SegmentId> {
        let roots = self.ranges.get(&range).into_iter().flat_map(|r| &r.roots);
        let successors = chain.iter().flat_map(|id| &self.record(*id).candidates);
        let mut found = self.with_descendants(roots.chain(successors).copied().collect());
        found.sort_unstable();
        found
    }

    /// Returns `segments` together with their candidates, recursively. Panics if a segment is
    /// unknown.
    pub(crate) fn with_descendants(&self, mut segments: Vec<SegmentId>) -> Vec<SegmentId> {
        let mut found = Vec::new();
        while let Some(id) = segments.pop() {
            found.push(id);
            segments.extend(&self.record(id).candidates);
        }
        found
    }

    /// Returns those of `ids` that are planned or ready and that the party `right` may begin, in
    /// the same order. Panics if a segment is unknown.
    pub(crate) fn waiting_candidates(
        &self,
        ids: &[SegmentId],
        right: BeginRight,
    ) -> Vec<SegmentId> {
        let waits = |s: &SegmentRecord| s.state.is_candidate() && s.begin_right == right;
        Vec::from_iter(ids.iter().copied().filter(|id| waits(self.record(*id))))
    }

    /// Returns whether segment `id` exists and has a replica on `node`.
    pub(crate) fn has_replica(&self, id: SegmentId, node: NodeId) -> bool {
        self.try_record(id)
            .is_ok_and(|s| s.replicas.contains(&node))
    }

    /// Returns the `last` newest roll records of a range, oldest first. 0 means all that are kept.
    pub fn history(&self, range: RangeId, last: usize) -> impl Iterator<Item = &RollRecord> {
        self.ranges.get(&range).into_iter().flat_map(move |range| {
            let older = range.history.len().saturating_sub(last);
            range.history.iter().skip(if last == 0 { 0 } else { older })
        })
    }

    /// Returns the topic's name and the index of the range that has `segment`.
    pub fn place_of(&self, segment: SegmentId) -> Option<(&str, u32)> {
        let range = self.ranges.get(&self.segments.get(&segment)?.range)?;
        Some((&self.topics.get(&range.topic)?.name, range.index))
    }

    /// Returns the newest roll record of the range of `segment` for which `is_wanted` holds.
    pub fn find_roll(
        &self,
        segment: SegmentId,
        is_wanted: impl Fn(&RollRecord) -> bool,
    ) -> Option<&RollRecord> {
        let history = self.history(self.segments.get(&segment)?.range, 0);
        history.filter(|roll| is_wanted(roll)).last()
    }

    /// Returns the `count` rolls with the longest pauses since a Unix time, longest first, of the
    /// topics whose names pass `is_seen`. It reads all roll records.
    pub fn worst_rolls(
        &self,
        since_unix_ms: u64,
        count: usize,
        is_seen: impl Fn(&str) -> bool,
    ) -> Vec<RangeRoll> {
        let mut found = Vec::new();
        for (_, topic) in self.live_topics().filter(|(_, it)| is_seen(&it.name)) {
            for (index, range) in (0..).zip(&topic.ranges) {
                for roll in self.history(*range, 0) {
                    let pause = roll.pause.filter(|it| it.ended_unix_ms >= since_unix_ms);
                    found.extend(pause.map(|it| (it.took_us, &topic.name, index, roll)));
                }
            }
        }
        found.sort_by_key(|(took_us, ..)| std::cmp::Reverse(*took_us));
        let worst = found.into_iter().take(count);
        Vec::from_iter(worst.map(|(_, topic, range, roll)| RangeRoll {
            topic: topic.clone(),
            range,
            roll: *roll,
            trace: self.segments.get(&roll.segment).and_then(|it| it.trace),
        }))
    }

    /// Returns everything that a new watcher needs: all nodes, topics (deleted ones too) and
    /// segments, and the next segment id. That id is left out if no segment was ever created.
    pub fn all_items(&self) -> Vec<MetaItem> {
        self.clone().into_items().collect()
    }

    /// Like [`Meta::all_items`], but builds each segment's view only when it is needed.
    pub fn into_items(self) -> impl Iterator<Item = MetaItem> {
        let mut first: Vec<_> = self.nodes().cloned().map(MetaItem::Node).collect();
        first.extend(self.topics.keys().filter_map(|id| self.topic_item(*id)));
        first.extend(self.ranges.keys().filter_map(|id| self.floor_item(*id)));
        let next_segment = self.next_segment();
        let ids = (next_segment > SegmentId(1)).then_some(MetaItem::Ids { next_segment });
        let history = self.history_point().map(MetaItem::History);
        if !self.routers().is_empty() {
            first.push(MetaItem::Routers(self.routers().to_vec()));
        }
        if self.topic_defaults != Default::default() {
            first.push(MetaItem::TopicDefaults(self.topic_defaults));
        }
        let mut from = SegmentId(0);
        let segments = std::iter::from_fn(move || {
            let (&id, record) = self.segments.range(from..).next()?;
            from = SegmentId(id.0 + 1);
            Some(self.view(id, record).into())
        });
        first.into_iter().chain(segments).chain(ids).chain(history)
    }

    /// Returns each reclaiming or trimmed segment, with the replicas that have not yet confirmed
    /// its deletion.
    pub fn reclaiming(&self) -> impl Iterator<Item = (SegmentId, &[NodeId])> {
        let ids = self.discarded.iter();
        ids.map(|id| (*id, self.record(*id).unconfirmed.as_slice()))
    }
}
