//! Consumers and groups step over the offsets whose records compaction has removed.

use crate::double::{Cluster, TOPIC};
use crate::groups::{fill, progress, take};
use crate::helpers::*;
use seamlog::{Client, Offset, ReadFrom};

const KEPT: [u64; 5] = [40, 41, 47, 300, 499];

async fn compacted() -> (Cluster, Client) {
    let cluster = Cluster::start(1, 1).await;
    fill(&cluster, 0, 250).await;
    fill(&cluster, 250, 500).await;
    cluster.ranges[0].keep_only(|offset| KEPT.contains(&offset));
    let client = Client::new(cluster.hasty_config()).unwrap();
    (cluster, client)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_starts_at_any_offset_and_gets_the_records_that_are_left() {
    let (_cluster, client) = compacted().await;
    for from in [0, 40, 42, 48, 301, 499] {
        let builder = client.consumer(TOPIC).from(ReadFrom::Offset(Offset(from)));
        let mut consumer = start_consumer(builder.follow(false)).await;
        let mut read = Vec::new();
        while let Some(record) = in_time(consumer.next()).await {
            let record = record.unwrap();
            assert_eq!(record.value.unwrap(), number(record.offset.0 as u32));
            read.push(record.offset.0);
        }
        assert_eq!(read, KEPT[KEPT.partition_point(|it| *it < from)..]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_commits_past_the_removed_records() {
    let (_cluster, client) = compacted().await;
    let builder = client.consumer(TOPIC).group("g");
    let mut member = builder.build().await.unwrap();
    for offset in KEPT {
        assert_eq!(take(&mut member).await, (0, offset));
    }
    member.close().await.unwrap();
    assert_eq!(progress(&client).await, [(Some(500), Some(0))]);
}

/// Regression: `Last` counted offsets.
#[tokio::test(flavor = "multi_thread")]
async fn last_counts_the_records_that_are_left() {
    let (_cluster, client) = compacted().await;
    for count in [0, 1, 2, 3, 4, 5, 6, 499, u64::MAX] {
        let builder = client.consumer(TOPIC).from(ReadFrom::Last(count));
        let mut consumer = start_consumer(builder.follow(false)).await;
        let mut read = Vec::new();
        while let Some(record) = in_time(consumer.next()).await {
            read.push(record.unwrap().offset.0);
        }
        assert_eq!(read, KEPT[5 - count.min(5) as usize..], "{count}");
    }
    let builder = client.consumer(TOPIC).from(ReadFrom::Last(3));
    let mut member = builder.group("g").build().await.unwrap();
    assert_eq!(take(&mut member).await, (0, 47));
}
