//! The real coordinator, with as little of a router around it as a test needs. The SDK's router
//! double uses it too.

use router_core::group::{Action, Call, Coordinator, Released};
use seamlog_group::entry::{GroupEntry, Subscription};
use seamlog_group::kafka::{RangeCommit, TopicCommits};
use seamlog_group::member::{MemberAction, MemberAnswer, MemberRequest};
use seamlog_group::membership::{MemberKind, MemberSpec, RangeKey};
use seamlog_group::state::{ApplyOutcome, Group};
use seamlog_wire::{Offset, Tick};

/// `R` is the caller's handle on a request.
pub struct Router<R> {
    pub coordinator: Coordinator<R>,
    /// The one topic that the router knows, if it knows one.
    pub topic: Option<Subscription>,
}

pub fn append(group: &mut Group, entry: &GroupEntry) -> ApplyOutcome {
    let outcome = group.apply(group.next(), 0, Some(entry));
    group.assert_invariants();
    outcome
}

impl<R> Router<R> {
    pub fn new(topic: Subscription) -> Self {
        Router {
            coordinator: Coordinator::default(),
            topic: Some(topic),
        }
    }

    fn commits(&self, offsets: Vec<(RangeKey, Offset)>) -> TopicCommits {
        let commits = offsets.into_iter().map(|(key, offset)| RangeCommit {
            range: key.range,
            offset: Some(offset),
            metadata: String::new(),
        });
        TopicCommits::new(self.topic.clone().unwrap(), commits.collect())
    }

    /// Returns a watch that has ended.
    pub fn take(&mut self, group: &Group, request: MemberRequest, reply: R) -> Option<R> {
        let from = request.from;
        let known = self.coordinator.member(group, &from.id);
        let mut spec = known.map(|it| it.spec.clone());
        let action = match request.action {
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
                Action::Join
            }
            MemberAction::Heartbeat { released } => Action::Heartbeat(Released::These(released)),
            MemberAction::Commit { offsets } => Action::Commit(vec![self.commits(offsets)]),
            MemberAction::Seek { range, to } => Action::Seek(self.commits(vec![(range, to)])),
            MemberAction::Leave => Action::Leave { returns: false },
            MemberAction::Watch { generation } => {
                return self.coordinator.watch(group, from.id, generation, reply);
            }
        };
        let wanted = spec.map(|spec| (spec, Vec::from_iter(self.topic.clone())));
        let call = Call {
            from,
            wanted,
            action,
        };
        self.coordinator.take(call, reply);
        None
    }

    /// Runs rounds until one writes nothing, and returns their answers.
    pub fn run(&mut self, now: Tick, group: &mut Group) -> Vec<(R, MemberAnswer)> {
        let mut answers = Vec::new();
        loop {
            let round = self.coordinator.plan(now, group);
            answers.extend(round.answers);
            if round.entries.is_empty() {
                return answers;
            }
            let outcomes = Vec::from_iter(round.entries.iter().map(|it| append(group, it)));
            self.coordinator.confirm(now, &outcomes);
        }
    }
}
