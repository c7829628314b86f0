//! openraft's generic types as this crate uses them, and their encoding between members. Most
//! messages are openraft's own structs. If an update changes one, we keep its old layout.

use bytes::Bytes;
use seamlog_grpc::RaftMessage;
use seamlog_wire::members::MemberAddr;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::fmt;
use tonic::Status;

/// A command for the state machine. Logs show only its size.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct EncodedCommand(pub Bytes);

impl fmt::Debug for EncodedCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "command of {} bytes", self.0.len())
    }
}

impl fmt::Display for EncodedCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

openraft::declare_raft_types!(
    /// The log stores the name and the last known address of each member.
    pub Types:
        D = EncodedCommand,
        R = Bytes,
        NodeId = RaftId,
        Node = MemberAddr,
);

/// The random identity of one data folder.
pub type RaftId = u64;
/// The voters and the learners.
pub type Membership = openraft::Membership<RaftId, MemberAddr>;
/// A handle to the running openraft instance.
pub type Raft = openraft::Raft<Types, super::machine::RaftMachine>;

pub type Entry = openraft::type_config::alias::EntryOf<Types>;
/// An entry's index, with the term and the leader that created it.
pub type LogId = openraft::type_config::alias::LogIdOf<Types>;
/// A term, the member supported in it, and whether a quorum has elected that member.
pub type Vote = openraft::type_config::alias::VoteOf<Types>;
/// The last entry that a snapshot covers, and the members at that entry.
pub type SnapshotMeta = openraft::type_config::alias::SnapshotMetaOf<Types>;
/// The set of members, with the id of the entry that established it.
pub type StoredMembership = openraft::type_config::alias::StoredMembershipOf<Types>;
/// A snapshot's metadata with the whole serialized state.
pub type Snapshot = openraft::type_config::alias::SnapshotOf<Types, Bytes>;
pub type AppendRequest = openraft::raft::AppendEntriesRequest<Types>;
/// A follower's answer to one append: how far its log matches, or a conflict or a higher vote.
pub type AppendResult = openraft::raft::StreamAppendResult<Types>;
pub type VoteResponse = openraft::raft::VoteResponse<Types>;

/// A request for a vote or a pre-vote, in the layout that every release sends.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct VoteRequest {
    pub vote: Vote,
    pub last_log_id: Option<LogId>,
    /// The voter ignores the lease of its leader.
    pub leadership_transfer: bool,
}

impl From<openraft::raft::VoteRequest<Types>> for VoteRequest {
    fn from(request: openraft::raft::VoteRequest<Types>) -> Self {
        VoteRequest {
            vote: request.vote,
            last_log_id: request.last_log_id,
            leadership_transfer: request.leadership_transfer_from.is_some(),
        }
    }
}

impl VoteRequest {
    /// Returns the request for a voter that holds the vote `own`. openraft ignores only the lease
    /// of the leader that a transfer names. No read relies on a lease, so we name the voter's.
    pub fn for_voter(self, own: Vote) -> openraft::raft::VoteRequest<Types> {
        openraft::raft::VoteRequest {
            vote: self.vote,
            last_log_id: self.last_log_id,
            leadership_transfer_from: self.leadership_transfer.then_some(own),
        }
    }
}

/// Encodes a message to another member.
pub fn encode(value: &impl Serialize) -> RaftMessage {
    let body = seamlog_wire::codec::encode(value);
    RaftMessage { body: body.into() }
}

/// Decodes a message from another member. Fails with `InvalidArgument`.
pub fn decode<T: DeserializeOwned>(message: &RaftMessage) -> Result<T, Status> {
    seamlog_wire::codec::decode(&message.body).map_err(|why| {
        let text = format!("cannot parse a Raft message: {why}; all members must run one version");
        Status::invalid_argument(text)
    })
}
