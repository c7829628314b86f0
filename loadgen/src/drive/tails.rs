//! Runs a consumer in a task that notes the time of each delivery and verifies its checksum.

use crate::measure::integrity::{self, Integrity, SeenRecord};
use crate::{clock::RunClock, drive::acks::Observations, errors::ErrorLog, record};
use crate::{measure::sample::Sample, target::TargetConsumer};
use parking_lot::Mutex;
use std::{collections::LinkedList, mem::take, sync::Arc, time::Duration};
use tokio::{sync::watch, task::JoinHandle};

/// What a consumer got.
#[derive(Default)]
struct Deliveries {
    /// The intact records and all errors since the last drain.
    recent: Observations,
    /// The offsets of all records that did not decode. A drain does not clear them.
    corrupt_offsets: Vec<u64>,
}

/// A running consumer. Dropping this stops it.
pub struct TailRecorder {
    deliveries: Arc<Mutex<Deliveries>>,
    /// All intact records up to the last drain, in order of delivery.
    drained: Vec<SeenRecord>,
    /// The offset after the highest one delivered, 0 at first. The channel closes when the consumer
    /// ends.
    end: watch::Receiver<u64>,
    task: JoinHandle<()>,
}

impl TailRecorder {
    /// Spawns a task that reads from `consumer` until it ends or fails. Both count as an error.
    pub fn start(clock: RunClock, mut consumer: impl TargetConsumer) -> Self {
        let deliveries = Arc::new(Mutex::new(Deliveries::default()));
        let (end_sender, end) = watch::channel(0);
        let shared = Arc::clone(&deliveries);
        let task = tokio::spawn(async move {
            let error = loop {
                let (offset, value) = match consumer.next().await {
                    Ok(Some(record)) => record,
                    Ok(None) => break "the tail ended unexpectedly".to_owned(),
                    Err(error) => break format!("tail: {error}"),
                };
                let done_us = clock.now_us();
                let mut seen = shared.lock();
                match record::decode(&value) {
                    Ok(record) => seen.recent.add(record, offset, done_us),
                    Err(error) => {
                        seen.corrupt_offsets.push(offset);
                        seen.recent.errors.add(format!("offset {offset}: {error}"));
                    }
                }
                end_sender.send_modify(|end| *end = (offset + 1).max(*end));
            };
            shared.lock().recent.errors.add(error);
        });
        TailRecorder {
            deliveries,
            drained: Vec::new(),
            end,
            task,
        }
    }

    /// Waits until the record before offset `end` was delivered, then returns the samples since the
    /// last call and moves the consumer's errors to `errors`. Stops waiting and adds an error if
    /// the consumer ends or gets nothing for `timeout`.
    pub async fn drain(
        &mut self,
        end: u64,
        timeout: Duration,
        errors: &mut ErrorLog,
    ) -> LinkedList<Sample> {
        while *self.end.borrow_and_update() < end {
            let Ok(Ok(())) = tokio::time::timeout(timeout, self.end.changed()).await else {
                errors.add(format!("a consumer did not reach offset {end}"));
                break;
            };
        }
        let recent = take(&mut self.deliveries.lock().recent);
        self.drained.extend(recent.records);
        errors.merge(recent.errors);
        recent.samples
    }

    /// Compares all drained deliveries with the `acked` records.
    pub fn compare(&self, acked: &[SeenRecord]) -> Integrity {
        let corrupt_offsets = &self.deliveries.lock().corrupt_offsets;
        integrity::compare(acked, &self.drained, corrupt_offsets)
    }
}

impl Drop for TailRecorder {
    fn drop(&mut self) {
        self.task.abort();
    }
}
