//! The transactional ids of one range of the transaction log, as a pure function of its entries.
//!
//! A transaction has one outcome: that of its first `End` or `Expire` that takes effect (invariant
//! T1). An id has at most one decided and one open transaction, so the markers of one travel while
//! its producer begins the next.

use super::commits::Commits;
use super::entry::{Answer, Entry, Participants, Request, Verdict};
use super::room::Room;
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::txn::{
    Ending, Instance, LastRequest, Marker, Origin, Outcome, Status, Timeliness, TransactionInfo,
};
use seamlog_wire::{Offset, ProducerId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The highest epoch of an instance. An abort takes the next one, and `i16::MAX` marks the batches
/// that routers number themselves.
const MAX_EPOCH: i16 = i16::MAX - 2;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Transactions {
    pub(super) ids: BTreeMap<String, IdState>,
    pub(super) room: Room,
    #[serde(default, skip_serializing_if = "Commits::is_empty")]
    pub(super) commits: Commits,
}

/// What the log says about one transactional id.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct IdState {
    pub instance: Instance,
    /// The instance whose `Init` has made this one. A retry of that `Init` gets the same answer.
    previous: Option<Instance>,
    /// The principal of the last `Init`.
    pub(super) principal: String,
    pub(super) timeout_ms: u32,
    last_request: Option<LastRequest>,
    /// The outcome of the instance's last transaction.
    pub(super) last_outcome: Option<Outcome>,
    pub decided: Option<Box<Decided>>,
    pub open: Option<Box<Transaction>>,
    pub(super) changed_at: Offset,
    /// The time of that change in milliseconds since 1970, on its author's clock.
    pub(super) changed_ms: i64,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Transaction {
    pub number: u64,
    /// The time of its first `Add` in milliseconds since 1970, on its author's clock.
    pub started_ms: i64,
    pub participants: Participants,
}

/// A transaction whose markers may not all be committed.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Decided {
    pub transaction: Transaction,
    /// The producer id and the epoch of its markers.
    pub by: Instance,
    pub outcome: Outcome,
}

impl Transaction {
    /// Goes by the topic's name, because markers follow a topic that was created anew.
    pub fn has_range(&self, topic: &str, index: u32) -> bool {
        let mut all = self.participants.values();
        all.any(|it| it.name == topic && it.indices.contains(&index))
    }
}

impl Decided {
    pub fn marker(&self) -> Marker {
        let number = self.transaction.number;
        let outcome = self.outcome;
        Marker {
            producer: self.by.id,
            epoch: self.by.epoch,
            ending: Ending::Decided { number, outcome },
        }
    }
}

impl Transactions {
    pub fn ids(&self) -> &BTreeMap<String, IdState> {
        &self.ids
    }

    /// Returns the entry for a request, which counts if the id stays as this state shows it.
    ///
    /// `predates` says whether the transaction with this number was open before the request's
    /// connection began. No `End` on that connection can mean an earlier transaction.
    pub fn entry_for(
        &self,
        id: String,
        mut request: Request,
        predates: impl Fn(u64) -> bool,
    ) -> Entry {
        let known = self.ids.get(&id);
        if let Some((open, last)) = known.and_then(|it| it.open.as_ref().zip(it.last_request)) {
            match &mut request {
                Request::End { origin, .. } if predates(open.number) => *origin = last.origin,
                Request::Add { origin, .. } => *origin = last.origin_for_add(*origin),
                Request::End {
                    origin, outcome, ..
                } => *origin = last.origin_for_end(*origin, *outcome),
                Request::Init { .. } => {}
            }
        }
        let seen = known.map(|it| it.changed_at);
        Entry::Request { id, seen, request }
    }

    /// Applies the entry at the offset `at`, which its author wrote at `now_ms`.
    pub fn apply(&mut self, at: Offset, now_ms: i64, entry: &Entry) -> Verdict {
        match entry {
            Entry::Request { id, seen, request } => {
                let is_current = self.ids.get(id).map(|it| it.changed_at) == *seen;
                if !is_current && !traps::active(Trap::StaleEntryCounts) {
                    return Answer::Outdated.into();
                }
                self.request(at, now_ms, id, request)
            }
            Entry::Expire { id, number } => self.change(id, |it| {
                if it.open.as_ref().is_none_or(|open| open.number != *number) {
                    return Answer::WrongState.into();
                }
                if it.decided.is_some() {
                    return it.after_markers(Answer::Busy);
                }
                it.expire();
                (it.previous, it.changed_at, it.changed_ms) = (None, at, now_ms);
                it.after_markers(Answer::Applied)
            }),
            Entry::Done { id, number } => self.change(id, |it| {
                it.decided.take_if(|it| it.transaction.number == *number);
                Answer::Applied.into()
            }),
            Entry::Probe | Entry::Snapshot { .. } => {
                self.forget_old(now_ms);
                Answer::Applied.into()
            }
        }
    }

    fn request(&mut self, at: Offset, now_ms: i64, id: &str, request: &Request) -> Verdict {
        if let Request::Init {
            principal,
            drawn,
            timeout_ms,
            ..
        } = request
            && !self.ids.contains_key(id)
        {
            let first = IdState::new(principal, *drawn, *timeout_ms, at, now_ms);
            let answer = Answer::Initialized(first.instance);
            self.insert(id.to_owned(), first);
            return answer.into();
        }
        if let Request::End {
            by,
            outcome: Outcome::Commit,
            ..
        } = request
            && !self.ids.contains_key(id)
            && self.commits.contains(*by)
        {
            return Answer::Applied.into();
        }
        let has_room = self.has_room(id, request);
        self.change(id, |it| {
            let verdict = match request {
                Request::Init {
                    principal,
                    drawn,
                    timeout_ms,
                    current,
                } => it.init(principal, *drawn, *timeout_ms, *current),
                Request::Add { by, .. } | Request::End { by, .. } if *by != it.instance => {
                    Err(it.refusal_of_other(*by).into())
                }
                Request::Add { .. } if !has_room => Err(Answer::Full.into()),
                Request::Add {
                    origin,
                    participants,
                    ..
                } => it.add(at, now_ms, *origin, participants),
                Request::End {
                    origin, outcome, ..
                } => it.end(*origin, *outcome),
            };
            // A fenced instance must not outdate the requests of its successor.
            if verdict.is_ok() {
                (it.changed_at, it.changed_ms) = (at, now_ms);
            }
            verdict.unwrap_or_else(|unchanged| unchanged)
        })
    }
}

/// The answer to a request. It is `Err` if the request has changed nothing.
type Change = Result<Verdict, Verdict>;

impl IdState {
    fn new(principal: &str, id: ProducerId, timeout_ms: u32, at: Offset, now_ms: i64) -> Self {
        IdState {
            instance: Instance { id, epoch: 0 },
            previous: None,
            principal: principal.to_owned(),
            timeout_ms,
            last_request: None,
            last_outcome: None,
            decided: None,
            open: None,
            changed_at: at,
            changed_ms: now_ms,
        }
    }

    /// Returns whether this id will end the transaction that `owner` has open in a range. If no id
    /// will, that transaction hangs, provided that it was open before the last entry was written.
    pub fn closes(&self, owner: Instance, topic: &str, index: u32) -> bool {
        let open = self.open.as_deref().filter(|_| self.instance == owner);
        let decided = self.decided.as_deref().filter(|it| it.by.id == owner.id);
        let mut all = open.into_iter().chain(decided.map(|it| &it.transaction));
        all.any(|it| it.has_range(topic, index))
    }

    /// Returns the number of the open transaction, if it is that of `by` and has added the range.
    pub fn transaction_of(&self, by: Instance, topic: &str, index: u32) -> Result<u64, Answer> {
        if by != self.instance {
            return Err(self.refusal_of_other(by));
        }
        let open = self.open.as_ref().filter(|it| it.has_range(topic, index));
        open.map(|it| it.number).ok_or(Answer::WrongState)
    }

    fn refusal_of_other(&self, other: Instance) -> Answer {
        if other.id == self.instance.id {
            Answer::Fenced
        } else {
            Answer::UnknownProducer
        }
    }

    /// Describes the id `id` for an operator. An open transaction hides the one before it.
    pub fn describe(&self, id: &str) -> TransactionInfo {
        let decided = self.decided.as_deref();
        let status = match (&self.open, decided.map(|it| it.outcome), self.last_outcome) {
            (Some(_), ..) => Status::Open,
            (None, Some(Outcome::Commit), _) => Status::Committing,
            (None, Some(Outcome::Abort), _) => Status::Aborting,
            (None, None, Some(Outcome::Commit)) => Status::Committed,
            (None, None, Some(Outcome::Abort)) => Status::Aborted,
            (None, None, None) => Status::Empty,
        };
        let shown = self.open.as_deref().or(decided.map(|it| &it.transaction));
        let topics = shown.into_iter().flat_map(|it| it.participants.values());
        let ranges = topics.map(|it| (it.name.clone(), Vec::from_iter(it.indices.iter().copied())));
        TransactionInfo {
            id: id.to_owned(),
            status,
            producer: self.instance,
            principal: self.principal.clone(),
            timeout_ms: self.timeout_ms,
            number: shown.map(|it| it.number),
            started_ms: shown.map(|it| it.started_ms),
            ranges: ranges.collect(),
        }
    }

    fn after_markers(&self, answer: Answer) -> Verdict {
        let after = self.decided.as_ref().map(|it| it.transaction.number);
        Verdict { answer, after }
    }

    fn init(
        &mut self,
        principal: &str,
        drawn: ProducerId,
        timeout_ms: u32,
        current: Option<Instance>,
    ) -> Change {
        if current.is_some() && current == self.previous && principal == self.principal {
            return Err(self.after_markers(Answer::Initialized(self.instance)));
        }
        if current.is_some_and(|it| it != self.instance) {
            return Err(Answer::Fenced.into());
        }
        if self.open.is_some() {
            if self.decided.is_some() {
                return Err(self.after_markers(Answer::Busy));
            }
            self.expire();
        }
        // Routers take a batch only under a producer id of its own principal.
        if self.instance.epoch >= MAX_EPOCH || principal != self.principal {
            (self.instance.id, self.instance.epoch) = (drawn, 0);
        } else {
            self.instance.epoch += 1;
        }
        (self.principal, self.timeout_ms) = (principal.to_owned(), timeout_ms);
        (self.previous, self.last_request, self.last_outcome) = (current, None, None);
        Ok(self.after_markers(Answer::Initialized(self.instance)))
    }

    fn add(&mut self, at: Offset, now_ms: i64, origin: Origin, added: &Participants) -> Change {
        if self.instance.epoch > MAX_EPOCH {
            return Err(Answer::Fenced.into());
        }
        let has_ended = |last: LastRequest| last.has_ended(origin, self.open.is_some());
        if self.last_request.is_some_and(has_ended) {
            return Err(Answer::WrongState.into());
        }
        self.last_request = Some(LastRequest::new(origin));
        let open = self.open.get_or_insert_with(|| {
            Box::new(Transaction {
                number: at.0,
                started_ms: now_ms,
                participants: Participants::new(),
            })
        });
        for (topic, ranges) in added {
            if traps::active(Trap::AddReplacesRanges) {
                open.participants.remove(topic);
            }
            let known = open.participants.entry(*topic);
            let known = known.or_insert_with(|| ranges.clone());
            known.indices.extend(&ranges.indices);
        }
        if traps::active(Trap::AddBeforeMarkers) {
            return Ok(Answer::Applied.into());
        }
        Ok(self.after_markers(Answer::Applied))
    }

    fn end(&mut self, origin: Origin, outcome: Outcome) -> Change {
        if self.open.is_none() {
            let is_repeated = self.last_outcome == Some(outcome);
            return Err(if is_repeated {
                Answer::Applied
            } else {
                Answer::WrongState
            }
            .into());
        }
        if self.decided.is_some() {
            return Err(self.after_markers(Answer::Busy));
        }
        let last = self.last_request.as_mut().expect("an `Add` has opened it");
        match last.admit(origin, true) {
            Timeliness::Late => Err(Answer::WrongState.into()),
            Timeliness::AskAgain => Ok(Answer::AskAgain.into()),
            Timeliness::Present => {
                self.decide(outcome);
                Ok(Answer::Applied.into())
            }
        }
    }

    /// Aborts in the next epoch, so that each marker also fences the instance in its range.
    fn expire(&mut self) {
        self.instance.epoch += 1;
        self.decide(Outcome::Abort);
    }

    fn decide(&mut self, outcome: Outcome) {
        assert!(self.decided.is_none(), "T2: a decision lacks its markers");
        self.last_outcome = Some(outcome);
        self.decided = Some(Box::new(Decided {
            transaction: *self.open.take().expect("the caller has found it open"),
            by: self.instance,
            outcome,
        }));
    }
}
