//! Finds a member and its ranges in a group's state, without a visit to the others.

use seamlog_group::member::{Assignment, OwnedRange};
use seamlog_group::membership::{Holdings, Member, MemberKey, RangeKey};
use seamlog_group::state::Group;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, Default)]
pub struct Index {
    /// The generation for which the maps hold.
    generation: Option<u64>,
    keys: BTreeMap<String, MemberKey>,
    holdings: BTreeMap<MemberKey, Holdings>,
    /// Whether some range waits for its target alone. Only then `pending` is up to date.
    has_free: bool,
    pending: BTreeSet<RangeKey>,
    /// Whether anything here has changed since [`Self::take_news`].
    is_news: bool,
}

impl Index {
    /// Brings the index up to date. Returns whether the generation has changed since the last
    /// [`Self::take_news`].
    pub fn follow(&mut self, group: &Group) -> bool {
        if self.generation != Some(group.generation()) {
            let membership = group.membership();
            let members = membership.members().iter();
            self.generation = Some(group.generation());
            self.keys = members
                .map(|(key, it)| (it.spec.id.clone(), *key))
                .collect();
            self.holdings = membership.holdings();
            self.has_free = (membership.ranges()).any(|(_, it)| it.owner.is_none());
            self.is_news = true;
        }
        if self.has_free {
            let pending = group.pending_ranges();
            self.is_news |= pending != self.pending;
            self.pending = pending;
        }
        self.is_news
    }

    pub fn take_news(&mut self) -> bool {
        std::mem::take(&mut self.is_news)
    }

    pub fn member<'a>(&self, group: &'a Group, id: &str) -> Option<(MemberKey, &'a Member)> {
        let key = *self.keys.get(id)?;
        Some((key, &group.membership().members()[&key]))
    }

    pub fn holdings(&self, member: MemberKey) -> &Holdings {
        &self.holdings[&member]
    }

    /// Returns the ranges that `member` can acquire now. It must first release what it has to.
    pub fn acquirable(&self, group: &Group, member: MemberKey) -> Vec<RangeKey> {
        let holdings = self.holdings(member);
        let awaited = holdings.awaited.iter().map(|(key, _)| *key);
        let mut free = Vec::from_iter(awaited);
        free.retain(|key| group.is_free_for(member, *key, &self.pending));
        if !free.is_empty() && holdings.has_revoked() {
            free.clear();
        }
        free
    }

    /// Whether a heartbeat would tell the member `id` something that it did not know at `since`.
    pub fn has_news(&self, group: &Group, id: &str, since: u64) -> bool {
        let Some((key, member)) = self.member(group, id) else {
            return true;
        };
        let mut owned = self.holdings(key).owned.iter();
        member.epoch > since
            || owned.any(|(_, it)| it.revoked > since)
            || !self.acquirable(group, key).is_empty()
    }

    pub fn assignment(&self, group: &Group, key: MemberKey) -> Assignment {
        let membership = group.membership();
        let member = &membership.members()[&key];
        let holdings = self.holdings(key);
        let owned = holdings.owned.iter().map(|&(key, range)| {
            let topic = &membership.topics()[&key.topic].name;
            let commit = group.commit_of(topic, key.topic, key.range);
            OwnedRange {
                key,
                term: range.term,
                is_revoked: range.is_revoked(),
                committed: commit.map(|(offset, _)| offset),
            }
        });
        let topics = member.topics.iter();
        Assignment {
            epoch: member.epoch,
            generation: group.generation(),
            topics: topics.filter_map(|id| membership.topic(*id)).collect(),
            ranges: owned.collect(),
            awaited: holdings.awaited.len() as u32,
        }
    }
}
