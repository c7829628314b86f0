//! Folds the offsets that transactions commit (ADR 101).
//!
//! Such offsets are *pending* until their producer's marker commits or drops them. A group keeps a
//! slot for each producer, as a range does. Native members and pending offsets never meet.
//!
//! Of two offsets for one range, the one that was written later wins, as in Kafka. So a transaction
//! that commits late undoes neither another commit nor a reset.

use super::topics::snapshot_bytes;
use super::{FoldOutcome, Group, MAX_TOPIC_BYTES};
use crate::kafka::{PendingCommits, TopicCommits};
use seamlog_wire::txn::{
    LastRequest, MAX_OPEN_SLOTS, Marker, Outcome, ProducerState, Slot, Timeliness,
};
use seamlog_wire::{Offset, ProducerId, TopicId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The most producers that a group remembers.
const MAX_SLOTS: usize = 2 * MAX_OPEN_SLOTS;
const MAX_PENDING_BYTES: usize = 512 << 10;
/// An estimate of the bytes of a slot, of a pending topic and of a pending offset.
const SLOT_BYTES: usize = 160;
const ITEM_BYTES: usize = 48;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct GroupSlot {
    epoch: i16,
    slot: Slot,
    last_request: Option<LastRequest>,
    /// Each with the offset of its entry, in that order. Empty unless the slot is open.
    pending: Vec<(Offset, TopicCommits)>,
}

impl GroupSlot {
    /// Drops the pending offsets for these ranges that were written before the entry `at`.
    fn drop_older(&mut self, at: Offset, topic: TopicId, ranges: &BTreeSet<u32>) {
        self.pending.retain_mut(|(written, old)| {
            if *written < at && old.topic.id == topic {
                old.commits.retain(|it| !ranges.contains(&it.range));
                old.leader_epochs.retain(|range, _| !ranges.contains(range));
            }
            !old.commits.is_empty()
        });
    }
}

fn ranges_of(topic: &TopicCommits) -> BTreeSet<u32> {
    topic.commits.iter().map(|it| it.range).collect()
}

fn bytes_of<'a>(topics: impl IntoIterator<Item = &'a TopicCommits>) -> usize {
    let sizes = topics.into_iter().map(|it| {
        let metadata = it.commits.iter().map(|it| ITEM_BYTES + it.metadata.len());
        ITEM_BYTES + it.topic.topic.len() + metadata.sum::<usize>()
    });
    sizes.sum()
}

impl Group {
    /// Returns the offsets of all open transactions.
    pub fn pending(&self) -> impl Iterator<Item = &TopicCommits> {
        let all = self.slots.values().flat_map(|it| &it.pending);
        all.map(|(_, commits)| commits)
    }

    /// Describes the producers that have used the group in transactions.
    pub fn producers(&self) -> Vec<ProducerState> {
        Vec::from_iter(self.slots.iter().map(|(id, it)| ProducerState {
            id: *id,
            epoch: it.epoch,
            last_sequence: None,
            open: it.slot.open,
        }))
    }

    pub(crate) fn has_slots(&self) -> bool {
        !self.slots.is_empty()
    }

    pub(super) fn slot_bytes(&self) -> usize {
        SLOT_BYTES * self.slots.len() + bytes_of(self.pending())
    }

    /// Refuses offsets for which a marker might find no room, because a marker cannot fail.
    pub(super) fn refusal_of_pending(&self, new: &PendingCommits) -> Option<FoldOutcome> {
        if let Some(refusal) = self.refusal_of_commits(&new.topics) {
            return Some(refusal);
        }
        let all = || self.pending().chain(&new.topics);
        let growths = BTreeMap::from_iter(all().map(|TopicCommits { topic, .. }| {
            let known = self.topics.get(&topic.topic).map(|it| it.ownerships.len());
            let before = known.map_or(0, |ranges| snapshot_bytes(&topic.topic, ranges));
            let after = snapshot_bytes(&topic.topic, topic.ranges as usize);
            (topic.id, after.saturating_sub(before))
        }));
        let growth: usize = growths.values().sum();
        let is_open = |id: &ProducerId| *id != new.by.id && self.slots[id].slot.open.is_some();
        let what = if growth > 0 && growth + self.topic_bytes() > MAX_TOPIC_BYTES {
            "ranges in existing topics"
        } else if bytes_of(all()) > MAX_PENDING_BYTES {
            "offsets in open transactions"
        } else if self.slots.keys().filter(|id| is_open(id)).count() >= MAX_OPEN_SLOTS {
            "open transactions"
        } else {
            return None;
        };
        Some(FoldOutcome::Full(what))
    }

    /// Adds offsets of the SDK. Any router writes those, so they leave the group's coordinator in
    /// place, and apply only while the group has no members.
    pub(super) fn add_pending_of_sdk(&mut self, at: Offset, new: &PendingCommits) -> FoldOutcome {
        if !self.members.is_empty() || !self.kafka_members().is_empty() {
            return FoldOutcome::OtherKind;
        }
        let refusal = self.refusal_of_pending(new);
        refusal.unwrap_or_else(|| self.add_pending(at, new))
    }

    pub(super) fn add_pending(&mut self, at: Offset, new: &PendingCommits) -> FoldOutcome {
        let known = self.slots.entry(new.by.id).or_default();
        if new.by.epoch < known.epoch {
            return FoldOutcome::ProducerFenced;
        }
        if new.by.epoch > known.epoch {
            (known.epoch, known.slot.open) = (new.by.epoch, None);
            (known.last_request, known.pending) = (None, Vec::new());
        }
        // The router has verified the offsets with an outdated fold, or they were on their way.
        if new.number.is_some() && new.number <= known.slot.number {
            return FoldOutcome::AskAgain;
        }
        let (origin, is_open) = (new.origin, known.slot.open.is_some());
        match known
            .last_request
            .as_mut()
            .map(|last| last.admit(origin, is_open))
        {
            Some(Timeliness::Late) => return FoldOutcome::ProducerFenced,
            Some(Timeliness::AskAgain) => return FoldOutcome::AskAgain,
            Some(Timeliness::Present) => {}
            None => known.last_request = Some(LastRequest::new(origin)),
        }
        known.slot.write(at);
        // A long transaction may commit the same ranges many times.
        for topic in &new.topics {
            known.drop_older(at, topic.topic.id, &ranges_of(topic));
        }
        known
            .pending
            .extend(new.topics.iter().map(|it| (at, it.clone())));
        self.evict_slots();
        FoldOutcome::Applied
    }

    pub(super) fn apply_marker(&mut self, at: Offset, marker: &Marker) -> FoldOutcome {
        if !self.members.is_empty() {
            return FoldOutcome::OtherKind;
        }
        let known = self.slots.get(&marker.producer);
        let (epoch, slot) = known.map_or((0, Slot::default()), |it| (it.epoch, it.slot));
        if !slot.takes(epoch, marker) {
            return FoldOutcome::Stale;
        }
        let known = self.slots.entry(marker.producer).or_default();
        let pending = std::mem::take(&mut known.pending);
        known.slot.close(marker, at);
        if std::mem::replace(&mut known.epoch, marker.epoch) != marker.epoch {
            known.last_request = None;
        }
        if marker.outcome_in(epoch) == Outcome::Commit {
            for (written, commits) in &pending {
                let known = self.topics.get(&commits.topic.topic);
                if known.is_none_or(|it| it.id <= commits.topic.id) {
                    self.apply_commits(*written, commits);
                }
            }
        }
        self.evict_slots();
        FoldOutcome::Applied
    }

    /// Applies the offsets that the entry `at` has brought.
    pub(super) fn apply_commits(&mut self, at: Offset, new: &TopicCommits) {
        self.set_commits(new);
        if self.has_slots() {
            self.drop_pending_before(at, new.topic.id, &ranges_of(new));
        }
    }

    pub(super) fn drop_pending_before(
        &mut self,
        at: Offset,
        topic: TopicId,
        ranges: &BTreeSet<u32>,
    ) {
        let all = self.slots.values_mut();
        all.for_each(|it| it.drop_older(at, topic, ranges));
    }

    /// Aborts all open transactions, because an accepted loss may have taken a part of each.
    pub(super) fn drop_pending(&mut self) {
        for known in self.slots.values_mut() {
            (known.slot.open, known.pending) = (None, Vec::new());
        }
    }

    /// Forgets the producer whose last marker is oldest, if there is one too many.
    fn evict_slots(&mut self) {
        let closed = self.slots.iter().filter(|(_, it)| it.slot.open.is_none());
        if self.slots.len() > MAX_SLOTS
            && let Some((&oldest, _)) = closed.min_by_key(|(_, it)| it.slot.marked_at)
        {
            self.slots.remove(&oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entry::{Action, GroupEntry, MemberId, Subscription, Writer};
    use crate::kafka::{KafkaChange, RangeCommit};
    use seamlog_wire::txn::{Ending, Instance, Origin};

    fn topic() -> Subscription {
        Subscription {
            topic: "t".into(),
            id: TopicId(1),
            ranges: 1,
        }
    }

    fn fold(group: &mut Group, entry: GroupEntry) -> FoldOutcome {
        group.fold(group.next(), 1, Some(&entry))
    }

    fn pending(id: u64, epoch: i16, connection: u64, offset: u64) -> GroupEntry {
        pending_from(id, epoch, Origin::Connection(connection), None, offset)
    }

    fn pending_from(
        id: u64,
        epoch: i16,
        origin: Origin,
        number: Option<u64>,
        offset: u64,
    ) -> GroupEntry {
        let commits = vec![RangeCommit {
            range: 0,
            offset: Some(Offset(offset)),
            metadata: String::new(),
        }];
        let (id, topic, read_until) = (ProducerId(id), topic(), Offset(0));
        GroupEntry::Kafka {
            writer: Writer { id: 1, read_until },
            change: KafkaChange::Pending(PendingCommits {
                by: Instance { id, epoch },
                origin,
                number,
                topics: vec![TopicCommits::new(topic, commits)],
            }),
        }
    }

    fn marker(id: u64, epoch: i16, number: u64, outcome: Outcome) -> GroupEntry {
        GroupEntry::Marker(Marker {
            producer: ProducerId(id),
            epoch,
            ending: Ending::Decided { number, outcome },
        })
    }

    #[test]
    fn offsets_share_the_outcome_of_their_transaction() {
        use FoldOutcome::{Applied, AskAgain, ProducerFenced, Stale};
        use Outcome::{Abort, Commit};
        let group = &mut Group::default();
        for (entry, outcome, committed, open) in [
            (pending(7, 0, 1, 10), Applied, None, 1),
            (pending(7, 0, 1, 11), Applied, None, 1),
            (marker(7, 0, 1, Commit), Applied, Some(11), 0),
            (pending(7, 0, 2, 12), AskAgain, Some(11), 0),
            (pending(7, 0, 2, 12), Applied, Some(11), 1),
            (marker(7, 0, 1, Commit), Stale, Some(11), 1),
            (marker(7, 0, 2, Abort), Applied, Some(11), 0),
            (pending(7, 0, 2, 13), Applied, Some(11), 1),
            (marker(7, 1, 3, Commit), Applied, Some(11), 0),
            (pending(7, 0, 2, 14), ProducerFenced, Some(11), 0),
        ] {
            let is_marker = matches!(entry, GroupEntry::Marker(_));
            assert_eq!(
                entry.encode()[0] < 4,
                is_marker,
                "release 0.2 skips only markers"
            );
            assert_eq!(fold(group, entry), outcome);
            let found = group.commit_of("t", TopicId(1), 0).map(|it| it.0.0);
            assert_eq!((found, group.pending().count()), (committed, open));
        }
    }

    #[test]
    fn offsets_behind_the_marker_of_their_transaction_open_no_slot() {
        let group = &mut Group::default();
        let of = |number| pending_from(7, 0, Origin::Connection(1), Some(number), 10);
        fold(group, marker(7, 0, 5, Outcome::Abort));
        assert_eq!(fold(group, of(5)), FoldOutcome::AskAgain);
        assert_eq!(group.pending().count(), 0);
        assert_eq!(fold(group, of(6)), FoldOutcome::Applied);
    }

    #[test]
    fn a_late_commit_undoes_neither_a_later_transaction_nor_a_reset() {
        let reset = GroupEntry::Reset {
            ticket: 1,
            force: false,
            topic: topic(),
            offsets: vec![(0, Offset(40))],
        };
        let (group, commit) = (&mut Group::default(), Outcome::Commit);
        for (entry, committed) in [
            (pending(7, 0, 1, 10), None),
            (pending(8, 0, 1, 20), None),
            (pending(9, 0, 1, 30), None),
            (marker(8, 0, 1, commit), Some(20)),
            (marker(7, 0, 1, commit), Some(20)),
            (marker(9, 0, 1, commit), Some(30)),
            (pending(7, 0, 1, 31), Some(30)),
            (reset, Some(40)),
            (marker(7, 0, 2, commit), Some(40)),
        ] {
            assert_eq!(fold(group, entry), FoldOutcome::Applied);
            let found = group.commit_of("t", TopicId(1), 0);
            assert_eq!(found.map(|it| it.0.0), committed);
        }
    }

    #[test]
    fn offsets_of_the_sdk_supersede_nobody_and_a_late_copy_opens_no_slot() {
        let (group, first) = (&mut Group::default(), Origin::Counted(1));
        let (id, read_until) = (2, Offset(0));
        for _ in 0..2 {
            assert_eq!(
                fold(group, pending_from(7, 0, first, None, 10)),
                FoldOutcome::Applied
            );
        }
        assert!(!group.has_superseded(Writer { id, read_until }));
        fold(group, marker(7, 0, 1, Outcome::Commit));
        let late = fold(group, pending_from(7, 0, first, None, 10));
        assert_eq!(
            (late, group.pending().count()),
            (FoldOutcome::ProducerFenced, 0)
        );
    }

    #[test]
    fn open_slots_are_limited_stay_and_keep_native_members_out() {
        let (group, most) = (&mut Group::default(), MAX_OPEN_SLOTS as u64);
        for id in 0..most {
            assert_eq!(fold(group, pending(id, 0, 1, 1)), FoldOutcome::Applied);
        }
        let refused = fold(group, pending(most, 0, 1, 1));
        assert_eq!(refused, FoldOutcome::Full("open transactions"));
        for id in most..4 * most {
            fold(group, marker(id, 0, 1, Outcome::Abort));
        }
        assert_eq!(
            (group.slots.len(), group.pending().count()),
            (MAX_SLOTS, MAX_OPEN_SLOTS)
        );
        let join = GroupEntry::Member {
            member: MemberId {
                session: 1,
                rejoins: 0,
            },
            seq: 0,
            act: Action::Join {
                label: String::new(),
                is_instance: false,
                session_timeout_ms: 1,
                topics: vec![topic()],
            },
        };
        assert_eq!(fold(group, join.clone()), FoldOutcome::OtherKind);
        assert!(group.skip(group.next(), Offset(1 << 40)));
        assert_eq!(fold(group, join), FoldOutcome::Applied);
        assert!(!group.has_slots());
    }
}
