//! Hashes a state without its absolute times, offsets and generations, which rise without end.
//!
//! A time counts by its distance from now, and an offset by whether it is its member's latest. The
//! code only compares generations, so each counts by its rank among those in the state.

use super::log::{committed, term_of};
use super::member::{Ask, Member, Request};
use super::router::Task;
use super::{Late, MOVING, SESSION_MS, State};
use seamlog_group::entry::GroupEntry;
use seamlog_group::membership::{Change, MemberKey};
use seamlog_group::state::Group;
use seamlog_wire::Offset;
use std::hash::{Hash, Hasher};
use std::mem::discriminant;

struct Fingerprint<'a, H> {
    state: &'a State,
    hasher: &'a mut H,
    generations: Vec<u64>,
}

impl Hash for State {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let mut print = Fingerprint {
            state: self,
            hasher,
            generations: Vec::with_capacity(96),
        };
        print.state();
        let mut sorted = print.generations.clone();
        sorted.push(0);
        sorted.sort_unstable();
        sorted.dedup();
        let rank = |it: &u64| sorted.partition_point(|other| other < it) as u8;
        Vec::from_iter(print.generations.iter().map(rank)).hash(hasher);
    }
}

impl<H: Hasher> Fingerprint<'_, H> {
    fn add(&mut self, value: impl Hash) {
        value.hash(self.hasher);
    }

    /// Takes generations, where `None` and 0 mean the same.
    fn rank<const N: usize>(&mut self, generations: [impl Into<Option<u64>>; N]) {
        (self.generations).extend(generations.map(|it| it.into().unwrap_or(0)));
    }

    fn state(&mut self) {
        let state = self.state;
        self.add((state.is_frozen, state.has_acted, state.log.has_added));
        self.add(state.txn.map(|(phase, _)| phase));
        if let Some((_, term)) = state.txn {
            self.rank([term, state.log.terms[MOVING]]);
        }
        self.group(&state.log.group);
        state.members.iter().for_each(|it| self.member(it));
        for task in &state.tasks {
            self.add(task.is_some());
            task.iter().for_each(|it| self.task(it));
        }
        for late in &state.late {
            self.add(discriminant(late));
            match late {
                Late::Request { router, request } => {
                    self.add(router);
                    self.request(request);
                }
                Late::Entries(entries) => self.entries(entries),
            }
        }
    }

    fn last_seen(&mut self, member: MemberKey, offset: Offset) {
        let latest = self.state.log.group.membership().members().get(&member);
        self.add(latest.is_some_and(|it| it.last_seen == offset));
    }

    fn group(&mut self, group: &Group) {
        let membership = group.membership();
        let (changed, assigned) = membership.epochs();
        self.rank([changed, assigned]);
        self.rank([committed(group).map(|it| it.0)]);
        self.add((membership.members().len(), group.pending().count()));
        for (key, member) in membership.members() {
            self.add(&member.spec.id);
            self.rank([key.0, member.epoch]);
            self.last_seen(*key, member.last_seen);
        }
        for (_, range) in membership.ranges() {
            self.add(range.is_revoked());
            self.rank([range.owner, range.target].map(|it| it.map(|key| key.0)));
            self.rank([range.owner.map(|_| range.term)]);
        }
    }

    fn member(&mut self, member: &Member) {
        let now = self.state.now;
        self.add((member.life, member.router, member.is_due, member.has_lapsed));
        self.add(member.lease.since(now));
        self.add(member.held.map(|it| it.map(|hold| hold.is_revoked)));
        self.add((member.waiting).map(|(_, at)| now.since(at).min(SESSION_MS * 1_000)));
        self.add(member.waiting.is_some() && member.is_logged_in(&self.state.log.group));
        self.rank([member.epoch]);
        self.rank(member.held.map(|it| it.map(|hold| hold.term)));
        self.rank(member.released);
    }

    fn request(&mut self, request: &Request) {
        let waiting = self.state.members[request.member].waiting;
        let is_awaited = waiting.is_some_and(|it| it.0 == *request);
        self.add((request.member, is_awaited, discriminant(&request.ask)));
        self.rank([request.epoch]);
        match request.ask {
            Ask::Join | Ask::Leave => {}
            Ask::Heartbeat(listed) => self.add(listed),
            Ask::Commit(term) | Ask::Seek(term) | Ask::Pending(term) => self.rank([term]),
        }
    }

    fn task(&mut self, task: &Task) {
        let lags = task.lags(&self.state.log.group);
        self.add((lags, task.inbox.len(), task.taken.len()));
        if lags {
            self.group(&task.view);
        }
        (task.inbox.iter().chain(&task.taken)).for_each(|it| self.request(it));
        self.entries(task.appending.as_deref().unwrap_or_default());
        (task.coordinator).fingerprint(self.state.now, &task.view, self.hasher);
    }

    fn entries(&mut self, entries: &[GroupEntry]) {
        self.add(entries.len());
        for entry in entries {
            self.add(discriminant(entry));
            if let GroupEntry::Membership(change) = entry {
                self.change(change);
            }
        }
    }

    fn change(&mut self, change: &Change) {
        self.add(discriminant(change));
        self.rank([term_of(change).map(|(_, term)| term)]);
        match change {
            Change::Join { spec, .. } => self.add(&spec.id),
            Change::Alive(members) => {
                self.add(members.len());
                members.iter().for_each(|it| self.rank([it.0]));
            }
            Change::Evict { member, last_seen } => {
                self.rank([member.0]);
                self.last_seen(*member, *last_seen);
            }
            Change::Assign(targets) => {
                self.rank([targets.changed, targets.assigned]);
                for (range, member) in &targets.moves {
                    self.add(range);
                    self.rank([member.0]);
                }
            }
            Change::Acquire { by, ranges } | Change::Release { by, ranges } => {
                self.add(ranges);
                self.rank([by.member.0, by.epoch]);
            }
            Change::Leave { by, .. }
            | Change::Commit { by, .. }
            | Change::Pending { by, .. }
            | Change::Seek { by, .. } => self.rank([by.member.0, by.epoch]),
            Change::Update { .. } | Change::Start(_) => unreachable!("no topic changes"),
        }
    }
}
