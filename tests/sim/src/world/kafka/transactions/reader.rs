//! A Kafka consumer with `read_committed`. Like kafka-go, it ignores the list of aborted
//! transactions.

use super::NAME;
use crate::world::kafka::client::{KafkaClient, back_off};
use crate::world::kafka::drills::OPERATOR;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::records::RecordBatchDecoder;
use loadgen_history::transactions::Part;
use loadgen_transactions::{END, RANGES, read_part};
use std::convert::Infallible;

const READ_COMMITTED: i8 = 1;

pub struct Reader {
    /// The next offset of each partition.
    positions: [u64; RANGES as usize],
    /// Whether the reader has got [`END`] in each partition.
    has_ended: [bool; RANGES as usize],
    parts: Vec<Part>,
}

impl Reader {
    pub fn new() -> Self {
        Reader {
            positions: [0; RANGES as usize],
            has_ended: [false; RANGES as usize],
            parts: Vec::new(),
        }
    }

    /// Reads until it is cancelled.
    pub async fn follow(&mut self) -> Infallible {
        let mut client = KafkaClient::for_topic(OPERATOR, NAME);
        loop {
            self.fetch_all(&mut client).await;
        }
    }

    /// Reads up to [`END`], and returns all that the reader has got.
    pub async fn finish(mut self) -> Vec<Part> {
        let mut client = KafkaClient::for_topic(OPERATOR, NAME);
        while self.has_ended.contains(&false) {
            self.fetch_all(&mut client).await;
        }
        self.parts
    }

    async fn fetch_all(&mut self, client: &mut KafkaClient) {
        for partition in 0..RANGES {
            if self.fetch(client, partition).await.is_none() {
                client.forget_leaders();
                back_off().await;
            }
        }
    }

    async fn fetch(&mut self, client: &mut KafkaClient, partition: u32) -> Option<()> {
        let at = &mut self.positions[partition as usize];
        let wanted = FetchPartition::default()
            .with_partition(partition as i32)
            .with_fetch_offset(*at as i64)
            .with_partition_max_bytes(super::super::settings().fetch_bytes);
        let topic = FetchTopic::default().with_topic(client.topic.clone());
        let request = FetchRequest::default()
            .with_isolation_level(READ_COMMITTED)
            .with_max_wait_ms(60)
            .with_min_bytes(1)
            .with_topics(vec![topic.with_partitions(vec![wanted])]);
        let router = client.leader(partition).await?;
        let mut answer = client.call(router, 12, &request).await?;
        let data = answer.responses.pop()?.partitions.pop()?;
        if let Some(error) = ResponseError::try_from_code(data.error_code) {
            assert!(error.is_retriable(), "protocol: a fetch gets {error:?}");
            return None;
        }
        let sets = RecordBatchDecoder::decode_all(&mut data.records.unwrap_or_default());
        let sets = sets.expect("protocol: a bad batch").into_iter();
        for record in sets.flat_map(|it| it.records) {
            let offset = record.offset as u64;
            let is_stable = record.offset < data.last_stable_offset || data.high_watermark < 0;
            assert!(
                is_stable,
                "T3: a fetch has a record beyond its last stable offset"
            );
            let value = record.value.unwrap_or_default();
            if value == END {
                self.has_ended[partition as usize] = true;
            } else if offset >= *at && !record.control {
                let part = read_part(partition, offset, &value);
                self.parts.push(part.expect("a writer has made it"));
            }
            *at = (offset + 1).max(*at);
        }
        Some(())
    }
}
