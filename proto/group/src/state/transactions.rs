//! Applies the offsets that transactions commit (ADR 101).
//!
//! Such offsets are *pending* until their producer's marker commits or drops them. A group keeps a
//! transaction state for each producer, as a range does. A group never has native (SDK) members and
//! pending offsets at the same time.
//!
//! Of two offsets for one range, the one that was written later wins, as in Kafka. So a transaction
//! that commits late undoes neither another commit nor a reset.

use super::topics::snapshot_bytes;
use super::{ApplyOutcome, Group, MAX_TOPIC_BYTES};
use crate::kafka::{PendingCommits, TopicCommits};
use seamlog_wire::txn::{
    LastRequest, MAX_OPEN_TXNS, Marker, Outcome, ProducerState, Timeliness, TxnState,
};
use seamlog_wire::{Offset, ProducerId, TopicId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The most producers that a group remembers.
const MAX_TXN_STATES: usize = 2 * MAX_OPEN_TXNS;
const MAX_PENDING_BYTES: usize = 512 << 10;
/// An estimate of the bytes of a transaction state, of a pending topic and of a pending offset.
const TXN_STATE_BYTES: usize = 160;
const ITEM_BYTES: usize = 48;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct GroupTxnState {
    epoch: i16,
    #[serde(rename = "slot")]
    txn: TxnState,
    last_request: Option<LastRequest>,
    /// The pending commits, each with its entry's offset in the log, oldest first. Empty unless a
    /// transaction is open.
    pending: Vec<(Offset, TopicCommits)>,
}

impl GroupTxnState {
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
        let all = self.txn_states.values().flat_map(|it| &it.pending);
        all.map(|(_, commits)| commits)
    }

    /// Describes the producers that have used the group in transactions.
    pub fn producers(&self) -> Vec<ProducerState> {
        Vec::from_iter(self.txn_states.iter().map(|(id, it)| ProducerState {
            id: *id,
            epoch: it.epoch,
            last_sequence: None,
            open: it.txn.open,
        }))
    }

    pub(crate) fn has_txn_states(&self) -> bool {
        !self.txn_states.is_empty()
    }

    pub(super) fn txn_state_bytes(&self) -> usize {
        TXN_STATE_BYTES * self.txn_states.len() + bytes_of(self.pending())
    }

    /// Refuses offsets for which a marker might find no room, because a marker cannot fail.
    pub(super) fn refusal_of_pending(&self, new: &PendingCommits) -> Option<ApplyOutcome> {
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
        let is_open = |id: &ProducerId| *id != new.by.id && self.txn_states[id].txn.open.is_some();
        let what = if growth > 0 && growth + self.topic_bytes() > MAX_TOPIC_BYTES {
            "ranges in existing topics"
        } else if bytes_of(all()) > MAX_PENDING_BYTES {
            "offsets in open transactions"
        } else if self.txn_states.keys().filter(|id| is_open(id)).count() >= MAX_OPEN_TXNS {
            "open transactions"
        } else {
            return None;
        };
        Some(ApplyOutcome::Full(what))
    }

    /// Adds offsets of the SDK that name no member. Any router writes those, so they leave the
    /// group's coordinator in place, and apply only while the group has no members.
    pub(super) fn add_pending_of_sdk(&mut self, at: Offset, new: &PendingCommits) -> ApplyOutcome {
        if self.has_members() {
            return ApplyOutcome::OtherKind;
        }
        let refusal = self.refusal_of_pending(new);
        refusal.unwrap_or_else(|| self.add_pending(at, new))
    }

    pub(super) fn add_pending(&mut self, at: Offset, new: &PendingCommits) -> ApplyOutcome {
        let known = self.txn_states.entry(new.by.id).or_default();
        if new.by.epoch < known.epoch {
            return ApplyOutcome::ProducerFenced;
        }
        if new.by.epoch > known.epoch {
            (known.epoch, known.txn.open) = (new.by.epoch, None);
            (known.last_request, known.pending) = (None, Vec::new());
        }
        // The router has verified the offsets with an outdated state, or they were on their way.
        if new.number.is_some() && new.number <= known.txn.number {
            return ApplyOutcome::AskAgain;
        }
        let origin = new.origin;
        let is_open = known.txn.open.is_some();
        match known
            .last_request
            .as_mut()
            .map(|last| last.admit(origin, is_open))
        {
            Some(Timeliness::Late) => return ApplyOutcome::ProducerFenced,
            Some(Timeliness::AskAgain) => return ApplyOutcome::AskAgain,
            Some(Timeliness::Present) => {}
            None => known.last_request = Some(LastRequest::new(origin)),
        }
        known.txn.write(at);
        // A long transaction may commit the same ranges many times.
        for topic in &new.topics {
            known.drop_older(at, topic.topic.id, &ranges_of(topic));
        }
        known
            .pending
            .extend(new.topics.iter().map(|it| (at, it.clone())));
        self.evict_txn_states();
        ApplyOutcome::Applied
    }

    pub(super) fn apply_marker(&mut self, at: Offset, marker: &Marker) -> ApplyOutcome {
        if !self.members.is_empty() {
            return ApplyOutcome::OtherKind;
        }
        let known = self.txn_states.get(&marker.producer);
        let (epoch, txn) = known.map_or((0, TxnState::default()), |it| (it.epoch, it.txn));
        if !txn.takes(epoch, marker) {
            return ApplyOutcome::Stale;
        }
        let known = self.txn_states.entry(marker.producer).or_default();
        let pending = std::mem::take(&mut known.pending);
        known.txn.close(marker, at);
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
        self.evict_txn_states();
        ApplyOutcome::Applied
    }

    /// Applies the offsets that the entry `at` has brought.
    pub(super) fn apply_commits(&mut self, at: Offset, new: &TopicCommits) {
        self.set_commits(new);
        if self.has_txn_states() {
            self.drop_pending_before(at, new.topic.id, &ranges_of(new));
        }
    }

    pub(super) fn drop_pending_before(
        &mut self,
        at: Offset,
        topic: TopicId,
        ranges: &BTreeSet<u32>,
    ) {
        let all = self.txn_states.values_mut();
        all.for_each(|it| it.drop_older(at, topic, ranges));
    }

    /// Aborts all open transactions, because an accepted loss may have taken a part of each.
    pub(super) fn drop_pending(&mut self) {
        for known in self.txn_states.values_mut() {
            (known.txn.open, known.pending) = (None, Vec::new());
        }
    }

    /// Forgets the producer whose last marker is oldest, if there is one too many.
    fn evict_txn_states(&mut self) {
        let closed = self
            .txn_states
            .iter()
            .filter(|(_, it)| it.txn.open.is_none());
        if self.txn_states.len() > MAX_TXN_STATES
            && let Some((&oldest, _)) = closed.min_by_key(|(_, it)| it.txn.marked_at)
        {
            self.txn_states.remove(&oldest);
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

    fn apply(group: &mut Group, entry: GroupEntry) -> ApplyOutcome {
        group.apply(group.next(), 1, Some(&entry))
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
        let id = ProducerId(id);
        let topic = topic();
        let read_until = Offset(0);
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
        use ApplyOutcome::{Applied, AskAgain, ProducerFenced, Stale};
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
            assert_eq!(apply(group, entry), outcome);
            let found = group.commit_of("t", TopicId(1), 0).map(|it| it.0.0);
            assert_eq!((found, group.pending().count()), (committed, open));
        }
    }

    #[test]
    fn offsets_behind_the_marker_of_their_transaction_open_no_transaction() {
        let group = &mut Group::default();
        let of = |number| pending_from(7, 0, Origin::Connection(1), Some(number), 10);
        apply(group, marker(7, 0, 5, Outcome::Abort));
        assert_eq!(apply(group, of(5)), ApplyOutcome::AskAgain);
        assert_eq!(group.pending().count(), 0);
        assert_eq!(apply(group, of(6)), ApplyOutcome::Applied);
    }

    #[test]
    fn a_late_commit_undoes_neither_a_later_transaction_nor_a_reset() {
        let reset = GroupEntry::Reset {
            ticket: 1,
            force: false,
            topic: topic(),
            offsets: vec![(0, Offset(40))],
        };
        let group = &mut Group::default();
        let commit = Outcome::Commit;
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
            assert_eq!(apply(group, entry), ApplyOutcome::Applied);
            let found = group.commit_of("t", TopicId(1), 0);
            assert_eq!(found.map(|it| it.0.0), committed);
        }
    }

    #[test]
    fn offsets_of_the_sdk_supersede_nobody_and_a_late_copy_opens_no_transaction() {
        let group = &mut Group::default();
        let first = Origin::Counted(1);
        let id = 2;
        let read_until = Offset(0);
        for _ in 0..2 {
            assert_eq!(
                apply(group, pending_from(7, 0, first, None, 10)),
                ApplyOutcome::Applied
            );
        }
        assert!(!group.has_superseded(Writer { id, read_until }));
        apply(group, marker(7, 0, 1, Outcome::Commit));
        let late = apply(group, pending_from(7, 0, first, None, 10));
        assert_eq!(
            (late, group.pending().count()),
            (ApplyOutcome::ProducerFenced, 0)
        );
    }

    #[test]
    fn open_transactions_are_limited_stay_and_keep_native_members_out() {
        let group = &mut Group::default();
        let most = MAX_OPEN_TXNS as u64;
        for id in 0..most {
            assert_eq!(apply(group, pending(id, 0, 1, 1)), ApplyOutcome::Applied);
        }
        let refused = apply(group, pending(most, 0, 1, 1));
        assert_eq!(refused, ApplyOutcome::Full("open transactions"));
        for id in most..4 * most {
            apply(group, marker(id, 0, 1, Outcome::Abort));
        }
        assert_eq!(
            (group.txn_states.len(), group.pending().count()),
            (MAX_TXN_STATES, MAX_OPEN_TXNS)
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
        assert_eq!(apply(group, join.clone()), ApplyOutcome::OtherKind);
        assert!(group.skip(group.next(), Offset(1 << 40)));
        assert_eq!(apply(group, join), ApplyOutcome::Applied);
        assert!(!group.has_txn_states());
    }
}
