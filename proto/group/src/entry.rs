//! The entries of a group's log. Each is the value of one record, in the storage format of
//! [`seamlog_wire::codec`].
//!
//! A reader stops at an entry of a newer format, because skipping it would give the reader a
//! different state than newer readers have. All readers skip a value that is not an entry.

use super::kafka::KafkaChange;
use super::membership::Change;
use super::state::Group;
use seamlog_wire::codec::{self, CodecError, STORAGE_VERSION};
use seamlog_wire::topic::MAX_RANGES_OF_0_2;
use seamlog_wire::txn::Marker;
use seamlog_wire::{Offset, TopicId};
use serde::{Deserialize, Serialize};
use std::fmt;
use thiserror::Error;

/// The first byte of the entries that release 0.2.0 introduced. The other bytes are encoded as in
/// every entry.
const FORMAT_OF_0_2: u8 = 3;
/// The same for release 0.3.0.
pub(crate) const FORMAT_OF_0_3: u8 = 4;
/// The same for release 0.4.0. A router writes such entries from format level 5 on.
pub(crate) const FORMAT_OF_0_4: u8 = 5;

/// Identifies a member of release 0.3.0 or earlier, from its join until it leaves or is evicted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MemberId {
    /// A random number that the member's process draws.
    pub session: u64,
    /// How often this session has joined again after an eviction. The new id fences the entries
    /// that the member wrote before.
    pub rejoins: u32,
}

seamlog_wire::stored_as_row!(MemberId: session, rejoins);

impl fmt::Display for MemberId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}.{}", self.session, self.rejoins)
    }
}

/// A Kafka group's coordinator, from the time when it took the group over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Writer {
    /// A random number that the coordinator draws at each takeover.
    pub id: u64,
    /// The coordinator took its state from the entries below this offset.
    pub read_until: Offset,
}

seamlog_wire::stored_as_row!(Writer: id, read_until);

/// A topic to consume, as the entry's author looked it up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscription {
    pub topic: String,
    /// Ids only rise, so a re-created topic of the same name has a higher one.
    pub id: TopicId,
    /// The number of ranges: 1 to 1,024.
    pub ranges: u32,
}

/// An offset to commit in one range.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangeOffset {
    pub topic: String,
    /// The index of the range in its topic.
    pub range: u32,
    /// The offset after the last processed record.
    pub offset: Offset,
}

/// An action of a member. Every action also counts as a heartbeat. `generation` is the group's
/// generation as the member knew it when it wrote the entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// Joins the group and rebalances `topics`; from an existing member it is only a heartbeat.
    /// `label` is a name for operators. Others may evict the member after `session_timeout_ms` of
    /// silence. With `is_instance`, the member is static: it replaces an earlier instance with the
    /// same label and topics.
    Join {
        label: String,
        is_instance: bool,
        session_timeout_ms: u64,
        topics: Vec<Subscription>,
    },
    Heartbeat,
    /// Leaves the group. The member's ranges pass to the others at once.
    Leave,
    /// Commits offsets in ranges that the member owns and already owned in `generation`. Never
    /// lowers a committed offset.
    Commit {
        generation: u64,
        offsets: Vec<RangeOffset>,
    },
    /// Hands the range with index `range` over to its next owner, and commits `offset` if given.
    /// Ignored unless a hand-over is pending that had begun by `generation`.
    Release {
        generation: u64,
        topic: String,
        range: u32,
        offset: Option<Offset>,
    },
    /// Sets the committed offset of a range that the member owns, also to a lower one, and begins a
    /// new term there.
    Seek {
        generation: u64,
        to: RangeOffset,
    },
}

/// One record of a group's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupEntry {
    /// An action of `member`. `seq` numbers the entries of its session, so that the member can
    /// match them when it reads them back.
    Member {
        member: MemberId,
        seq: u64,
        act: Action,
    },
    /// Removes a member that was silent for its session timeout. Applies only if the member's
    /// latest entry is still at `last_seen`, so an author that lags behind evicts nobody.
    Evict { member: MemberId, last_seen: Offset },
    /// An operator sets committed offsets. Without `force`, applies only while the topic has no
    /// subscriber and the group has no Kafka member. With `force`, removes all Kafka members.
    Reset {
        /// A random number by which the author recognizes the entry.
        ticket: u64,
        force: bool,
        topic: Subscription,
        /// Pairs of range index and new committed offset.
        offsets: Vec<(u32, Offset)>,
    },
    /// Removes these deleted topics, with their offsets and their subscribers.
    Forget { topics: Vec<TopicId> },
    /// The state after all entries below offset `at`. A reader can start from it.
    Snapshot { at: Offset, group: Group },
    /// A change by a Kafka group's coordinator. Ignored if `writer` is superseded.
    Kafka { writer: Writer, change: KafkaChange },
    /// Adds the ranges that a known topic has gained. They are committed at offset 0, because all
    /// their records are newer than the group.
    Grow { topic: Subscription },
    /// Commits or drops a producer's pending offsets. Any router may write it.
    Marker(Marker),
    /// A change of the members whose ranges a router assigns. Any router may write it.
    Membership(Change),
}

/// Why a record's value cannot be decoded as an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum GroupEntryError {
    /// A newer version wrote the entry, with this format byte. The reader must stop.
    #[error("the entry has format {0}, but this client reads up to {FORMAT_OF_0_4}; update it")]
    Newer(u8),
    /// The value is not an entry at all. Every reader skips it.
    #[error("the record is not a group entry")]
    Foreign,
}

impl GroupEntry {
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = codec::store(self);
        if self.needs_0_2() {
            bytes[0] = FORMAT_OF_0_2;
        }
        if self.has_many_ranges() || self.is_of_transactions() {
            bytes[0] = FORMAT_OF_0_3;
        }
        if self.needs_0_4() {
            bytes[0] = FORMAT_OF_0_4;
        }
        bytes
    }

    /// Whether a member of release 0.3.0 must stop at this entry, because routers have taken its
    /// group over.
    pub(crate) fn needs_0_4(&self) -> bool {
        matches!(self, GroupEntry::Membership(_))
            || matches!(self, GroupEntry::Snapshot { group, .. } if group.has_membership())
    }

    /// Whether a topic in this entry has more ranges than release 0.2 allows. That release would
    /// apply the entry differently, so it must stop there.
    pub(crate) fn has_many_ranges(&self) -> bool {
        let is_large = |topic: &Subscription| topic.ranges > MAX_RANGES_OF_0_2;
        match self {
            GroupEntry::Member {
                act: Action::Join { topics, .. },
                ..
            } => topics.iter().any(is_large),
            GroupEntry::Kafka {
                change: KafkaChange::Offsets(all),
                ..
            } => all.iter().any(|it| is_large(&it.topic)),
            GroupEntry::Reset { topic, .. } | GroupEntry::Grow { topic } => is_large(topic),
            GroupEntry::Snapshot { group, .. } => group.most_ranges() > MAX_RANGES_OF_0_2 as usize,
            GroupEntry::Member { .. }
            | GroupEntry::Kafka { .. }
            | GroupEntry::Evict { .. }
            | GroupEntry::Forget { .. }
            | GroupEntry::Marker(_)
            | GroupEntry::Membership(_) => false,
        }
    }

    /// Whether release 0.2 must stop at this entry. It skips a marker, which changes no offset
    /// unless such an entry has come before.
    fn is_of_transactions(&self) -> bool {
        match self {
            GroupEntry::Marker(_) | GroupEntry::Membership(_) => false,
            GroupEntry::Kafka { change, .. } => matches!(change, KafkaChange::Pending(_)),
            GroupEntry::Snapshot { group, .. } => group.has_txn_states(),
            GroupEntry::Member { .. }
            | GroupEntry::Evict { .. }
            | GroupEntry::Reset { .. }
            | GroupEntry::Forget { .. }
            | GroupEntry::Grow { .. } => false,
        }
    }

    /// Whether this entry is stored with [`FORMAT_OF_0_2`].
    fn needs_0_2(&self) -> bool {
        match self {
            GroupEntry::Kafka { .. } | GroupEntry::Grow { .. } => true,
            GroupEntry::Snapshot { group, .. } => group.round().is_some(),
            GroupEntry::Member { .. }
            | GroupEntry::Evict { .. }
            | GroupEntry::Reset { .. }
            | GroupEntry::Forget { .. }
            | GroupEntry::Marker(_)
            | GroupEntry::Membership(_) => false,
        }
    }

    pub fn decode(value: &[u8]) -> Result<GroupEntry, GroupEntryError> {
        let loaded = match value {
            [FORMAT_OF_0_2 | FORMAT_OF_0_3 | FORMAT_OF_0_4, body @ ..] => {
                codec::load(&[&[STORAGE_VERSION][..], body].concat())
            }
            _ => codec::load(value),
        };
        loaded.map_err(|why| match why {
            CodecError::Newer { found, .. } => GroupEntryError::Newer(found),
            CodecError::Older { .. } | CodecError::Malformed(_) => GroupEntryError::Foreign,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_round_trip_and_other_values_are_classified() {
        let member = MemberId {
            session: 7,
            rejoins: 1,
        };
        let release = Action::Release {
            generation: 3,
            topic: "t".into(),
            range: 2,
            offset: Some(Offset(9)),
        };
        for entry in [
            GroupEntry::Member {
                member,
                seq: 4,
                act: release,
            },
            GroupEntry::Evict {
                member,
                last_seen: Offset(5),
            },
            GroupEntry::Snapshot {
                at: Offset(8),
                group: Group::default(),
            },
        ] {
            assert_eq!(GroupEntry::decode(&entry.encode()), Ok(entry));
        }
        assert_eq!(GroupEntry::decode(b""), Err(GroupEntryError::Foreign));
        assert_eq!(GroupEntry::decode(&[0, 1]), Err(GroupEntryError::Foreign));
        assert_eq!(GroupEntry::decode(&[2, 200]), Err(GroupEntryError::Foreign));
        assert_eq!(GroupEntry::decode(&[9, 0]), Err(GroupEntryError::Newer(9)));
    }

    #[test]
    fn golden_groups() {
        seamlog_golden::Golden::new("groups")
            .stored::<GroupEntry>("GroupEntry")
            .check();
    }
}
