//! Records the objects of sealed segments, which are their copies in the bucket, and tells which
//! other objects are garbage.
//!
//! The segments with objects are always the front of their chain, so a restore has no holes. An
//! object's name contains a `holders_version`, and metad commits the object only while the segment
//! has that version. Each change of a segment's object raises the version. So an object that is
//! garbage once stays garbage (invariant B3).

use crate::Outcome;
use crate::state::records::SegmentRecord;
use crate::state::{CommandResult, Meta};
use crate::tally::{Amount, Tally};
use seamlog_wire::bucket::{
    BucketUse, GarbageAnswer, GarbageQuestion, MAX_SUSPECTS, Object, ObjectName, OrphanObjects,
    TopicBucket,
};
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{RangeId, SegmentId, TopicId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct StoredObject {
    pub object: Object,
    /// The backups from this version of the state on name the object.
    pub since_version: u64,
}

impl SegmentRecord {
    pub fn object(&self) -> Option<Object> {
        Some(self.object.as_ref()?.object)
    }

    pub fn has_good_object(&self) -> bool {
        self.object().is_some_and(|object| !object.is_bad)
    }

    /// Returns the name of the object of this segment, whose id is `id`.
    pub fn object_name(&self, id: SegmentId) -> Option<ObjectName> {
        let start = self.state.start()?;
        let object = self.object()?;
        Some(ObjectName::new(id, self.range, start, &object))
    }
}

impl Meta {
    /// Returns the oldest segment of the chain that has no object. That is the head at the latest.
    pub(crate) fn first_without_object(&self, range: RangeId) -> Option<SegmentId> {
        match self.ranges[&range].last_uploaded {
            Some(id) => self.record(id).next_in_chain(),
            None => self.chain(range).next(),
        }
    }

    /// Returns whether the segment is kept only in the bucket: it has no holders, and needs none.
    pub(crate) fn is_offloaded(&self, segment: &SegmentRecord) -> bool {
        segment.holders().is_empty()
            && segment.has_good_object()
            && self.config_of(segment).offloads()
    }

    /// Returns whether the segment may lose all its holders. A new primary may need the producer
    /// table from the replicas of the range's last filled segment, or of any later one (ADR 5).
    pub(crate) fn may_offload(&self, id: SegmentId, segment: &SegmentRecord) -> bool {
        let precedes = |kept: SegmentId| {
            let position = |id, it: &SegmentRecord| (it.state.start(), id);
            position(id, segment) < position(kept, self.record(kept))
        };
        segment.has_good_object()
            && !segment.holders().is_empty()
            && self.config_of(segment).offloads()
            && self.bucket.read_only.is_none()
            && self.ranges[&segment.range]
                .last_filled
                .is_some_and(precedes)
    }

    /// Returns whether the segment may get `object` now.
    pub(in crate::state) fn takes_object(&self, id: SegmentId, object: &Object) -> bool {
        let segment = self.record(id);
        let has_turn = match segment.object() {
            Some(old) => old.is_bad,
            None => self.first_without_object(segment.range) == Some(id),
        };
        has_turn
            && object.version == segment.holders_version
            && segment.digest.is_some()
            && self.config_of(segment).uploads()
    }

    /// Applies a `SetObject` that [`Self::takes_object`] has allowed.
    pub(in crate::state) fn add_object(&mut self, id: SegmentId, object: Object) {
        if self.record(id).object.is_none() {
            self.range_mut(self.record(id).range).last_uploaded = Some(id);
        }
        self.set_object(id, object);
    }

    fn set_object(&mut self, id: SegmentId, object: Object) {
        let since_version = self.version;
        self.change_object(id, |stored| {
            *stored = Some(Box::new(StoredObject {
                object,
                since_version,
            }));
        });
    }

    /// Applies a `MarkObject`. Does nothing to a segment without an object.
    pub(in crate::state) fn mark_object(&mut self, id: SegmentId, is_bad: bool) {
        if self.record(id).object.is_some() {
            self.change_object(id, |stored| {
                stored.iter_mut().for_each(|it| it.object.is_bad = is_bad);
            });
        }
    }

    /// Changes the object of a sealed segment, and raises the version of its holders.
    fn change_object(&mut self, id: SegmentId, change: impl Fn(&mut Option<Box<StoredObject>>)) {
        self.holdings.remove(&self.segments[&id]);
        let segment = self.change(id);
        change(&mut segment.object);
        segment.holders_version = segment.holders_version.wrapping_add(1);
        self.holdings.add(&self.segments[&id]);
    }

    /// Gives the outputs of a compaction their `objects`, or none if the range has none. Call it
    /// when the outputs have taken the place of the inputs.
    pub(in crate::state) fn swap_objects(
        &mut self,
        range: RangeId,
        outputs: &[SegmentId],
        objects: &[Object],
    ) {
        let Some(last) = self.ranges[&range].last_uploaded else {
            return self.outdate_uploads(outputs.to_vec());
        };
        if self.record(last).off_chain {
            self.range_mut(range).last_uploaded = outputs.last().copied();
        }
        for (id, object) in outputs.iter().zip(objects) {
            self.set_object(*id, *object);
        }
    }

    /// Makes garbage of all unfinished uploads of a topic that has stopped uploading.
    pub(in crate::state) fn end_uploads(&mut self, topic: TopicId) {
        for range in self.topics[&topic].ranges.clone() {
            let next = |id: &SegmentId| self.record(*id).next_in_chain();
            let waiting = std::iter::successors(self.first_without_object(range), next);
            let sealed = waiting.filter(|id| self.record(*id).is_sealed());
            self.outdate_uploads(sealed.collect());
        }
    }

    fn outdate_uploads(&mut self, segments: Vec<SegmentId>) {
        if self.bucket.is_used {
            for id in segments {
                self.change_object(id, |_| {});
            }
        }
    }

    pub(super) fn forget_objects(&mut self, range: RangeId) -> CommandResult {
        let uploads = self.live_config(range)?.uploads();
        let has_object = |id: &SegmentId| self.record(*id).object.is_some();
        let uploaded = Vec::from_iter(self.chain(range).take_while(has_object));
        let is_home = |id: &SegmentId| !self.record(*id).holders().is_empty();
        if !uploads && uploaded.iter().all(is_home) {
            for id in uploaded {
                self.change_object(id, |stored| *stored = None);
            }
            self.range_mut(range).last_uploaded = None;
        }
        Ok(Outcome::Done)
    }

    /// Returns whether neither this state nor any later one names the object. The objects of
    /// segments that this state does not know yet stay. So do those of orphans (segments in no
    /// chain), until an operator deletes their topic or gives them up.
    pub fn is_garbage(&self, name: &ObjectName) -> bool {
        if self.is_orphan_object(name) {
            let range = self.ranges.get(&name.range);
            return range.is_some_and(|it| self.topics[&it.topic].deleted)
                || name.segment < self.bucket.orphans_deleted_below;
        }
        let Some(segment) = self.segments.get(&name.segment) else {
            return self.was_removed(name.segment);
        };
        let is_outdated =
            segment.holders_version > name.version || traps::active(Trap::GcTakesUnnamed);
        is_outdated && segment.object_name(name.segment) != Some(*name)
    }

    /// Returns whether an earlier lineage may have uploaded the object after its backup.
    fn is_orphan_object(&self, name: &ObjectName) -> bool {
        let versions = self.bucket.cut_heads.get(&name.segment);
        let segment = self.segments.get(&name.segment);
        (self.is_orphan(name.segment) || versions.is_some_and(|it| it.contains(&name.version)))
            && segment.and_then(|it| it.object_name(name.segment)) != Some(*name)
    }

    /// Tells which objects on one page of a listing are garbage, and which the page lacks.
    pub fn find_garbage(&self, question: &GarbageQuestion) -> GarbageAnswer {
        let names = BTreeSet::from_iter(&question.names);
        let covers = &question.covers;
        let is_unlisted = |(id, segment): &(&SegmentId, &SegmentRecord)| {
            let is_older = |it: &StoredObject| it.since_version <= question.listed_at;
            segment.is_sealed()
                && segment.has_good_object()
                && segment.object.as_deref().is_some_and(is_older)
                && segment
                    .object_name(**id)
                    .is_some_and(|name| !names.contains(&name))
        };
        let covered = self
            .segments
            .range(covers.start..covers.end.max(covers.start));
        let unlisted = covered.filter(is_unlisted).take(MAX_SUSPECTS);
        let garbage = question.names.iter().filter(|name| self.is_garbage(name));
        let is_orphan = |name: &&ObjectName| self.is_orphan_object(name) && !self.is_garbage(name);
        let mut orphans = question.names.iter().filter(is_orphan);
        GarbageAnswer {
            orphans: OrphanObjects {
                count: orphans.clone().count() as u64,
                first: orphans.next().copied(),
            },
            at: self.history_point().unwrap_or_default(),
            garbage: garbage.copied().collect(),
            unlisted: unlisted.map(|(id, _)| *id).collect(),
        }
    }

    /// Sums where the sealed segments of `topics` are.
    pub fn bucket_use(&self, topics: impl Iterator<Item = TopicId> + Clone) -> TopicBucket {
        let holdings = &self.holdings;
        let sum = |tally: &Tally<TopicId>, only_uploading: bool| {
            let counts = |id: &TopicId| !only_uploading || self.topics[id].config().uploads();
            let amounts = topics.clone().filter(counts).map(|id| tally.get(id));
            amounts.sum::<Amount>()
        };
        let of = |tally| {
            let amount = sum(tally, false);
            BucketUse {
                segments: amount.count,
                bytes: amount.bytes,
            }
        };
        let sealed = sum(&holdings.by_topic, true);
        let done = sum(&holdings.uploaded, true);
        TopicBucket {
            uploaded: of(&holdings.uploaded),
            offloaded: of(&holdings.offloaded),
            bad: of(&holdings.with_bad_object),
            pending: BucketUse {
                segments: sealed.count - done.count,
                bytes: sealed.bytes.wrapping_sub(done.bytes),
            },
        }
    }
}
