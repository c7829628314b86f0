//! Generates records and submits them, in an open loop or in a closed loop.
//!
//! The open loop follows a schedule and never waits for the cluster, so it measures latency. The
//! closed loop submits a record whenever an earlier one returns, so it measures throughput.

use crate::drive::acks::{Observations, completion};
use crate::record::{RecordHeader, RecordMaker};
use crate::{clock::RunClock, target::TargetProducer};
use bytes::Bytes;
use futures::{StreamExt, stream::FuturesUnordered};
use std::{collections::LinkedList, time::Duration};
use tokio::sync::mpsc::UnboundedSender;

/// Makes records and gives them to the producers in turn.
pub struct Generator<P> {
    pub clock: RunClock,
    pub maker: RecordMaker,
    /// Never empty. A producer's index is its number in the records.
    pub producers: Vec<P>,
    /// The number of records made so far, over all producers.
    pub made: u64,
}

impl<P: TargetProducer> Generator<P> {
    /// Makes the next record, and returns it with the producer whose turn it is.
    fn next_record(&mut self, due_us: u64) -> (RecordHeader, Bytes, &P) {
        let count = self.producers.len() as u64;
        let producer = (self.made % count) as u32;
        let seq = self.made / count;
        self.made += 1;
        let (value, hash) = self.maker.make(producer, seq, due_us);
        let record = RecordHeader {
            producer,
            seq,
            due_us,
            hash,
        };
        (record, value, &self.producers[producer as usize])
    }

    /// Submits a record at each time of `schedule_us` and sends its pending ack to `collector`.
    /// Blocks the calling thread until the schedule ends or the collector is dropped. Overdue
    /// records are submitted at once, not skipped; the result says how late each was, in us.
    pub fn open_loop(
        &mut self,
        schedule_us: impl Iterator<Item = u64>,
        collector: UnboundedSender<(RecordHeader, P::Ack)>,
    ) -> LinkedList<u64> {
        let clock = self.clock;
        let mut delays_us = LinkedList::new();
        for due_us in schedule_us {
            clock.block_until(due_us);
            let (record, value, producer) = self.next_record(due_us);
            delays_us.push_back(clock.now_us().saturating_sub(due_us));
            if collector.send((record, producer.submit(value))).is_err() {
                break;
            }
        }
        delays_us
    }

    /// Keeps `window` appends in flight until the clock reads `end_us`, then waits for the rest. If
    /// no append returns for `timeout`, counts those in flight as errors and returns.
    pub async fn closed_loop(
        &mut self,
        window: usize,
        end_us: u64,
        timeout: Duration,
    ) -> Observations {
        let clock = self.clock;
        let mut acks = Observations::default();
        let mut in_flight = FuturesUnordered::new();
        loop {
            while in_flight.len() < window && clock.now_us() < end_us {
                let (record, value, producer) = self.next_record(clock.now_us());
                in_flight.push(completion(clock, (record, producer.submit(value))));
            }
            match tokio::time::timeout(timeout, in_flight.next()).await {
                Ok(Some(append)) => acks.complete(append),
                Ok(None) => return acks,
                Err(_) => {
                    acks.give_up(in_flight.len(), timeout);
                    return acks;
                }
            }
        }
    }
}
