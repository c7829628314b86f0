//! The states of nodes and segments as operators see them.
//!
//! Each state is a lower-case word on the wire and in JSON. The format level does not cover
//! clients, so a client keeps a word that it does not know in `Other`, and prints it unchanged.

use crate::meta::SegmentState;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use strum::{AsRefStr, Display, EnumString};

/// The state of a segd node. metad reports the first variant that applies.
#[derive(Clone, Debug, Default, PartialEq, Eq, AsRefStr, Display, EnumString)]
#[strum(serialize_all = "lowercase")]
pub enum NodeStatus {
    /// metad has declared the node dead.
    Dead,
    /// The node's heartbeats are overdue, or its connection to metad has just broken.
    Silent,
    /// metad moves all copies away from the node, and then forgets it.
    Leaving,
    /// The node gets no new segments, and metad rolls its open segments away.
    Draining,
    /// The node still lacks a copy or a replica, or the leader has not counted its inventory yet.
    Filling,
    /// The node is in full service.
    #[default]
    Live,
    /// A later release sent this word.
    #[strum(default, transparent)]
    Other(String),
}

/// The state of a segment.
#[derive(Clone, Debug, Default, PartialEq, Eq, AsRefStr, Display, EnumString)]
#[strum(serialize_all = "lowercase")]
pub enum SegmentStatus {
    /// metad has placed this candidate, and its nodes are creating it.
    #[default]
    Planned,
    /// Enough nodes have created this candidate for a roll to choose it.
    Ready,
    /// The segment is the head of its range, and takes the appends.
    Open,
    /// The segment's end and successor are final.
    Sealed,
    /// Retention has moved the log start past the segment, and its nodes are deleting it.
    Trimmed,
    /// No roll chose this candidate, or its topic is deleted. Its nodes are deleting it.
    Reclaiming,
    /// The nodes have deleted the segment.
    Reclaimed,
    /// A later release sent this word.
    #[strum(default, transparent)]
    Other(String),
}

impl SegmentStatus {
    /// Returns whether the segment is planned, ready or open, and so may still get records.
    pub fn is_unsealed(&self) -> bool {
        matches!(self, Self::Planned | Self::Ready | Self::Open)
    }
}

impl From<&SegmentState> for SegmentStatus {
    fn from(state: &SegmentState) -> Self {
        match state {
            SegmentState::Planned => Self::Planned,
            SegmentState::Ready { .. } => Self::Ready,
            SegmentState::Open { .. } => Self::Open,
            SegmentState::Sealed { .. } => Self::Sealed,
            SegmentState::Trimmed { .. } => Self::Trimmed,
            SegmentState::Reclaiming => Self::Reclaiming,
            SegmentState::Reclaimed => Self::Reclaimed,
        }
    }
}

/// Makes each of these enums encode, decode and compare like the string of its word.
macro_rules! like_its_word {
    ($($name:ident),+) => {$(
        impl $name {
            /// Returns the word that `seam` prints for this state.
            pub fn as_str(&self) -> &str {
                self.as_ref()
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                to.serialize_str(self.as_str())
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                Ok(Self::from(String::deserialize(from)?.as_str()))
            }
        }

        /// Lets a program compare a state with its word.
        impl PartialEq<&str> for $name {
            fn eq(&self, word: &&str) -> bool {
                self.as_str() == *word
            }
        }
    )+};
}

like_its_word!(NodeStatus, SegmentStatus);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec;
    use serde::de::DeserializeOwned;
    use serde_json::json;
    use std::fmt::{Debug, Display};

    fn assert_like<T>(state: T, word: &'static str)
    where
        T: Serialize + DeserializeOwned + Debug + Display + PartialEq + PartialEq<&'static str>,
    {
        assert_eq!(codec::store(&state), codec::store(word));
        assert_eq!(json!(state), word);
        assert_eq!(state.to_string(), word);
        assert_eq!(state, word);
        assert_eq!(codec::load::<T>(&codec::store(word)), Ok(state));
    }

    #[test]
    fn states_encode_as_the_strings_of_the_first_release() {
        assert_like(NodeStatus::Dead, "dead");
        assert_like(NodeStatus::Silent, "silent");
        assert_like(NodeStatus::Leaving, "leaving");
        assert_like(NodeStatus::Draining, "draining");
        assert_like(NodeStatus::Filling, "filling");
        assert_like(NodeStatus::Live, "live");
        assert_like(SegmentStatus::Planned, "planned");
        assert_like(SegmentStatus::Ready, "ready");
        assert_like(SegmentStatus::Open, "open");
        assert_like(SegmentStatus::Sealed, "sealed");
        assert_like(SegmentStatus::Trimmed, "trimmed");
        assert_like(SegmentStatus::Reclaiming, "reclaiming");
        assert_like(SegmentStatus::Reclaimed, "reclaimed");
    }

    #[test]
    fn a_state_of_a_later_release_keeps_its_word() {
        assert_like(NodeStatus::Other("resting".into()), "resting");
        assert_like(SegmentStatus::Other("archived".into()), "archived");
    }
}
