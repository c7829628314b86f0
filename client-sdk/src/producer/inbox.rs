//! The queue between the application's threads and the task of one range.

use super::completion::OutcomeReceiver;
use super::diagnosis::Diagnosis;
use super::hold::Gate;
use crate::SendError;
use parking_lot::Mutex;
use seamlog_sdk_core::accumulate::{Accumulator, BatchSettings, ClosedBatch};
use seamlog_wire::Tick;
use std::sync::Arc;
use tokio::sync::{Notify, watch};

/// The records that wait for the range's task.
pub(super) struct SendQueue {
    /// The records in numbered batches, each record with the receiver of its outcome.
    pub records: Accumulator<OutcomeReceiver>,
    /// The queue accepts no more records. The task ends once all records have their outcome.
    pub closed: bool,
    pub gate: Gate,
    /// The latest failure of the range's task since its last ack.
    pub trouble: Option<String>,
}

impl SendQueue {
    /// Removes the oldest batch if the gate has failed, and returns it with the gate's error.
    pub fn take_failed(&mut self, now: Tick) -> Option<(ClosedBatch<OutcomeReceiver>, SendError)> {
        let Gate::Failed(error) = &self.gate else {
            return None;
        };
        self.records.flush();
        Some((self.records.take(now)?, error.clone()))
    }
}

/// What the application and one range's task share.
pub(super) struct RangeInbox {
    pub queue: Mutex<SendQueue>,
    /// What metad said about the range after its last stall.
    pub diagnosis: Diagnosis,
    /// Wakes the range's task.
    pub wake: Arc<Notify>,
    /// All batches below this number have their outcome. `u64::MAX` once the task has ended.
    pub completed_below: watch::Sender<u64>,
}

impl RangeInbox {
    pub fn new(settings: BatchSettings, max_record_bytes: usize) -> Self {
        let mut records = Accumulator::new(settings);
        records.max_record_bytes = max_record_bytes;
        RangeInbox {
            queue: Mutex::new(SendQueue {
                records,
                closed: false,
                gate: Gate::Open,
                trouble: None,
            }),
            diagnosis: Diagnosis::default(),
            wake: Arc::default(),
            completed_below: watch::Sender::new(0),
        }
    }

    /// Returns why records wait: metad's reason if it has one, and else the latest failure.
    pub fn trouble(&self) -> Option<String> {
        let failure = self.queue.lock().trouble.clone()?;
        Some(self.diagnosis.reason().unwrap_or(failure))
    }

    /// Makes the open batch ready to send and wakes the task, even if the returned future is never
    /// polled. The future completes when all records accepted before this call have their outcome,
    /// or the task has ended.
    pub fn flush(&self) -> impl Future<Output = ()> + use<> {
        let end = self.queue.lock().records.flush();
        self.wake.notify_one();
        let mut completed = self.completed_below.subscribe();
        async move { drop(completed.wait_for(|below| *below >= end).await) }
    }

    /// Refuses further records, makes the open batch ready to send and wakes the task. Does not
    /// wait.
    pub fn close(&self) {
        self.queue.lock().closed = true;
        drop(self.flush());
    }
}
