//! Waits for the acks of submitted records and notes the time of each.

use crate::measure::{integrity::SeenRecord, sample::Sample};
use crate::target::AppendResult;
use crate::{clock::RunClock, errors::ErrorLog, record::RecordHeader};
use futures::{StreamExt, stream::FuturesUnordered};
use std::{collections::LinkedList, time::Duration};
use tokio::sync::mpsc::UnboundedReceiver;

/// The acks that producers got, or the deliveries that one consumer got, in order of arrival.
///
/// They are in lists because a growing `Vec` copies itself. In a long run that stops the thread for
/// tens of milliseconds, and the report would blame the cluster.
#[derive(Default)]
pub struct Observations {
    /// The times of each record, for latencies.
    pub samples: LinkedList<Sample>,
    /// The identity of each record, for the integrity check.
    pub records: LinkedList<SeenRecord>,
    pub errors: ErrorLog,
}

/// An append that has returned.
pub struct FinishedAppend {
    record: RecordHeader,
    /// The time at which the result arrived.
    done_us: u64,
    result: AppendResult,
}

impl Observations {
    /// Adds a record that was acked or delivered at the time `done_us`.
    pub fn add(&mut self, record: RecordHeader, offset: u64, done_us: u64) {
        self.samples.push_back(Sample {
            due_us: record.due_us,
            done_us,
            offset,
        });
        let id = (record.producer, record.seq);
        let hash = record.hash;
        self.records.push_back(SeenRecord { offset, id, hash });
    }

    /// Adds an append's ack, or its error.
    pub fn complete(&mut self, append: FinishedAppend) {
        let RecordHeader { producer, seq, .. } = append.record;
        match append.result {
            Ok(offset) => self.add(append.record, offset, append.done_us),
            Err(error) => self
                .errors
                .add(format!("append {seq} of producer {producer}: {error}")),
        }
    }

    /// Counts `unanswered` errors, at least one, with a single message. `timeout` is only for that
    /// message: the time for which no append has returned.
    pub fn give_up(&mut self, unanswered: usize, timeout: Duration) {
        let message = format!("{unanswered} appends got no answer for {timeout:?}");
        self.errors.add(message);
        self.errors.count += unanswered.saturating_sub(1) as u64;
    }
}

/// Waits for the result of a submitted record and notes the time of its arrival.
pub async fn completion(
    clock: RunClock,
    (record, ack): (RecordHeader, impl Future<Output = AppendResult>),
) -> FinishedAppend {
    FinishedAppend {
        record,
        result: ack.await,
        done_us: clock.now_us(),
    }
}

/// Collects acks until `submitted` is closed and every append has returned. If nothing happens for
/// `timeout`, it counts the appends in flight as errors and returns.
pub async fn collect(
    clock: RunClock,
    mut submitted: UnboundedReceiver<(RecordHeader, impl Future<Output = AppendResult>)>,
    timeout: Duration,
) -> Observations {
    let mut acks = Observations::default();
    let mut in_flight = FuturesUnordered::new();
    let mut more = true;
    while more || !in_flight.is_empty() {
        tokio::select! {
            biased;
            Some(append) = in_flight.next() => acks.complete(append),
            append = submitted.recv(), if more => match append {
                Some(append) => in_flight.push(completion(clock, append)),
                None => more = false,
            },
            () = tokio::time::sleep(timeout) => {
                acks.give_up(in_flight.len(), timeout);
                break;
            }
        }
    }
    acks
}

#[test]
fn a_long_run_never_copies_its_observations() {
    let record = RecordHeader {
        producer: 0,
        seq: 0,
        due_us: 0,
        hash: 0,
    };
    let first_addresses = |seen: &Observations| {
        let mut samples = seen.samples.iter();
        let mut records = seen.records.iter();
        let sample = samples.next().map(std::ptr::from_ref);
        (sample, records.next().map(std::ptr::from_ref))
    };
    let mut seen = Observations::default();
    seen.add(record, 0, 0);
    let before = first_addresses(&seen);
    (1..600_000).for_each(|offset| seen.add(record, offset, 0));
    assert_eq!(first_addresses(&seen), before);
}
