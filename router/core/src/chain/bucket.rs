//! Tells which offsets of a range are in the bucket (the object store). No query here scans all
//! segments of a range.

use super::Chains;
use seamlog_wire::{Offset, RangeId, SegmentId};

impl Chains {
    /// Returns the offset from which the nodes' disks have all records of `range`, or `None` if it
    /// has no open or sealed segment.
    pub fn earliest_local(&self, range: RangeId) -> Option<Offset> {
        let offloaded_end = self.ranges.get(&range)?.offloaded.last().map(|it| it.0);
        self.earliest(range).max(offloaded_end)
    }

    /// Returns the last offset of `range` that the bucket has, unless that is below the log start.
    pub fn last_uploaded(&self, range: RangeId) -> Option<Offset> {
        let (end, _) = *self.ranges.get(&range)?.uploaded.last()?;
        (self.earliest(range)? < end).then(|| Offset(end.0 - 1))
    }

    /// Returns whether only the bucket can serve `offset`: its segment is uploaded, and has no
    /// holder that is alive.
    pub fn is_cold(&self, range: RangeId, offset: Offset) -> bool {
        let uploaded = self.ranges.get(&range).and_then(|it| it.uploaded.last());
        uploaded.is_some_and(|(end, _)| offset < *end)
            && self
                .locate(range, offset)
                .and_then(|id| self.segment(id))
                .is_some_and(|it| {
                    it.object.is_some() && !it.holders.iter().any(|id| self.is_alive(*id))
                })
    }

    /// Returns whether at least `count` segments of `range` start at or above its log start.
    pub fn has_segments(&self, range: RangeId, count: usize) -> bool {
        let index = self.ranges.get(&range).filter(|it| it.chain.len() >= count);
        index.is_some_and(|it| {
            let kept = it.chain.range((it.floor, SegmentId(0))..);
            kept.take(count).count() == count
        })
    }
}
