//! The entries that routers write for members.
//!
//! Several routers write at once, and an entry may land long after it was decided. So each one
//! carries its own condition, and no router needs a fence.

use super::{MemberKey, MemberSpec, RangeKey};
use crate::entry::Subscription;
use crate::kafka::{PendingCommits, TopicCommits};
use seamlog_wire::Offset;
use serde::{Deserialize, Serialize};

/// Names the member for which a router acts, with the epoch that the member knew. The change
/// applies only if that member is still there, and then also shows it alive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Claim {
    pub member: MemberKey,
    pub epoch: u64,
}

seamlog_wire::stored_as_row!(Claim: member, epoch);

/// A run of the assignor. It applies unless another one has applied since the router looked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Targets {
    /// The [epochs](super::Membership::epochs) that the router saw.
    pub changed: u64,
    pub assigned: u64,
    /// The ranges that get another target.
    pub moves: Vec<(RangeKey, MemberKey)>,
}

/// One change. It applies as a whole or not at all, unless its description says otherwise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Adds a member, or replaces the static member of the same instance name. If the id is a
    /// member's already, it only shows that member alive.
    Join {
        spec: MemberSpec,
        topics: Vec<Subscription>,
    },
    /// Replaces what the member said about itself, if that is still as it was at `updated`.
    Update {
        by: Claim,
        updated: u64,
        spec: MemberSpec,
        topics: Vec<Subscription>,
    },
    /// Shows these members alive.
    Alive(Vec<MemberKey>),
    /// Removes the member. With `returns`, a static member only gives up its ranges.
    Leave {
        by: Claim,
        returns: bool,
    },
    /// Removes a silent member, if its latest entry is still at `last_seen`.
    Evict {
        member: MemberKey,
        last_seen: Offset,
    },
    Assign(Targets),
    /// Gives the member those of `ranges` that are free, have it as their target, and have no
    /// pending offset.
    Acquire {
        by: Claim,
        ranges: Vec<RangeKey>,
    },
    /// Frees those of `ranges` that the member owns.
    Release {
        by: Claim,
        ranges: Vec<RangeKey>,
    },
    Commit {
        by: Claim,
        topics: Vec<TopicCommits>,
    },
    /// Adds offsets to a transaction.
    Pending {
        by: Claim,
        offsets: PendingCommits,
    },
    /// Sets offsets, also to lower ones, and begins a new term in their ranges.
    Seek {
        by: Claim,
        to: TopicCommits,
    },
    /// Commits offsets in those of the ranges that have none: a topic has gained them (ADR 85).
    Start(Vec<TopicCommits>),
}

impl Change {
    /// Returns the topics that this change subscribes to or commits in.
    pub fn topics(&self) -> Vec<Subscription> {
        let commits = match self {
            Change::Join { topics, .. } | Change::Update { topics, .. } => return topics.clone(),
            Change::Commit { topics, .. } | Change::Start(topics) => topics,
            Change::Pending { offsets, .. } => &offsets.topics,
            Change::Seek { to, .. } => std::slice::from_ref(to),
            Change::Alive(_)
            | Change::Leave { .. }
            | Change::Evict { .. }
            | Change::Assign(_)
            | Change::Acquire { .. }
            | Change::Release { .. } => &[],
        };
        commits.iter().map(|it| it.topic.clone()).collect()
    }
}
