//! Producing without faults: batching, keys, callbacks, closing and size limits.

use crate::double::{Cluster, Failure, FaultPoint, TOPIC};
use crate::helpers::*;
use bytes::Bytes;
use seamlog::{Completion, Compression, ErrorCode, Offset, Record};
use seamlog_sdk_core::partition::range_of;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;

#[tokio::test(flavor = "multi_thread")]
async fn records_are_read_back_unchanged() {
    for compression in [Compression::None, Compression::Lz4] {
        let cluster = Cluster::start(3, 2).await;
        let client = cluster.client();
        let producer = start_producer(
            client
                .producer(TOPIC)
                .compression(compression)
                .max_batch_bytes(4 << 10),
        )
        .await;
        assert_eq!(producer.ranges(), 3);
        let mut handles = Vec::new();
        for n in 0..2_000 {
            let record = Record::new(number(n))
                .key(format!("key-{}", n % 7))
                .header("h", "content")
                .timestamp_ms(n.into());
            handles.push(producer.send(record).await.unwrap());
        }
        let acks = futures::future::try_join_all(handles).await.unwrap();
        assert_eq!(producer.buffered_bytes(), 0);
        let mut consumer = start_consumer(client.consumer(TOPIC).follow(false)).await;
        let mut read = Vec::new();
        while let Some(record) = consumer.next().await {
            read.push(record.unwrap());
        }
        assert_eq!(read.len(), 2_000);
        for record in read {
            let n = record.timestamp_ms as usize;
            assert_eq!(acks[n].range, record.range);
            assert_eq!(acks[n].offset, record.offset);
            assert_eq!(record.value.unwrap(), number(n as u32));
            let key = record.key.unwrap();
            assert_eq!(key, format!("key-{}", n % 7));
            assert_eq!(record.range, range_of(&key, 3));
            assert_eq!(record.headers, [("h".to_owned(), Bytes::from("content"))]);
        }
        // Each range has its records in the order of sending.
        for range in 0..3 {
            let of_range = acks.iter().filter(|ack| ack.range == range);
            assert!(of_range.is_sorted_by_key(|ack| ack.offset), "range {range}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn records_without_a_key_share_batches_and_use_all_ranges() {
    let cluster = Cluster::start(3, 1).await;
    let producer = start_producer(cluster.client().producer(TOPIC).max_batch_bytes(1 << 10)).await;
    for n in 0..1_000 {
        drop(producer.send(Record::new(number(n))).await.unwrap());
    }
    producer.flush().await.unwrap();
    let counts = Vec::from_iter(cluster.ranges.iter().map(|log| log.values().len()));
    assert_eq!(counts.iter().sum::<usize>(), 1_000);
    assert!(counts.iter().all(|count| *count > 100), "{counts:?}");
    let batches: usize = cluster.ranges.iter().map(|log| log.batch_count()).sum();
    assert!(batches < 300, "{batches} batches of 1000 small records");
}

/// One such producer for each of 256 ranges once used up the 65,536 streams of their connection.
#[tokio::test(flavor = "multi_thread")]
async fn a_producer_with_a_fixed_range_opens_only_the_streams_that_it_uses() {
    let cluster = Cluster::start(64, 1).await;
    let streams = || cluster.plan.produce_streams.load(Ordering::Relaxed);
    let producer = start_producer(cluster.producer().range(63)).await;
    assert_eq!(write(&producer, "fixed").await.unwrap().range, 63);
    assert_eq!(streams(), 1);

    let handle = producer.send_to(5, Record::new("other")).await.unwrap();
    assert_eq!(in_time(handle).await.unwrap().range, 5);
    in_time(producer.close()).await.unwrap();
    assert_eq!(streams(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn outcomes_come_by_callback_with_their_token() {
    let cluster = Cluster::start(1, 1).await;
    let (sender, mut completions) = mpsc::unbounded_channel::<Completion>();
    let builder = cluster
        .client()
        .producer(TOPIC)
        .on_complete(move |completion| sender.send(completion).unwrap());
    let producer = builder.build().await.unwrap();
    let due = Instant::now();
    let sending = {
        let producer = producer.clone();
        // `submit_with_token` needs no runtime on the calling thread.
        std::thread::spawn(move || {
            (0..500).for_each(|n| {
                producer
                    .submit_with_token(Record::new(number(n)), due, n.into())
                    .unwrap()
            })
        })
    };
    for n in 0..500u64 {
        let completion = completions.recv().await.unwrap();
        assert_eq!((completion.token, completion.due), (n, due));
        assert_eq!(completion.result.unwrap().offset, Offset(n));
        assert!(completion.done > due);
    }
    sending.join().unwrap();
    let silent = start_producer(cluster.client().producer(TOPIC)).await;
    assert_eq!(
        silent
            .submit_with_token(Record::new("x"), due, 0)
            .unwrap_err()
            .code,
        ErrorCode::InvalidArgument
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_waits_for_the_linger_time_unless_it_is_flushed() {
    let cluster = Cluster::start(1, 1).await;
    let client = cluster.client();
    let linger = Duration::from_millis(300);
    let patient = start_producer(client.producer(TOPIC).linger(linger)).await;
    let hasty = start_producer(client.producer(TOPIC).linger(Duration::ZERO)).await;
    let started = Instant::now();
    write(&patient, "a").await.unwrap();
    let lingered = started.elapsed();
    assert!(lingered >= linger, "{lingered:?}");
    // A busy machine can only slow a write down, so the fastest one counts.
    let mut written = 1;
    let mut took = Duration::MAX;
    while took >= linger {
        assert!(started.elapsed() < PATIENCE, "a write took {took:?}");
        let sent = Instant::now();
        write(&hasty, "b").await.unwrap();
        took = sent.elapsed();
        written += 1;
    }
    let forever = start_producer(client.producer(TOPIC).linger(Duration::from_secs(20))).await;
    let handle = forever.send(Record::new("c")).await.unwrap();
    forever.flush().await.unwrap();
    assert_eq!(handle.await.unwrap().offset, Offset(written));
}

#[tokio::test(flavor = "multi_thread")]
async fn closing_or_dropping_a_producer_still_sends_its_records() {
    let cluster = Cluster::start(2, 1).await;
    let client = cluster.client();
    let producer = start_producer(client.producer(TOPIC).linger(Duration::from_secs(20))).await;
    let handle = producer.submit(Record::new("a").key("k"));
    let clone = producer.clone();
    producer.close().await.unwrap();
    let range = handle.await.unwrap().range;
    let error = clone.send(Record::new("b")).await.unwrap_err();
    assert_eq!(
        (error.code, error.retryable),
        (ErrorCode::Unavailable, false),
        "{error}"
    );
    clone.close().await.unwrap();
    clone.flush().await.unwrap();

    let dropped = start_producer(client.producer(TOPIC).linger(Duration::from_secs(20))).await;
    let handle = dropped.submit(Record::new("b").key("k"));
    drop(dropped);
    let ack = handle.await.unwrap();
    assert_eq!((ack.range, ack.offset), (range, Offset(1)));
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_and_records_stay_within_max_batch_bytes() {
    let cluster = Cluster::start(1, 1).await;
    let client = cluster.client();
    let producer = start_producer(client.producer(TOPIC).max_batch_bytes(1 << 10)).await;
    let error = producer
        .submit(Record::new(vec![0; 2_000]))
        .await
        .unwrap_err();
    assert_eq!(error.code, ErrorCode::BatchTooLarge, "{error}");
    assert!(error.is_definite() && !error.retryable);
    let acks = (0..8).map(|n| producer.submit(Record::new(vec![n; 500])));
    futures::future::try_join_all(acks).await.unwrap();
    let builder = client.consumer(TOPIC).follow(false);
    let mut batches = builder.build_batches().await.unwrap();
    while let Some(batch) = batches.next().await {
        assert!(batch.unwrap().bytes.len() <= 1 << 10);
    }
    for bad in [
        client.producer(TOPIC).max_in_flight(17),
        client.producer(TOPIC).max_batch_bytes(1 << 30),
    ] {
        let error = bad.build().await.unwrap_err();
        assert_eq!(error.code(), Some(ErrorCode::InvalidArgument), "{error}");
    }
}

/// Regression: batches that closed before the first router announced its size limit were as large
/// as the producer's own limit, and the router refused them.
#[tokio::test(flavor = "multi_thread")]
async fn records_queued_before_the_router_announces_its_limit_are_written() {
    let cluster = Cluster::start(1, 1).await;
    cluster
        .plan
        .max_batch_bytes
        .store(200_000, Ordering::Relaxed);
    cluster.inject(&[(
        FaultPoint::ProduceOpen,
        Failure::Delay(Duration::from_millis(300)),
    )]);
    let producer = start_producer(
        cluster
            .client()
            .producer(TOPIC)
            .linger(Duration::from_millis(200)),
    )
    .await;
    let acks = (0..1_500).map(|_| producer.submit(Record::new(vec![0; 1_000])));
    futures::future::try_join_all(acks).await.unwrap();
}
