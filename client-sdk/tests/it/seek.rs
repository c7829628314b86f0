//! Starting a consumer at a time, or from the end.

use crate::double::{Cluster, Failure, FaultPoint, TOPIC};
use crate::helpers::*;
use crate::pause::{expect, fill};
use seamlog::{ErrorCode, Offset, ReadFrom, Record};

#[tokio::test(flavor = "multi_thread")]
async fn a_seek_goes_by_arrival_whatever_the_producers_clocks_say() {
    let cluster = Cluster::start(1, 1).await;
    let client = cluster.client();
    let producer = start_producer(client.producer(TOPIC)).await;
    for n in 0..30 {
        *cluster.ranges[0].clock_ms.lock() = Some(n / 2 * 10_000 + 999);
        let record = Record::new("x").timestamp_ms([-1, 1 << 50, 0][n as usize % 3]);
        producer.send(record).await.unwrap().await.unwrap();
    }
    for (target_ms, expected) in [
        (0, Some(0)),
        (999, Some(0)),
        (2_100, Some(2)),
        (70_999, Some(14)),
        (140_000, Some(28)),
        (150_000, None),
    ] {
        let builder = client.consumer(TOPIC).range(0).follow(false);
        let mut consumer = start_consumer(builder.from(ReadFrom::ArrivalTime(target_ms))).await;
        let first = consumer.next().await.map(|record| record.unwrap().offset);
        assert_eq!(first, expected.map(Offset), "{target_ms}");
    }
}

/// Regression: the consumer asked for the end at its first poll, and skipped what came before that.
#[tokio::test(flavor = "multi_thread")]
async fn latest_and_last_count_from_the_end_at_the_build() {
    for (from, first) in [(ReadFrom::Latest, 5), (ReadFrom::Last(2), 3)] {
        let cluster = Cluster::start(2, 1).await;
        fill(&cluster, 1, 5).await;
        let builder = cluster.client().consumer(TOPIC).from(from);
        let mut consumer = start_consumer(builder.clone()).await;
        let mut batches = builder.build_batches().await.unwrap();
        fill(&cluster, 1, 5).await;
        expect(&mut consumer, 1, first..10).await;
        let batch = in_time(batches.next()).await.unwrap().unwrap();
        assert_eq!(batch.first, Offset(first));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_seek_counts_from_the_end_at_the_call_although_unread_records_fill_the_window() {
    let cluster = Cluster::start(1, 1).await;
    let builder = cluster.client().consumer(TOPIC).max_buffer_bytes(64 << 10);
    let mut consumer = start_consumer(builder).await;
    fill(&cluster, 0, 300).await;
    expect(&mut consumer, 0, 0..1).await;
    consumer.seek(0, ReadFrom::Latest).await.unwrap();
    fill(&cluster, 0, 5).await;
    expect(&mut consumer, 0, 300..305).await;

    consumer.pause(0).unwrap();
    consumer.seek(0, ReadFrom::Last(1)).await.unwrap();
    fill(&cluster, 0, 5).await;
    consumer.resume(0).unwrap();
    expect(&mut consumer, 0, 304..310).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_seek_that_finds_no_end_leaves_the_range_where_it_was() {
    let cluster = Cluster::start(1, 1).await;
    fill(&cluster, 0, 5).await;
    let mut consumer = start_consumer(cluster.client_with_timeout(3_000).consumer(TOPIC)).await;
    expect(&mut consumer, 0, 0..1).await;
    cluster.inject(&[(FaultPoint::Offsets, Failure::Hang)]);
    let error = consumer.seek(0, ReadFrom::Latest).await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::DeadlineExceeded), "{error}");
    expect(&mut consumer, 0, 1..5).await;
}
