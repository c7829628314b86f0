//! Applies the entries that routers write for members (ADR 120).
//!
//! - G1: a range has one owner, and passes on only after that owner's release or removal.
//! - A member's commit counts in a range from its term on, also in a transaction.
//! - Nobody acquires a range while a transaction has an offset in it.

use super::{ApplyOutcome, Group};
use crate::entry::Subscription;
use crate::kafka::TopicCommits;
use crate::membership::{
    Change, Claim, Member, MemberKey, MemberKind, MemberSpec, Membership, RangeKey, Targets,
};
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{Offset, TopicId};
use std::collections::{BTreeMap, BTreeSet};

/// No member joins after this generation, so that Kafka's epochs of 31 bits do not overflow.
const MAX_GENERATION: u64 = (1 << 31) - (1 << 24);

static NOBODY: Membership = Membership {
    members: BTreeMap::new(),
    topics: BTreeMap::new(),
    changed: 0,
    assigned: 0,
};

fn ranges_in(topics: &[TopicCommits]) -> impl Iterator<Item = RangeKey> {
    topics.iter().flat_map(|of| {
        let topic = of.topic.id;
        let ranges = of.commits.iter().map(|it| it.range);
        ranges.map(move |range| RangeKey { topic, range })
    })
}

impl Group {
    /// Returns the members whose ranges a router assigns. It is empty in a group of another kind.
    pub fn membership(&self) -> &Membership {
        self.membership.as_ref().unwrap_or(&NOBODY)
    }

    /// Whether the latest members were those of [`Self::membership`].
    pub fn has_membership(&self) -> bool {
        self.membership.is_some()
    }

    /// Whether a member of this `kind` is in the group.
    pub fn has_member_of(&self, kind: MemberKind) -> bool {
        let mut members = self.membership().members.values();
        members.any(|it| it.spec.kind == kind)
    }

    /// Returns the ranges in which a transaction has an offset.
    pub fn pending_ranges(&self) -> BTreeSet<RangeKey> {
        let pending = self.pending().map(std::slice::from_ref);
        pending.flat_map(ranges_in).collect()
    }

    /// Returns why `change` cannot apply because of its size or the group's kind. A router does not
    /// write such a change: it may fit into no batch, and it would stop the members of 0.3.0.
    pub fn refusal_of_membership(&self, change: &Change) -> Option<ApplyOutcome> {
        if !self.members.is_empty() || !self.kafka_members().is_empty() {
            return Some(ApplyOutcome::OtherKind);
        }
        let limit = |key, spec, topics| self.membership().exceeded_limit(key, spec, topics);
        match change {
            Change::Join { .. } if self.generation > MAX_GENERATION => {
                Some(ApplyOutcome::Full("generations"))
            }
            Change::Join { spec, topics } => {
                limit(self.predecessor(spec), spec, topics).map(ApplyOutcome::Full)
            }
            Change::Update {
                by, spec, topics, ..
            } => limit(Some(by.member), spec, topics).map(ApplyOutcome::Full),
            Change::Commit { topics, .. } | Change::Start(topics) => {
                self.refusal_of_commits(topics)
            }
            Change::Seek { to, .. } => self.refusal_of_commits(std::slice::from_ref(to)),
            Change::Pending { offsets, .. } => self.refusal_of_pending(offsets),
            Change::Alive(_)
            | Change::Leave { .. }
            | Change::Evict { .. }
            | Change::Assign(_)
            | Change::Acquire { .. }
            | Change::Release { .. } => None,
        }
    }

    pub(super) fn apply_membership(&mut self, at: Offset, change: &Change) -> ApplyOutcome {
        let applied = match self.refusal_of_membership(change) {
            Some(refusal) => Err(refusal),
            None => self.try_change(at, change),
        };
        applied.err().unwrap_or(ApplyOutcome::Applied)
    }

    fn try_change(&mut self, at: Offset, change: &Change) -> Result<(), ApplyOutcome> {
        match change {
            Change::Join { spec, topics } => self.admit(at, spec, topics)?,
            Change::Update {
                by,
                updated,
                spec,
                topics,
            } => {
                if self.claim(at, *by)?.updated != *updated {
                    return Err(ApplyOutcome::Stale);
                }
                self.update(by.member, spec, topics);
            }
            Change::Alive(keys) => {
                for key in keys {
                    if let Ok(member) = self.member_mut(*key) {
                        member.last_seen = at;
                    }
                }
            }
            Change::Leave { by, returns } => {
                let member = self.claim(at, *by)?;
                member.is_away = *returns && member.spec.instance.is_some();
                let is_away = member.is_away;
                let (membership, generation) = self.next_generation();
                if is_away {
                    membership.disown(by.member);
                    membership.drop_unused_topics();
                } else {
                    membership.remove(by.member, generation);
                }
            }
            Change::Evict { member, last_seen } => {
                if self.member_mut(*member)?.last_seen != *last_seen
                    && !traps::active(Trap::LateEvictionCounts)
                {
                    return Err(ApplyOutcome::Stale);
                }
                let (membership, generation) = self.next_generation();
                membership.remove(*member, generation);
            }
            Change::Assign(targets) => self.assign(targets)?,
            Change::Acquire { by, ranges } => {
                self.claim(at, *by)?;
                self.acquire(by.member, ranges);
            }
            Change::Release { by, ranges } => {
                self.claim(at, *by)?;
                self.release(*by, ranges);
            }
            Change::Commit { by, topics } => match self.may_commit(at, *by, topics)? {
                MemberKind::Kafka => topics.iter().for_each(|it| self.apply_commits(at, it)),
                MemberKind::Sdk => topics.iter().for_each(|it| self.raise_commits(it)),
            },
            Change::Pending { by, offsets } => {
                self.may_commit(at, *by, &offsets.topics)?;
                let outcome = self.add_pending(at, offsets);
                if outcome != ApplyOutcome::Applied {
                    return Err(outcome);
                }
            }
            Change::Seek { by, to } => {
                let topics = std::slice::from_ref(to);
                self.may_commit(at, *by, topics)?;
                let pending = self.pending_ranges();
                if ranges_in(topics).any(|it| pending.contains(&it)) {
                    return Err(ApplyOutcome::AskAgain);
                }
                self.set_commits(to);
                self.restart(ranges_in(topics));
            }
            Change::Start(topics) => topics.iter().for_each(|it| self.start_ranges(it)),
        }
        Ok(())
    }

    /// Begins a generation, and returns it with the state to change.
    fn next_generation(&mut self) -> (&mut Membership, u64) {
        self.generation += 1;
        (self.membership.get_or_insert_default(), self.generation)
    }

    fn member_mut(&mut self, key: MemberKey) -> Result<&mut Member, ApplyOutcome> {
        let members = self.membership.as_mut().map(|it| &mut it.members);
        let member = members.and_then(|it| it.get_mut(&key));
        member.ok_or(ApplyOutcome::NotAMember)
    }

    /// Returns the member that `by` names, and notes that it is alive.
    fn claim(&mut self, at: Offset, by: Claim) -> Result<&mut Member, ApplyOutcome> {
        let member = self.member_mut(by.member)?;
        if !member.has_had(by.epoch) {
            return Err(ApplyOutcome::NotAMember);
        }
        member.last_seen = at;
        Ok(member)
    }

    /// Returns the member that has the id or the instance name of `spec`.
    fn predecessor(&self, spec: &MemberSpec) -> Option<MemberKey> {
        let members = || self.membership().members.iter();
        let is_instance =
            |it: &Member| spec.instance.is_some() && it.spec.instance == spec.instance;
        let found = members().find(|(_, it)| it.spec.id == spec.id);
        let found = found.or_else(|| members().find(|(_, it)| is_instance(it)));
        found.map(|(key, _)| *key)
    }

    fn admit(
        &mut self,
        at: Offset,
        spec: &MemberSpec,
        topics: &[Subscription],
    ) -> Result<(), ApplyOutcome> {
        let predecessor = self.predecessor(spec);
        if let Some(old) = predecessor.and_then(|key| self.member_mut(key).ok())
            && !old.is_away
        {
            if old.spec.id == spec.id {
                old.last_seen = at;
                return Ok(());
            }
            if spec.kind == MemberKind::Kafka {
                return Err(ApplyOutcome::InUse(1));
            }
        }
        let (membership, generation) = self.next_generation();
        let key = predecessor.unwrap_or(MemberKey(generation));
        let old = membership.members.remove(&key);
        if old
            .as_ref()
            .is_none_or(|it| it.spec.assignor != spec.assignor)
        {
            membership.changed = generation;
        }
        let member = Member {
            spec: spec.clone(),
            topics: old.map(|it| it.topics).unwrap_or_default(),
            joined: generation,
            epoch: generation,
            updated: generation,
            last_seen: at,
            is_away: false,
        };
        membership.members.insert(key, member);
        membership.disown(key);
        membership.subscribe(key, topics, generation);
        Ok(())
    }

    fn update(&mut self, key: MemberKey, spec: &MemberSpec, topics: &[Subscription]) {
        let (membership, generation) = self.next_generation();
        let member = membership.members.get_mut(&key).expect("it has a claim");
        if member.spec.assignor != spec.assignor {
            membership.changed = generation;
        }
        member.spec.clone_from(spec);
        member.updated = generation;
        membership.subscribe(key, topics, generation);
    }

    /// Members may have come or gone since the assignor ran. Its targets still apply as far as they
    /// can, so that steady churn cannot starve the group, and another run is then due.
    fn assign(&mut self, targets: &Targets) -> Result<(), ApplyOutcome> {
        let known = self.membership();
        if !known.needs_targets() || known.assigned != targets.assigned {
            return Err(ApplyOutcome::Stale);
        }
        let (membership, generation) = self.next_generation();
        membership.assigned = targets.changed;
        for &(key, target) in &targets.moves {
            let member = membership.members.get(&target);
            if member.is_some_and(|it| it.topics.contains(&key.topic))
                && let Some(range) = membership.range_mut(key)
            {
                range.set_target(Some(target), generation);
                if traps::active(Trap::RevocationReleases) {
                    range.release();
                }
            }
        }
        Ok(())
    }

    /// Whether `member` may acquire the range `key`, if `pending` are the [`Self::pending_ranges`].
    pub fn is_free_for(
        &self,
        member: MemberKey,
        key: RangeKey,
        pending: &BTreeSet<RangeKey>,
    ) -> bool {
        let range = self.membership().range(key);
        range.is_some_and(|it| it.owner.is_none() && it.target == Some(member))
            && (!pending.contains(&key) || traps::active(Trap::PendingRangeAcquired))
    }

    fn acquire(&mut self, member: MemberKey, ranges: &[RangeKey]) {
        let pending = self.pending_ranges();
        let mut ranges = ranges.to_vec();
        ranges.retain(|key| self.is_free_for(member, *key, &pending));
        if let Some(membership) = &mut self.membership {
            for key in &ranges {
                membership.range_mut(*key).expect("it is free").owner = Some(member);
            }
        }
        self.restart(ranges.into_iter());
    }

    /// Begins a term in each of `ranges` that has an owner.
    fn restart(&mut self, ranges: impl Iterator<Item = RangeKey>) {
        let term = self.generation + 1;
        let Some(membership) = &mut self.membership else {
            return;
        };
        for key in ranges {
            if let Some(range) = membership.range_mut(key)
                && let Some(owner) = range.owner
            {
                range.term = term;
                membership
                    .members
                    .entry(owner)
                    .and_modify(|it| it.epoch = term);
                self.generation = term;
            }
        }
    }

    fn release(&mut self, by: Claim, ranges: &[RangeKey]) {
        let owned = Vec::from_iter(ranges.iter().filter(|key| self.owns(by, **key)));
        if owned.is_empty() {
            return;
        }
        let (membership, generation) = self.next_generation();
        for key in owned {
            membership.range_mut(*key).expect("it is owned").release();
        }
        let member = membership.members.entry(by.member);
        member.and_modify(|it| it.epoch = generation);
        membership.drop_unused_topics();
    }

    fn owns(&self, by: Claim, key: RangeKey) -> bool {
        let range = self.membership().range(key);
        range.is_some_and(|it| it.is_owned_by(by.member, by.epoch))
    }

    /// Checks that the member may commit in all these ranges, and returns its kind. As in Kafka, a
    /// Kafka client with its latest epoch may commit in a range that is not its own, unless a
    /// member of the SDK owns that.
    fn may_commit(
        &mut self,
        at: Offset,
        by: Claim,
        topics: &[TopicCommits],
    ) -> Result<MemberKind, ApplyOutcome> {
        let member = self.claim(at, by)?;
        let kind = member.spec.kind;
        let is_trusted = kind == MemberKind::Kafka && member.epoch == by.epoch;
        let membership = self.membership();
        let owner_of = |key| membership.members.get(&membership.range(key)?.owner?);
        let is_open = |key| owner_of(key).is_none_or(|it| it.spec.kind == MemberKind::Kafka);
        let may_commit = |key: &RangeKey| self.owns(by, *key) || (is_trusted && is_open(*key));
        let fenced = ranges_in(topics).filter(|key| !may_commit(key));
        let fenced = Vec::from_iter(fenced.map(|key| key.range));
        if !fenced.is_empty() && !traps::active(Trap::FormerOwnerCommits) {
            return Err(ApplyOutcome::Fenced(fenced));
        }
        Ok(kind)
    }

    /// A commit may land after a later one. So it lowers no offset, and drops none that is pending.
    fn raise_commits(&mut self, new: &TopicCommits) {
        let mut new = new.clone();
        let old = |range| self.commit_of(&new.topic.topic, new.topic.id, range);
        new.commits
            .retain(|it| it.offset > old(it.range).map(|(offset, _)| offset));
        self.set_commits(&new);
    }

    fn start_ranges(&mut self, new: &TopicCommits) {
        let mut new = new.clone();
        let old = |range| self.commit_of(&new.topic.topic, new.topic.id, range);
        new.commits.retain(|it| old(it.range).is_none());
        self.set_commits(&new);
    }

    /// Returns how many members must stop before an operator resets `topic` without force.
    pub(super) fn members_in_the_way(&self, topic: TopicId) -> usize {
        let members = self.membership().members.values();
        let in_the_way =
            |it: &&Member| it.spec.kind == MemberKind::Kafka || it.topics.contains(&topic);
        members.filter(in_the_way).count()
    }

    /// Makes the members follow a forced reset. The SDK's restart these ranges. Kafka clients are
    /// removed, because only a new join makes them ask for their offsets again.
    pub(super) fn follow_reset(&mut self, topic: TopicId, ranges: impl Iterator<Item = u32>) {
        let members = self.membership().members.iter();
        let clients = members.filter(|(_, it)| it.spec.kind == MemberKind::Kafka);
        for key in Vec::from_iter(clients.map(|(key, _)| *key)) {
            let (membership, generation) = self.next_generation();
            membership.remove(key, generation);
        }
        self.restart(ranges.map(|range| RangeKey { topic, range }));
    }
}
