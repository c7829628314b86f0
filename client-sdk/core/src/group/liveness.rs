//! Detects silent members on the observer's own clock. A suspicion only makes the observer write an
//! `Evict` entry, which is ignored if the member appends something first.
//!
//! The silence may be the observer's fault. It therefore restarts all timers after it was paused or
//! could not read the end of the log.

use seamlog_group::entry::{GroupEntry, MemberId};
use seamlog_group::state::Group;
use seamlog_wire::{Offset, Tick};
use std::collections::BTreeMap;

/// An observer waits an extra `1 / STAGGER` of the timeout for each member with a lower id, at most
/// `MAX_STAGGERS` times, so that not all observers write at once.
const STAGGER: u64 = 256;
const MAX_STAGGERS: usize = 8;
/// An observer that has just joined gives a member that seems overdue `1 / GRACE` of its timeout to
/// answer.
const GRACE: u64 = 16;

#[derive(Clone, Copy, Debug)]
struct Timer {
    /// The log offset of the member's latest entry.
    last_seen: Offset,
    /// The member's session timeout plus the observer's `STAGGER` wait.
    timeout_us: u64,
    due: Tick,
}

/// One observer's silence timers for the other members of a group.
#[derive(Clone, Debug, Default)]
pub struct FailureDetector {
    timers: BTreeMap<MemberId, Timer>,
}

impl FailureDetector {
    /// Starts the timer of each member that is new or has a new entry, and forgets members that
    /// have left. `me` is the observer, or `None` if it is not a member.
    pub fn observe(&mut self, now: Tick, group: &Group, me: Option<MemberId>) {
        let members = group.members();
        let lower = members.keys().take(MAX_STAGGERS);
        let rank = lower.filter(|id| Some(**id) < me).count() as u64;
        for (&id, member) in members.iter().filter(|(id, _)| Some(**id) != me) {
            let timeout_us = member.session_timeout_ms.saturating_mul(1_000);
            let timeout_us = timeout_us.saturating_add(timeout_us / STAGGER * rank);
            let fresh = Timer {
                last_seen: member.last_seen,
                timeout_us,
                due: now.after_us(timeout_us),
            };
            let timer = self.timers.entry(id).or_insert(fresh);
            if timer.last_seen != fresh.last_seen {
                *timer = fresh;
            }
        }
        self.timers.retain(|id, _| members.contains_key(id));
    }

    /// Gives every member a full session timeout from `now`.
    pub fn restart_timers(&mut self, now: Tick) {
        self.backdate(now, |_| 0);
    }

    /// Restarts the timers as if each member had already been silent for `silence_us`. A newcomer
    /// does this, so that a member that died long ago does not get a second session timeout.
    pub fn backdate(&mut self, now: Tick, silence_us: impl Fn(MemberId) -> u64) {
        for (&id, timer) in &mut self.timers {
            let left_us = timer.timeout_us.saturating_sub(silence_us(id));
            timer.due = now.after_us(left_us.max(timer.timeout_us / GRACE));
        }
    }

    /// Returns an `Evict` entry for each member whose timer has run out, and restarts those timers.
    pub fn evictions(&mut self, now: Tick) -> Vec<GroupEntry> {
        let overdue = self.timers.iter_mut().filter(|(_, it)| now >= it.due);
        let evictions = overdue.map(|(&member, timer)| {
            timer.due = now.after_us(timer.timeout_us);
            let last_seen = timer.last_seen;
            GroupEntry::Evict { member, last_seen }
        });
        evictions.collect()
    }

    /// Returns when [`Self::evictions`] next has an entry, or `None` without other members.
    pub fn next_deadline(&self) -> Option<Tick> {
        self.timers.values().map(|timer| timer.due).min()
    }
}
