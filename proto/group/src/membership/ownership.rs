//! Who owns each range of a group, and who should.

use super::{MemberKey, Membership};
use seamlog_wire::TopicId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RangeKey {
    pub topic: TopicId,
    /// The index of the range in its topic.
    pub range: u32,
}

seamlog_wire::stored_as_row!(RangeKey: topic, range);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicOwnership {
    pub name: String,
    /// By range index.
    pub ranges: Vec<Ownership>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ownership {
    pub owner: Option<MemberKey>,
    pub target: Option<MemberKey>,
    /// When the owner acquired the range, or a seek or a reset restarted it. It is the fencing
    /// token: the owner's commits and releases count only from this epoch on.
    pub term: u64,
    /// When the range was revoked, or 0. A revocation stands even if the owner becomes the target
    /// again, because the owner may have stopped reading already.
    pub revoked: u64,
}

seamlog_wire::stored_as_row!(Ownership: owner, target, term, revoked);

impl Ownership {
    pub fn is_revoked(&self) -> bool {
        self.revoked > 0
    }

    /// Whether `member` owns the range, in a term that had begun by its `epoch`.
    pub fn is_owned_by(&self, member: MemberKey, epoch: u64) -> bool {
        self.owner == Some(member) && self.term <= epoch
    }

    pub(crate) fn set_target(&mut self, target: Option<MemberKey>, generation: u64) {
        self.target = target;
        if self.owner.is_some() && self.owner != target && !self.is_revoked() {
            self.revoked = generation;
        }
    }

    pub(crate) fn release(&mut self) {
        self.owner = None;
        self.revoked = 0;
    }
}

/// The ranges of one member, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Holdings {
    /// It includes the revoked ranges.
    pub owned: Vec<(RangeKey, Ownership)>,
    /// The member is their target, and has yet to acquire them.
    pub awaited: Vec<(RangeKey, Ownership)>,
}

impl Holdings {
    pub fn has_revoked(&self) -> bool {
        self.owned.iter().any(|(_, it)| it.is_revoked())
    }
}

impl Membership {
    /// Returns all ranges, in order.
    pub fn ranges(&self) -> impl Iterator<Item = (RangeKey, &Ownership)> {
        self.topics.iter().flat_map(|(&topic, it)| {
            let keys = (0..).map(move |range| RangeKey { topic, range });
            keys.zip(&it.ranges)
        })
    }

    pub fn range(&self, key: RangeKey) -> Option<&Ownership> {
        self.topics.get(&key.topic)?.ranges.get(key.range as usize)
    }

    pub(crate) fn range_mut(&mut self, key: RangeKey) -> Option<&mut Ownership> {
        let topic = self.topics.get_mut(&key.topic)?;
        topic.ranges.get_mut(key.range as usize)
    }

    /// Returns the ranges of each member. It visits all ranges of the group.
    pub fn holdings(&self) -> BTreeMap<MemberKey, Holdings> {
        let mut all = BTreeMap::from_iter(self.members.keys().map(|it| (*it, Holdings::default())));
        for (key, &range) in self.ranges() {
            if let Some(owner) = range.owner {
                all.entry(owner).or_default().owned.push((key, range));
            }
            if let Some(target) = range.target
                && (range.owner.is_none() || range.is_revoked())
            {
                all.entry(target).or_default().awaited.push((key, range));
            }
        }
        all
    }
}
