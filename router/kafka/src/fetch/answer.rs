//! Builds the answer to a fetch from what its cursors hold.

use super::{Cursor, Fetch, Fetcher, Partition};
use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::FetchResponse;
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use seam_wire::Tick;

/// Stands for an offset that the router does not know.
const UNKNOWN: i64 = -1;

impl<C: Cursor> Fetcher<C> {
    /// Makes the running fetch answer `error` for every partition, and drops all cursors.
    pub fn fail(&mut self, error: ResponseError) {
        for partition in self.partitions.values_mut() {
            partition.cursor = Some(Err(error));
        }
    }

    /// Ends `fetch` with the records that are ready. Within a session the answer names only the
    /// partitions that have records, an error, or a new log start or end.
    pub fn answer(&mut self, now: Tick, fetch: &Fetch) -> FetchResponse {
        // The partition that has waited longest goes first, so each gets past a large batch.
        let mut order: Vec<_> = self.partitions.iter_mut().collect();
        order.sort_by_key(|(_, partition)| partition.turn);
        let (mut news, mut bytes) = (Vec::new(), 0);
        for (key, partition) in order {
            let room = fetch.max_bytes.saturating_sub(bytes);
            let Some(data) = partition.answer(now, room, bytes == 0) else {
                continue;
            };
            let taken = data.records.as_ref().map_or(0, Bytes::len);
            if taken > 0 {
                bytes += taken;
                self.turns += 1;
                partition.turn = self.turns;
            }
            news.push((key, data));
        }
        news.sort_unstable_by_key(|(key, _)| *key);
        let mut topics: Vec<FetchableTopicResponse> = Vec::new();
        for ((topic, index), data) in news {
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
        FetchResponse::default()
            .with_session_id(session.map_or(0, |it| it.id))
            .with_responses(topics)
    }
}

impl<C: Cursor> Partition<C> {
    /// Returns the partition's news, with at most `room` bytes of records. If they are the
    /// answer's first, one batch may exceed every limit.
    fn answer(&mut self, now: Tick, room: usize, is_first: bool) -> Option<PartitionData> {
        let (wanted, progress) = self.look()?;
        self.used = now;
        let progress = match progress {
            Ok(progress) => progress,
            Err(error) => {
                (self.cursor, self.told) = (None, None);
                let data = PartitionData::default().with_error_code(error.code());
                return Some(data.with_high_watermark(UNKNOWN));
            }
        };
        // Records that arrive from now on may lie above `progress.end`, so they stay. librdkafka
        // discards records that come with an end at their first offset.
        let max_bytes = room.min(wanted.max_bytes).min(progress.bytes);
        let records = match &mut self.cursor {
            Some(Ok(cursor)) if progress.bytes > 0 => cursor.take(max_bytes, is_first),
            Some(_) | None => Bytes::new(),
        };
        let bounds = (progress.start, progress.end);
        if self.told.replace(bounds) == Some(bounds) && records.is_empty() {
            return None;
        }
        let end = progress.end.map_or(UNKNOWN, |end| end.0 as i64);
        let data = PartitionData::default()
            .with_high_watermark(end)
            .with_last_stable_offset(end)
            .with_log_start_offset(progress.start.0 as i64);
        Some(data.with_records(Some(records)))
    }
}
