//! What a member asks of a coordinator, in a form that fits Kafka's clients and the SDK.

use seamlog_group::entry::Subscription;
use seamlog_group::kafka::{PendingCommits, TopicCommits};
use seamlog_group::member::Caller;
use seamlog_group::membership::{MemberSpec, RangeKey};
use std::collections::BTreeSet;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    pub from: Caller,
    /// What the member wants to be, with the topics that match now. A join must have it.
    pub wanted: Option<(MemberSpec, Vec<Subscription>)>,
    pub action: Action,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    Join,
    Heartbeat(Released),
    Commit(Vec<TopicCommits>),
    Pending(PendingCommits),
    Seek(TopicCommits),
    /// With `returns`, a static member keeps its place for a session timeout.
    Leave {
        returns: bool,
    },
}

/// The ranges that a heartbeat gives up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Released {
    These(Vec<RangeKey>),
    /// A Kafka client lists what it has, and so gives up the revoked ranges that it omits.
    AllBut(BTreeSet<RangeKey>),
}
