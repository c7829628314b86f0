//! Decides what one router does for one range of the transaction log: what it appends and when,
//! whose markers it sends, when it answers, and when it stops following the range.
//!
//! The router sends markers only for a decision that it has read back from the log, and an answer
//! that depends on markers waits for them (invariant T2).

use super::entry::{Entry, Request};
use super::schedule::Schedule;
use super::state::{Decided, Transactions};
use seamlog_wire::Tick;
use std::collections::{BTreeMap, BTreeSet};

/// The entry `Done`, which completes a transaction, waits this long to share an append with
/// another.
const DONE_WAIT_MS: u64 = 200;
/// How long the router follows the range after its last request.
const LINGER_MS: u64 = 60_000;

/// How far this router is with the markers of a decided transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Markers {
    Sending,
    Committed,
}

/// The entries of one append, in the order of these fields.
#[derive(Debug, Default)]
pub struct Append {
    pub done: Vec<Entry>,
    pub expiries: Vec<Entry>,
    pub requests: Vec<Entry>,
}

impl Append {
    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.done.iter().chain(&self.expiries).chain(&self.requests)
    }

    /// Returns the ids whose transactions this append may decide.
    fn deciding_ids(&self) -> BTreeSet<String> {
        let entries = self.expiries.iter().chain(&self.requests);
        entries.filter_map(Entry::id).map(str::to_owned).collect()
    }
}

/// The changes to the markers that the router sends.
#[derive(Debug, Default)]
pub struct MarkerWork {
    /// The router sends the markers of these transactions, each with its transactional id.
    pub start: Vec<(String, Decided)>,
    /// The log has the `Done` of the transactions with these numbers, so they need no more markers.
    pub stop: Vec<u64>,
}

/// One router's work on one range of the log. `Reply` is an answer and the channel to its client.
#[derive(Debug)]
pub struct Driver<Reply> {
    schedule: Schedule,
    /// When the schedule has more to do, if the state stays as it is.
    scheduled_at: Option<Tick>,
    /// The `Expire` entries for the next append.
    expiries: Vec<Entry>,
    /// The decided transactions that this router finishes, by number.
    markers: BTreeMap<u64, Markers>,
    /// The answers that wait for the markers of the transaction with this number.
    held: Vec<(u64, Reply)>,
    /// The `Done` entries for the next append, and when that is due at the latest.
    done: Vec<Entry>,
    done_by: Option<Tick>,
    idle_at: Tick,
    /// The router stays until the transactions below this number are done, because they began
    /// before its last request.
    responsible_below: u64,
}

impl<Reply> Driver<Reply> {
    /// Starts with a `schedule` of the current state. `next_number` is above the numbers of all
    /// transactions so far.
    pub fn new(now: Tick, schedule: Schedule, next_number: u64) -> Self {
        Driver {
            schedule,
            scheduled_at: None,
            expiries: Vec::new(),
            markers: BTreeMap::new(),
            held: Vec::new(),
            done: Vec::new(),
            done_by: None,
            idle_at: now.after_ms(LINGER_MS),
            responsible_below: next_number,
        }
    }

    /// Keeps the router on the range after it has served a request.
    pub fn note_activity(&mut self, now: Tick, next_number: u64) {
        self.idle_at = now.after_ms(LINGER_MS);
        self.responsible_below = next_number;
    }

    /// Returns the entry for a request. `connected` is when its Kafka connection began.
    pub fn entry_for(
        &self,
        state: &Transactions,
        id: String,
        request: Request,
        connected: Option<Tick>,
    ) -> Entry {
        let predates = |open| connected.is_some_and(|at| self.schedule.was_open_before(open, at));
        state.entry_for(id, request, predates)
    }

    /// Returns what the router appends now with these `requests`, or `None` if nothing is due.
    pub fn next_append(&mut self, now: Tick, requests: Vec<Entry>) -> Option<Append> {
        let is_done_due = self.done_by.is_some_and(|by| by <= now);
        if requests.is_empty() && self.expiries.is_empty() && !is_done_due {
            return None;
        }
        self.done_by = None;
        Some(Append {
            done: std::mem::take(&mut self.done),
            expiries: std::mem::take(&mut self.expiries),
            requests,
        })
    }

    /// Looks at the present state, which includes what the router has just `appended`.
    pub fn follow(&mut self, now: Tick, state: &Transactions, appended: &Append) -> MarkerWork {
        let due = self.schedule.follow(now, state, &appended.deciding_ids());
        self.expiries = due.expiries;
        self.scheduled_at = due.next;
        let mut work = MarkerWork::default();
        for id in due.to_finish {
            let decided = state.ids()[&*id].decided.as_deref();
            let decided = decided.expect("the schedule has found it");
            self.markers
                .entry(decided.transaction.number)
                .or_insert_with(|| {
                    work.start.push((id, decided.clone()));
                    Markers::Sending
                });
        }
        let is_done = |number: &u64, _: &mut Markers| !self.schedule.is_unfinished(*number);
        work.stop = self
            .markers
            .extract_if(.., is_done)
            .map(|it| it.0)
            .collect();
        work
    }

    /// Notes that all markers of a transaction are committed, and queues its `Done`.
    pub fn on_markers_committed(&mut self, now: Tick, id: String, number: u64) {
        if let Some(markers) = self.markers.get_mut(&number) {
            *markers = Markers::Committed;
            self.done.push(Entry::Done { id, number });
            self.done_by.get_or_insert(now.after_ms(DONE_WAIT_MS));
        }
    }

    /// Keeps `reply` until the markers of the transaction `number` are committed.
    pub fn hold(&mut self, number: u64, reply: Reply) {
        self.held.push((number, reply));
    }

    /// Returns the held replies that may leave now, and those whose client `has_left`.
    pub fn release(&mut self, has_left: impl Fn(&Reply) -> bool) -> Vec<Reply> {
        let may_leave = |(number, reply): &mut (u64, Reply)| {
            let is_marked = self.markers.get(number) == Some(&Markers::Committed);
            is_marked || !self.schedule.is_unfinished(*number) || has_left(reply)
        };
        self.held.extract_if(.., may_leave).map(|it| it.1).collect()
    }

    fn is_responsible(&self) -> bool {
        let oldest = self.schedule.oldest();
        oldest.is_some_and(|number| number < self.responsible_below)
    }

    /// Returns whether the router may stop following the range.
    pub fn is_idle(&self, now: Tick) -> bool {
        !self.is_responsible() && self.idle_at <= now
    }

    /// Returns when the router must look again, if nothing else happens.
    pub fn next_deadline(&self, now: Tick) -> Tick {
        if !self.expiries.is_empty() {
            return Tick(0);
        }
        let idle_at = (!self.is_responsible()).then_some(self.idle_at);
        let deadlines = [self.scheduled_at, self.done_by, idle_at];
        let earliest = deadlines.into_iter().flatten().min();
        earliest.unwrap_or(now.after_ms(LINGER_MS))
    }
}
