//! A Kafka producer: it has one request or batch on its way, and repeats it until it has an answer.
//! Its faults are what real clients do when a connection stalls.

use super::range::{Ack, Written};
use super::{ID, Message, RANGES_OF, Sender, State, TOPIC};
use crate::small::explore::only_if;
use router_core::txn::{Answer, Request, TopicRanges, Verdict, draw_producer};
use seamlog_wire::txn::{Instance, Origin, Outcome};

#[derive(Clone, Copy, Default, Hash, PartialEq, Eq)]
pub enum Phase {
    #[default]
    Init,
    Add,
    /// The producer writes the batch with this position in its transaction.
    Write(usize),
    Choose,
    End(Outcome),
    Finished,
}

#[derive(Clone, Copy, Default, Hash, PartialEq, Eq)]
pub enum Wait {
    #[default]
    Nothing,
    /// The request or its entry is on its way.
    Entry,
    /// The router has read the entry back.
    Verdict(Verdict),
}

#[derive(Clone, Default, Hash)]
pub struct Producer {
    /// The index of the present transaction.
    turn: usize,
    pub phase: Phase,
    pub wait: Wait,
    instance: Option<Instance>,
    /// The next sequence in each range.
    sequences: [i32; 2],
    /// The producer has given a batch up.
    needs_epoch: bool,
    /// Even connections lead to the first router, and odd ones to the second.
    connection: u64,
    /// The number of the transaction that was open when that connection began.
    connected_in: Option<u64>,
}

impl Producer {
    fn router(&self) -> usize {
        (self.connection % 2) as usize
    }

    fn message(&self, request: Request, behind: Option<Request>) -> Message {
        let (turn, connected_in) = (self.turn, self.connected_in);
        Message::Request(
            request,
            Sender {
                turn,
                connected_in,
                behind,
            },
        )
    }

    fn begin(&mut self, turn: usize, phase: Phase) {
        let is_finished = turn == RANGES_OF.len();
        (self.turn, self.phase) = (turn, if is_finished { Phase::Finished } else { phase });
    }

    /// Starts a new instance, which goes on with the next transaction.
    fn start_anew(&mut self) {
        self.instance = None;
        self.begin(
            self.turn + usize::from(self.phase != Phase::Init),
            Phase::Init,
        );
    }

    pub fn choose(&mut self, outcome: Outcome) -> Option<()> {
        only_if(self.phase == Phase::Choose)?;
        self.phase = Phase::End(outcome);
        Some(())
    }

    fn awaited_position(&self, ack: Ack) -> Option<usize> {
        let Ack::Producer { turn, position } = ack else {
            return None;
        };
        ((self.turn, self.phase) == (turn, Phase::Write(position))).then_some(position)
    }

    pub fn on_ack(&mut self, ack: Ack) {
        if let Some(position) = self.awaited_position(ack) {
            let ranges = RANGES_OF[self.turn];
            self.sequences[ranges[position]] += 1;
            let is_last = position + 1 == ranges.len();
            self.phase = if is_last {
                Phase::Choose
            } else {
                Phase::Write(position + 1)
            };
        }
    }

    pub fn on_refused(&mut self, ack: Ack) {
        if self.awaited_position(ack).is_some() {
            self.start_anew();
        }
    }
}

fn add(by: Instance, origin: Origin, ranges: &[usize]) -> Request {
    let name = String::new();
    let indices = ranges.iter().map(|it| *it as u32).collect();
    Request::Add {
        by,
        origin,
        participants: [(TOPIC, TopicRanges { name, indices })].into(),
    }
}

impl State {
    pub(super) fn send(&mut self) -> Option<()> {
        let producer = &self.producer;
        only_if(producer.wait == Wait::Nothing)?;
        let turn = producer.turn;
        let origin = Origin::Connection(producer.connection);
        let request = match (producer.phase, producer.instance) {
            (Phase::Init, current) => Request::Init {
                principal: String::new(),
                drawn: draw_producer("", ID, 0),
                timeout_ms: 1,
                current,
            },
            (Phase::Add, by) => add(by?, origin, RANGES_OF[turn]),
            (Phase::Write(position), by) => {
                let range = RANGES_OF[turn][position];
                let by = by?;
                let sequence = producer.sequences[range];
                let batch = Written::Batch { turn, by, sequence };
                return self.write(range, batch, Ack::Producer { turn, position });
            }
            (Phase::End(outcome), by) => Request::End {
                by: by?,
                origin,
                outcome,
            },
            (Phase::Choose | Phase::Finished, _) => return None,
        };
        self.producer.wait = Wait::Entry;
        self.post(self.producer.message(request, None), true);
        Some(())
    }

    pub(super) fn hear(&mut self) -> Option<()> {
        let Wait::Verdict(Verdict { answer, after }) = self.producer.wait else {
            return None;
        };
        let turn = self.producer.turn;
        let router = self.producer.router();
        only_if(after.is_none_or(|number| self.has_finished(router, number)))?;
        if answer == Answer::Busy {
            // The router's next append begins with the `Done`.
            let decided = self.id()?.decided.as_ref();
            only_if(decided.map(|it| it.transaction.number) != after)?;
        }
        self.producer.wait = Wait::Nothing;
        match (answer, self.producer.phase) {
            (Answer::Busy | Answer::Outdated | Answer::AskAgain, _) => {}
            (Answer::Initialized(instance), _) => {
                let producer = &mut self.producer;
                (producer.instance, producer.sequences) = (Some(instance), [0; 2]);
                (producer.needs_epoch, producer.phase) = (false, Phase::Add);
            }
            (Answer::Applied, Phase::End(outcome)) => {
                let decided = self.numbers[turn].and_then(|number| self.outcome_of(number));
                assert_eq!(decided, Some(outcome), "T1: the answer has another outcome");
                let next = if self.producer.needs_epoch {
                    Phase::Init
                } else {
                    Phase::Add
                };
                self.producer.begin(turn + 1, next);
            }
            (Answer::Applied, _) => {
                self.assert_marked_below(self.numbers[turn]?);
                self.producer.phase = Phase::Write(0);
            }
            (Answer::Fenced, _) => self.producer.start_anew(),
            (Answer::WrongState, Phase::End(Outcome::Commit)) if self.has_hidden_commit(turn) => {
                self.producer.start_anew();
            }
            (Answer::UnknownProducer | Answer::WrongState | Answer::Full, _) => {
                panic!("T1: a sound producer gets {answer:?}")
            }
        }
        Some(())
    }

    /// Returns whether a late `Add` and its abort have followed the commit of `turn`. A repetition
    /// of that commit then gets a fatal error, which leaves its outcome unknown (ADR 115).
    fn has_hidden_commit(&self, turn: usize) -> bool {
        let outcome = self.numbers[turn].and_then(|number| self.outcome_of(number));
        let last = self.decisions.last().map(|it| it.transaction.number);
        outcome == Some(Outcome::Commit) && !self.numbers.contains(&last)
    }

    /// Leaves the request on its way, without anybody who waits for its answer.
    fn stop_waiting(&mut self) {
        self.producer.wait = Wait::Nothing;
        self.net.iter_mut().for_each(|it| it.1 = false);
        self.net.sort_by_key(crate::shared::hash_of);
    }

    fn connect(&mut self, step: u64) {
        self.stop_waiting();
        self.producer.connection += step;
        self.producer.connected_in = self.id().and_then(|it| Some(it.open.as_ref()?.number));
    }

    fn change_router(&mut self) {
        self.connect(1);
        self.routers[self.producer.router()].is_up = true;
    }

    pub(super) fn reconnect(&mut self) -> Option<()> {
        only_if(self.producer.wait != Wait::Nothing)?;
        self.change_router();
        Some(())
    }

    pub(super) fn crash(&mut self) -> Option<()> {
        self.id()?.decided.as_ref()?;
        self.routers[self.producer.router()] = Default::default();
        self.change_router();
        Some(())
    }

    pub(super) fn lose_answer(&mut self) -> Option<()> {
        let (awaited, _) = self.net.iter().find(|(_, is_awaited)| *is_awaited)?;
        only_if(matches!(**awaited, Message::Entry { .. }))?;
        self.stop_waiting();
        Some(())
    }

    pub(super) fn restart(&mut self) -> Option<()> {
        only_if(!matches!(
            self.producer.phase,
            Phase::Init | Phase::Finished
        ))?;
        self.connect(2);
        self.producer.start_anew();
        Some(())
    }

    pub(super) fn give_up(&mut self, needs_epoch: bool) -> Option<()> {
        only_if(matches!(self.producer.phase, Phase::Write(_)))?;
        self.producer.phase = Phase::End(Outcome::Abort);
        self.producer.needs_epoch = needs_epoch;
        Some(())
    }

    pub(super) fn rewind_two(&mut self) -> Option<()> {
        let is_awaited = |message: &Message| match message {
            Message::Write { ack, .. } => self.producer.awaited_position(*ack).is_some(),
            Message::Request { .. } | Message::Entry { .. } => false,
        };
        let index = self.net.iter().position(|(it, _)| is_awaited(it))?;
        let mut message = Message::clone(&self.net.remove(index).0);
        if let Message::Write {
            written, behind, ..
        } = &mut message
            && let Written::Batch { turn, by, sequence } = *written
        {
            let sequence = sequence + 1;
            *behind = Some(Written::Batch { turn, by, sequence });
        }
        self.post(message, false);
        self.give_up(false)
    }

    pub(super) fn abort_behind_add(&mut self) -> Option<()> {
        only_if(self.producer.phase == Phase::Choose)?;
        let turn = self.producer.turn;
        let by = self.producer.instance?;
        let origin = Origin::Connection(self.producer.connection);
        let outcome = Outcome::Abort;
        let abort = Request::End {
            by,
            origin,
            outcome,
        };
        let message = self
            .producer
            .message(add(by, origin, &RANGES_OF[turn][..1]), Some(abort));
        self.post(message, false);
        self.change_router();
        self.producer.choose(outcome)
    }
}
