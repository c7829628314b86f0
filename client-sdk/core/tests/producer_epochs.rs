//! The cases in which a producer starts a new epoch. `producer_world` checks that doing so is safe.

#![allow(clippy::unwrap_used)]

use bytes::Bytes;
use seamlog_sdk_core::SendError;
use seamlog_sdk_core::accumulate::ClosedBatch;
use seamlog_sdk_core::producer::{Effect, Input, ProduceStreamId, ProducerSettings, RangeProducer};
use seamlog_wire::batch::{BatchBuilder, BatchHeader, Compression};
use seamlog_wire::error::{ErrorCode, WireError};
use seamlog_wire::{Machine, Offset, ProducerId, Tick};
use std::assert_matches;

const NOW: Tick = Tick(1_000);
const DEADLINE: Tick = Tick(30_000_000);

struct Rig {
    /// The producer under test. Each record's waiter is the number of its batch.
    machine: RangeProducer<u64>,
    /// The stream that the machine opened last.
    stream: ProduceStreamId,
    /// The batches that were sent since the last call of `take_sent`.
    sent: Vec<Bytes>,
    /// The number of each completed batch with its base offset or error, in order of completion.
    done: Vec<(u64, Result<Offset, SendError>)>,
    /// The number of the next batch to submit.
    next_order: u64,
}

impl Rig {
    /// A machine with an open stream and `batches` batches of 2 records in flight.
    fn with_in_flight(batches: u64) -> Rig {
        Rig::with_settings(batches, ProducerSettings::default())
    }

    fn with_settings(batches: u64, settings: ProducerSettings) -> Rig {
        let machine = RangeProducer::new(ProducerId(7), settings);
        let mut rig = Rig {
            machine,
            stream: ProduceStreamId(0),
            sent: Vec::new(),
            done: Vec::new(),
            next_order: 0,
        };
        (0..batches).for_each(|_| rig.submit());
        rig.input(NOW, Input::Opened { stream: rig.stream });
        rig
    }

    fn submit(&mut self) {
        let order = self.next_order;
        self.next_order += 1;
        let mut builder = BatchBuilder::new(Compression::None, None);
        (0..2).for_each(|_| builder.push(0, None, Some(b"x"), &[]).unwrap());
        let batch = ClosedBatch {
            order,
            builder,
            waiters: vec![order; 2],
            cost: 2,
            deadline: DEADLINE,
        };
        self.input(NOW, Input::Batch(batch));
    }

    fn input(&mut self, now: Tick, input: Input<u64>) {
        let mut out = Vec::new();
        self.machine.step(now, input, &(), &mut out);
        for effect in out {
            match effect {
                Effect::Open { stream, .. } => self.stream = stream,
                Effect::Send { payload, .. } => self.sent.push(payload),
                Effect::Close { .. } => {}
                Effect::Done {
                    waiters, result, ..
                } => self.done.push((waiters[0], result)),
            }
        }
    }

    fn ack(&mut self, seq: u64) {
        let ack = Input::Ack {
            stream: self.stream,
            seq,
            base_offset: Offset(seq * 2),
        };
        self.input(NOW, ack);
    }

    fn fail(&mut self, seq: u64, code: ErrorCode) {
        let stream = self.stream;
        let error = WireError::refused(code, "on purpose");
        self.input(NOW, Input::Failed { stream, seq, error });
    }

    /// Returns the producer id, epoch and base sequence of each batch sent since the last call.
    fn take_sent(&mut self) -> Vec<(u64, i16, i32)> {
        let stamp = |bytes: Bytes| BatchHeader::parse(&bytes).unwrap().producer.unwrap();
        let plain = |(ProducerId(id), epoch, base)| (id, epoch, base);
        self.sent.drain(..).map(stamp).map(plain).collect()
    }
}

#[test]
fn a_producer_that_segd_forgot_starts_over() {
    let mut rig = Rig::with_in_flight(3);
    assert_eq!(rig.take_sent(), [(7, 0, 0), (7, 0, 2), (7, 0, 4)]);
    rig.ack(0);
    rig.fail(1, ErrorCode::OutOfSequence);
    assert_eq!(rig.take_sent(), [], "the third batch is still in flight");
    rig.fail(2, ErrorCode::OutOfSequence);
    // Every copy was refused, so a resend in the next epoch cannot write a duplicate.
    assert_eq!(rig.take_sent(), [(7, 1, 0), (7, 1, 2)]);
    rig.ack(3);
    rig.ack(4);
    assert_matches!(rig.done[..], [(0, Ok(_)), (1, Ok(_)), (2, Ok(_))]);
}

#[test]
fn behind_a_refused_batch_the_others_start_over() {
    let mut rig = Rig::with_in_flight(3);
    rig.take_sent();
    rig.fail(0, ErrorCode::BadBatch);
    rig.fail(1, ErrorCode::OutOfSequence);
    rig.fail(2, ErrorCode::OutOfSequence);
    assert_eq!(rig.take_sent(), [(7, 1, 0), (7, 1, 2)]);
    let [(0, Err(error))] = &rig.done[..] else {
        panic!("{:?}", rig.done)
    };
    assert!(error.is_definite() && error.code == ErrorCode::BadBatch.into());
}

#[test]
fn a_possibly_written_batch_stays_in_its_epoch() {
    let mut rig = Rig::with_in_flight(2);
    rig.take_sent();
    let stream = rig.stream;
    let detail = "broken".to_owned();
    rig.input(NOW, Input::Broken { stream, detail });
    rig.input(NOW, Input::Tick);
    rig.input(NOW, Input::Opened { stream: rig.stream });
    // The batches are resent with the same sequences. When refused, they fail as indeterminate.
    assert_eq!(rig.take_sent(), [(7, 0, 0), (7, 0, 2)]);
    rig.fail(0, ErrorCode::OutOfSequence);
    rig.fail(1, ErrorCode::OutOfSequence);
    assert!(rig.take_sent().is_empty());
    let errors = rig.done.drain(..).map(|(_, result)| result.unwrap_err());
    assert!(errors.map(|error| error.is_definite()).eq([false, false]));
    rig.submit();
    assert_eq!(rig.take_sent(), [(7, 1, 0)]);
}

#[test]
fn a_batch_that_expires_in_flight_ends_the_epoch() {
    let mut rig = Rig::with_in_flight(1);
    rig.take_sent();
    rig.input(DEADLINE, Input::Tick);
    let [(0, Err(error))] = &rig.done[..] else {
        panic!("{:?}", rig.done)
    };
    assert!(!error.is_definite() && error.code == ErrorCode::DeadlineExceeded.into());
    rig.submit();
    assert_eq!(rig.take_sent(), [(7, 1, 0)]);
}

#[test]
fn a_fenced_producer_takes_a_new_id() {
    let mut rig = Rig::with_in_flight(2);
    rig.take_sent();
    rig.fail(0, ErrorCode::ProducerFenced);
    rig.fail(1, ErrorCode::ProducerFenced);
    let sent = rig.take_sent();
    let [(id, 0, 0), (same, 0, 2)] = sent[..] else {
        panic!("{sent:?}")
    };
    assert!(id != 7 && id == same && i64::try_from(id).is_ok());
}

#[test]
fn a_run_of_refusals_causes_one_backoff() {
    let mut rig = Rig::with_in_flight(8);
    rig.take_sent();
    for seq in 0..8 {
        let error = WireError::retry(ErrorCode::Overloaded, "on purpose");
        let stream = rig.stream;
        rig.input(NOW, Input::Failed { stream, seq, error });
    }
    let resume_at = rig.machine.next_deadline().unwrap();
    let backoff_us = ProducerSettings::default().retry_min_us;
    assert_eq!(resume_at, NOW.after_us(backoff_us));
    rig.input(resume_at, Input::Tick);
    let in_order = Vec::from_iter((0..8).map(|n| (7, 0, n * 2)));
    assert_eq!(rig.take_sent(), in_order);
}

#[test]
fn a_producer_that_stops_on_failure_sends_nothing_past_a_hole() {
    let settings = ProducerSettings {
        stop_on_failure: true,
        ..ProducerSettings::default()
    };
    let mut rig = Rig::with_settings(3, settings);
    rig.take_sent();
    rig.fail(1, ErrorCode::BatchTooLarge);
    rig.ack(0);
    rig.fail(2, ErrorCode::OutOfSequence);
    rig.submit();
    assert_eq!(rig.take_sent(), []);
    let outcomes = Vec::from_iter(
        rig.done
            .iter()
            .map(|(batch, result)| (*batch, result.is_ok())),
    );
    assert_eq!(outcomes, [(1, false), (0, true), (2, false), (3, false)]);

    let mut rig = Rig::with_settings(1, settings);
    rig.take_sent();
    rig.input(DEADLINE, Input::Tick);
    rig.submit();
    assert_eq!((rig.take_sent().len(), rig.done.len()), (0, 2));
}

#[test]
fn a_full_disk_is_tried_for_five_seconds() {
    let mut rig = Rig::with_in_flight(1);
    for seq in 0..=5 {
        assert!(!rig.machine.is_idle());
        let now = NOW.after_ms(seq * 1000);
        let stream = rig.stream;
        rig.input(now, Input::Tick);
        let error = WireError::retry(ErrorCode::DiskFull, "on purpose");
        rig.input(now, Input::Failed { stream, seq, error });
    }
    assert!(rig.machine.is_idle());
}

/// An old primary fell silent after `Moved` and owed one ack. The producer went on, and segd had
/// forgotten that batch when it was resent.
#[test]
fn acks_behind_an_unanswered_batch_make_no_room() {
    let mut rig = Rig::with_in_flight(8);
    (1..8).for_each(|seq| rig.ack(seq));
    assert_eq!(rig.machine.room(), 0);
    rig.ack(0);
    assert_eq!(rig.machine.room(), 8);
}

#[test]
fn waiting_for_a_quota_ends_neither_the_stream_nor_a_batch() {
    let mut rig = Rig::with_in_flight(1);
    let waited_us = 1_000_000;
    for second in 1..=100 {
        rig.input(Tick(second * waited_us), Input::Tick);
        rig.input(Tick(second * waited_us), Input::Throttled { waited_us });
    }
    assert_eq!((rig.machine.stalls_total, rig.done.len()), (0, 0));
    rig.input(DEADLINE.after_us(100 * waited_us), Input::Tick);
    assert!(rig.done[0].1.is_err(), "all other time still counts");
}
