//! Runs the producer against a model of routers and segd. Streams break with batches still in them,
//! copies arrive late, answers are lost or reordered, and appends are refused. The rules in
//! `seamlog_sdk_core::producer` must hold as the application and the log see them.
//!
//! Records are numbered from 0, and each has its number as its value.

#![allow(clippy::unwrap_used)]

use bytes::Bytes;
use proptest::prelude::*;
use seamlog_sdk_core::SendError;
use seamlog_sdk_core::accumulate::ClosedBatch;
use seamlog_sdk_core::producer::{Effect, Input, ProduceStreamId, ProducerSettings, RangeProducer};
use seamlog_wire::batch::{BatchBuilder, BatchHeader, Compression, records, sequence_after};
use seamlog_wire::error::{ErrorCode, WireError};
use seamlog_wire::{Machine, Offset, ProducerId, Tick};
use segd_core::table::{ProducerTable, SequenceCheck, claim};
use std::collections::{BTreeMap, VecDeque};

const DEADLINE_US: u64 = 30_000_000;

fn record_numbers(batch: &Bytes) -> Vec<u32> {
    let number = |value: Bytes| u32::from_le_bytes(value[..].try_into().unwrap());
    let records = records(batch).unwrap().into_iter();
    records.map(|it| number(it.value.unwrap())).collect()
}

/// The storage of one range.
#[derive(Default)]
struct Segd {
    /// Recognizes retries, and refuses old epochs and gaps in the sequences.
    table: ProducerTable,
    /// The number of the record at each offset.
    log: Vec<u32>,
}

impl Segd {
    fn append(&mut self, batch: &Bytes) -> Result<Offset, WireError> {
        let end = Offset(self.log.len() as u64);
        let claim = claim(&BatchHeader::parse(batch).unwrap()).unwrap();
        match self.table.check_sequence(&claim) {
            SequenceCheck::New => {
                self.table.record(&claim, end);
                self.log.extend(record_numbers(batch));
                Ok(end)
            }
            SequenceCheck::Duplicate { base_offset } => Ok(base_offset),
            SequenceCheck::Fenced { .. } => {
                Err(WireError::refused(ErrorCode::ProducerFenced, "old epoch"))
            }
            SequenceCheck::OutOfSequence { .. } => {
                Err(WireError::refused(ErrorCode::OutOfSequence, "gap"))
            }
        }
    }
}

struct Stream {
    id: ProduceStreamId,
    /// The router has confirmed the stream.
    opened: bool,
    /// The client has not lost or closed the stream.
    alive: bool,
    /// The appends that have not reached segd, each with its `seq`.
    copies: VecDeque<(u64, Bytes)>,
    /// The answers that have not reached the client, each with its `seq`.
    answers: VecDeque<(u64, Result<Offset, WireError>)>,
    /// The base sequence of the last batch of a [`Fate::OverloadedRun`]. The router refuses higher
    /// sequences until a resend lands normally and clears this.
    refused: Option<i32>,
}

/// One random event. An index counts modulo the number of candidates.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// Submits a batch with this many records, unless the producer's window is full.
    Submit(u32),
    /// Lets this many microseconds pass, and ticks the producer at each deadline on the way.
    Wait(u64),
    /// The router confirms the stream that is opening, if any, or refuses it with a retryable
    /// error.
    Open { refuse: bool },
    /// Among the streams that hold appends, alive or dead, takes the one with this index. Its
    /// oldest append meets this fate.
    Land(usize, Fate),
    /// The client receives the waiting answer with this index.
    Answer(usize),
    /// The stream breaks. Its appends can still land unless `drop_copies` is set.
    Break { drop_copies: bool },
    /// The client moves to another router.
    Leave,
    /// The stray copy with this index reaches segd.
    LandStray(usize),
}

/// What happens to an append.
#[derive(Clone, Copy, Debug)]
enum Fate {
    /// segd judges the append, and the router passes the answer on.
    Normal,
    /// The router refuses this append as overloaded.
    Overloaded,
    /// The router refuses this append and those after it as overloaded.
    OverloadedRun,
    /// The router answers that the outcome is unknown, and a copy may reach segd later.
    Stray,
    /// segd judges the append, but the answer is lost.
    AnswerLost,
    /// The append vanishes.
    Lost,
    /// The router refuses the append with a final error.
    Bad,
}

/// Base sequence, first record, number of records.
type FirstSend = (i32, u32, u32);

struct World {
    now: Tick,
    /// The producer under test. Each record's waiter is the record's number.
    machine: RangeProducer<u32>,
    settings: ProducerSettings,
    segd: Segd,
    /// Every stream that the machine has opened, oldest first.
    streams: Vec<Stream>,
    /// Copies of batches that a router lost track of. They may still reach segd.
    strays: Vec<Bytes>,
    /// The number of the next batch to submit.
    next_order: u64,
    /// The number of the next record to submit.
    next_record: u32,
    /// The deadline of each record without an outcome, by record number.
    deadlines: BTreeMap<u32, Tick>,
    /// The offset or the error that the producer reported, by record number.
    outcomes: BTreeMap<u32, Result<Offset, SendError>>,
    /// The distinct batches sent under each producer id and epoch, in order.
    sent: BTreeMap<(ProducerId, i16), Vec<FirstSend>>,
}

impl World {
    fn new(max_in_flight: usize) -> Self {
        let settings = ProducerSettings {
            max_in_flight,
            ..ProducerSettings::default()
        };
        World {
            now: Tick(1),
            machine: RangeProducer::new(ProducerId(7), settings),
            settings,
            segd: Segd::default(),
            streams: Vec::new(),
            strays: Vec::new(),
            next_order: 0,
            next_record: 0,
            deadlines: BTreeMap::new(),
            outcomes: BTreeMap::new(),
            sent: BTreeMap::new(),
        }
    }

    fn input(&mut self, input: Input<u32>) {
        let mut out = Vec::new();
        self.machine.step(self.now, input, &(), &mut out);
        self.machine.assert_invariants();
        for effect in out {
            self.carry_out(effect);
        }
        let overdue = self.deadlines.iter().find(|(_, due)| **due < self.now);
        assert_eq!(overdue, None, "no outcome by the deadline");
    }

    fn carry_out(&mut self, effect: Effect<u32>) {
        match effect {
            Effect::Open { stream, .. } => {
                assert!(self.alive().is_none(), "two streams at a time");
                let (copies, answers) = (VecDeque::new(), VecDeque::new());
                self.streams.push(Stream {
                    id: stream,
                    opened: false,
                    alive: true,
                    copies,
                    answers,
                    refused: None,
                });
            }
            Effect::Send {
                stream,
                seq,
                payload,
            } => {
                self.check_send(&payload);
                let open = self.alive().filter(|it| it.id == stream && it.opened);
                let open = open.expect("batches go to the open stream");
                open.copies.push_back((seq, payload));
            }
            Effect::Close { stream } => self.kill(stream, false),
            Effect::Done {
                waiters,
                cost,
                result,
            } => {
                assert_eq!(cost, waiters.len());
                for (index, record) in waiters.into_iter().enumerate() {
                    let result = result.clone().map(|base| base.plus(index as u64));
                    assert!(self.deadlines.remove(&record).is_some());
                    assert_eq!(self.outcomes.insert(record, result), None);
                }
            }
        }
    }

    /// Checks that sequences are consecutive, a resend has the same content, and the window holds.
    fn check_send(&mut self, payload: &Bytes) {
        let header = BatchHeader::parse(payload).unwrap();
        let (id, epoch, base) = header.producer.unwrap();
        let this = (base, record_numbers(payload)[0], header.record_count);
        let sent = self.sent.entry((id, epoch)).or_default();
        if let Some(original) = sent.iter().find(|(known, _, _)| *known == base) {
            assert_eq!(*original, this, "one sequence has two contents");
        } else {
            let (last, _, count) = sent.last().copied().unwrap_or_default();
            assert_eq!(base, sequence_after(last, count), "a gap in epoch {epoch}");
            sent.push(this);
        }
        let is_pending = |(_, record, _): &&FirstSend| self.deadlines.contains_key(record);
        assert!(sent.iter().filter(is_pending).count() <= self.settings.max_in_flight);
    }

    fn kill(&mut self, id: ProduceStreamId, drop_copies: bool) {
        if let Some(stream) = self.streams.iter_mut().find(|stream| stream.id == id) {
            stream.alive = false;
            stream.answers.clear();
            if drop_copies {
                stream.copies.clear();
            }
        }
    }

    fn submit(&mut self, count: u32, deadline_us: u64) {
        if self.machine.room() == 0 {
            return;
        }
        let mut builder = BatchBuilder::new(Compression::None, None);
        let deadline = self.now.after_us(deadline_us);
        let waiters: Vec<u32> = (self.next_record..self.next_record + count).collect();
        for record in &waiters {
            builder
                .push(0, None, Some(&record.to_le_bytes()), &[])
                .unwrap();
            self.deadlines.insert(*record, deadline);
        }
        self.next_record += count;
        let cost = waiters.len();
        let batch = ClosedBatch {
            order: self.next_order,
            builder,
            waiters,
            cost,
            deadline,
        };
        self.next_order += 1;
        self.input(Input::Batch(batch));
    }

    fn wait(&mut self, us: u64) {
        let until = self.now.after_us(us);
        for _ in 0..10_000 {
            match self.machine.next_deadline() {
                Some(deadline) if deadline <= until => {
                    let before = self.now;
                    self.now = deadline.max(self.now);
                    self.input(Input::Tick);
                    let next = self.machine.next_deadline();
                    assert!(
                        self.now > before || next.is_none_or(|next| next > self.now),
                        "the machine asks for ticks in a busy loop"
                    );
                }
                Some(_) | None => {
                    self.now = until;
                    return;
                }
            }
        }
        panic!("time does not pass");
    }

    fn alive(&mut self) -> Option<&mut Stream> {
        self.streams.iter_mut().find(|stream| stream.alive)
    }

    fn open(&mut self, refuse: bool) {
        let Some(stream) = self.alive().filter(|stream| !stream.opened) else {
            return;
        };
        let id = stream.id;
        if refuse {
            stream.alive = false;
            let error = WireError::retry(ErrorCode::Unavailable, "not now");
            self.input(Input::Refused { stream: id, error });
        } else {
            stream.opened = true;
            self.input(Input::Opened { stream: id });
        }
    }

    fn land(&mut self, which: usize, fate: Fate) {
        let mut busy = Vec::from_iter(self.streams.iter_mut().filter(|it| !it.copies.is_empty()));
        let Some(index) = which.checked_rem(busy.len()) else {
            return;
        };
        let stream = &mut busy[index];
        let (seq, payload) = stream.copies.pop_front().unwrap();
        let (_, _, base) = BatchHeader::parse(&payload).unwrap().producer.unwrap();
        let behind_refused = stream.refused.is_some_and(|last| base > last);
        let overloaded = Err(WireError::retry(ErrorCode::Overloaded, "no room"));
        let answer = match (fate, behind_refused) {
            (Fate::Overloaded, _) => overloaded,
            (Fate::OverloadedRun, _) | (_, true) => {
                stream.refused = Some(base);
                overloaded
            }
            (Fate::Stray, _) => {
                self.strays.push(payload);
                Err(WireError::unknown(ErrorCode::Unavailable, "upstream broke"))
            }
            (Fate::AnswerLost, _) => return drop(self.segd.append(&payload)),
            (Fate::Lost, _) => return,
            (Fate::Bad, _) => Err(WireError::refused(ErrorCode::BadBatch, "final")),
            (Fate::Normal, _) => {
                stream.refused = None;
                self.segd.append(&payload)
            }
        };
        stream.answers.push_back((seq, answer));
    }

    fn answer(&mut self, index: usize) {
        let Some(open) = self.alive().filter(|stream| !stream.answers.is_empty()) else {
            return;
        };
        let (seq, answer) = open.answers.remove(index % open.answers.len()).unwrap();
        let stream = open.id;
        self.input(match answer {
            Ok(base_offset) => Input::Ack {
                stream,
                seq,
                base_offset,
            },
            Err(error) => Input::Failed { stream, seq, error },
        });
    }

    fn step(&mut self, step: &Step) {
        match *step {
            Step::Submit(records) => self.submit(records, DEADLINE_US),
            Step::Wait(us) => self.wait(us),
            Step::Open { refuse } => self.open(refuse),
            Step::Land(stream, fate) => self.land(stream, fate),
            Step::Answer(index) => self.answer(index),
            Step::Break { drop_copies } => {
                if let Some(open) = self.alive() {
                    let stream = open.id;
                    let detail = "broken".to_owned();
                    self.kill(stream, drop_copies);
                    self.input(Input::Broken { stream, detail });
                }
            }
            Step::Leave => {
                if let Some(stream) = self.alive().map(|open| open.id) {
                    self.input(Input::Leave { stream });
                }
            }
            Step::LandStray(index) => {
                if let Some(index) = index.checked_rem(self.strays.len()) {
                    let _ = self.segd.append(&self.strays.swap_remove(index));
                }
            }
        }
    }

    /// Lets all deadlines pass, and checks that a new record is written once the faults have ended.
    fn heal(&mut self) {
        self.wait(DEADLINE_US + 1);
        let last = self.next_record;
        self.submit(1, DEADLINE_US);
        for _ in 0..10_000 {
            if self.outcomes.contains_key(&last) {
                break;
            }
            self.wait(1_000);
            self.open(false);
            self.streams.retain(|stream| stream.alive);
            self.land(0, Fate::Normal);
            self.answer(0);
        }
        self.outcomes[&last]
            .as_ref()
            .expect("the producer recovers");
    }

    fn check_end(&mut self) {
        assert_eq!(self.deadlines, BTreeMap::new(), "outcomes are missing");
        assert_eq!(self.outcomes.len() as u32, self.next_record);
        let log = &self.segd.log;
        assert!(log.is_sorted_by(|a, b| a < b), "not once in order: {log:?}");
        for (record, outcome) in &self.outcomes {
            match outcome {
                Ok(offset) => assert_eq!(log.get(offset.0 as usize), Some(record)),
                Err(error) => assert!(!error.is_definite() || !log.contains(record), "{error}"),
            }
        }
    }
}

fn step() -> impl Strategy<Value = Step> {
    use Fate::*;
    let faults = &[Overloaded, OverloadedRun, Stray, AnswerLost, Lost, Bad];
    let fate = prop_oneof![9 => Just(Normal), 1 => prop::sample::select(faults)];
    let wait_us = prop_oneof![3 => 0u64..20_000, 2 => 0u64..6_000_000, 1 => 0u64..40_000_000];
    prop_oneof![
        6 => (1u32..5).prop_map(Step::Submit),
        2 => wait_us.prop_map(Step::Wait),
        4 => prop::bool::weighted(0.2).prop_map(|refuse| Step::Open { refuse }),
        10 => (0usize..4, fate).prop_map(|(stream, fate)| Step::Land(stream, fate)),
        10 => prop_oneof![4 => Just(0), 1 => 0usize..8].prop_map(Step::Answer),
        1 => any::<bool>().prop_map(|drop_copies| Step::Break { drop_copies }),
        1 => Just(Step::Leave),
        1 => (0usize..256).prop_map(Step::LandStray),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1_000, ..ProptestConfig::default() })]
    #[test]
    fn each_record_has_one_true_outcome(
        steps in prop::collection::vec(step(), 1..250),
        max_in_flight in 1usize..=16,
        stray_first: bool,
    ) {
        let mut world = World::new(max_in_flight);
        steps.iter().for_each(|step| world.step(step));
        // Leftover copies must do no harm, whether they land before or after the recovery.
        let copies = world.streams.iter().flat_map(|stream| stream.copies.clone());
        let kept = Vec::from_iter(copies.map(|(_, payload)| payload).chain(world.strays.clone()));
        if stray_first {
            kept.iter().for_each(|payload| drop(world.segd.append(payload)));
        }
        world.heal();
        kept.iter().for_each(|payload| drop(world.segd.append(payload)));
        world.check_end();
    }
}

/// A batch is refused as overloaded and expires before its resend. The batches after it have time
/// left and must be written in the next epoch.
#[test]
fn a_refused_batch_that_expires_does_not_fail_later_batches() {
    let mut world = World::new(4);
    world.submit(1, 5_000);
    world.submit(1, DEADLINE_US);
    world.submit(1, DEADLINE_US);
    world.wait(1);
    world.open(false);
    for fate in [Fate::OverloadedRun, Fate::Normal, Fate::Normal] {
        world.land(0, fate);
    }
    for _ in 0..3 {
        world.answer(0);
    }
    world.wait(5_000);
    assert!(world.outcomes[&0].as_ref().unwrap_err().is_definite());
    for _ in 0..8 {
        world.wait(ProducerSettings::default().retry_min_us);
        world.land(0, Fate::Normal);
        world.answer(0);
    }
    assert_eq!(world.segd.log, [1, 2]);
    world.check_end();
}

#[test]
fn a_move_awaits_the_last_ack_and_sends_no_batch_twice() {
    let mut world = World::new(4);
    world.submit(1, DEADLINE_US);
    world.submit(1, DEADLINE_US);
    world.open(false);
    world.step(&Step::Leave);
    world.submit(1, DEADLINE_US);
    for left in [2, 1] {
        assert_eq!(
            (world.streams.len(), world.streams[0].copies.len()),
            (1, left)
        );
        world.land(0, Fate::Normal);
        world.answer(0);
    }
    world.open(false);
    assert_eq!(world.streams[1].copies.len(), 1);
    world.land(0, Fate::Normal);
    world.answer(0);
    assert_eq!(world.segd.log, [0, 1, 2]);
    assert_eq!((world.now, &world.machine.last_failure), (Tick(1), &None));
    world.check_end();
}
