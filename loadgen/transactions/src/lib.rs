//! Writes and reads transactions beside another load, and records their history.
//!
//! The writers commit most attempts. They abort or drop others, or let a successor fence them. One
//! reader follows the topic throughout, and another reads it at the end. `loadgen verify` and the
//! simulator both run this load.

use anyhow::{Context, Result};
use futures::future::{try_join, try_join_all, try_maybe_done};
use loadgen_history::transactions::{Attempt, AttemptId, Fate, Part, TransactionHistory};
use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use seamlog::{
    Certainty, Client, ConsumeError, Error, ErrorCode, Offset, Record, TransactionalProducer,
};
use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::{sleep, timeout};

pub const WRITERS: u32 = 3;
pub const RANGES: u32 = 2;
/// The value of a plain record after all transactions. A reader that has it has missed nothing.
pub const END: &str = "end";

pub struct TransactionLoad {
    pub client: Client,
    /// A new topic with [`RANGES`] ranges. The ids and the groups begin with its name.
    pub topic: String,
    pub seed: u64,
    /// How long a writer waits before each attempt.
    pub pause: Duration,
    /// The time limit for the last commits, and for the readers after them.
    pub patience: Duration,
}

/// What the writers and the readers of one run share.
struct Run<'a> {
    load: &'a TransactionLoad,
    history: &'a Mutex<TransactionHistory>,
    is_ending: AtomicBool,
}

impl TransactionLoad {
    /// Runs transactions until `other` has ended, and adds them and two readings to `history`.
    /// Fails if they hang after that. `other` may add attempts of writers from [`WRITERS`] on.
    pub async fn beside<T>(
        &self,
        history: &Mutex<TransactionHistory>,
        other: impl Future<Output = T>,
    ) -> Result<T> {
        let run = Run {
            load: self,
            history,
            is_ending: AtomicBool::new(false),
        };
        run.history.lock().readings = vec![Vec::new(); 2];
        let mut follower = pin!(try_maybe_done(run.read(0)));
        let result = tokio::select! {
            biased;
            result = run.write_beside(other) => result?,
            Err(error) = &mut follower => return Err(error),
        };
        let read = timeout(self.patience, try_join(follower, run.read(1))).await;
        read.context("T4: a reader does not reach the end")??;
        for writer in 0..WRITERS {
            self.client
                .groups()
                .delete(&self.name_of(writer), false)
                .await?;
        }
        Ok(result)
    }

    /// Returns a writer's transactional id, which also names its group.
    pub fn name_of(&self, writer: u32) -> String {
        format!("{}-{writer}", self.topic)
    }
}

impl Run<'_> {
    async fn write_beside<T>(&self, other: impl Future<Output = T>) -> Result<T> {
        let mut writers = try_join_all((0..WRITERS).map(|writer| self.write(writer)));
        let result = tokio::select! {
            biased;
            result = other => result,
            Err(error) = &mut writers => return Err(error),
        };
        self.is_ending.store(true, Ordering::Relaxed);
        let last = timeout(self.load.patience, writers).await;
        last.context("T4: a writer cannot commit")??;
        let ends = try_join_all((0..RANGES).map(|range| self.write_end(range)));
        let written = timeout(self.load.patience, ends).await;
        written.context("a range takes no plain record")??;
        Ok(result)
    }

    async fn write_end(&self, range: u32) -> Result<()> {
        let builder = self.load.client.producer(&self.load.topic).range(range);
        let producer = builder.build().await?;
        while let Err(error) = producer.submit(Record::new(END).key(END)).await {
            tracing::info!(%error, "the last record has failed");
            sleep(self.load.pause).await;
        }
        Ok(())
    }

    /// Returns when an attempt that began after the other load has committed.
    async fn write(&self, writer: u32) -> Result<()> {
        let mut random = SmallRng::seed_from_u64(self.load.seed ^ u64::from(writer) << 32);
        let mut kept = None;
        let mut id = (writer, 0);
        loop {
            sleep(self.load.pause).await;
            id.1 += 1;
            let is_last = self.is_ending.load(Ordering::Relaxed);
            let parts = random.random_range(1..=5);
            match self.attempt(&mut kept, id, parts, &mut random).await {
                Ok(Fate::Committed) if is_last => return Ok(()),
                Ok(_) => {}
                Err(error) if error.code() == Some(ErrorCode::ProducerFenced) => kept = None,
                Err(error) if error.is_retryable() => {
                    tracing::info!(%error, "a transaction failed")
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Runs one transaction, and records its outcome. Starts a new producer if `kept` holds none.
    async fn attempt(
        &self,
        kept: &mut Option<TransactionalProducer>,
        id: AttemptId,
        parts: u32,
        random: &mut SmallRng,
    ) -> Result<Fate, Error> {
        let topic = &self.load.topic;
        let name = self.load.name_of(id.0);
        let builder = self.load.client.transactional(&name);
        let producer = match kept {
            Some(producer) => producer,
            None => kept.insert(builder.clone().build().await?),
        };
        let note = |fate| {
            self.history
                .lock()
                .attempts
                .insert(id, Attempt { parts, fate });
            fate
        };
        let mut fate = note(Fate::Aborted);
        let ending = random.random_range(0..10);
        let mut transaction = producer.begin().await?;
        for index in 0..parts {
            let (range, record) = part(id, index, ending < 3);
            transaction.send_to(topic, range, record).await?;
        }
        transaction.commit_offsets(&name, topic, [(0, Offset(id.1))]);
        match ending {
            0 => transaction.abort().await?,
            1 => drop(transaction),
            2 => {
                // The attempt counts as aborted whatever the fenced producer is told.
                builder.build().await?;
                transaction.commit().await?;
            }
            _ => {
                let committed = transaction.commit().await;
                fate = note(match committed.as_ref().map_err(Error::certainty) {
                    Ok(()) => Fate::Committed,
                    Err(Certainty::Definite) => Fate::Aborted,
                    Err(Certainty::Indeterminate) => Fate::Unknown,
                });
                committed?;
            }
        }
        if random.random_bool(0.3) {
            let offsets = producer.committed_offsets(&name, topic).await?;
            let offset = offsets.get(&0).map(|it| it.0);
            self.history.lock().offsets.insert(id, offset);
        }
        Ok(fate)
    }

    /// Reads the topic up to [`END`], and adds the records to the reading with this index.
    async fn read(&self, reader: usize) -> Result<()> {
        let mut consumer = self.load.client.consumer(&self.load.topic).build().await?;
        let mut ended = BTreeSet::new();
        while ended.len() < RANGES as usize {
            let record = match consumer.next().await.context("the consumer has ended")? {
                Err(ConsumeError::NoCopy { .. }) => continue,
                record => record?,
            };
            let value = record.value.unwrap_or_default();
            if value == END {
                ended.insert(record.range);
                continue;
            }
            let part = read_part(record.range, record.offset.0, &value)?;
            self.history.lock().readings[reader].push(part);
        }
        Ok(())
    }
}

/// Returns a record of an attempt with its range. If the attempt `will_abort`, the record has the
/// key of an earlier one, which compaction must keep all the same.
pub fn part((writer, number): AttemptId, index: u32, will_abort: bool) -> (u32, Record) {
    let owner = number.wrapping_sub(if will_abort { RANGES.into() } else { 0 });
    let record = Record::new(format!("{writer} {number} {index} {:200}", ""));
    let range = (number as u32 + index) % RANGES;
    (range, record.key(format!("{writer} {owner} {index}")))
}

/// Reads the value of a record that [`part`] has made.
pub fn read_part(range: u32, offset: u64, value: &[u8]) -> Result<Part> {
    let mut words = str::from_utf8(value)?.split(' ');
    let mut word = || words.next().context("a record is too short");
    Ok(Part {
        range,
        offset,
        attempt: (word()?.parse()?, word()?.parse()?),
        index: word()?.parse()?,
    })
}
