//! How openraft's types are stored. Each has a twin here, so that a new version of openraft cannot
//! change what is on a member's disk. Use it as `#[serde(with = "stored")]`.

use super::types::{EncodedCommand, Entry, LogId, SnapshotMeta, StoredMembership, Types, Vote};
use bytes::Bytes;
use openraft::EntryPayload;
use openraft::impls::leader_id_adv::LeaderId;
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::{BTreeMap, BTreeSet};

type Node = <Types as openraft::RaftTypeConfig>::Node;
type Membership = openraft::Membership<u64, Node>;

/// A type of openraft that is stored as a type of ours.
pub trait Stored: Sized {
    type Twin: Serialize + DeserializeOwned;

    fn to_twin(&self) -> Self::Twin;

    /// Converts back, or says why openraft rejects the value.
    fn from_twin(twin: Self::Twin) -> Result<Self, String>;
}

pub fn serialize<T: Stored, S: Serializer>(value: &T, to: S) -> Result<S::Ok, S::Error> {
    value.to_twin().serialize(to)
}

pub fn deserialize<'de, T: Stored, D: Deserializer<'de>>(from: D) -> Result<T, D::Error> {
    T::from_twin(T::Twin::deserialize(from)?).map_err(D::Error::custom)
}

impl<T: Stored> Stored for Option<T> {
    type Twin = Option<T::Twin>;

    fn to_twin(&self) -> Self::Twin {
        self.as_ref().map(T::to_twin)
    }

    fn from_twin(twin: Self::Twin) -> Result<Self, String> {
        twin.map(T::from_twin).transpose()
    }
}

#[derive(Serialize, Deserialize)]
pub struct LogIdTwin {
    term: u64,
    /// The Raft id of the leader that created the entry.
    leader: u64,
    index: u64,
}

impl Stored for LogId {
    type Twin = LogIdTwin;

    fn to_twin(&self) -> LogIdTwin {
        LogIdTwin {
            term: self.leader_id.term,
            leader: self.leader_id.node_id,
            index: self.index,
        }
    }

    fn from_twin(twin: LogIdTwin) -> Result<Self, String> {
        let (term, node_id) = (twin.term, twin.leader);
        Ok(LogId::new(LeaderId { term, node_id }, twin.index))
    }
}

#[derive(Serialize, Deserialize)]
pub struct VoteTwin {
    term: u64,
    /// The Raft id of the member that got the vote.
    member: u64,
    /// A quorum has elected `member`.
    elected: bool,
}

impl Stored for Vote {
    type Twin = VoteTwin;

    fn to_twin(&self) -> VoteTwin {
        VoteTwin {
            term: self.leader_id.term,
            member: self.leader_id.node_id,
            elected: self.committed,
        }
    }

    fn from_twin(twin: VoteTwin) -> Result<Self, String> {
        Ok(Vote {
            committed: twin.elected,
            ..Vote::new(twin.term, twin.member)
        })
    }
}

#[derive(Serialize, Deserialize)]
pub struct MembershipTwin {
    /// One set, or the old and the new set during a change.
    voters: Vec<BTreeSet<u64>>,
    /// The voters and the learners.
    members: BTreeMap<u64, Node>,
}

impl Stored for Membership {
    type Twin = MembershipTwin;

    fn to_twin(&self) -> MembershipTwin {
        MembershipTwin {
            voters: self.get_joint_config().clone(),
            members: self.nodes().map(|(id, node)| (*id, node.clone())).collect(),
        }
    }

    fn from_twin(twin: MembershipTwin) -> Result<Self, String> {
        if twin.voters.is_empty() && twin.members.is_empty() {
            return Ok(Membership::default());
        }
        Membership::new(twin.voters, twin.members).map_err(|why| why.to_string())
    }
}

#[derive(Serialize, Deserialize)]
pub struct EntryTwin {
    id: LogIdTwin,
    payload: PayloadTwin,
}

#[derive(Serialize, Deserialize)]
enum PayloadTwin {
    /// The empty entry with which a leader begins its term.
    Blank,
    Command(Bytes),
    Members(MembershipTwin),
}

impl Stored for Entry {
    type Twin = EntryTwin;

    fn to_twin(&self) -> EntryTwin {
        let payload = match &self.payload {
            EntryPayload::Blank => PayloadTwin::Blank,
            EntryPayload::Normal(command) => PayloadTwin::Command(command.0.clone()),
            EntryPayload::Membership(members) => PayloadTwin::Members(members.to_twin()),
        };
        let id = self.log_id.to_twin();
        EntryTwin { id, payload }
    }

    fn from_twin(twin: EntryTwin) -> Result<Self, String> {
        let payload = match twin.payload {
            PayloadTwin::Blank => EntryPayload::Blank,
            PayloadTwin::Command(bytes) => EntryPayload::Normal(EncodedCommand(bytes)),
            PayloadTwin::Members(twin) => EntryPayload::Membership(Membership::from_twin(twin)?),
        };
        let log_id = LogId::from_twin(twin.id)?;
        Ok(Entry { log_id, payload })
    }
}

#[derive(Serialize, Deserialize)]
pub struct SnapshotMetaTwin {
    /// The last entry that the snapshot covers.
    last: Option<LogIdTwin>,
    /// The entry that established `members`.
    members_since: Option<LogIdTwin>,
    members: MembershipTwin,
}

impl Stored for SnapshotMeta {
    type Twin = SnapshotMetaTwin;

    fn to_twin(&self) -> SnapshotMetaTwin {
        SnapshotMetaTwin {
            last: self.last_log_id.to_twin(),
            members_since: self.last_membership.log_id().to_twin(),
            members: self.last_membership.membership().to_twin(),
        }
    }

    fn from_twin(twin: SnapshotMetaTwin) -> Result<Self, String> {
        let since = Stored::from_twin(twin.members_since)?;
        Ok(SnapshotMeta {
            last_log_id: Stored::from_twin(twin.last)?,
            last_membership: StoredMembership::new(since, Stored::from_twin(twin.members)?),
        })
    }
}
