//! A router's task for the group: the real coordinator in a small copy of its shell.

use super::member::Request;
use router_core::group::Coordinator;
use seamlog_group::entry::GroupEntry;
use seamlog_group::member::MemberAnswer;
use seamlog_group::state::{ApplyOutcome, Group};
use seamlog_wire::Tick;
use std::rc::Rc;

#[derive(Clone)]
pub struct Task {
    pub coordinator: Coordinator<Request>,
    /// The group, as far as the router has read its log.
    pub view: Rc<Group>,
    /// The requests that the coordinator has yet to take.
    pub inbox: Vec<Request>,
    /// Those that it has taken and not answered.
    pub taken: Vec<Request>,
    /// The entries that are on their way to the log. The task does nothing else meanwhile.
    pub appending: Option<Rc<[GroupEntry]>>,
    has_followed: bool,
}

impl Task {
    pub fn open(log: &Rc<Group>) -> Self {
        Task {
            coordinator: Coordinator::default(),
            view: log.clone(),
            inbox: Vec::new(),
            taken: Vec::new(),
            appending: None,
            has_followed: false,
        }
    }

    pub fn lags(&self, log: &Group) -> bool {
        self.view.next() < log.next()
    }

    pub fn receive(&mut self, request: Request) {
        self.inbox.push(request);
    }

    pub fn follow(&mut self, log: &Rc<Group>) {
        self.view = log.clone();
        self.has_followed = true;
    }

    pub fn read_back(&mut self, now: Tick, log: &Rc<Group>, outcomes: &[ApplyOutcome]) {
        self.view = log.clone();
        self.appending = None;
        self.coordinator.confirm(now, outcomes);
    }

    pub fn is_due(&self, now: Tick) -> bool {
        let is_time = self.coordinator.deadline().is_some_and(|at| at <= now);
        self.appending.is_none() && (is_time || self.has_followed || !self.inbox.is_empty())
    }

    pub fn plan(&mut self, now: Tick) -> Vec<(Request, MemberAnswer)> {
        for request in self.inbox.drain(..) {
            self.coordinator.take(request.call(), request);
            self.taken.push(request);
        }
        let cycle = self.coordinator.plan(now, &self.view);
        for (answered, _) in &cycle.answers {
            let at = self.taken.iter().position(|it| it == answered);
            self.taken.remove(at.expect("a request has one answer"));
        }
        self.has_followed = false;
        self.appending = (!cycle.entries.is_empty()).then(|| cycle.entries.into());
        assert!(!self.is_due(now), "liveness: a coordinator spins");
        cycle.answers
    }
}
