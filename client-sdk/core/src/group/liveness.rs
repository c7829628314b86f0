//! Detects silent members on the observer's own clock. A suspicion only makes the observer write an
//! `Evict` entry, which is ignored if the member appends something first.
//!
//! The silence may be the observer's fault. It therefore restarts all timers after it was paused or
//! could not read the end of the log.

use super::entry::{GroupEntry, MemberId};
use super::state::Group;
use seam_wire::{Offset, Tick};
use std::collections::BTreeMap;

/// An observer waits an extra `1 / STAGGER` of the timeout for each member with a lower id, at most
/// `MAX_STAGGERS` times, so that not all observers write at once.
const STAGGER: u64 = 16;
const MAX_STAGGERS: u64 = 8;

/// One observer's silence timers for the members of a group.
#[derive(Clone, Debug, Default)]
pub struct FailureDetector {
    /// For each member: the log offset of its latest entry, and when its timer started.
    timers: BTreeMap<MemberId, (Offset, Tick)>,
}

impl FailureDetector {
    /// Starts the timer of each member that is new or has a new entry, and forgets members that
    /// have left.
    pub fn observe(&mut self, now: Tick, group: &Group) {
        let last_seen = |id: &MemberId| Some(group.members().get(id)?.last_seen);
        self.timers.retain(|id, (at, _)| last_seen(id) == Some(*at));
        for (id, member) in group.members() {
            self.timers.entry(*id).or_insert((member.last_seen, now));
        }
    }

    /// Gives every member a full session timeout from `now`.
    pub fn restart_timers(&mut self, now: Tick) {
        self.timers.values_mut().for_each(|(_, since)| *since = now);
    }

    /// Returns an `Evict` entry for each member that was silent for its session timeout plus the
    /// observer's `STAGGER` wait, and restarts those timers. `me` is the observer, who is never
    /// suspected, or `None` if the observer is not a member and so has no extra wait.
    pub fn evictions(&mut self, now: Tick, group: &Group, me: Option<MemberId>) -> Vec<GroupEntry> {
        let mut evictions = Vec::new();
        for (&member, &mut (last_seen, ref mut since)) in &mut self.timers {
            if timeout_us(group, member, me).is_some_and(|us| now >= since.after_us(us)) {
                *since = now;
                evictions.push(GroupEntry::Evict { member, last_seen });
            }
        }
        evictions
    }

    /// Returns when [`Self::evictions`] next has an entry, or `None` without other members.
    pub fn next_deadline(&self, group: &Group, me: Option<MemberId>) -> Option<Tick> {
        self.timers
            .iter()
            .filter_map(|(id, (_, since))| Some(since.after_us(timeout_us(group, *id, me)?)))
            .min()
    }
}

/// Returns how long the observer `me` lets `id` be silent. `None` for `me` and for non-members.
fn timeout_us(group: &Group, id: MemberId, me: Option<MemberId>) -> Option<u64> {
    let member = group.members().get(&id).filter(|_| Some(id) != me)?;
    let timeout_us = member.session_timeout_ms.saturating_mul(1_000);
    let acts_first = |other: &&MemberId| **other != id && Some(**other) < me;
    let rank = group.members().keys().filter(acts_first).count() as u64;
    Some(timeout_us + timeout_us / STAGGER * rank.min(MAX_STAGGERS))
}
