//! Limits the rate of rolls in each principal's topics to its quota (ADR 73).
//!
//! A roll waits here before it queues for one of its node's slots for rolls, so one principal's
//! backlog never stands in front of another's roll. The old segment goes on taking appends.

use super::Rolls;
use crate::planner::Context;
use seamlog_wire::meta::RollReason;
use seamlog_wire::token_bucket::TokenBucket;
use seamlog_wire::{SegmentId, Tick};
use std::collections::BTreeMap;

/// The burst size: after a pause, this much time's worth of the quota may be used at once.
const BURST_US: u64 = 10_000_000;

/// The rolls of the topics that one principal has created.
#[derive(Debug)]
pub(super) struct OwnerRolls {
    per_s: u64,
    bucket: TokenBucket,
    /// When the roll of each old segment may start. These rolls have taken their tokens.
    starts: BTreeMap<SegmentId, Tick>,
}

impl Rolls {
    /// Returns until when the roll of segment `id` waits for its owner's quota, or `None` if it may
    /// start. Only the first call for a segment counts against the quota.
    pub(super) fn quota_wait(&mut self, cx: Context<'_>, id: SegmentId) -> Option<Tick> {
        let segment = cx.meta.record(id);
        if segment.roll_reason.is_some_and(serves_the_cluster) {
            return None;
        }
        let owner = cx.meta.owner_of(segment.topic)?;
        let per_s = cx.meta.policy().limits_of(owner).rolls_per_s?;
        let unused = || OwnerRolls {
            per_s,
            bucket: TokenBucket::new(per_s, BURST_US),
            starts: BTreeMap::new(),
        };
        let rolls = self.by_owner.entry(owner.to_owned()).or_insert_with(unused);
        if rolls.per_s != per_s {
            *rolls = unused();
        }
        let start = *rolls.starts.entry(id).or_insert_with(|| {
            rolls.bucket.take(cx.now, 1);
            cx.now.after_us(rolls.bucket.wait_us(cx.now))
        });
        (cx.now < start).then_some(start)
    }

    /// Forgets the rolls that have started or lost their segment, and the owners that are idle.
    pub fn expire_quota_waits(&mut self, cx: Context<'_>) {
        self.by_owner.retain(|_, rolls| {
            rolls.starts.retain(|id, _| {
                let segment = cx.meta.try_record(*id);
                segment.is_ok_and(|it| it.attempts == 0 && it.state.is_unsealed())
            });
            !rolls.starts.is_empty() || !rolls.bucket.is_full(cx.now)
        });
    }
}

/// Returns whether metad needs the roll, whatever the topic's owner does.
fn serves_the_cluster(reason: RollReason) -> bool {
    use RollReason::*;
    match reason {
        Drain | ReplicaLost | DiskSpace | Load => true,
        Operator | ReplicaCount | Retention | Expiry => false,
    }
}
