//! What a member of the SDK asks of a router, and what the router answers (ADR 120).
//!
//! Any router serves any member. A member has at most one request under way, beside its `Watch`.
//! It may repeat each request, also at another router.

use crate::entry::Subscription;
use crate::membership::RangeKey;
use crate::state::MAX_LABEL_BYTES;
use seamlog_wire::Offset;
use seamlog_wire::admin::MAX_SESSION_MS;
use seamlog_wire::topic::MAX_NAME_LEN;
use serde::{Deserialize, Serialize};

/// The shortest session timeout that a router accepts.
pub const MIN_SESSION_MS: u64 = 500;

/// Who a client says it is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Caller {
    /// The client draws it at random, and keeps it when it joins again.
    pub id: String,
    /// The name of a static member.
    pub instance: Option<String>,
    /// The epoch of the latest answer that the client has taken, or 0 in a join.
    pub epoch: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberRequest {
    pub from: Caller,
    pub action: MemberAction,
}

impl MemberRequest {
    /// Whether the names and the session timeout are within the bounds that the SDK keeps.
    pub(crate) fn is_plausible(&self) -> bool {
        let is_short = |text: &String| text.len() <= MAX_LABEL_BYTES;
        let joins_well = match &self.action {
            MemberAction::Join {
                label,
                session_timeout_ms,
                topics,
            } => {
                is_short(label)
                    && (MIN_SESSION_MS..=MAX_SESSION_MS).contains(session_timeout_ms)
                    && topics.iter().all(|it| it.len() <= MAX_NAME_LEN)
            }
            MemberAction::Heartbeat { .. }
            | MemberAction::Commit { .. }
            | MemberAction::Seek { .. }
            | MemberAction::Leave
            | MemberAction::Watch { .. } => true,
        };
        joins_well && is_short(&self.from.id) && self.from.instance.iter().all(is_short)
    }
}

/// The first four are answered with an [`Assignment`]. Each acts only on the terms that had begun
/// by the caller's epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberAction {
    /// Joins the group, or replaces the static member of the same name. A member that is in the
    /// group already keeps its ranges.
    Join {
        label: String,
        session_timeout_ms: u64,
        topics: Vec<String>,
    },
    /// Gives up the ranges in `released`, also if they are not revoked. The member must never read
    /// them again in their present terms.
    Heartbeat {
        released: Vec<RangeKey>,
    },
    /// Raises committed offsets, in all of these ranges or in none.
    Commit {
        offsets: Vec<(RangeKey, Offset)>,
    },
    /// Sets a committed offset, also to a lower one, and begins a new term there.
    Seek {
        range: RangeKey,
        to: Offset,
    },
    Leave,
    /// Waits until a heartbeat would bring news since the assignment of this `generation`. The
    /// answer is `Done`, and may come without news. It renews no lease.
    Watch {
        generation: u64,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberAnswer {
    /// The router has read back an entry for this request. So nobody can evict the member until
    /// one session timeout after the member sent it.
    Assigned(Assignment),
    /// A Kafka client's heartbeat has no news. The SDK never gets this answer.
    Unchanged {
        /// Whether the member is about to get ranges, and should ask again soon.
        is_waiting: bool,
    },
    Done,
    Refused(Refusal),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assignment {
    pub epoch: u64,
    /// The group's generation.
    pub generation: u64,
    /// The member's topics. A topic is missing while it does not exist, or the router lags.
    pub topics: Vec<Subscription>,
    /// All ranges that the member owns, in order.
    pub ranges: Vec<OwnedRange>,
    /// How many further ranges the member is about to get.
    pub awaited: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OwnedRange {
    pub key: RangeKey,
    /// It is higher for each later owner, and after each seek or reset. In a new term the member
    /// starts at `committed`.
    pub term: u64,
    /// The member must stop reading the range, commit, and release it.
    pub is_revoked: bool,
    pub committed: Option<Offset>,
}

seamlog_wire::stored_as_row!(OwnedRange: key, term, is_revoked, committed);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Refusal {
    /// The caller is not in the group. It has lost its ranges, and may join again.
    UnknownMember,
    /// The group has the caller's id, but never told it this epoch. The remedy is the same.
    FencedEpoch,
    /// A newer member has the caller's instance name.
    Replaced,
    /// A running member has the instance name with which a Kafka client joins.
    InstanceInUse,
    /// The caller does not own a range of its commit, or not in that term. Nothing was committed.
    NotOwner,
    /// Kafka clients with the classic protocol are members.
    ClassicMembers,
    /// Members of release 0.3.0 or earlier are in the group.
    OldMembers,
    /// The group would exceed its limit of the named thing.
    Full(String),
    /// The producer of the pending offsets, or its transaction, has a successor.
    ProducerFenced,
    /// The group has changed meanwhile, or a transaction must end first. The caller asks again.
    AskAgain,
}
