//! Takes a group through the steps of a rebalance, and removes the members that miss a time limit.

use super::member::Member;
use super::{Coordinator, JoinAnswer, Outcome, Phase, SyncRequest, Synced};
use bytes::Bytes;
use kafka_protocol::error::ResponseError;
use seamlog_wire::Tick;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// How long a group that was empty waits for one more member, so that clients that start together
/// need one rebalance.
const GATHER_MS: u64 = 500;

impl<J, S> Coordinator<J, S> {
    /// Returns when to call [`Self::tick`]. `None` means that nobody is in the group or about to
    /// join.
    pub fn deadline(&self) -> Option<Tick> {
        let members = self.members.values().filter_map(Member::expires_at);
        let promised = self.promised.values().copied();
        members.chain(promised).chain(self.joins_end_at()).min()
    }

    /// Applies the time limits, and returns the ids of the members whose session or time to sync
    /// has ended. Pass in the requests that have arrived first.
    pub fn tick(&mut self, now: Tick) -> Vec<String> {
        self.promised.retain(|_, until| now < *until);
        let expired = self.evict(|it| it.expires_at().is_some_and(|at| at <= now));
        if !expired.is_empty() {
            self.start_rebalance(now);
        }
        self.end_joins_if_due(now);
        expired
    }

    fn evict(&mut self, is_late: impl Fn(&Member<J, S>) -> bool) -> Vec<String> {
        let late = self.members.values().filter(|&it| is_late(it));
        let ids = Vec::from_iter(late.map(|it| it.stored.id.clone()));
        for id in &ids {
            self.remove(id, ResponseError::UnknownMemberId);
        }
        ids
    }

    fn joins_end_at(&self) -> Option<Tick> {
        match self.phase {
            Phase::Gathering { until, .. } | Phase::Joining { until } => Some(until),
            Phase::Empty | Phase::Syncing | Phase::Stable => None,
        }
    }

    pub(super) fn awaits_joins(&self) -> bool {
        self.joins_end_at().is_some()
    }

    /// Returns the time limit of a step that begins `now`: the longest that any member asks for.
    fn step_limit(&self, now: Tick) -> Tick {
        let timeouts = self
            .members
            .values()
            .map(|it| it.stored.rebalance_timeout_ms);
        now.after_ms(timeouts.fold(GATHER_MS, u64::max))
    }

    pub(super) fn gather_longer(&mut self, now: Tick) {
        if let Phase::Gathering { until, limit } = &mut self.phase {
            *until = now.after_ms(GATHER_MS).min(*limit);
        }
    }

    /// Makes all members join again, unless they are doing so.
    pub(super) fn start_rebalance(&mut self, now: Tick) {
        let limit = self.step_limit(now);
        self.phase = match self.phase {
            Phase::Gathering { .. } | Phase::Joining { .. } => return,
            Phase::Empty => Phase::Gathering {
                until: now.after_ms(GATHER_MS),
                limit,
            },
            Phase::Syncing | Phase::Stable => Phase::Joining { until: limit },
        };
        for member in self.members.values_mut() {
            member.sync_by = None;
            if let Some(waiter) = member.sync.take() {
                member.seen_at = now;
                self.output
                    .syncs
                    .push((waiter, Err(ResponseError::RebalanceInProgress)));
            }
        }
    }

    pub(super) fn end_joins_if_due(&mut self, now: Tick) {
        let Some(until) = self.joins_end_at() else {
            return;
        };
        let all_joined = matches!(self.phase, Phase::Joining { .. })
            && self.promised.is_empty()
            && self.members.values().all(|it| it.join.is_some());
        if all_joined || until <= now || !self.has_members() {
            self.end_joins(now);
        }
    }

    fn end_joins(&mut self, now: Tick) {
        // A static member keeps its place until its session ends.
        self.evict(|it| it.join.is_none() && it.stored.instance.is_none());
        let joined = self.members.values().filter(|it| it.join.is_some());
        let leader = joined.max_by_key(|it| self.is_leader(&it.stored.id));
        self.leader = leader.map(|it| it.stored.id.clone());
        if self.leader.is_none() && self.has_members() {
            self.phase = Phase::Joining {
                until: self.step_limit(now),
            };
            return;
        }
        // A negative generation would mean a client that is no member.
        self.generation = self.generation.checked_add(1).unwrap_or(1);
        self.protocol = self.vote();
        if self.has_members() {
            self.start_syncs(now);
        } else {
            self.phase = Phase::Empty;
            self.store_round();
        }
    }

    /// Returns the protocol that most members prefer, of those that all offer. The leader's order
    /// breaks a tie.
    pub(super) fn vote(&self) -> Option<String> {
        let leader = self.members.get(self.leader.as_ref()?)?;
        let mut common = Vec::from_iter(leader.protocols());
        common.retain(|name| self.members.values().all(|it| it.offers(name)));
        let mut votes: Vec<&str> = Vec::new();
        for member in self.members.values() {
            votes.extend(member.protocols().find(|name| common.contains(name)));
        }
        let count = |name: &str| votes.iter().filter(|vote| **vote == name).count();
        let winner = common.into_iter().min_by_key(|name| Reverse(count(name)));
        winner.map(str::to_owned)
    }

    fn start_syncs(&mut self, now: Tick) {
        self.phase = Phase::Syncing;
        self.store_static_ids();
        let limit = self.step_limit(now);
        let mut waiters = Vec::new();
        for (id, member) in &mut self.members {
            member.sync_by = Some(limit);
            if let Some(waiter) = member.join.take() {
                member.seen_at = now;
                waiters.push((id.clone(), waiter));
            }
        }
        for (id, waiter) in waiters {
            let answer = JoinAnswer::Joined(self.joined(id));
            self.output.joins.push((waiter, Ok(answer)));
        }
    }

    /// Takes a sync. Its answer comes in an output, once the leader has synced or was removed.
    pub fn sync(&mut self, now: Tick, request: SyncRequest, waiter: S) {
        if let Err(error) = self.admit_sync(now, &request) {
            self.output.syncs.push((waiter, Err(error)));
            return;
        }
        let id = &request.who.member;
        let member = self.members.get_mut(id).expect("it was admitted");
        member.sync_by = None;
        if let Some(earlier) = member.sync.replace(waiter) {
            self.output
                .syncs
                .push((earlier, Err(ResponseError::RebalanceInProgress)));
        }
        if self.phase == Phase::Syncing && self.is_leader(id) {
            self.assign(request.assignments);
        }
        if self.phase == Phase::Stable {
            self.answer_syncs(now);
        }
    }

    fn admit_sync(&mut self, now: Tick, request: &SyncRequest) -> Outcome<()> {
        self.heartbeat(now, &request.who, request.generation)?;
        let named_type = request.protocol_type.as_ref();
        if named_type.is_some_and(|it| *it != self.protocol_type)
            || (request.protocol.is_some() && request.protocol != self.protocol)
        {
            return Err(ResponseError::InconsistentGroupProtocol);
        }
        Ok(())
    }

    fn assign(&mut self, mut assignments: BTreeMap<String, Bytes>) {
        for (id, member) in &mut self.members {
            member.stored.assignment = assignments.remove(id).unwrap_or_default();
        }
        self.phase = Phase::Stable;
        self.store_round();
    }

    fn answer_syncs(&mut self, now: Tick) {
        for member in self.members.values_mut() {
            if let Some(waiter) = member.sync.take() {
                member.seen_at = now;
                let synced = Synced {
                    protocol_type: self.protocol_type.clone(),
                    protocol: self.protocol.clone(),
                    assignment: member.stored.assignment.clone(),
                };
                self.output.syncs.push((waiter, Ok(synced)));
            }
        }
    }
}
