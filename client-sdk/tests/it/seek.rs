//! Starting a consumer at a timestamp.

use crate::double::{Cluster, TOPIC};
use crate::helpers::*;
use seamlog::{Client, Offset, ReadFrom, Record};
use std::time::Duration;

/// Returns the offset and the timestamp of the first record from `target_ms` on.
async fn first(client: &Client, target_ms: i64) -> Option<(Offset, i64)> {
    let builder = client.consumer(TOPIC).range(0).follow(false);
    let mut consumer = start_consumer(builder.from(ReadFrom::Timestamp(target_ms))).await;
    let record = consumer.next().await.transpose().unwrap();
    record.map(|record| (record.offset, record.timestamp_ms))
}

async fn fill(client: &Client, timestamps: impl IntoIterator<Item = i64>) {
    let builder = client.producer(TOPIC).linger(Duration::ZERO);
    let producer = start_producer(builder.max_batch_bytes(1 << 10)).await;
    for timestamp_ms in timestamps {
        let record = Record::new("x".repeat(100)).timestamp_ms(timestamp_ms);
        drop(producer.send(record).await.unwrap());
    }
    producer.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_search_finds_the_first_record_at_or_after_the_timestamp() {
    let cluster = Cluster::start(1, 1).await;
    let client = cluster.client();
    fill(&client, (0..500).map(|n| 1_000 + n / 2 * 10)).await;
    assert!(cluster.ranges[0].batch_count() > 20);
    for (target_ms, offset, timestamp_ms) in [
        (0, 0, 1_000),
        (1_000, 0, 1_000),
        (1_001, 2, 1_010),
        (2_500, 300, 2_500),
        (3_485, 498, 3_490),
    ] {
        let found = first(&client, target_ms).await;
        assert_eq!(found, Some((Offset(offset), timestamp_ms)), "{target_ms}");
    }
    assert_eq!(first(&client, 3_491).await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn with_unordered_timestamps_the_search_finds_a_crossing() {
    let cluster = Cluster::start(1, 1).await;
    let client = cluster.client();
    let timestamps = (0..400).map(|n| if n % 97 == 3 { n - 90 } else { n });
    fill(&client, timestamps).await;
    for target_ms in [5, 100, 250, 399] {
        let (offset, timestamp_ms) = first(&client, target_ms).await.unwrap();
        assert!(timestamp_ms >= target_ms);
        assert!(offset.0 >= target_ms as u64, "{offset} is too early");
    }
}
