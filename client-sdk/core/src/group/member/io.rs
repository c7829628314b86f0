//! The settings, inputs and effects of a group [`Member`](super::Member).
//!
//! A `term` is one period in which the member owns a range.

use crate::group::progress::Position;
use crate::group::{CommitError, GroupError};
use seamlog_group::admin::GroupAnswer;
use seamlog_group::entry::Subscription;
use seamlog_group::member::MemberRequest;
use seamlog_group::membership::RangeKey;
use seamlog_wire::{Offset, WireError};
use std::collections::BTreeMap;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberSettings {
    /// The group's name, for errors.
    pub group: String,
    /// It must be random, so that no other member of the group ever has it.
    pub id: String,
    /// The member reads these very topics, and no later ones of the same names.
    pub topics: Vec<Subscription>,
    /// A name for operators.
    pub label: String,
    /// The member replaces an earlier one with this name.
    pub instance: Option<String>,
    /// Routers evict the member after this much silence.
    pub session_timeout_us: u64,
    /// The interval at which processed records are committed. With `None` the application commits.
    pub auto_commit_us: Option<u64>,
    /// How long a revoked range waits for the application to finish its delivered records or,
    /// without auto commit, to commit them. Then the range moves anyway.
    pub release_patience_us: u64,
    /// A commit, a seek or a close fails with [`CommitError::Unknown`] after this time.
    pub commit_deadline_us: u64,
}

/// The position in each owned range whose start offset is known.
pub type Positions = BTreeMap<RangeKey, Position>;

/// What the application asks to commit. Maps a range to the term in which its records were
/// delivered, and to the offset after the last of them.
pub type Claims = BTreeMap<RangeKey, (u64, Offset)>;

/// What the application waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Call {
    Commit(Claims),
    /// Moves a range and its commit to the offset `to`.
    Seek {
        range: RangeKey,
        to: Offset,
    },
}

/// An event for the member. It joins at its first step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// The outcome of the latest [`Effect::Send`].
    Answer(Result<GroupAnswer, WireError>),
    /// The latest [`Effect::Watch`] has ended, with an answer or an error.
    WatchEnded { has_failed: bool },
    /// The cluster confirms that the topic of this name is gone.
    TopicDeleted(String),
    /// An [`Effect::Done`] with the same `ticket` follows, unless the member stops first.
    Call { ticket: u64, call: Call },
    /// Leaves the group. With auto commit the member first commits the processed records.
    Close,
    /// The timer fired, or a position changed.
    Tick,
}

/// Why a member ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    Group(GroupError),
    /// Holds the topic's name.
    TopicDeleted(String),
    /// Holds the router's explanation.
    NotAuthorized(String),
}

/// An action for the shell, which must carry it out before it delivers another record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Send this request, and ignore the outcome of any earlier one. With `elsewhere`, avoid the
    /// router of the earlier one, and drop the watch.
    Send {
        request: MemberRequest,
        elsewhere: bool,
    },
    /// Send this `Watch`, and ignore the outcome of any earlier one.
    Watch(MemberRequest),
    /// The router does not know these topics. Find out whether one of them is deleted.
    LookUp(Vec<Subscription>),
    /// Start reading the range at `from`. With `None` nothing is committed, and the application's
    /// start setting applies.
    Begin {
        range: RangeKey,
        term: u64,
        from: Option<Offset>,
    },
    /// Deliver no more records of the range in this term.
    Revoke { range: RangeKey },
    /// Forget the range's position, because its term has ended.
    End { range: RangeKey },
    /// Report the result of the call with this `ticket`.
    Done {
        ticket: u64,
        result: Result<(), CommitError>,
    },
    /// The group has evicted the member, which joins again.
    Evicted,
    /// Tell the application what the member waits for.
    Waiting(GroupError),
    /// End the application's consumer with this error. `Stopped` follows.
    Failed(Failure),
    /// The last effect. With an error the member may stay in the group until it is evicted.
    Stopped(Result<(), CommitError>),
}
