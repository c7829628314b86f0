//! One producer runs two transactions, on two ranges and through two routers.
//!
//! The coordinator's state machine, the producer tables and the filter are the real ones. Every
//! request, entry, batch and marker may arrive at any later time. The checks are the invariants T1
//! to T3 and T5, and the goal is T4: no transaction stays open, at the coordinator or in a range.

mod hole;
mod producer;
mod range;

pub use hole::late_add_and_late_batch;

use super::explore::{Protocol, only_if};
use crate::shared::Shared;
use producer::{Phase, Producer, Wait};
use range::{Ack, Range, Written};
use router_core::txn::{Answer, Decided, Entry, IdState, Request, Transactions, Verdict};
use seamlog_wire::txn::{Instance, Marker, Outcome};
use seamlog_wire::{Offset, TopicId};
use std::collections::BTreeSet;

const ID: &str = "id";
const TOPIC: TopicId = TopicId(1);
/// The ranges that each transaction writes to.
const RANGES_OF: [&[usize]; 2] = [&[0, 1], &[0]];
/// The most messages that are on their way at once.
const MAX_MESSAGES: usize = 8;

pub struct Commits;

#[derive(Clone, Copy, Debug)]
pub enum Step {
    /// The producer sends its next request or batch, or repeats it.
    Send,
    /// The producer chooses how its transaction ends.
    Choose(Outcome),
    /// The producer gets the answer to its request.
    Hear,
    /// The message with this index arrives.
    Deliver(usize),
    /// A range commits its entries, and rolls.
    Commit(usize),
    /// A router sends a marker to a range.
    Mark(usize, usize),
    /// A router has the acks of all markers.
    Done(usize),
    /// A timeout fires after the producer has finished.
    Expire,
    /// A router notes a range's open transaction after the producer has finished.
    Suspect(usize),
    /// That router reads the coordinator's log, and aborts the transaction if it hangs.
    Check,

    // The faults.
    /// The producer leaves its request behind, and turns to the other router.
    Reconnect,
    /// The producer's router dies.
    Crash,
    /// A router gives its append up, and the producer repeats the request.
    LoseAnswer,
    /// A new instance replaces the producer.
    Restart,
    /// The producer gives its batch up, aborts, and takes a new epoch.
    GiveUp,
    /// The producer gives its batch up, aborts, and uses the sequence again, as librdkafka does.
    Rewind,
    /// The same, but the producer has sent a second batch after the first.
    RewindTwo,
    /// The producer sends an `Add` and an abort without waiting, and aborts on a new connection.
    AbortBehindAdd,
    /// A range loses the entries that are not committed.
    Recover(usize),
    ExpireEarly,
    SuspectEarly(usize),
}

#[derive(Clone, Hash, PartialEq, Eq)]
enum Message {
    Request(Request, Sender),
    Entry(Entry, Sender),
    Write {
        range: usize,
        written: Written,
        ack: Ack,
        /// The next batch on its stream, which arrives with it.
        behind: Option<Written>,
    },
}

/// Where a request comes from.
#[derive(Clone, Hash, PartialEq, Eq)]
struct Sender {
    /// The transaction that the producer means.
    turn: usize,
    /// The number of the transaction that was open when the connection began.
    connected_in: Option<u64>,
    /// The next request on the connection, which the router reads once it has answered.
    behind: Option<Request>,
}

#[derive(Clone, Default, Hash)]
struct Router {
    is_up: bool,
    /// The number and the range of each marker that was acknowledged to it.
    acked: BTreeSet<(u64, usize)>,
}

#[derive(Clone, Hash)]
pub struct State {
    log: Shared<Transactions>,
    /// The offset of the log's next entry. An entry without effect takes none.
    next: Offset,
    routers: [Router; 2],
    ranges: [Shared<Range>; 2],
    producer: Producer,
    /// The messages on their way, each with whether the producer waits for its answer.
    net: Vec<(Shared<Message>, bool)>,
    /// An open transaction that a router has noted, as its range and the marker that would abort
    /// it.
    suspect: Option<(usize, Marker)>,
    /// The number of each transaction whose `Add` was applied for the waiting producer.
    numbers: [Option<u64>; 2],
    /// Each decision so far.
    decisions: Shared<Vec<Decided>>,
    /// Whether T3 leaves out the range that only a late `Add` has brought into a commit ([`hole`]).
    excuses_late_adds: bool,
}

impl Protocol for Commits {
    type State = State;
    type Step = Step;

    fn start(&mut self) -> State {
        let mut routers = <[Router; 2]>::default();
        routers[0].is_up = true;
        State {
            log: Shared::new(Transactions::default()),
            next: Offset(0),
            routers,
            ranges: [(); 2].map(|()| Shared::new(Range::default())),
            producer: Producer::default(),
            net: Vec::new(),
            suspect: None,
            numbers: [None; 2],
            decisions: Shared::new(Vec::new()),
            excuses_late_adds: true,
        }
    }

    fn steps(&self) -> [Vec<Step>; 2] {
        use Step::*;
        let mut ordinary = vec![Send, Hear, Expire, Check];
        let mut faults = vec![Reconnect, Crash, LoseAnswer, Restart, GiveUp, ExpireEarly];
        faults.extend([Rewind, RewindTwo, AbortBehindAdd]);
        ordinary.extend([Outcome::Commit, Outcome::Abort].map(Choose));
        ordinary.extend((0..MAX_MESSAGES).map(Deliver));
        for n in 0..2 {
            ordinary.extend([Commit(n), Mark(n, 0), Mark(n, 1), Done(n), Suspect(n)]);
            faults.extend([Recover(n), SuspectEarly(n)]);
        }
        [ordinary, faults]
    }

    fn take(&mut self, state: &mut State, step: Step) -> Option<()> {
        let is_quiet = state.producer.phase == Phase::Finished && state.net.is_empty();
        match step {
            Step::Send => state.send(),
            Step::Choose(outcome) => state.producer.choose(outcome),
            Step::Hear => state.hear(),
            Step::Deliver(index) => state.deliver(index),
            Step::Commit(range) => state.commit(range),
            Step::Mark(router, range) => state.mark(router, range),
            Step::Done(router) => state.done(router),
            Step::Expire => only_if(is_quiet).and_then(|()| state.expire()),
            Step::ExpireEarly => state.expire(),
            Step::Suspect(range) => {
                only_if(is_quiet && state.log.busy().next().is_none())?;
                only_if(state.ranges[range].is_committed())?;
                state.suspect(range)
            }
            Step::SuspectEarly(range) => state.suspect(range),
            Step::Check => state.check_suspect(),
            Step::Reconnect => state.reconnect(),
            Step::Crash => state.crash(),
            Step::LoseAnswer => state.lose_answer(),
            Step::Restart => state.restart(),
            Step::GiveUp => state.give_up(true),
            Step::Rewind => state.give_up(false),
            Step::RewindTwo => state.rewind_two(),
            Step::AbortBehindAdd => state.abort_behind_add(),
            Step::Recover(range) => {
                only_if(!state.ranges[range].is_committed())?;
                state.ranges[range].edit(Range::recover);
                Some(())
            }
        }
    }

    fn is_goal(&self, state: &State) -> bool {
        state.producer.phase == Phase::Finished
            && state.net.is_empty()
            && state.log.busy().next().is_none()
            && state.ranges.iter().all(|range| range.is_stable())
    }
}

impl State {
    fn id(&self) -> Option<&IdState> {
        self.log.ids().get(ID)
    }

    fn post(&mut self, message: Message, is_awaited: bool) {
        self.net.push((Shared::new(message), is_awaited));
        self.net.sort_by_key(crate::shared::hash_of);
        assert!(self.net.len() <= MAX_MESSAGES, "the model needs more steps");
    }

    fn deliver(&mut self, index: usize) -> Option<()> {
        only_if(index < self.net.len())?;
        let (message, is_awaited) = self.net.remove(index);
        match Message::clone(&message) {
            Message::Request(request, sender) => {
                let predates = |number| sender.connected_in == Some(number);
                let entry = self.log.entry_for(ID.to_owned(), request, predates);
                self.post(Message::Entry(entry, sender), is_awaited);
            }
            Message::Entry(entry, mut sender) => {
                let turn = sender.turn;
                let verdict = self.append(&entry, Some(turn));
                if let Some(request) = sender.behind.take() {
                    self.post(Message::Request(request, sender), false);
                }
                if is_awaited {
                    self.producer.wait = Wait::Verdict(verdict);
                    if (self.producer.phase, verdict.answer) == (Phase::Add, Answer::Applied) {
                        self.numbers[turn] = self.id()?.open.as_ref().map(|it| it.number);
                    }
                }
            }
            Message::Write {
                range,
                written,
                ack,
                behind,
            } => {
                if !self.ranges[range].edit(|it| it.append(written, ack)) {
                    self.producer.on_refused(ack);
                }
                if let Some(written) = behind {
                    self.ranges[range].edit(|it| it.append(written, Ack::Nobody));
                }
                self.take_acks(range);
            }
        }
        Some(())
    }

    /// Appends to the coordinator's log. `turn` is the transaction that the producer means.
    fn append(&mut self, entry: &Entry, turn: Option<usize>) -> Verdict {
        let before = self.log.clone();
        let verdict = self.log.edit(|log| log.apply(self.next, 0, entry));
        self.next = self.next.plus((*before != *self.log).into());
        let decided = self.id().and_then(|it| it.decided.as_deref()).cloned();
        if let Some(decided) = decided.filter(|it| !self.decisions.contains(it)) {
            let number = decided.transaction.number;
            assert!(self.outcome_of(number).is_none(), "T1: a second outcome");
            // A late `Add` opens a transaction without writes, and a late `End` may end that.
            let user = self.numbers.iter().position(|it| *it == Some(number));
            if let (Entry::Request { request, .. }, Some(user)) = (entry, user)
                && matches!(request, Request::End { .. })
            {
                assert_eq!(turn, Some(user), "T1: an end of another transaction");
                if decided.outcome == Outcome::Commit {
                    self.assert_own_batches(user);
                }
            }
            self.decisions.edit(|all| all.push(decided));
        }
        verdict
    }

    /// Asserts that the markers of the transaction `turn` will commit its batches and no others.
    fn assert_own_batches(&self, turn: usize) {
        for range in RANGES_OF[turn] {
            let turns = self.ranges[*range].unmarked_turns();
            assert_eq!(turns, [turn], "T5: a commit has other batches than its own");
        }
    }

    fn outcome_of(&self, number: u64) -> Option<Outcome> {
        let mut all = self.decisions.iter();
        Some(all.find(|it| it.transaction.number == number)?.outcome)
    }

    fn commit(&mut self, range: usize) -> Option<()> {
        only_if(!self.ranges[range].is_committed())?;
        self.ranges[range].edit(Range::commit);
        for (turn, shown) in self.ranges[range].read() {
            let outcome = self.numbers[turn].and_then(|number| self.outcome_of(number));
            let is_excused = shown == Outcome::Commit && self.is_excused(range);
            assert!(
                Some(shown) == outcome || is_excused,
                "T3: a reader sees another outcome"
            );
        }
        self.take_acks(range);
        Some(())
    }

    /// Returns whether the second transaction has committed with a range that it has not added.
    fn is_excused(&self, range: usize) -> bool {
        let has_committed = |it: &Decided| {
            Some(it.transaction.number) == self.numbers[1]
                && it.outcome == Outcome::Commit
                && it.transaction.has_range("", range as u32)
        };
        self.excuses_late_adds
            && !RANGES_OF[1].contains(&range)
            && self.decisions.iter().any(has_committed)
    }

    fn take_acks(&mut self, range: usize) {
        for ack in self.ranges[range].edit(Range::take_acks) {
            match ack {
                Ack::Producer { .. } => self.producer.on_ack(ack),
                Ack::Router { router, number } if self.routers[router].is_up => {
                    self.routers[router].acked.insert((number, range));
                }
                Ack::Router { .. } | Ack::Nobody => {}
            }
        }
    }

    /// Sends a write, unless it is on its way or waits for its commit.
    fn write(&mut self, range: usize, written: Written, ack: Ack) -> Option<()> {
        let message = Message::Write {
            range,
            written,
            ack,
            behind: None,
        };
        only_if(self.net.iter().all(|(other, _)| **other != message))?;
        only_if(!self.ranges[range].owes(ack))?;
        self.post(message, false);
        Some(())
    }

    fn mark(&mut self, router: usize, range: usize) -> Option<()> {
        let decided = self.id()?.decided.as_deref()?;
        let (number, Router { is_up, acked }) = (decided.transaction.number, &self.routers[router]);
        only_if(*is_up && !acked.contains(&(number, range)))?;
        only_if(decided.transaction.has_range("", range as u32))?;
        let marker = Written::Marker(decided.marker());
        self.write(range, marker, Ack::Router { router, number })
    }

    /// Returns whether `router` knows that the transaction `number` has all its markers.
    fn has_finished(&self, router: usize, number: u64) -> bool {
        let decided = self.id().and_then(|it| it.decided.as_deref());
        let unfinished = decided.filter(|it| it.transaction.number == number);
        let is_acked = |index: &u32| {
            let acked = &self.routers[router].acked;
            acked.contains(&(number, *index as usize))
        };
        unfinished.is_none_or(|it| {
            it.transaction.participants[&TOPIC]
                .indices
                .iter()
                .all(is_acked)
        })
    }

    /// Asserts that each transaction below `number` has all its markers.
    fn assert_marked_below(&self, number: u64) {
        let all = self.decisions.iter();
        for decided in all.filter(|it| it.transaction.number < number) {
            for index in &decided.transaction.participants[&TOPIC].indices {
                let is_marked = self.ranges[*index as usize].has_committed(decided.marker());
                assert!(is_marked, "T2: a marker is not committed");
            }
        }
    }

    fn done(&mut self, router: usize) -> Option<()> {
        let number = self.id()?.decided.as_ref()?.transaction.number;
        only_if(self.has_finished(router, number))?;
        self.assert_marked_below(number + 1);
        let id = ID.to_owned();
        self.append(&Entry::Done { id, number }, None);
        self.routers.iter_mut().for_each(|it| it.acked.clear());
        Some(())
    }

    fn expire(&mut self) -> Option<()> {
        let id = ID.to_owned();
        let number = self.id()?.open.as_ref()?.number;
        only_if(self.append(&Entry::Expire { id, number }, None).answer == Answer::Applied)
    }

    fn suspect(&mut self, range: usize) -> Option<()> {
        only_if(self.suspect.is_none())?;
        self.suspect = Some((range, self.ranges[range].hanging_abort()?));
        Some(())
    }

    fn check_suspect(&mut self) -> Option<()> {
        let (range, marker) = self.suspect.take()?;
        let (id, epoch) = (marker.producer, marker.epoch);
        if !self.id()?.closes(Instance { id, epoch }, "", range as u32) {
            self.write(range, Written::Marker(marker), Ack::Nobody)?;
        }
        Some(())
    }
}
