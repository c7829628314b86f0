//! What a coordinator is asked and what it answers, in a form that fits all versions of a request.

use bytes::Bytes;
use kafka_protocol::error::ResponseError;
use seamlog_group::kafka::{KafkaMember, Round};
use std::collections::BTreeMap;

/// An answer, or the error that the client gets in its place.
pub type Outcome<T> = Result<T, ResponseError>;

/// Who a client says it is.
#[derive(Clone, Debug, Default)]
pub struct Identity {
    /// The member id. Empty if the client has none.
    pub member: String,
    /// The `group.instance.id` of a static member.
    pub instance: Option<String>,
}

#[derive(Clone, Debug)]
pub struct Join {
    /// The client, without an assignment. Its id is empty if it has none yet.
    pub member: KafkaMember,
    pub protocol_type: String,
    /// The version of the client's JoinGroup request, which tells what answers it understands.
    pub version: i16,
    /// A random number that makes a new member id unique.
    pub nonce: u128,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JoinAnswer {
    /// The client must join again with this id, so that its retries add no members (KIP-394).
    UseId(String),
    Joined(Joined),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Joined {
    /// The id of the member that gets this answer.
    pub member: String,
    /// The result of the rebalance. It lists the members only for the leader.
    pub round: Round,
    /// Tells a static leader that has restarted that the assignments stand (KIP-814).
    pub skip_assignment: bool,
}

#[derive(Clone, Debug, Default)]
pub struct SyncRequest {
    pub who: Identity,
    pub generation: i32,
    /// If the client names the type or the protocol, it must be the group's.
    pub protocol_type: Option<String>,
    pub protocol: Option<String>,
    /// The leader's assignments, by member id.
    pub assignments: BTreeMap<String, Bytes>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Synced {
    pub protocol_type: String,
    pub protocol: Option<String>,
    pub assignment: Bytes,
}

/// What the caller must do: store `round` (the members and assignments of one generation), and only
/// then send the answers. If it cannot store the round, it must drop the coordinator.
pub struct Output<J, S> {
    pub round: Option<Round>,
    pub joins: Vec<(J, Outcome<JoinAnswer>)>,
    pub syncs: Vec<(S, Outcome<Synced>)>,
}

impl<J, S> Default for Output<J, S> {
    fn default() -> Self {
        Output {
            round: None,
            joins: Vec::new(),
            syncs: Vec::new(),
        }
    }
}

/// The state of a group, as Kafka's tools show it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupState {
    Empty,
    PreparingRebalance,
    CompletingRebalance,
    /// With KIP-848, the assignor has yet to run.
    Assigning,
    /// With KIP-848, ranges are on their way to their targets.
    Reconciling,
    Stable,
}

impl GroupState {
    pub fn name(self) -> &'static str {
        match self {
            GroupState::Empty => "Empty",
            GroupState::PreparingRebalance => "PreparingRebalance",
            GroupState::CompletingRebalance => "CompletingRebalance",
            GroupState::Assigning => "Assigning",
            GroupState::Reconciling => "Reconciling",
            GroupState::Stable => "Stable",
        }
    }
}

#[derive(Clone, Debug)]
pub struct Description {
    pub state: GroupState,
    /// It has a protocol and assignments only if the group is stable.
    pub round: Round,
}
