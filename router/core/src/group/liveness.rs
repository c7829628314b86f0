//! Times the silence of members on this router's own clock.
//!
//! A member is silent since this router read its latest entry, or last heard it. Its lease began
//! before both, so no eviction comes while the lease lasts.
//!
//! The silence may be the fault of the log or of this router. So after two thirds of the session
//! timeout the router writes an entry, and the last third begins when it has read that back.

use seamlog_group::membership::{Member, MemberKey};
use seamlog_group::state::Group;
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{Offset, Tick};
use std::collections::{BTreeMap, VecDeque};
use std::hash::{Hash, Hasher};

/// Entries that the router reads within this time share the latest of their times.
const RESOLUTION_US: u64 = 20_000;

#[derive(Clone, Copy, Debug)]
struct Contact {
    heard_at: Tick,
    /// Since when the member has kept a revoked range, and its epoch then.
    revoking: Option<(Tick, u64)>,
}

#[derive(Clone, Copy, Debug)]
struct Suspicion {
    /// It holds only while these two stay as they are.
    last_seen: Offset,
    heard_at: Option<Tick>,
    /// When the router read its own entry back.
    confirmed_at: Option<Tick>,
}

#[derive(Clone, Debug, Default)]
pub struct Liveness {
    /// By each of these times, the router had read the entries below its offset. Oldest first.
    read: VecDeque<(Offset, Tick)>,
    contacts: BTreeMap<MemberKey, Contact>,
    suspicions: BTreeMap<MemberKey, Suspicion>,
    /// When [`Self::check`] next visits the members. `None` while there are none.
    due: Option<Tick>,
}

fn third_us(member: &Member) -> u64 {
    member
        .spec
        .session_timeout_ms
        .saturating_mul(1_000)
        .div_ceil(3)
}

impl Liveness {
    pub fn deadline(&self) -> Option<Tick> {
        self.due
    }

    /// Notes how far the router has read. After `has_changed` the group may have new members.
    pub fn observe(&mut self, now: Tick, group: &Group, has_changed: bool) {
        if group.membership().members().is_empty() {
            *self = Liveness::default();
            return;
        }
        if has_changed {
            self.due = Some(now);
        }
        if self.read.back().is_some_and(|it| it.0 == group.next()) {
            return;
        }
        let before_last = self.read.iter().nth_back(1);
        if before_last.is_some_and(|(_, at)| now.since(*at) < RESOLUTION_US) {
            self.read.pop_back();
        }
        self.read.push_back((group.next(), now));
    }

    /// Returns when the router read the member's latest entry.
    fn logged_at(&self, member: &Member) -> Tick {
        let first_after = self.read.partition_point(|it| it.0 <= member.last_seen);
        self.read[first_after].1
    }

    /// Notes a call of the member. Returns whether the log should show it alive again, because this
    /// is its first call here, or other routers have not seen it for a third of its timeout.
    pub fn hear(&mut self, now: Tick, key: MemberKey, member: &Member) -> bool {
        let revoking = self.contacts.get(&key).and_then(|it| it.revoking);
        let contact = Contact {
            heard_at: now,
            revoking,
        };
        self.contacts.insert(key, contact).is_none()
            || now.since(self.logged_at(member)) >= third_us(member)
    }

    /// Returns whether the member has kept revoked ranges for its whole rebalance timeout.
    pub fn overstays(
        &mut self,
        now: Tick,
        key: MemberKey,
        member: &Member,
        has_revoked: bool,
    ) -> bool {
        let Some(contact) = self.contacts.get_mut(&key) else {
            return false;
        };
        let going_on = contact.revoking.filter(|(_, epoch)| *epoch == member.epoch);
        contact.revoking = has_revoked.then(|| going_on.unwrap_or((now, member.epoch)));
        let limit = contact.revoking.zip(member.spec.rebalance_timeout_ms);
        limit.is_some_and(|((since, _), ms)| now >= since.after_ms(ms))
    }

    /// Returns the members to evict, and whether this cycle must write an entry.
    pub fn check(&mut self, now: Tick, group: &Group) -> (Vec<MemberKey>, bool) {
        if self.due.is_none_or(|due| now < due) {
            return (Vec::new(), false);
        }
        let members = group.membership().members();
        let earlier = std::mem::take(&mut self.suspicions);
        let mut evicted = Vec::new();
        let mut times = Vec::new();
        for (&key, member) in members {
            let heard_at = self.contacts.get(&key).map(|it| it.heard_at);
            let since = self.logged_at(member).max(heard_at.unwrap_or(Tick(0)));
            let suspect_at = since.after_us(2 * third_us(member));
            if traps::active(Trap::TakeoverEvicts) && heard_at.is_none() && self.read.len() == 1 {
                evicted.push(key);
            }
            if now < suspect_at {
                times.push(suspect_at);
                continue;
            }
            let known = earlier.get(&key);
            let known =
                known.filter(|it| (it.last_seen, it.heard_at) == (member.last_seen, heard_at));
            let suspicion = Suspicion {
                last_seen: member.last_seen,
                heard_at,
                confirmed_at: known.and_then(|it| it.confirmed_at),
            };
            let evict_at = (suspicion.confirmed_at).map(|at| at.after_us(third_us(member)));
            evicted.extend(evict_at.is_some_and(|at| now >= at).then_some(key));
            times.push(evict_at.unwrap_or(now));
            self.suspicions.insert(key, suspicion);
        }
        self.due = times.into_iter().min();
        self.contacts.retain(|key, _| members.contains_key(key));
        let oldest = members.values().map(|it| it.last_seen).min();
        while self.read.front().is_some_and(|it| Some(it.0) <= oldest) {
            self.read.pop_front();
        }
        let mut suspicions = self.suspicions.values();
        (evicted, suspicions.any(|it| it.confirmed_at.is_none()))
    }

    /// Notes that the router has read back the entries of its cycle.
    pub fn confirm(&mut self, now: Tick) {
        for suspicion in self.suspicions.values_mut() {
            suspicion.confirmed_at.get_or_insert(now);
        }
    }

    /// Hashes the age of each timer, up to the age at which it has fired.
    pub fn fingerprint(&self, now: Tick, group: &Group, hasher: &mut impl Hasher) {
        self.due.map(|due| due.since(now)).hash(hasher);
        for (key, member) in group.membership().members() {
            let age = |at: Tick, thirds: u64| now.since(at).min(thirds * third_us(member));
            let contact = self.contacts.get(key);
            let heard_at = contact.map(|it| it.heard_at);
            let suspicion = self.suspicions.get(key);
            let suspicion =
                suspicion.filter(|it| (it.last_seen, it.heard_at) == (member.last_seen, heard_at));
            let revoking = contact.and_then(|it| it.revoking);
            let revoking = revoking.filter(|(_, epoch)| *epoch == member.epoch);
            let revoking = revoking.zip(member.spec.rebalance_timeout_ms);
            age(self.logged_at(member), 2).hash(hasher);
            heard_at.map(|at| age(at, 2)).hash(hasher);
            (suspicion.map(|it| it.confirmed_at.map(|at| age(at, 1)))).hash(hasher);
            (revoking.map(|((since, _), ms)| since.after_ms(ms).since(now))).hash(hasher);
        }
    }
}
