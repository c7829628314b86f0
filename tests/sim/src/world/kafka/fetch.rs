//! A member's fetches. It decodes the batches with the crate `kafka-protocol`, not with our code.

use super::client::{KafkaClient, topic_name};
use super::settings;
use crate::world::coverage::Situation;
use crate::world::process::Proc;
use crate::world::world;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{FetchRequest, ListOffsetsRequest};
use kafka_protocol::records::RecordBatchDecoder;
use seamlog_wire::Offset;
use std::collections::BTreeMap;

const MAX_WAIT_MS: i32 = 60;
/// Every batch fits into this limit.
const ROOMY_BYTES: i32 = 1 << 20;
/// The timestamp with which ListOffsets asks for the log start.
const EARLIEST: i64 = -2;

/// The next offset to fetch in each partition.
pub type Positions = BTreeMap<u32, Offset>;

#[derive(Default)]
pub struct FetchSession {
    id: i32,
    /// The epoch of the next request. 0 asks for a new session.
    epoch: i32,
    /// The positions that the router knows.
    told: Positions,
}

impl KafkaClient {
    /// Fetches once from each leader, and advances `positions`. Returns whether all went well.
    pub async fn fetch(&mut self, positions: &mut Positions) -> bool {
        let mut by_leader: BTreeMap<Proc, Positions> = BTreeMap::new();
        for (&partition, &offset) in &*positions {
            if let Some(leader) = self.leader(partition).await {
                by_leader
                    .entry(leader)
                    .or_default()
                    .insert(partition, offset);
            }
        }
        let mut went_well = !by_leader.is_empty();
        for (router, mut wanted) in by_leader {
            went_well &= self.fetch_from(router, &mut wanted).await == Some(true);
            positions.extend(wanted);
        }
        went_well
    }

    /// Returns whether no partition has failed.
    async fn fetch_from(&mut self, router: Proc, wanted: &mut Positions) -> Option<bool> {
        let session = self.sessions.remove(&router);
        let session = session.filter(|it| it.told.keys().eq(wanted.keys()));
        let session = session.unwrap_or_default();
        let acked_ends = world(|world| world.oracle.acked_ends.clone());
        let answer = self.call(router, 12, &request(&session, wanted)).await?;
        if answer.session_id != 0 {
            world(|world| world.reached(Situation::KafkaSessionFetch, session.epoch > 0));
            let next = FetchSession {
                id: answer.session_id,
                epoch: session.epoch + 1,
                told: wanted.clone(),
            };
            self.sessions.insert(router, next);
        }
        // Only an answer's first batch may exceed the limit of its partition.
        let mut all = answer.responses.iter().flat_map(|it| &it.partitions);
        let had_room = settings().fetch_bytes >= ROOMY_BYTES
            || all.all(|data| data.records.as_ref().is_none_or(|it| it.is_empty()));
        let mut went_well = answer.error_code == 0;
        for data in answer.responses.into_iter().flat_map(|it| it.partitions) {
            let partition = data.partition_index as u32;
            let at = wanted.get_mut(&partition);
            let at = at.expect("protocol: a fetch names a partition that nobody wants");
            went_well &= data.error_code == 0;
            match ResponseError::try_from_code(data.error_code) {
                None => {
                    let sets =
                        RecordBatchDecoder::decode_all(&mut data.records.unwrap_or_default());
                    let sets = sets.expect("protocol: a bad batch").into_iter();
                    let records = Vec::from_iter(sets.flat_map(|it| it.records));
                    let watermark = u64::try_from(data.high_watermark).ok().map(Offset);
                    let from = *at;
                    *at = world(|world| world.check_fetch(partition, from, &records, watermark));
                    if let Some(end) = watermark {
                        let acked = acked_ends.get(&(router, partition));
                        let acked = acked.copied().unwrap_or_default();
                        world(|it| it.check_watermark(partition, from..*at, end, acked, had_room));
                    }
                    let last = records
                        .last()
                        .filter(|it| !it.control && it.offset % 4 == 0);
                    if let Some(record) = last.filter(|_| settings().searches)
                        && let Some(found) = self.list(router, partition, record.timestamp).await
                    {
                        world(|world| world.check_search(partition, record, found));
                    }
                }
                Some(ResponseError::OffsetOutOfRange) => {
                    world(|world| world.check_out_of_range(partition, *at));
                    *at = self.log_start(router, partition).await.unwrap_or(*at);
                }
                Some(error) => {
                    assert!(error.is_retriable(), "protocol: a fetch gets {error:?}");
                    self.forget_leaders();
                }
            }
        }
        Some(went_well)
    }

    async fn log_start(&mut self, router: Proc, partition: u32) -> Option<Offset> {
        let (start, _) = self.list(router, partition, EARLIEST).await?;
        let start = Offset(start.try_into().ok()?);
        world(|world| world.oracle.readers.check_log_start(partition, start));
        Some(start)
    }

    /// Returns the offset and the timestamp that ListOffsets finds.
    async fn list(&mut self, router: Proc, partition: u32, timestamp: i64) -> Option<(i64, i64)> {
        let wanted = ListOffsetsPartition::default()
            .with_partition_index(partition as i32)
            .with_timestamp(timestamp);
        let topic = ListOffsetsTopic::default()
            .with_name(topic_name())
            .with_partitions(vec![wanted]);
        let request = ListOffsetsRequest::default().with_topics(vec![topic]);
        let answer = self.call(router, 6, &request).await?;
        let found = &answer.topics[0].partitions[0];
        (found.error_code == 0).then_some((found.offset, found.timestamp))
    }
}

/// Builds a fetch that names only the positions which `session` lacks.
fn request(session: &FetchSession, wanted: &Positions) -> FetchRequest {
    let settings = settings();
    let changed = wanted
        .iter()
        .filter(|(index, at)| session.told.get(index) != Some(at));
    let partitions = changed.map(|(index, at)| {
        FetchPartition::default()
            .with_partition(*index as i32)
            .with_fetch_offset(at.0 as i64)
            .with_partition_max_bytes(settings.fetch_bytes)
    });
    let topic = FetchTopic::default()
        .with_topic(topic_name())
        .with_partitions(partitions.collect());
    FetchRequest::default()
        .with_max_wait_ms(MAX_WAIT_MS)
        .with_min_bytes(1)
        .with_session_id(session.id)
        .with_session_epoch(if settings.fetch_sessions {
            session.epoch
        } else {
            -1
        })
        .with_topics(vec![topic])
}
