//! Coordinates the members whose ranges routers assign: the SDK's, and Kafka's of KIP-848
//! (ADR 120).
//!
//! Each router that has such a member runs a coordinator, so several may act at once. A coordinator
//! keeps nothing that matters. It works in cycles: [`Coordinator::plan`] returns entries, the shell
//! appends them and reads them back, and [`Coordinator::confirm`] takes their outcomes. An entry
//! that was read back also proves that the state includes all that happened before the append.
//!
//! - A member learns an epoch or a range, and gets a lease, only after such an entry.
//! - G2: a takeover moves no range. A new coordinator gives each member a whole session timeout,
//!   and calls a member unknown only after such an entry.

mod call;
mod index;
mod liveness;
mod request;
#[cfg(test)]
mod tests;

pub use call::{Action, Call, Need, Released};

use index::Index;
use liveness::Liveness;
use request::{Request, Step};
use seamlog_group::entry::GroupEntry;
use seamlog_group::member::MemberAnswer;
use seamlog_group::membership::{Change, Member};
use seamlog_group::state::{ApplyOutcome, Group};
use seamlog_wire::Tick;
use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};

/// Why a coordinator has removed a member, for the router's log and metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Removal {
    SessionTimeout,
    RebalanceTimeout,
}

/// What a cycle has decided.
#[derive(Debug)]
pub struct Cycle<R> {
    /// The shell appends these in order, and then calls [`Coordinator::confirm`], unless there are
    /// none. After a failure it must drop the coordinator.
    pub entries: Vec<GroupEntry>,
    /// The shell may send these at once.
    pub answers: Vec<(R, MemberAnswer)>,
}

/// One router's coordinator of one group. `R` is the shell's handle on a call.
#[derive(Clone, Debug)]
pub struct Coordinator<R> {
    requests: Vec<(R, Request)>,
    /// The waiting `Watch` of each member id, with the generation that the member knows.
    watches: BTreeMap<String, (R, u64)>,
    index: Index,
    liveness: Liveness,
    /// The members that the present cycle removes, by the index of its entry.
    removals: BTreeMap<usize, (String, Removal)>,
    /// Whether the router has read entries back since it last planned.
    has_read_back: bool,
}

impl<R> Default for Coordinator<R> {
    fn default() -> Self {
        Coordinator {
            requests: Vec::new(),
            watches: BTreeMap::new(),
            index: Index::default(),
            liveness: Liveness::default(),
            removals: BTreeMap::new(),
            has_read_back: false,
        }
    }
}

/// Returns an entry that changes nothing, and that every release can read.
pub fn barrier() -> GroupEntry {
    GroupEntry::Forget { topics: Vec::new() }
}

impl<R> Coordinator<R> {
    /// Takes a call between two cycles. Its handle comes back with the answer in a later cycle.
    pub fn take(&mut self, call: Call, reply: R) {
        self.requests.push((reply, Request::new(call)));
    }

    /// Takes the `Watch` of the member `id`, in place of its earlier one. Returns the handle that
    /// the shell must answer with `Done` at once: that earlier one, or this one if it has news.
    pub fn watch(&mut self, group: &Group, id: String, generation: u64, reply: R) -> Option<R> {
        self.index.follow(group);
        if self.index.has_news(group, &id, generation) {
            return Some(reply);
        }
        self.watches.insert(id, (reply, generation)).map(|it| it.0)
    }

    /// Takes any request. Returns the answer that the shell must send at once, if there is one.
    pub fn serve(&mut self, group: &Group, need: Need, reply: R) -> Option<(R, MemberAnswer)> {
        match need {
            Need::Call(call) => {
                self.take(*call, reply);
                None
            }
            Need::Watch { id, generation } => {
                let ended = self.watch(group, id, generation, reply);
                ended.map(|reply| (reply, MemberAnswer::Done))
            }
            Need::Refuse(why) => Some((reply, MemberAnswer::Refused(why))),
        }
    }

    /// Returns the handles of all calls and watches that have no answer yet.
    pub fn into_handles(self) -> impl Iterator<Item = R> {
        let calls = self.requests.into_iter().map(|it| it.0);
        calls.chain(self.watches.into_values().map(|it| it.0))
    }

    /// Returns the member with this id.
    pub fn member<'a>(&mut self, group: &'a Group, id: &str) -> Option<&'a Member> {
        self.index.follow(group);
        self.index.member(group, id).map(|(_, member)| member)
    }

    /// Returns when the next cycle is due, unless a call or an entry comes first.
    pub fn deadline(&self) -> Option<Tick> {
        if self.requests.is_empty() && !self.has_read_back {
            return self.liveness.deadline();
        }
        Some(Tick(0))
    }

    /// Decides a cycle. The shell also calls this whenever it has read others' entries.
    pub fn plan(&mut self, now: Tick, group: &Group) -> Cycle<R> {
        self.has_read_back = false;
        let has_changed = self.index.follow(group);
        self.liveness.observe(now, group, has_changed);
        let mut changes = Vec::new();
        let mut alive = Vec::new();
        let mut answers = Vec::new();
        let mut needs_barrier = false;
        if group.membership().needs_targets() {
            changes.push(Change::Assign(group.membership().assign()));
        }
        for (reply, mut request) in std::mem::take(&mut self.requests) {
            let first = changes.len();
            match request.next(now, group, &self.index, &mut self.liveness) {
                Step::Answer(answer) => {
                    answers.push((reply, answer));
                    continue;
                }
                Step::Write(change) => changes.push(change),
                Step::Expel(change, label) => {
                    self.removals
                        .insert(first, (label, Removal::RebalanceTimeout));
                    changes.push(change);
                }
                Step::Renew(member) => alive.push(member),
                Step::Barrier => needs_barrier = true,
            }
            request.entry = (changes.len() > first).then_some(first);
            self.requests.push((reply, request));
        }
        if !alive.is_empty() {
            changes.push(Change::Alive(alive));
        }
        let (evicted, is_suspicious) = self.liveness.check(now, group);
        for member in evicted {
            let known = &group.membership().members()[&member];
            let removal = (known.spec.label(), Removal::SessionTimeout);
            self.removals.insert(changes.len(), removal);
            let last_seen = known.last_seen;
            changes.push(Change::Evict { member, last_seen });
        }
        let mut entries = Vec::from_iter(changes.into_iter().map(GroupEntry::Membership));
        if entries.is_empty() && (needs_barrier || is_suspicious) {
            entries.push(barrier());
        }
        self.wake_watches(group, &mut answers);
        Cycle { entries, answers }
    }

    /// Takes the outcome of each entry of the cycle. Returns the labels of the members that the
    /// cycle has removed.
    pub fn confirm(&mut self, now: Tick, outcomes: &[ApplyOutcome]) -> Vec<(String, Removal)> {
        for (_, request) in &mut self.requests {
            request.confirm(outcomes);
        }
        self.liveness.confirm(now);
        self.has_read_back = true;
        let removals = std::mem::take(&mut self.removals).into_iter();
        let applied = removals.filter(|(at, _)| outcomes[*at] == ApplyOutcome::Applied);
        applied.map(|(_, removal)| removal).collect()
    }

    /// Hashes how far each call has come, and the timers. It leaves out absolute times and offsets,
    /// so that a model has finitely many states.
    pub fn fingerprint(&self, now: Tick, group: &Group, hasher: &mut impl Hasher) {
        for (_, request) in &self.requests {
            request.progress().hash(hasher);
        }
        self.liveness.fingerprint(now, group, hasher);
    }

    /// Visits the watches only if one can have news, so that idle members cost no square.
    fn wake_watches(&mut self, group: &Group, answers: &mut Vec<(R, MemberAnswer)>) {
        let index = &mut self.index;
        if !index.take_news() {
            return;
        }
        let has_news = |id: &String, (_, since): &mut (R, u64)| index.has_news(group, id, *since);
        let woken = self.watches.extract_if(.., has_news);
        answers.extend(woken.map(|(_, (reply, _))| (reply, MemberAnswer::Done)));
    }
}
