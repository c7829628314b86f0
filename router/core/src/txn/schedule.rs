//! Decides when a router ends the transactions that nobody else ends (invariant T4).
//!
//! Each timeout counts from when this router has first seen the transaction in that state. Only a
//! router that takes a transaction over compares two clocks. If those differ, it aborts early or
//! late, and the transaction still has one outcome.

use super::entry::Entry;
use super::state::Transactions;
use seamlog_wire::Tick;
use std::collections::{BTreeMap, BTreeSet};

/// How long a router waits before it sends the markers of another router's decision.
const PATIENCE_MS: u64 = 1_000;

#[derive(Debug, Default)]
pub struct Schedule {
    /// When the router has first seen each open transaction, and when that times out, by number.
    opened: BTreeMap<u64, (Tick, Tick)>,
    /// When the router must send the markers of each decided transaction, by number.
    decided: BTreeMap<u64, Tick>,
}

/// What a router must do now.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Due {
    /// The router appends these entries.
    pub expiries: Vec<Entry>,
    /// The router sends the markers of these ids' decided transactions, unless it does so already.
    pub to_finish: Vec<String>,
    /// When more becomes due, if the state stays as it is.
    pub next: Option<Tick>,
}

impl Schedule {
    /// Starts with the state that a replay has found at `now_ms` since 1970. Its transactions keep
    /// their age, or routers that restart often would never let one time out.
    pub fn take_over(now: Tick, now_ms: i64, state: &Transactions) -> Self {
        let opened = state.busy().filter_map(|(_, it)| {
            let open = it.open.as_deref()?;
            let age_ms = u64::try_from(now_ms.saturating_sub(open.started_ms)).unwrap_or(0);
            let left_ms = u64::from(it.timeout_ms).saturating_sub(age_ms);
            Some((open.number, (now, now.after_ms(left_ms))))
        });
        Schedule {
            opened: opened.collect(),
            decided: BTreeMap::new(),
        }
    }

    /// Looks at the current state. This router has just written entries for the ids in `own`.
    pub fn follow(&mut self, now: Tick, state: &Transactions, own: &BTreeSet<String>) -> Due {
        let before = std::mem::take(self);
        let mut due = Due::default();
        let mut is_due = |at: Tick| {
            let later = (at > now).then_some(at);
            due.next = due.next.into_iter().chain(later).min();
            later.is_none()
        };
        for (id, it) in state.busy() {
            if let Some(number) = it.decided.as_ref().map(|it| it.transaction.number) {
                let known = before.decided.get(&number).copied();
                let at = known.unwrap_or(now.after_ms(PATIENCE_MS));
                let at = if own.contains(id) { now } else { at };
                self.decided.insert(number, at);
                due.to_finish.extend(is_due(at).then(|| id.to_owned()));
            }
            if let Some(number) = it.open.as_ref().map(|open| open.number) {
                let known = before.opened.get(&number).copied();
                let (seen, at) = known.unwrap_or((now, now.after_ms(it.timeout_ms.into())));
                self.opened.insert(number, (seen, at));
                if it.decided.is_none() && is_due(at) {
                    let id = id.to_owned();
                    due.expiries.push(Entry::Expire { id, number });
                }
            }
        }
        due
    }

    /// Returns whether the router has seen the transaction `number` open before `time`.
    pub fn was_open_before(&self, number: u64, time: Tick) -> bool {
        self.opened.get(&number).is_some_and(|it| it.0 < time)
    }

    /// Returns whether the transaction `number` is decided, and lacks its `Done`.
    pub fn is_unfinished(&self, number: u64) -> bool {
        self.decided.contains_key(&number)
    }

    /// Returns the number of the oldest transaction that is open or decided.
    pub fn oldest(&self) -> Option<u64> {
        let firsts = [self.opened.keys().next(), self.decided.keys().next()];
        firsts.into_iter().flatten().min().copied()
    }
}
