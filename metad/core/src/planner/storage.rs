//! Counts the bytes in the topics of each principal that has a quota of stored bytes, and lists the
//! topics whose primaries must refuse appends (ADR 130).

use super::Context;
use super::rolls::roll_request;
use crate::{Command, Meta};
use seamlog_wire::meta::RollReason;
use seamlog_wire::policy::StorageUse;
use seamlog_wire::topic::is_internal;
use seamlog_wire::{ErrorCode, NodeId, RangeId, SegmentId, Tick, TopicId, WireError};
use std::collections::BTreeMap;

/// Nodes report their heads this often, so counting more often would show little.
const COUNT_EVERY_MS: u64 = 1_000;

/// The leader's last count.
#[derive(Debug, Default)]
pub struct Storage {
    /// The size of each head, as its primary has last reported it.
    heads: BTreeMap<SegmentId, u64>,
    next_count: Tick,
    uses: BTreeMap<String, StorageUse>,
    full_topics: Vec<TopicId>,
}

impl Storage {
    /// Returns what each principal stores that has such a quota, and has created a topic.
    pub fn uses(&self) -> &BTreeMap<String, StorageUse> {
        &self.uses
    }

    /// Returns the topics of the principals that have used up their quota.
    pub fn full_topics(&self) -> &[TopicId] {
        &self.full_topics
    }

    /// Fails if `owner` has used up its quota. Its new topic would take appends until the next
    /// count. This counts anew, so that a topic can follow a deletion at once.
    pub(super) fn check_room_for_topic(&self, meta: &Meta, owner: &str) -> Result<(), WireError> {
        let Some(limit) = meta.policy().quota_of(owner).stored_bytes else {
            return Ok(());
        };
        let topics = meta.live_topics().map(|(_, topic)| topic);
        let own = topics.filter(|it| it.owner.as_deref() == Some(owner) && !is_internal(&it.name));
        let ranges = own.flat_map(|it| &it.ranges);
        let bytes = ranges.fold(0, |sum, id| self.bytes_of(meta, *id).saturating_add(sum));
        if bytes < limit {
            return Ok(());
        }
        let detail = format!(
            "{owner} has used up its quota of stored bytes: only whole segments free space, so \
             delete records up to a segment's end, delete a topic, or ask an admin \
             to run `seam quota set '{owner}' --stored-bytes SIZE`"
        );
        Err(WireError::refused(ErrorCode::InvalidArgument, detail))
    }

    fn bytes_of(&self, meta: &Meta, range: RangeId) -> u64 {
        let range = &meta.ranges[&range];
        let head = range.head.and_then(|id| self.heads.get(&id));
        range.sealed_bytes.saturating_add(*head.unwrap_or(&0))
    }

    /// Notes the `sizes` of those unsealed segments whose primary `node` is.
    pub(super) fn on_report(&mut self, cx: Context<'_>, node: NodeId, sizes: &[(SegmentId, u64)]) {
        let is_own = |(id, _): &(SegmentId, u64)| {
            let segment = cx.meta.try_record(*id);
            segment.is_ok_and(|it| it.state.is_unsealed() && it.primary() == node)
        };
        self.heads.extend(sizes.iter().copied().filter(is_own));
    }

    /// Counts anew, if that is due. The logs of groups are exempt, so that commits go on.
    pub(super) fn tick(&mut self, cx: Context<'_>) {
        if cx.now < self.next_count {
            return;
        }
        let known = std::mem::take(self).heads;
        self.next_count = cx.now.after_ms(COUNT_EVERY_MS);
        let (meta, policy) = (cx.meta, cx.meta.policy());
        if policy.quotas().values().all(|it| it.stored_bytes.is_none()) {
            return;
        }
        let mut limited = Vec::new();
        for (id, topic) in meta.live_topics().filter(|it| !is_internal(&it.1.name)) {
            let owner = topic.owner.as_ref();
            let limit = owner.and_then(|it| policy.quota_of(it).stored_bytes);
            let Some((owner, limit)) = owner.zip(limit) else {
                continue;
            };
            let mut bytes = 0u64;
            for range in &topic.ranges {
                let head = meta.ranges[range].head;
                (self.heads).extend(head.and_then(|id| Some((id, *known.get(&id)?))));
                bytes = bytes.saturating_add(self.bytes_of(meta, *range));
            }
            let used = self.uses.entry(owner.clone()).or_default();
            used.limit = limit;
            used.add(&topic.name, bytes);
            limited.push((id, owner));
        }
        limited.retain(|(_, owner)| self.uses[*owner].is_full());
        self.full_topics = limited.into_iter().map(|(id, _)| id).collect();
        self.full_topics.sort();
    }

    /// Returns the request to roll the head of `range`, if its topic is full and a client has
    /// deleted records that only a roll frees: those in the head, and those in the segment that
    /// stays for its producer table. Without appends, nothing else would roll it.
    pub(super) fn due_freeing_roll(&self, cx: Context<'_>, range: RangeId) -> Option<Command> {
        let range = cx.meta.ranges.get(&range)?;
        self.full_topics.binary_search(&range.topic).ok()?;
        let (id, floor) = range.head.zip(range.floor)?;
        let head = cx.meta.record(id);
        let is_deleted = |id| {
            let kept = cx.meta.record(id);
            kept.has_sealed_records() && kept.state.decision().is_some_and(|it| it.end <= floor)
        };
        let frees = head.state.start()? < floor || range.last_filled.is_some_and(is_deleted);
        (frees && head.roll_requested == 0)
            .then(|| roll_request(cx.meta, id, RollReason::Retention))
    }
}
