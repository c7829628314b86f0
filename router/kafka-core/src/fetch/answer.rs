//! Builds the answer to a fetch from what its cursors hold.
//!
//! Some clients skip an offset if an answer is empty below its watermark, and others stop reading
//! at a watermark that is too low. So the answer names no watermark for a partition whose records
//! have not reached the router yet (ADR 85).

use super::wait::READING_US;
use super::{Cursor, Fetch, Fetcher, Partition};
use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::{BrokerId, FetchResponse};
use seamlog_wire::Tick;
use seamlog_wire::traps::{self, Trap};

/// Stands for an offset that the router does not know.
const UNKNOWN: i64 = -1;

/// The cause to report if a fetch has waited in vain for committed records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delay {
    /// The client is over its quota, and the answer tells it to pause.
    Quota,
    /// A node is slow or away. The client asks again after this error.
    Node(ResponseError),
}

/// The answer to a fetch. Its records are kept outside `response`, so that nobody copies them into
/// one buffer.
#[derive(Debug, Default)]
pub struct Answer {
    /// The response, with the `records` field of each partition left empty.
    pub response: FetchResponse,
    /// The records of each partition of `response`, in the same order.
    pub records: Vec<Vec<Bytes>>,
}

impl Answer {
    /// Returns an empty answer to `fetch`, after which the client starts a new fetch session.
    pub fn without_session(fetch: &Fetch) -> Answer {
        let mut answer = Answer::default();
        if fetch.is_incremental {
            answer.response.error_code = ResponseError::FetchSessionIdNotFound.code();
        }
        answer
    }
}

/// What an answer can say about one partition.
#[allow(clippy::large_enum_variant, reason = "nobody stores it")]
enum Outcome {
    Unchanged,
    Changed(PartitionData, Vec<Bytes>),
    /// The partition may have records that the client has room for, and the answer lacks them.
    Missing,
}

impl<C: Cursor> Fetcher<C> {
    /// Makes the running fetch answer `error` for every partition, and drops all cursors.
    pub fn fail(&mut self, error: ResponseError) {
        for partition in self.partitions.values_mut() {
            partition.cursor = Some(Err(error));
        }
    }

    /// Ends `fetch` with the records that are ready. Within a session the answer names only the
    /// partitions that have records, an error, or a new log start or end.
    pub fn answer(&mut self, now: Tick, fetch: &Fetch, delay: Delay) -> Answer {
        // The partition that has waited longest goes first, so each gets past a large batch.
        let mut order: Vec<_> = self.partitions.iter_mut().collect();
        order.sort_by_key(|(_, partition)| partition.turn);
        let mut news = Vec::new();
        let mut missing = Vec::new();
        let mut bytes = 0;
        for (key, partition) in order {
            let room = fetch.max_bytes.saturating_sub(bytes);
            let (data, records) = match partition.answer(now, fetch, room, bytes == 0) {
                Outcome::Unchanged => continue,
                Outcome::Changed(data, records) => (data, records),
                Outcome::Missing => {
                    missing.push(key);
                    continue;
                }
            };
            let taken: usize = records.iter().map(Bytes::len).sum();
            if taken > 0 {
                bytes += taken;
                self.turns += 1;
                partition.turn = self.turns;
            }
            news.push((key, data, records));
        }
        let is_in_vain = bytes == 0 && !missing.is_empty() && now.since(fetch.since) >= READING_US;
        let unknown = PartitionData::default().with_high_watermark(UNKNOWN);
        match delay {
            Delay::Node(error) if is_in_vain => {
                let failed = unknown.with_error_code(error.code());
                news.extend(
                    missing
                        .into_iter()
                        .map(|key| (key, failed.clone(), Vec::new())),
                );
            }
            Delay::Node(_) | Delay::Quota if fetch.is_incremental => {}
            // Kafka answers so too, and its clients then start a new session.
            Delay::Quota if is_in_vain && news.iter().all(|(_, it, _)| is_plain(it)) => {
                news.clear();
                self.session = None;
            }
            Delay::Node(_) | Delay::Quota => {
                news.extend(
                    missing
                        .into_iter()
                        .map(|key| (key, unknown.clone(), Vec::new())),
                );
            }
        }
        news.sort_unstable_by_key(|(key, ..)| *key);
        let mut topics: Vec<FetchableTopicResponse> = Vec::new();
        let mut records = Vec::with_capacity(news.len());
        for ((topic, index), data, taken) in news {
            records.push(taken);
            let data = data.with_partition_index(*index);
            match topics.last_mut() {
                Some(last) if last.topic_id == topic.id && last.topic == topic.name => {
                    last.partitions.push(data);
                }
                Some(_) | None => topics.push(
                    FetchableTopicResponse::default()
                        .with_topic(topic.name.clone())
                        .with_topic_id(topic.id)
                        .with_partitions(vec![data]),
                ),
            }
        }
        let session = self.session;
        self.partitions.retain(|_, partition| {
            partition.wanted = session.and(partition.wanted);
            partition.is_needed()
        });
        let response = FetchResponse::default()
            .with_session_id(session.map_or(0, |it| it.id))
            .with_responses(topics);
        Answer { response, records }
    }
}

/// Returns whether the client loses nothing if it gets `data` only with a later fetch.
fn is_plain(data: &PartitionData) -> bool {
    data.error_code == 0 && data.preferred_read_replica.0 < 0
}

impl<C: Cursor> Partition<C> {
    /// Returns the partition's news, with at most `room` bytes of records. If they are the
    /// answer's first, one batch may exceed every limit.
    fn answer(&mut self, now: Tick, fetch: &Fetch, room: usize, is_first: bool) -> Outcome {
        let Some((wanted, progress)) = self.look() else {
            return Outcome::Unchanged;
        };
        self.used = now;
        let progress = match progress {
            Ok(progress) => progress,
            Err(error) => {
                (self.cursor, self.told) = (None, None);
                let data = PartitionData::default().with_high_watermark(UNKNOWN);
                let data = match self.preferred_replica.take() {
                    Some(id) => data.with_preferred_read_replica(BrokerId(id as i32)),
                    None => data.with_error_code(error.code()),
                };
                return Outcome::Changed(data, Vec::new());
            }
        };
        // Records that arrive from now on may lie above `progress.end`, so they stay. librdkafka
        // discards records that come with an end at their first offset.
        let max_bytes = room.min(wanted.max_bytes).min(progress.bytes);
        let records = match &mut self.cursor {
            Some(Ok(cursor)) if progress.bytes > 0 => cursor.take(max_bytes, is_first),
            Some(_) | None => Vec::new(),
        };
        let is_owed = records.is_empty() && self.may_owe_records(wanted);
        self.was_late = (is_owed && progress.bytes == 0) || progress.end.is_none();
        let is_routers_limit = fetch.is_capped && room < wanted.max_bytes;
        let has_advanced = std::mem::replace(&mut self.skips, progress.skips) < progress.skips;
        if is_owed
            && (progress.bytes == 0 || is_routers_limit)
            && !traps::active(Trap::EmptyBelowWatermark)
        {
            self.told = None;
            // No node is late, so an error would only alarm the user.
            if has_advanced && progress.bytes == 0 {
                let unknown = PartitionData::default().with_high_watermark(UNKNOWN);
                return Outcome::Changed(unknown, Vec::new());
            }
            return Outcome::Missing;
        }
        // An ack during the fetch may have raised the end just before its records arrive.
        let ends = if records.is_empty() {
            self.first_ends
        } else {
            progress.ends()
        };
        let bounds = (progress.start, ends);
        if self.told.replace(bounds) == Some(bounds) && records.is_empty() {
            return Outcome::Unchanged;
        }
        let (end, stable) = ends.map_or((UNKNOWN, UNKNOWN), |it| (it.0.0 as i64, it.1.0 as i64));
        let data = PartitionData::default()
            .with_high_watermark(end)
            .with_last_stable_offset(stable)
            .with_log_start_offset(progress.start.0 as i64);
        Outcome::Changed(data.with_records(Some(Bytes::new())), records)
    }
}
