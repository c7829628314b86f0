//! What a member asks of a coordinator, in a form that fits Kafka's clients and the SDK.

use seamlog_group::entry::Subscription;
use seamlog_group::kafka::{PendingCommits, RangeCommit, TopicCommits};
use seamlog_group::member::{Caller, MemberAction, MemberRequest, Refusal};
use seamlog_group::membership::{MemberKind, MemberSpec, RangeKey};
use seamlog_wire::{Offset, TopicId};
use std::collections::{BTreeMap, BTreeSet};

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

/// What a request needs of the coordinator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Need {
    Call(Box<Call>),
    Watch { id: String, generation: u64 },
    Refuse(Refusal),
}

impl Need {
    /// The caller must still add the topics that `spec` matches, through [`Self::wanted`].
    pub fn call(from: Caller, spec: Option<MemberSpec>, action: Action) -> Self {
        Need::Call(Box::new(Call {
            from,
            wanted: spec.map(|spec| (spec, Vec::new())),
            action,
        }))
    }

    pub fn wanted(&mut self) -> Option<&mut (MemberSpec, Vec<Subscription>)> {
        match self {
            Need::Call(call) => call.wanted.as_mut(),
            Need::Watch { .. } | Need::Refuse(_) => None,
        }
    }

    /// Like [`Self::call`], for a request of the SDK. `stored` is what the group has of its sender.
    pub fn of_sdk(
        MemberRequest { from, action }: MemberRequest,
        stored: Option<MemberSpec>,
        find_topic: impl Fn(TopicId) -> Option<Subscription>,
    ) -> Self {
        let mut spec = stored;
        let action = match action {
            MemberAction::Join {
                label,
                session_timeout_ms,
                topics,
            } => {
                spec = Some(MemberSpec {
                    id: from.id.clone(),
                    instance: from.instance.clone(),
                    kind: MemberKind::Sdk,
                    client_id: label,
                    client_host: String::new(),
                    session_timeout_ms,
                    rebalance_timeout_ms: None,
                    assignor: None,
                    names: topics.into_iter().collect(),
                    pattern: None,
                });
                Some(Action::Join)
            }
            MemberAction::Heartbeat { released } => {
                Some(Action::Heartbeat(Released::These(released)))
            }
            MemberAction::Commit { offsets } => by_topic(offsets, find_topic).map(Action::Commit),
            MemberAction::Seek { range, to } => {
                let topics = by_topic(vec![(range, to)], find_topic);
                topics.and_then(|mut it| it.pop()).map(Action::Seek)
            }
            MemberAction::Leave => return Need::call(from, None, Action::Leave { returns: false }),
            MemberAction::Watch { generation } => {
                let id = from.id;
                return Need::Watch { id, generation };
            }
        };
        let refused = Need::Refuse(Refusal::NotOwner);
        action.map_or(refused, |action| Need::call(from, spec, action))
    }
}

/// Returns `None` if one of the offsets' topics or ranges is unknown.
fn by_topic(
    offsets: Vec<(RangeKey, Offset)>,
    find_topic: impl Fn(TopicId) -> Option<Subscription>,
) -> Option<Vec<TopicCommits>> {
    let mut sorted = BTreeMap::<_, Vec<_>>::new();
    for (key, offset) in offsets {
        sorted.entry(key.topic).or_default().push(RangeCommit {
            range: key.range,
            offset: Some(offset),
            metadata: String::new(),
        });
    }
    let topics = sorted.into_iter().map(|(id, commits)| {
        let topic = find_topic(id)?;
        let fits = commits.iter().all(|it| it.range < topic.ranges);
        fits.then(|| TopicCommits::new(topic, commits))
    });
    topics.collect()
}
