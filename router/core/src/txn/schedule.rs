//! Decides when a router ends the transactions that nobody else ends (invariant T4).
//!
//! Each time counts from when this router has first seen the transaction in that state, so no two
//! clocks are compared. A change of the coordinator therefore prolongs a timeout.

use super::entry::Entry;
use super::state::Transactions;
use seam_wire::Tick;
use std::collections::{BTreeMap, BTreeSet};

/// A router leaves the markers to the router that has written the decision for this long.
const PATIENCE_MS: u64 = 1_000;

#[derive(Debug, Default)]
pub struct Schedule {
    /// When the router first saw each open transaction, by number.
    opened: BTreeMap<u64, Tick>,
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
    /// Looks at the present state. This router has just written entries for the ids in `own`.
    pub fn follow(&mut self, now: Tick, state: &Transactions, own: &BTreeSet<String>) -> Due {
        let (before, mut due) = (std::mem::take(self), Due::default());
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
                let since = before.opened.get(&number).copied().unwrap_or(now);
                self.opened.insert(number, since);
                if it.decided.is_none() && is_due(since.after_ms(it.timeout_ms.into())) {
                    let id = id.to_owned();
                    due.expiries.push(Entry::Expire { id, number });
                }
            }
        }
        due
    }

    /// Returns whether the transaction `number` is decided, and lacks its `Done`.
    pub fn is_unfinished(&self, number: u64) -> bool {
        self.decided.contains_key(&number)
    }

    /// Returns the number of the oldest transaction that is open or decided.
    pub fn oldest(&self) -> Option<u64> {
        let firsts = [&self.opened, &self.decided].map(|all| all.keys().next().copied());
        firsts.into_iter().flatten().min()
    }
}
