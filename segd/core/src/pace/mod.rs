//! Throttles a node's background work, so that it does not slow appends down (ADR 64). Background
//! work is the reading of uncached records, and the repair, serving and checking of copies.
//!
//! `limit` sets one rate for it all, and `lane` lists the rates of each kind of work (a *lane*).
//! This file times the appends, and turns the rates into pauses.

mod lane;
mod limit;

pub use lane::{Ceilings, Lane};

use crate::io::Token;
use lane::Class;
use limit::Limit;
use seamlog_wire::Tick;
use std::collections::{BTreeMap, VecDeque};

/// The longest pause, however many tasks wait. Routers and repairs give up on a silent node.
pub const MAX_PAUSE_US: u64 = 200_000;
/// How far work may run ahead of its rate. Timers fire late, and a disk takes uneven times.
const SLACK_US: u64 = 8_000;
/// An append counts as held up by the journal after this wait. A sound disk syncs sooner.
const LATE_US: u64 = 50_000;

/// What the journal has done for appends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JournalUse {
    /// The size of the records that it has written.
    pub bytes: u64,
    /// The time during which it held at least one append up.
    pub late_us: u64,
}

/// The rate limiter of all background work on one node.
#[derive(Debug)]
pub struct Pace {
    limit: Limit,
    /// The appends that wait for the journal, oldest first, each with its start and its size.
    appends: VecDeque<(Token, Tick, u64)>,
    journal_use: JournalUse,
    /// When the journal last finished a write.
    persisted_at: Tick,
    ceilings: Ceilings,
    /// The work of each lane, at the rate of its ceiling.
    lanes: BTreeMap<Lane, Schedule>,
    /// The work of each [`Class`], at its part of the limit.
    clients: Schedule,
    upkeep: Schedule,
}

impl Pace {
    pub fn new(ceilings: Ceilings) -> Self {
        Pace {
            limit: Limit::new(),
            appends: VecDeque::new(),
            journal_use: JournalUse::default(),
            persisted_at: Tick::default(),
            ceilings,
            lanes: BTreeMap::new(),
            clients: Schedule::default(),
            upkeep: Schedule::default(),
        }
    }

    /// Notes that `bytes` of records go to the journal. Tokens must rise from call to call.
    pub fn on_append(&mut self, now: Tick, token: Token, bytes: u64) {
        self.appends.push_back((token, now, bytes));
    }

    /// Ends the wait of all appends up to and including `through`.
    pub fn on_persisted(&mut self, now: Tick, through: Token) {
        self.advance(now);
        let counted_until = std::mem::replace(&mut self.persisted_at, now);
        if let Some((_, began, _)) = self.appends.front() {
            self.journal_use.late_us += now.since(began.after_us(LATE_US).max(counted_until));
        }
        while let Some(&(token, began, bytes)) = self.appends.front()
            && token <= through
        {
            self.appends.pop_front();
            self.limit.count_append(bytes, now.since(began));
            self.journal_use.bytes += bytes;
        }
    }

    /// Returns what the journal has done since the last call.
    pub fn take_journal_use(&mut self) -> JournalUse {
        std::mem::take(&mut self.journal_use)
    }

    /// Counts `bytes` of work, and returns how long its task must pause: [`MAX_PAUSE_US`] at most.
    pub fn pause_us(&mut self, now: Tick, lane: Lane, bytes: u64) -> u64 {
        let limit = self.limit_bytes_per_s(now);
        let row = lane.row(self.ceilings, self.limit.appended_bytes_per_s);
        self.limit.count_background(row.class, bytes);
        let lane = self.lanes.entry(lane).or_default();
        lane.add(now, bytes, row.ceiling);
        let (own, other, for_ceiling) = match row.class {
            Class::Clients => (&mut self.clients, &self.upkeep, lane.short_pause_us(now)),
            Class::Upkeep => (&mut self.upkeep, &self.clients, 0),
        };
        let classes = 1 + u64::from(other.ends_at > now);
        let for_limit = limit.map_or(0, |rate| {
            own.add(now, bytes, row.least.max(rate / classes));
            own.short_pause_us(now)
        });
        for_limit.max(for_ceiling).max(self.limit.rest_us(now))
    }

    /// Returns how long a task must wait before its next step, to keep the ceiling of its lane.
    /// This counts nothing, so a task that gives up delays no other.
    pub fn ceiling_wait_us(&self, now: Tick, lane: Lane) -> u64 {
        self.lanes.get(&lane).map_or(0, |lane| lane.wait_us(now))
    }

    /// Returns the limit for all lanes together, or `None` while the appends need none.
    pub fn limit_bytes_per_s(&mut self, now: Tick) -> Option<u64> {
        self.advance(now);
        self.limit.bytes_per_s()
    }

    /// Returns the highest rate of the last 15 to 30 seconds, but at least 8 MiB/s.
    pub fn peak_bytes_per_s(&self) -> u64 {
        self.limit.peak_bytes_per_s()
    }

    fn advance(&mut self, now: Tick) {
        let oldest = self.appends.front();
        let waiting_us = oldest.map_or(0, |(_, began, _)| now.since(*began));
        self.limit.advance(now, waiting_us);
    }
}

/// Spreads work evenly over time, in the order of its arrival.
#[derive(Debug, Default)]
struct Schedule {
    /// When all work so far would end if it ran at its rate.
    ends_at: Tick,
}

impl Schedule {
    /// Adds `bytes` at a positive rate.
    fn add(&mut self, now: Tick, bytes: u64, bytes_per_s: u64) {
        let cost_us = bytes * 1_000_000 / bytes_per_s;
        self.ends_at = self.ends_at.max(now).after_us(cost_us);
    }

    fn wait_us(&self, now: Tick) -> u64 {
        self.ends_at.since(now.after_us(SLACK_US))
    }

    /// Returns the wait, after it has forgotten the work beyond [`MAX_PAUSE_US`].
    fn short_pause_us(&mut self, now: Tick) -> u64 {
        self.ends_at = self.ends_at.min(now.after_us(SLACK_US + MAX_PAUSE_US));
        self.wait_us(now)
    }
}
