//! The real coordinator, with as little of a router around it as a test needs.

use router_core::group::{Coordinator, Need};
use seamlog_group::entry::{GroupEntry, Subscription};
use seamlog_group::member::{MemberAnswer, MemberRequest};
use seamlog_group::state::{ApplyOutcome, Group};
use seamlog_wire::Tick;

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

    /// Returns a watch that has ended.
    pub fn take(&mut self, group: &Group, request: MemberRequest, reply: R) -> Option<R> {
        let known = self.coordinator.member(group, &request.from.id);
        let stored = known.map(|it| it.spec.clone());
        let mut need = Need::of_sdk(request, stored, |_| self.topic.clone());
        if let Some((_, topics)) = need.wanted() {
            topics.extend(self.topic.clone());
        }
        let (watch, said) = self.coordinator.serve(group, need, reply)?;
        assert_eq!(said, MemberAnswer::Done);
        Some(watch)
    }

    /// Runs cycles until one writes nothing, and returns their answers.
    pub fn run(&mut self, now: Tick, group: &mut Group) -> Vec<(R, MemberAnswer)> {
        let mut answers = Vec::new();
        loop {
            let cycle = self.coordinator.plan(now, group);
            answers.extend(cycle.answers);
            if cycle.entries.is_empty() {
                return answers;
            }
            let outcomes = Vec::from_iter(cycle.entries.iter().map(|it| append(group, it)));
            self.coordinator.confirm(now, &outcomes);
        }
    }
}
