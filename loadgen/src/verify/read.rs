//! The readers of a history: tails that follow the range during the load, and the final read. After
//! an error, both reopen at the offset after their last record.

use super::clients::ClientContext;
use crate::record;
use crate::target::{Target, TargetConsumer};
use bytes::Bytes;
use loadgen_history::{Delivery, FOREIGN, Reading, TailHistory};
use std::{ops::Range, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep, sleep_until, timeout};

const TAIL_RETRY_DELAY: Duration = Duration::from_millis(100);
const FINAL_READ_RETRY_DELAY: Duration = Duration::from_millis(200);
/// A tail reopens on purpose after this time multiplied by its index. The first tail never does.
const REOPEN_PERIOD: Duration = Duration::from_secs(2);

/// Tells the tails to stop when they have all records below the offset `end`, or at `deadline`.
#[derive(Clone, Copy)]
pub struct TailGoal {
    pub end: u64,
    pub deadline: Instant,
}

/// Runs the tail with the given index (from 0), from offset 0 until its [`TailGoal`] is met. Its
/// number in the history is `index + 1`. A read error fails the run; a failure to open does not.
pub async fn tail(run: Arc<ClientContext<impl Target>>, index: u32) -> TailHistory {
    let client = index + 1;
    let mut readings = Vec::new();
    loop {
        let next = readings
            .last()
            .map_or(0, |last: &Reading| last.end().max(last.from));
        let goal = *run.tail_goal.borrow();
        if goal.is_some_and(|goal| next >= goal.end || Instant::now() >= goal.deadline) {
            return TailHistory { client, readings };
        }
        let mut reading = Reading::new(next, run.clock.now_us());
        match run.target.consumer(&run.settings.topic, next, true).await {
            Ok(consumer) => {
                let result = follow(&run, index, consumer, &mut reading).await;
                readings.push(reading);
                let Err(error) = result else { continue };
                run.add_error(format!("tail {client}: {error}"));
            }
            Err(error) => run.count_unanswered(&error),
        }
        sleep(TAIL_RETRY_DELAY).await;
    }
}

/// Adds deliveries to `reading` until the goal is met or it is time to reopen the tail. A tail
/// first reads what was acked when it opened: reopening discards what it has fetched ahead, so a
/// lagging tail would never catch up on a slow machine.
async fn follow(
    run: &ClientContext<impl Target>,
    index: u32,
    mut consumer: impl TargetConsumer,
    reading: &mut Reading,
) -> Result<(), String> {
    let reopen_at = Instant::now() + REOPEN_PERIOD * index;
    let acked_end = run.progress.end();
    let mut next = reading.from;
    let mut goals = run.tail_goal.subscribe();
    loop {
        let goal = *goals.borrow_and_update();
        if goal.is_some_and(|goal| next >= goal.end) {
            return Ok(());
        }
        let stop_at = goal.map_or(reopen_at, |goal| goal.deadline);
        let may_stop = goal.is_some() || (index > 0 && next >= acked_end);
        let record = tokio::select! {
            biased;
            record = consumer.next() => record.map_err(|error| error.to_string())?,
            _ = goals.changed() => continue,
            () = sleep_until(stop_at), if may_stop => return Ok(()),
        };
        let delivery = decode(record.ok_or("the consumer ended")?, run.clock.now_us());
        reading.deliveries.push(delivery);
        next = next.max(delivery.offset + 1);
        run.progress.deliver(index as usize, delivery.offset);
    }
}

/// Reads from `offsets.start` to the high watermark, and at least to `offsets.end`. Returns early
/// with what it has if no record arrives within the run's `patience`.
pub async fn final_read(run: &ClientContext<impl Target>, offsets: Range<u64>) -> Reading {
    let topic = &run.settings.topic;
    let patience = run.settings.patience;
    let mut reading = Reading::new(offsets.start, run.clock.now_us());
    let mut next = offsets.start;
    let mut last_delivery = Instant::now();
    while last_delivery.elapsed() < patience {
        let attempt = async {
            let mut consumer = run.target.consumer(topic, next, false).await?;
            while let Some(record) = timeout(patience, consumer.next()).await?? {
                (next, last_delivery) = (record.0 + 1, Instant::now());
                reading.deliveries.push(decode(record, run.clock.now_us()));
            }
            Ok::<(), Box<dyn std::error::Error>>(())
        };
        match attempt.await {
            Ok(()) if next >= offsets.end => break,
            // The router knew only an older end. A later attempt gets further, or records are lost.
            Ok(()) => {}
            Err(error) => run.add_error(format!("the final read, at offset {next}: {error}")),
        }
        sleep(FINAL_READ_RETRY_DELAY).await;
    }
    reading
}

/// Identifies a record by its content. A value that does not decode is marked [`FOREIGN`].
fn decode((offset, value): (u64, Bytes), at_us: u64) -> Delivery {
    let (client, sequence, hash) = match record::decode(&value) {
        Ok(header) => (header.producer, header.seq, header.hash),
        Err(_) => (FOREIGN, 0, crc32c::crc32c(&value)),
    };
    Delivery {
        offset,
        at_us,
        sequence,
        client,
        hash,
    }
}
