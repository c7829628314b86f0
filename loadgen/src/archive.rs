//! A topic of old records for repairs and reads. A record's content follows from its offset, so
//! any amount can be read back and compared without keeping it in memory.

use crate::record::RecordMaker;
use crate::report::claim::JudgedClaim;
use crate::target::{Target, TargetConsumer, TargetProducer};
use anyhow::{Context, Result, ensure};
use futures::{StreamExt, stream};
use seamlog::unstable::TopicConfig;
use std::time::Duration;

const RECORD_BYTES: u64 = 4096;
/// Appends in flight.
const WINDOW: usize = 1024;
/// The time limit for one ack or one delivery.
const TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Clone)]
pub struct Archive<T> {
    /// The cluster that has the topic.
    target: T,
    pub topic: String,
    maker: RecordMaker,
    /// Number of acked records.
    records: u64,
}

impl<T: Target> Archive<T> {
    /// Creates the empty topic.
    pub async fn create(target: &T, topic: String, config: &TopicConfig) -> Result<Self> {
        target.create_topic(&topic, config).await?;
        Ok(Archive {
            target: target.clone(),
            topic,
            maker: RecordMaker::new(RECORD_BYTES as usize),
            records: 0,
        })
    }

    /// Appends at least `bytes`, and waits for all acks. Fails if a record gets another offset than
    /// the next, so nobody else may write to the topic.
    pub async fn grow(&mut self, bytes: u64) -> Result<()> {
        let producer = self.target.producer(&self.topic, Some(TIMEOUT)).await?;
        let offsets = stream::iter(self.records..self.records + bytes.div_ceil(RECORD_BYTES));
        let sent = offsets.map(|offset| producer.submit(self.maker.make(0, offset, 0).0));
        let mut acks = sent.buffered(WINDOW);
        while let Some(ack) = acks.next().await {
            let offset = ack.context("appending to the archive")?;
            let expected = self.records;
            ensure!(
                offset == expected,
                "record {expected} of the archive got offset {offset}"
            );
            self.records += 1;
        }
        Ok(())
    }

    /// Reads one of `parts` equal parts, which count from 0, through `target`. Adds the size of the
    /// records to `bytes` as they arrive, and does not compare them.
    pub async fn read(&self, target: &T, part: u32, parts: u32, bytes: &mut u64) -> Result<()> {
        let [from, end] = [part, part + 1].map(|n| self.records * u64::from(n) / u64::from(parts));
        let mut consumer = target.consumer(&self.topic, from, false).await?;
        for _ in from..end {
            consumer.next().await?.context("the archive ends early")?;
            *bytes += RECORD_BYTES;
        }
        Ok(())
    }

    /// Reads the topic, and claims that every acked record is there, unchanged and in its place.
    /// The claim also fails if reading does, or if no record was acked.
    pub async fn verify(&self) -> JudgedClaim {
        let mut read = 0;
        let acked = self.records;
        let compared = async {
            let mut consumer = self.target.consumer(&self.topic, 0, true).await?;
            while read < acked {
                let record = tokio::time::timeout(TIMEOUT, consumer.next()).await??;
                let expected = (read, self.maker.make(0, read, 0).0);
                ensure!(
                    record == Some(expected),
                    "the next one is missing or changed"
                );
                read += 1;
            }
            Ok(())
        };
        let error = compared.await.err().map(|error| format!(": {error:#}"));
        let evidence = format!("{read} of {acked} acked records read back unchanged");
        let holds = error.is_none() && acked > 0;
        JudgedClaim::new(
            "old_records_kept",
            holds,
            evidence + &error.unwrap_or_default(),
        )
    }
}
