//! A producer that sends at a fixed rate and records every append with its outcome.
//!
//! A router may write an indeterminate append long after it failed. The producer's next ack rules
//! that out, because segd then refuses the older producer epoch. The producer therefore keeps
//! sending until it ends with an ack. Otherwise the log could still grow after the final read.

use super::clients::ClientContext;
use crate::target::{AppendResult, Target, TargetProducer};
use futures::{FutureExt, StreamExt, stream::FuturesUnordered};
use loadgen_history::{Append, AppendOutcome, ProducerHistory};
use seamlog::Certainty;
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, MissedTickBehavior};

/// How often the producer sends the records that have become due.
const SEND_PERIOD: Duration = Duration::from_millis(2);
/// With this many appends in flight, the producer skips the records that become due.
const IN_FLIGHT_MAX: usize = 20_000;
/// A stopping producer waits at least this long beyond the append deadline for its results.
const DEADLINE_MARGIN: Duration = Duration::from_secs(15);

/// Records the appends of one producer.
struct AppendRecorder<'a, T> {
    run: &'a ClientContext<T>,
    history: ProducerHistory,
    /// The highest sequence of an append that failed but may have been written. `None` at first,
    /// and once a later append is acked.
    unsettled: Option<u64>,
}

impl<T: Target> AppendRecorder<'_, T> {
    /// Sends the next record, and returns its sequence and its pending ack.
    fn send<P: TargetProducer>(&mut self, producer: &P) -> (u64, P::Ack) {
        let client = self.history.client;
        let sequence = self.history.appends.len() as u64;
        let invoke_us = self.run.clock.now_us();
        let (value, hash) = self.run.maker.make(client, sequence, invoke_us);
        self.history.appends.push(Append {
            sequence,
            invoke_us,
            return_us: invoke_us,
            hash,
            outcome: AppendOutcome::Open,
        });
        (sequence, producer.submit(value))
    }

    fn record_result(&mut self, sequence: u64, result: AppendResult) {
        let run = self.run;
        let client = self.history.client;
        let append = &mut self.history.appends[sequence as usize];
        append.return_us = run.clock.now_us();
        append.outcome = match &result {
            &Ok(offset) => {
                run.progress.ack(offset, append.invoke_us);
                self.unsettled.take_if(|unsettled| *unsettled < sequence);
                AppendOutcome::Acked { offset }
            }
            Err(error) if error.certainty == Certainty::Definite => AppendOutcome::Failed,
            Err(_) => {
                self.unsettled = self.unsettled.max(Some(sequence));
                AppendOutcome::Indeterminate
            }
        };
        if let Some(error) = result.err().filter(|_| !run.settings.is_impatient(client)) {
            run.add_error(format!("append {sequence} of producer {client}: {error}"));
        }
    }
}

/// Sends as producer number `client` (from 1), at an equal share of the run's rate, until the
/// producers are stopped. Then waits for all results, and adds an error to the run if that times
/// out. Failed appends are errors too, unless this producer has the short deadline.
pub async fn produce<T: Target>(
    run: Arc<ClientContext<T>>,
    client: u32,
    producer: T::Producer,
) -> ProducerHistory {
    let deadline = run.settings.deadline_of(client);
    let stop_timeout = (deadline + DEADLINE_MARGIN).max(run.settings.patience);
    let rate_per_s = run.settings.rate_per_s as f64 / f64::from(run.settings.producers);
    let mut recorder = AppendRecorder {
        run: &run,
        history: ProducerHistory {
            client,
            deadline_us: u64::try_from(deadline.as_micros()).ok(),
            appends: Vec::new(),
        },
        unsettled: None,
    };
    let mut in_flight = FuturesUnordered::new();
    let mut ticks = tokio::time::interval(SEND_PERIOD);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut due = 0.0;
    let mut last_us = run.clock.now_us();
    let mut give_up = std::pin::pin!(tokio::time::sleep(Duration::MAX));
    let mut stopping = false;
    while !stopping || !in_flight.is_empty() || recorder.unsettled.is_some() {
        tokio::select! {
            biased;
            Some((sequence, result)) = in_flight.next() => recorder.record_result(sequence, result),
            _ = ticks.tick(), if !stopping || in_flight.is_empty() => {
                let now_us = run.clock.now_us();
                due += if stopping { 1.0 } else { rate_per_s * (now_us - last_us) as f64 / 1e6 };
                last_us = now_us;
                while due >= 1.0 && in_flight.len() < IN_FLIGHT_MAX {
                    due -= 1.0;
                    let (sequence, ack) = recorder.send(&producer);
                    in_flight.push(ack.map(move |result| (sequence, result)));
                }
                // Skipped records are not sent in a burst later.
                due = due.min(1.0);
                if *run.stop_producers.borrow() && !stopping {
                    stopping = true;
                    give_up.as_mut().reset(Instant::now() + stop_timeout);
                }
            }
            () = &mut give_up, if stopping => {
                run.add_error(match in_flight.len() {
                    0 => format!("producer {client} got no ack after an indeterminate append"),
                    count => format!("{count} appends of producer {client} never returned"),
                });
                break;
            }
        }
    }
    recorder.history
}
