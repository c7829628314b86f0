//! The group's log, with the checks of each entry that lands there.

use super::member::{IDS, Member, PRODUCER};
use super::{MOVING, RANGES, TOPIC, key_of, topic};
use seamlog_group::entry::GroupEntry;
use seamlog_group::membership::{Change, Claim, MemberKind, Ownership};
use seamlog_group::state::{ApplyOutcome, Group};
use seamlog_wire::txn::{Ending, Marker, Outcome};
use seamlog_wire::{Offset, Tick};
use std::rc::Rc;

#[derive(Clone, Default)]
pub struct Log {
    pub group: Rc<Group>,
    /// The latest term that has begun in each range.
    pub terms: [u64; RANGES],
    /// Whether the group has taken the transaction's offset.
    pub has_added: bool,
}

pub fn committed(group: &Group) -> Option<Offset> {
    let commit = group.commit_of(&topic().topic, TOPIC, MOVING as u32);
    commit.map(|(offset, _)| offset)
}

/// Returns the term in which the member has read what it commits with `change`.
pub fn term_of(change: &Change) -> Option<(Claim, u64)> {
    let (by, commits) = match change {
        Change::Commit { by, topics } => (by, &topics[0]),
        Change::Pending { by, offsets } => (by, &offsets.topics[0]),
        Change::Seek { by, to } => (by, to),
        Change::Join { .. }
        | Change::Update { .. }
        | Change::Alive(_)
        | Change::Leave { .. }
        | Change::Evict { .. }
        | Change::Assign(_)
        | Change::Acquire { .. }
        | Change::Release { .. }
        | Change::Start(_) => return None,
    };
    Some((*by, commits.commits[0].offset?.0))
}

fn ownership(group: &Group, range: usize) -> Ownership {
    let found = group.membership().range(key_of(range));
    found.copied().unwrap_or_default()
}

impl Log {
    /// Whether the group still has the member that was told `epoch`.
    pub fn has(&self, member: usize, epoch: u64) -> bool {
        let mut members = self.group.membership().members().values();
        members.any(|it| it.spec.id == IDS[member] && it.has_had(epoch))
    }

    pub fn append(
        &mut self,
        entries: &[GroupEntry],
        now: Tick,
        members: &[Member],
    ) -> Vec<ApplyOutcome> {
        let outcomes = entries.iter().map(|entry| {
            let before = self.clone();
            let outcome = self.apply(entry);
            if let GroupEntry::Membership(change) = entry {
                self.check_owners(&before.group, change);
                self.check_commit(&before.group, change, &outcome);
                self.check_removals(&before, change, now, members);
            }
            outcome
        });
        outcomes.collect()
    }

    fn apply(&mut self, entry: &GroupEntry) -> ApplyOutcome {
        let group = Rc::make_mut(&mut self.group);
        let outcome = group.apply(group.next(), 0, Some(entry));
        group.assert_invariants();
        outcome
    }

    fn check_owners(&mut self, before: &Group, change: &Change) {
        for (range, latest) in self.terms.iter_mut().enumerate() {
            let (old, new) = (ownership(before, range), ownership(&self.group, range));
            if let Some(owner) = old.owner.filter(|_| new.owner != old.owner) {
                let is_released = matches!(change, Change::Release { by, ranges }
                    if by.member == owner && ranges.contains(&key_of(range)));
                let is_removed = !self.group.membership().members().contains_key(&owner);
                assert!(is_released || is_removed, "G1: a member loses a range");
            }
            if new.owner.is_some() && (new.owner, new.term) != (old.owner, old.term) {
                assert!(new.term > *latest, "G1: a term does not rise");
                let is_pending = before.pending_ranges().contains(&key_of(range));
                assert!(!is_pending, "G4: a term begins over a pending offset");
                *latest = new.term;
            }
        }
    }

    fn check_commit(&mut self, before: &Group, change: &Change, outcome: &ApplyOutcome) {
        let Some((by, term)) = term_of(change).filter(|_| *outcome == ApplyOutcome::Applied) else {
            let is_kept = committed(before) == committed(&self.group);
            return assert!(is_kept, "commit: an offset changes without a commit");
        };
        let range = ownership(before, MOVING);
        assert!(
            (range.owner, range.term) == (Some(by.member), term),
            "G3: a former owner's commit counts"
        );
        self.has_added |= matches!(change, Change::Pending { .. });
    }

    /// A router may also remove a Kafka client that keeps a revoked range.
    fn check_removals(&self, before: &Log, change: &Change, now: Tick, members: &[Member]) {
        for member in members {
            let (index, epoch) = (member.index, member.epoch);
            let is_removed = before.has(index, epoch) && !self.has(index, epoch);
            let is_expelled =
                member.kind == MemberKind::Kafka && matches!(change, Change::Leave { .. });
            assert!(
                !is_removed || is_expelled || !member.is_protected(now),
                "G2: the group evicts a member whose heartbeats were answered in time"
            );
        }
    }

    /// Writes the marker of the transaction whose member has read in `term`.
    pub fn end_transaction(&mut self, outcome: Outcome, term: u64) {
        self.apply(&GroupEntry::Marker(Marker {
            producer: PRODUCER.id,
            epoch: PRODUCER.epoch,
            ending: Ending::Decided { number: 1, outcome },
        }));
        let is_commit = outcome == Outcome::Commit;
        assert_eq!(
            committed(&self.group),
            is_commit.then_some(Offset(term)),
            "commit: an offset does not share the outcome of its transaction"
        );
        assert!(
            !is_commit || self.terms[MOVING] == term,
            "G4: a new owner has started below an offset that a transaction commits"
        );
    }

    pub fn abort_hanging(&mut self) -> Option<()> {
        let marker = self.group.producers().first()?.hanging_abort()?;
        self.apply(&GroupEntry::Marker(marker));
        Some(())
    }
}
