//! Finds the ranges in which a merge is due, and queues them (ADR 128).
//!
//! A merge becomes due as its inputs age, without any event. So the leader walks along all chains
//! again and again, a part at each tick.

use super::erasure::due_erasure;
use super::merge_choice::inputs_after;
use super::turns::Turns;
use crate::planner::{Bucket, Context};
use seamlog_wire::{RangeId, SegmentId, Tick};
use std::collections::BTreeMap;

/// One search visits at most this many ranges and segments.
const MAX_VISITS: usize = 2048;

#[derive(Debug, Default)]
pub(super) struct Merges {
    pub turns: Turns,
    /// For each range in `turns`, the segment before the inputs.
    befores: BTreeMap<RangeId, SegmentId>,
    /// Where the running walk continues: at this segment of a range, or else at its first.
    walk: Option<(RangeId, Option<SegmentId>)>,
    /// The next walk begins at this time at the earliest.
    next_walk: Tick,
}

impl Merges {
    /// Continues the walk, or begins one for each of metad's backups in the bucket.
    pub fn tick(&mut self, cx: Context<'_>, bucket: &Bucket) {
        if self.walk.is_none() && cx.now >= self.next_walk && cx.meta.bucket.is_used {
            self.walk = Some((RangeId(0), None));
            self.next_walk = cx.now.after_ms(cx.timing.bucket.backup_ms);
        }
        let mut visits = MAX_VISITS;
        while let Some((from, at)) = self.walk.filter(|_| visits > 0) {
            visits -= 1;
            let range = cx.meta.ranges.range(from..).next().map(|(id, _)| *id);
            self.walk = range.map(
                |range| match self.search(cx, bucket, range, at, &mut visits) {
                    Some(at) => (range, Some(at)),
                    None => (RangeId(range.0 + 1), None),
                },
            );
        }
    }

    /// Searches a range whose merge has just ended, so that a backlog need not wait for the walk.
    pub fn search_again(&mut self, cx: Context<'_>, bucket: &Bucket, range: RangeId) {
        self.search(cx, bucket, range, None, &mut { MAX_VISITS });
    }

    /// Queues the range for its first merge from the segment `from` on. Returns the segment at
    /// which it has used up its `visits`, if it has.
    fn search(
        &mut self,
        cx: Context<'_>,
        bucket: &Bucket,
        range: RangeId,
        from: Option<SegmentId>,
        visits: &mut usize,
    ) -> Option<SegmentId> {
        if !may_merge(cx, range) || self.befores.contains_key(&range) {
            return None;
        }
        let from = from.filter(|id| cx.meta.sealed(*id).is_some());
        let mut id = from.or(cx.meta.ranges[&range].first)?;
        while *visits > 0 {
            *visits -= 1;
            let before = cx.meta.sealed(id).filter(|it| it.object.is_some())?;
            if inputs_after(cx, bucket, before).is_some() {
                self.befores.insert(range, id);
                let owner = cx.meta.owner_of(before.topic);
                self.turns.add(cx.now, range, owner);
                return None;
            }
            id = before.next_in_chain()?;
        }
        Some(id)
    }

    /// Returns the segment before the inputs of a queued range, and these, if they are still due.
    pub fn due(
        &self,
        cx: Context<'_>,
        bucket: &Bucket,
        range: RangeId,
    ) -> Option<(SegmentId, Vec<SegmentId>)> {
        let before = *self.befores.get(&range).filter(|_| may_merge(cx, range))?;
        Some((before, inputs_after(cx, bucket, cx.meta.sealed(before)?)?))
    }

    /// Ends the turn of `range`. With a reason it waits for another.
    pub fn end_turn(&mut self, range: RangeId, why: Option<String>) {
        if why.is_none() {
            self.befores.remove(&range);
        }
        self.turns.end_turn(why);
    }
}

/// An erasure goes first, or a backlog of merges would make it late.
fn may_merge(cx: Context<'_>, range: RangeId) -> bool {
    cx.timing.bucket.merge_factor > 0
        && cx.meta.allows_merges(range)
        && !cx.meta.compaction.running.contains_key(&range)
        && due_erasure(cx, range).is_none()
}
