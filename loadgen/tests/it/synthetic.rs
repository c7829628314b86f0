//! A target in memory. It has a cluster's rolls, latencies and stalls, and can mishandle one record
//! on demand. It has no network, disks or replicas.

use bytes::Bytes;
use futures::future::BoxFuture;
use loadgen::rolls::Roll;
use loadgen::target::{
    AppendError, AppendResult, Target, TargetConsumer, TargetError, TargetProducer,
};
use loadgen_history::ChainSegment;
use parking_lot::Mutex;
use seamlog::Certainty;
use seamlog::unstable::{Anticipation, TopicConfig};
use std::{collections::BTreeMap, ops::Range, path::PathBuf, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep, sleep_until};

/// The time from an append to its ack, unless a roll stalls it.
const LATENCY: Duration = Duration::from_micros(400);

/// A way to mishandle one record.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Defect {
    /// The record is acked but never delivered.
    Lose,
    /// The record is delivered twice.
    Duplicate,
    /// The record is delivered after the next one.
    Swap,
    /// The record is delivered with its last byte changed.
    Corrupt,
    /// The append definitely fails.
    Refuse,
}

#[derive(Default)]
struct Topic {
    config: TopicConfig,
    /// The defect that is still to happen, and the offset of the record that it hits.
    defect: Option<(Defect, u64)>,
    next_offset: u64,
    /// The bytes of the record values since the last roll.
    head_bytes: u64,
    /// The time, possibly in the future, of the latest append's ack; `None` before the first
    /// append. Acks never overtake each other.
    last_ack: Option<Instant>,
    /// A record, with its offset, that [`Defect::Swap`] holds back until the next append.
    held_back: Option<(u64, Bytes)>,
    /// The records with their offsets, in order of delivery, each with the time it becomes visible.
    log: Vec<(Instant, (u64, Bytes))>,
    rolls: Vec<Roll>,
}

impl Topic {
    /// Starts a new segment, and returns the stall: 4 ms and four round trips for a reactive topic.
    fn roll(&mut self, rtt: Duration) -> Duration {
        let reactive = self.config.anticipation == Anticipation::Off;
        let stall = (Duration::from_millis(4) + 4 * rtt) * u32::from(reactive);
        self.rolls.push(Roll {
            boundary: self.next_offset,
            switch_us: stall.as_micros() as u64,
            not_ready: reactive,
            gate_us: 250,
            record_us: 500,
            ..Roll::default()
        });
        self.head_bytes = 0;
        stall
    }
}

/// The in-memory log service.
#[derive(Clone, Default)]
pub struct Synthetic {
    /// By name. Clones share them.
    topics: Arc<Mutex<BTreeMap<String, Topic>>>,
    /// A file with the metadata round trip in milliseconds. Without one the round trip is 0.
    pub rtt_file: Option<PathBuf>,
    /// The time from the opening of a tail to its first record.
    pub first_fetch: Duration,
    /// The defect of every topic, and the offset of the record that it hits.
    defect: Option<(Defect, u64)>,
}

impl Synthetic {
    /// Returns a target that mishandles the record at `offset`.
    pub fn with(defect: Defect, offset: u64) -> Self {
        Synthetic {
            defect: Some((defect, offset)),
            ..Synthetic::default()
        }
    }

    fn rtt(&self) -> Duration {
        let read = |path| std::fs::read_to_string(path).ok()?.trim().parse().ok();
        Duration::from_millis(self.rtt_file.as_ref().and_then(read).unwrap_or(0))
    }
}

impl Target for Synthetic {
    type Producer = TopicHandle;
    type Consumer = TopicHandle;

    async fn create_topic(&self, name: &str, config: &TopicConfig) -> Result<(), TargetError> {
        let topic = Topic {
            config: config.clone(),
            defect: self.defect,
            ..Topic::default()
        };
        let replaced = self.topics.lock().insert(name.to_owned(), topic);
        replaced.map_or(Ok(()), |_| Err(TargetError(format!("topic {name} exists"))))
    }

    async fn topic_exists(&self, topic: &str) -> Result<bool, TargetError> {
        Ok(self.topics.lock().contains_key(topic))
    }

    async fn producer(&self, topic: &str, _: Option<Duration>) -> Result<TopicHandle, TargetError> {
        self.consumer(topic, 0, false).await
    }

    async fn consumer(
        &self,
        topic: &str,
        from: u64,
        follow: bool,
    ) -> Result<TopicHandle, TargetError> {
        Ok(TopicHandle {
            target: self.clone(),
            topic: topic.to_owned(),
            position: from as usize,
            follow,
            fetched_at: Instant::now() + self.first_fetch * u32::from(follow),
        })
    }

    async fn offsets(&self, topic: &str) -> Result<Range<u64>, TargetError> {
        let topic = &self.topics.lock()[topic];
        let visible = topic.log.iter().filter(|(at, _)| *at <= Instant::now());
        let records = visible.map(|(_, record)| record).chain(&topic.held_back);
        Ok(0..records.map(|(offset, _)| offset + 1).max().unwrap_or(0))
    }

    async fn chain(&self, topic: &str) -> Result<Vec<ChainSegment>, TargetError> {
        let rolls = self.roll_history(topic).await?;
        let end = |index: usize| rolls.get(index).map(|roll| roll.boundary);
        let segment = |index: usize| ChainSegment {
            id: index as u64,
            start: index.checked_sub(1).and_then(end).unwrap_or(0),
            end: end(index),
            next: end(index).map(|_| index as u64 + 1),
            is_merged: false,
        };
        Ok((0..=rolls.len()).map(segment).collect())
    }

    async fn roll(&self, topic: &str) -> Result<(), TargetError> {
        let mut topics = self.topics.lock();
        let topic = topics.get_mut(topic).expect("the topic was created");
        topic.roll(self.rtt());
        Ok(())
    }

    async fn roll_history(&self, topic: &str) -> Result<Vec<Roll>, TargetError> {
        Ok(self.topics.lock()[topic].rolls.clone())
    }

    async fn metadata_round_trip(&self, _: &str) -> Result<Duration, TargetError> {
        Ok(self.rtt() + Duration::from_micros(700))
    }

    async fn offset_query_time(&self, _: &str) -> Result<Duration, TargetError> {
        Ok(Duration::from_micros(500))
    }
}

/// A producer or a consumer of one topic.
pub struct TopicHandle {
    target: Synthetic,
    topic: String,
    /// The index in `Topic::log` that a consumer reads next.
    position: usize,
    /// Whether a consumer waits for more records at the end of the log.
    follow: bool,
    /// A consumer delivers nothing before this time.
    fetched_at: Instant,
}

impl TargetProducer for TopicHandle {
    type Ack = BoxFuture<'static, AppendResult>;

    fn submit(&self, value: Bytes) -> Self::Ack {
        let mut topics = self.target.topics.lock();
        let topic = topics.get_mut(&self.topic).expect("the topic was created");
        let offset = topic.next_offset;
        let bytes = value.len() as u64;
        let mut records = vec![(offset, value.clone())];
        records.extend(topic.held_back.take());
        match topic.defect.take_if(|(_, at)| *at == offset) {
            None => {}
            Some((Defect::Lose, _)) => records.clear(),
            Some((Defect::Duplicate, _)) => records.push((offset, value)),
            Some((Defect::Swap, _)) => topic.held_back = records.pop(),
            Some((Defect::Corrupt, _)) => {
                let mut corrupt = value.to_vec();
                corrupt[value.len() - 1] ^= 1;
                records[0].1 = corrupt.into();
            }
            Some((Defect::Refuse, _)) => {
                let certainty = Certainty::Definite;
                let detail = "refused".to_owned();
                return Box::pin(async move { Err(AppendError { certainty, detail }) });
            }
        }
        let mut ack_at = Instant::now() + LATENCY;
        if topic.head_bytes + bytes > topic.config.segment_bytes {
            ack_at += topic.roll(self.target.rtt());
        }
        ack_at = ack_at.max(topic.last_ack.unwrap_or(ack_at));
        topic.last_ack = Some(ack_at);
        topic.head_bytes += bytes;
        topic.next_offset += 1;
        topic.log.extend(records.into_iter().map(|r| (ack_at, r)));
        Box::pin(async move {
            sleep_until(ack_at).await;
            Ok(offset)
        })
    }
}

impl TargetConsumer for TopicHandle {
    async fn next(&mut self) -> Result<Option<(u64, Bytes)>, TargetError> {
        loop {
            let topics = &self.target.topics;
            let found = topics.lock()[&self.topic].log.get(self.position).cloned();
            match found {
                Some((visible_at, record)) => {
                    sleep_until(visible_at.max(self.fetched_at)).await;
                    self.position += 1;
                    return Ok(Some(record));
                }
                None if self.follow => sleep(LATENCY).await,
                None => return Ok(None),
            }
        }
    }
}
