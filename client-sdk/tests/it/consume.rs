//! Consumers deliver each record once and in order, despite broken streams and corrupt batches.

use crate::double::{Cluster, TOPIC, TailFate};
use crate::helpers::*;
use seamlog::{Client, ConsumeError, Offset, ReadFrom, Record};
use std::time::Duration;

/// Writes the numbered records `from..to` in small batches.
async fn fill(cluster: &Cluster, from: u32, to: u32) {
    let producer = start_producer(cluster.producer().max_batch_bytes(1 << 10)).await;
    for n in from..to {
        drop(producer.submit(Record::new(number(n)).key("k")));
    }
    producer.flush().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn each_record_comes_once_and_in_order_whatever_breaks() {
    let mut cluster = Cluster::start(1, 2).await;
    fill(&cluster, 0, 3_000).await;
    assert!(cluster.ranges[0].batch_count() > 30);
    cluster.on_tail(|count| match count {
        3 | 70 => TailFate::Broken,
        7 => TailFate::Refused,
        12 => TailFate::Corrupt,
        20 => TailFate::Skipped,
        25 | 26 => TailFate::Repeated,
        _ => TailFate::Served,
    });
    let client = Client::new(cluster.hasty_config()).unwrap();
    let mut consumer = start_consumer(client.consumer(TOPIC).range(0)).await;
    for n in 0..3_000u32 {
        if n == 1_500 {
            cluster.kill(0);
        }
        let record = consumer.next().await.unwrap().unwrap();
        assert_eq!(record.offset, Offset(n.into()));
        assert_eq!(record.value.unwrap(), number(n));
        if n == 2_000 {
            cluster.revive(0).await;
        }
    }
    // The consumer also gets records that are written later.
    fill(&cluster, 3_000, 3_100).await;
    for n in 3_000..3_100u32 {
        assert_eq!(
            consumer.next().await.unwrap().unwrap().value.unwrap(),
            number(n)
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_consumer_can_start_inside_a_batch() {
    let cluster = Cluster::start(1, 1).await;
    fill(&cluster, 0, 500).await;
    let builder = cluster
        .client()
        .consumer(TOPIC)
        .from(ReadFrom::Offset(Offset(3)))
        .follow(false);
    let mut batches = builder.build_batches().await.unwrap();
    let mut next = 3;
    while let Some(batch) = batches.next().await {
        let batch = batch.unwrap();
        assert_eq!(batch.first, Offset(next));
        for record in batch.records().unwrap() {
            assert_eq!(record.offset.0, next);
            assert_eq!(record.value.unwrap(), number(next as u32));
            next += 1;
        }
        assert_eq!(batch.next, Offset(next));
    }
    assert_eq!(next, 500);
}

#[tokio::test(flavor = "multi_thread")]
async fn all_ranges_are_read_and_each_in_its_order() {
    let cluster = Cluster::start(4, 2).await;
    let client = cluster.client();
    let producer = start_producer(client.producer(TOPIC).max_batch_bytes(1 << 10)).await;
    for n in 0..2_000 {
        drop(producer.send(Record::new(number(n))).await.unwrap());
    }
    producer.close().await.unwrap();
    cluster.on_tail(|count| match count % 37 {
        20 => TailFate::Broken,
        _ => TailFate::Served,
    });
    let mut next = [0; 4];
    let mut consumer = start_consumer(client.consumer(TOPIC).follow(false)).await;
    while let Some(record) = consumer.next().await {
        let record = record.unwrap();
        assert_eq!(record.offset.0, next[record.range as usize]);
        next[record.range as usize] += 1;
    }
    assert_eq!(next.iter().sum::<u64>(), 2_000);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_that_is_always_corrupt_is_reported_and_not_delivered() {
    let cluster = Cluster::start(1, 2).await;
    fill(&cluster, 0, 300).await;
    assert!(cluster.ranges[0].batch_count() > 3);
    cluster.on_tail(|count| match count {
        0 | 1 => TailFate::Served,
        _ => TailFate::Corrupt,
    });
    let mut consumer = start_consumer(cluster.client().consumer(TOPIC).range(0)).await;
    let mut next = 0;
    let error = loop {
        match consumer.next().await.unwrap() {
            Ok(record) => {
                assert_eq!(record.value.unwrap(), number(next));
                next += 1;
            }
            Err(error) => break error,
        }
    };
    assert!(
        matches!(&error, ConsumeError::Corrupt { offset, .. } if offset.0 == u64::from(next)),
        "{error}"
    );
    assert!(consumer.next().await.is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_consumer_holds_up_nobody_else() {
    let cluster = Cluster::start(1, 1).await;
    let client = cluster.client();
    let producer = start_producer(client.producer(TOPIC).max_batch_bytes(64 << 10)).await;
    let mut slow = start_consumer(client.consumer(TOPIC).max_buffer_bytes(64 << 10)).await;
    let mut quick = start_consumer(client.consumer(TOPIC).max_buffer_bytes(64 << 10)).await;
    let value = vec![7; 10_000];
    for n in 0..300u64 {
        write(&producer, value.clone()).await.unwrap();
        assert_eq!(quick.next().await.unwrap().unwrap().offset.0, n);
        if n == 0 {
            assert_eq!(slow.next().await.unwrap().unwrap().offset.0, 0);
        }
    }
    for n in 1..300u64 {
        assert_eq!(slow.next().await.unwrap().unwrap().offset.0, n);
    }
}

/// Regression: while the application was busy, nobody read the other ranges' streams. The consumer
/// counted that silence against the routers and gave up.
#[tokio::test(flavor = "multi_thread")]
async fn a_slow_application_gets_to_the_end_of_all_ranges() {
    const RANGES: u32 = 6;
    let cluster = Cluster::start(RANGES as usize, 2).await;
    for range in 0..RANGES {
        let producer = start_producer(
            cluster
                .client()
                .producer(TOPIC)
                .range(range)
                .linger(Duration::ZERO),
        )
        .await;
        for _ in 0..2 {
            write(&producer, vec![7; 200_000]).await.unwrap();
        }
    }
    let client = cluster.client_with_timeout(1_000);
    // Each record is larger than the window, so it can only arrive while the consumer reads.
    let mut consumer = start_consumer(
        client
            .consumer(TOPIC)
            .follow(false)
            .max_buffer_bytes(64 << 10),
    )
    .await;
    let mut records = 0;
    while let Some(record) = consumer.next().await {
        record.unwrap();
        records += 1;
        // The application's own work.
        tokio::time::sleep(Duration::from_millis(400)).await;
    }
    assert_eq!(records, 2 * RANGES);
}
