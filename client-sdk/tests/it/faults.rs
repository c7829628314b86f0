//! Producing while connections break, answers get lost, appends are refused and routers hang.

use crate::double::{Cluster, Fate, TOPIC};
use crate::helpers::*;
use seamlog::Certainty::{Definite, Indeterminate};
use seamlog::ErrorCode::DeadlineExceeded;
use seamlog::{Client, ErrorCode, Producer, Record, SendHandle};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// The deadline of records that must fail. It is shorter than the producer's stall timeout.
const DEADLINE: Duration = Duration::from_secs(3);

/// Writes one record to open the stream. On a busy machine that could use up a whole deadline.
async fn warm(producer: &Producer) {
    write(producer, "warm").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn every_record_is_written_once_and_in_order_whatever_breaks() {
    let cluster = Cluster::start(1, 2).await;
    cluster.on_append(|count| match count {
        5 | 61 => Fate::WrittenAndBroken,
        11 | 12 | 90 => Fate::Overloaded,
        30 => Fate::Broken,
        _ if count % 41 == 40 => Fate::Overloaded,
        _ => Fate::Written,
    });
    let builder = cluster.producer().max_batch_bytes(1 << 10);
    let producer = builder.max_in_flight(16).build().await.unwrap();
    let mut handles: Vec<SendHandle> = Vec::new();
    for n in 0..5_000 {
        handles.push(producer.send(Record::new(number(n))).await.unwrap());
    }
    for (handle, n) in handles.into_iter().zip(0u64..) {
        assert_eq!(handle.await.unwrap().offset.0, n);
    }
    let values = cluster.ranges[0].values();
    assert!(values.iter().zip(0..).all(|(value, n)| *value == number(n)) && values.len() == 5_000);
    assert!(
        cluster.plan.appends.load(Ordering::Relaxed) > 100,
        "too few appends to trigger all faults"
    );
    assert_eq!(cluster.ranges[0].epochs(), [0], "nothing was in doubt");
}

#[tokio::test(flavor = "multi_thread")]
async fn routers_may_die_and_come_back() {
    let mut cluster = Cluster::start(1, 2).await;
    let client = Client::new(cluster.hasty_config()).unwrap();
    let producer = start_producer(client.producer(TOPIC).linger(Duration::ZERO)).await;
    for n in 0..60u32 {
        match n % 20 {
            5 => cluster.kill(0),
            10 => cluster.revive(0).await,
            12 => cluster.kill(1),
            18 => cluster.revive(1).await,
            _ => {}
        }
        let ack = write(&producer, number(n)).await.unwrap();
        assert_eq!(ack.offset.0, u64::from(n));
    }
    assert_eq!(cluster.ranges[0].values().len(), 60);
}

#[tokio::test(flavor = "multi_thread")]
async fn unanswered_records_fail_as_indeterminate_and_the_next_epoch_continues() {
    let cluster = Cluster::start(1, 1).await;
    cluster.on_append(|count| match count {
        0 => Fate::Written,
        1 => Fate::WrittenSilently,
        _ => Fate::Ignored,
    });
    let builder = cluster.producer().max_in_flight(2).deadline(DEADLINE);
    let producer = builder.build().await.unwrap();
    warm(&producer).await;
    let first = producer.submit(Record::new("first"));
    // Waiting for each append puts the records into separate batches.
    cluster.wait_for_appends(2).await;
    let second = producer.submit(Record::new("second"));
    cluster.wait_for_appends(3).await;
    for handle in [first, second] {
        let error = handle.await.unwrap_err();
        assert_failed(&error, DeadlineExceeded, Indeterminate);
    }
    cluster.on_append(|_| Fate::Written);
    write(&producer, "after").await.unwrap();
    assert_eq!(cluster.ranges[0].values(), ["warm", "first", "after"]);
    assert_eq!(cluster.ranges[0].epochs(), [1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_that_arrives_late_is_written_before_the_next_epoch_or_never() {
    for before in [true, false] {
        let cluster = Cluster::start(1, 1).await;
        cluster.on_append(|count| match count {
            0 => Fate::Written,
            1 => Fate::Withheld,
            // A busy machine may cause a resend.
            _ => Fate::Ignored,
        });
        let builder = cluster.producer().deadline(DEADLINE);
        let producer = builder.build().await.unwrap();
        warm(&producer).await;
        let error = write(&producer, "late").await.unwrap_err();
        assert_eq!(error.certainty, Indeterminate, "{error}");
        cluster.on_append(|_| Fate::Written);
        let late = cluster.plan.withheld.lock().pop().unwrap();
        if before {
            cluster.ranges[0].append(&late).unwrap();
        }
        write(&producer, "after").await.unwrap();
        let again = cluster.ranges[0].append(&late).unwrap_err();
        assert_failed(&again.into(), ErrorCode::ProducerFenced, Definite);
        let written: &[&str] = if before {
            &["warm", "late", "after"]
        } else {
            &["warm", "after"]
        };
        assert_eq!(cluster.ranges[0].values(), written);
        assert_eq!(cluster.ranges[0].epochs(), [1]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_that_was_always_refused_fails_as_definite() {
    let cluster = Cluster::start(1, 1).await;
    cluster.on_append(|_| Fate::Overloaded);
    let builder = cluster.producer().deadline(DEADLINE);
    let producer = builder.build().await.unwrap();
    let error = write(&producer, "x").await.unwrap_err();
    assert_failed(&error, DeadlineExceeded, Definite);
    assert!(
        error.retryable && error.detail.contains("on purpose"),
        "{error}"
    );
    assert!(
        cluster.plan.appends.load(Ordering::Relaxed) > 2,
        "the producer did not retry"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_batch_does_not_hold_up_the_ones_behind_it() {
    let cluster = Cluster::start(1, 1).await;
    cluster.on_append(|count| if count == 1 { Fate::Bad } else { Fate::Written });
    let producer = start_producer(cluster.producer()).await;
    let mut outcomes = Vec::new();
    for n in 0..6 {
        let handle = producer.submit(Record::new(number(n)));
        cluster.wait_for_appends(u64::from(n).min(1) + 1).await;
        outcomes.push(handle);
    }
    for (handle, n) in outcomes.into_iter().zip(0..) {
        match handle.await {
            Ok(_) => assert_ne!(n, 1),
            Err(error) => {
                assert_eq!(n, 1, "{error}");
                assert_failed(&error, ErrorCode::BadBatch, Definite);
            }
        }
    }
    let values = cluster.ranges[0].values();
    assert_eq!(values, [0, 2, 3, 4, 5].map(number));
}

#[tokio::test(flavor = "multi_thread")]
async fn without_routers_a_record_fails_at_its_deadline_and_names_them() {
    let mut cluster = Cluster::start(1, 2).await;
    let client = Client::new(cluster.hasty_config()).unwrap();
    let producer = start_producer(client.producer(TOPIC).deadline(DEADLINE)).await;
    cluster.kill(0);
    cluster.kill(1);
    let started = Instant::now();
    let error = write(&producer, "x").await.unwrap_err();
    assert!(started.elapsed() >= DEADLINE);
    assert_eq!(error.code, DeadlineExceeded, "{error}");
    assert!(
        error.retryable && error.detail.contains("router"),
        "{error}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_buffer_refuses_or_waits_and_never_grows() {
    let cluster = Cluster::start(1, 1).await;
    cluster.on_append(|_| Fate::Overloaded);
    let producer = start_producer(cluster.client().producer(TOPIC).max_buffer_bytes(10_000)).await;
    let submit = |bytes| producer.submit(Record::new(vec![0; bytes]));
    let taken = [1_000; 9].map(submit);
    let error = submit(1_000).await.unwrap_err();
    assert_failed(&error, ErrorCode::Overloaded, Definite);
    assert!(error.retryable && producer.buffered_bytes() <= 10_000);
    // A record larger than the buffer waits for it to empty, and a small one cannot overtake it.
    let mut waiting = Box::pin(write(&producer, vec![0; 25_000]));
    assert!(futures::FutureExt::now_or_never(&mut waiting).is_none());
    assert_eq!(submit(1).await.unwrap_err().code, ErrorCode::Overloaded);
    cluster.on_append(|_| Fate::Written);
    for handle in taken {
        handle.await.unwrap();
    }
    waiting.await.unwrap();
    assert_eq!(producer.buffered_bytes(), 0);
    assert_eq!(cluster.ranges[0].values().len(), 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn send_waits_for_room_no_longer_than_the_deadline() {
    let cluster = Cluster::start(1, 1).await;
    cluster.on_append(|_| Fate::Overloaded);
    let producer = start_producer(cluster.producer().max_buffer_bytes(1).deadline(DEADLINE)).await;
    // Each record fills the buffer until it expires, so the third cannot get in.
    let send = || producer.send(Record::new("x"));
    let _first = send().await.unwrap();
    tokio::time::sleep(DEADLINE / 2).await;
    let (_second, third) = futures::future::join(send(), send()).await;
    assert_failed(&third.unwrap_err(), ErrorCode::Overloaded, Definite);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_producer_waits_for_a_router_to_learn_the_topic() {
    let cluster = Cluster::start(1, 1).await;
    cluster.plan.unaware.store(2, Ordering::Relaxed);
    let producer = start_producer(cluster.client().producer(TOPIC)).await;
    assert_eq!(write(&producer, "early").await.unwrap().offset.0, 0);
    assert_eq!(cluster.plan.unaware.load(Ordering::Relaxed), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn producing_works_while_metad_is_down() {
    for ranges in [1, 5, 8] {
        let cluster = Cluster::start(ranges, 1).await;
        cluster.kill_metad();
        let client = cluster.client_with_timeout(1_000);
        let started = Instant::now();
        // On a busy machine the queries together may exceed the request timeout.
        let producer = loop {
            match client.producer(TOPIC).build().await {
                Ok(producer) => break producer,
                Err(error) => assert!(
                    error.is_retryable() && started.elapsed() < PATIENCE,
                    "{error}"
                ),
            }
        };
        assert_eq!(producer.ranges() as usize, ranges);
        write(&producer, "x").await.unwrap();
    }
}

/// The panic ends the range's task, so no call may wait for that task.
#[tokio::test(flavor = "multi_thread")]
async fn a_callback_that_panics_leaves_nobody_waiting() {
    let cluster = Cluster::start(1, 1).await;
    cluster.on_append(|count| match count {
        0 => Fate::WrittenSilently,
        _ => Fate::Written,
    });
    let builder = cluster.producer().on_complete(|_| panic!("on purpose"));
    let producer = builder.build().await.unwrap();
    let in_flight = producer.submit(Record::new("a"));
    cluster.wait_for_appends(1).await;
    producer
        .submit_with_token(Record::new("b"), Instant::now(), 0)
        .unwrap();
    let error = in_time(in_flight).await.unwrap_err();
    assert_failed(&error, ErrorCode::Unavailable, Indeterminate);
    let error = in_time(producer.submit(Record::new("c")))
        .await
        .unwrap_err();
    assert_failed(&error, ErrorCode::Unavailable, Definite);
    in_time(producer.flush()).await.unwrap_err();
    in_time(producer.close()).await.unwrap();
    assert_eq!(producer.buffered_bytes(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_producer_whose_runtime_has_shut_down_refuses_records() {
    let cluster = Cluster::start(2, 1).await;
    let config = cluster.config();
    let building = tokio::task::spawn_blocking(move || {
        own_runtime().block_on(async {
            let client = Client::new(config).unwrap();
            start_producer(client.producer(TOPIC).linger(Duration::from_secs(20))).await
        })
    });
    // The runtime shuts down when the closure returns.
    let producer = building.await.unwrap();
    let error = in_time(producer.submit(Record::new("a")))
        .await
        .unwrap_err();
    assert_failed(&error, ErrorCode::Unavailable, Definite);
    assert!(error.detail.contains("runtime shut down"), "{error}");
    in_time(producer.flush()).await.unwrap_err();
    in_time(producer.close()).await.unwrap();
    assert_eq!(producer.buffered_bytes(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn flush_tells_each_clone_of_a_failure_once() {
    let cluster = Cluster::start(1, 1).await;
    cluster.on_append(|count| if count == 0 { Fate::Bad } else { Fate::Written });
    let client = cluster.client();
    let producer = start_producer(client.producer(TOPIC).linger(Duration::from_secs(20))).await;
    let clone = producer.clone();
    producer.submit(Record::new("a"));
    producer.submit(Record::new("b"));
    let error = producer.flush().await.unwrap_err();
    assert_eq!((error.failed, error.uncertain), (2, 0));
    assert_failed(&error.last, ErrorCode::BadBatch, Definite);
    producer.submit(Record::new("c"));
    producer.flush().await.unwrap();
    assert_eq!(clone.close().await, Err(error));
    let metrics = client.metrics();
    assert_eq!((metrics.records_failed, metrics.records_acked), (2, 1));
}
