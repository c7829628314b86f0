//! Every call ends by its deadline and reports whether it may have taken effect, wherever a router
//! or metad hangs, delays or dies. The bounds allow for a busy machine.

use crate::double::{Cluster, Failure, FaultPoint, TOPIC};
use crate::helpers::*;
use seamlog::Certainty::{Definite, Indeterminate};
use seamlog::ErrorCode::DeadlineExceeded;
use seamlog::unstable::TopicConfig;
use seamlog::{Client, ConsumeError, Producer, SendError};
use std::time::{Duration, Instant};

const REQUEST_TIMEOUT_MS: u64 = 700;
/// This is enough to reach a router on a busy machine.
const RECORD_DEADLINE: Duration = Duration::from_secs(3);
/// A delay that is longer than any test waits.
const LATE: Duration = Duration::from_secs(60);
const FAILURES: [Failure; 3] = [Failure::Hang, Failure::Delay(LATE), Failure::Die];

fn client(cluster: &Cluster) -> Client {
    cluster.client_with_timeout(REQUEST_TIMEOUT_MS)
}

async fn producer(client: &Client) -> Producer {
    let builder = client.producer(TOPIC).linger(Duration::ZERO);
    start_producer(builder.deadline(RECORD_DEADLINE)).await
}

/// Sends a record that fails at its deadline.
async fn fail(producer: Producer) -> SendError {
    let started = Instant::now();
    let error = in_time(write(&producer, "x")).await.unwrap_err();
    assert!(started.elapsed() >= RECORD_DEADLINE, "too early: {error}");
    in_time(producer.flush()).await.unwrap_err();
    in_time(producer.close()).await.unwrap();
    error
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unsent_append_fails_in_time_as_definite() {
    for how in FAILURES {
        let cluster = Cluster::start(1, 2).await;
        cluster.inject(&[(FaultPoint::ProduceOpen, how)]);
        let error = fail(producer(&cluster.client()).await).await;
        assert_failed(&error, DeadlineExceeded, Definite);
        assert!(error.is_definite() && error.retryable);
        assert_eq!(cluster.ranges[0].values().len(), 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unanswered_append_fails_in_time_as_indeterminate() {
    for how in FAILURES {
        let cluster = Cluster::start(1, 2).await;
        let producer = producer(&cluster.client()).await;
        // This opens the stream, so that the next record is sent at once.
        write(&producer, "first").await.unwrap();
        cluster.inject(&[(FaultPoint::Append, how)]);
        let error = fail(producer).await;
        assert_failed(&error, DeadlineExceeded, Indeterminate);
        assert!(!error.is_definite());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delay_below_the_deadline_does_no_harm() {
    use FaultPoint::*;
    let cluster = Cluster::start(1, 1).await;
    let short = Failure::Delay(Duration::from_millis(100));
    cluster.inject(&[ProduceOpen, Append, TailOpen, Tail, Offsets, Metad].map(|at| (at, short)));
    let client = cluster.client();
    let producer = start_producer(client.producer(TOPIC).linger(Duration::ZERO)).await;
    let ack = in_time(write(&producer, "x")).await.unwrap();
    let mut consumer = start_consumer(client.consumer(TOPIC).follow(false)).await;
    let record = in_time(consumer.next()).await.unwrap().unwrap();
    assert_eq!(
        (record.offset, record.value.unwrap()),
        (ack.offset, "x".into())
    );
    assert!(in_time(consumer.next()).await.is_none());
    assert_eq!(client.offsets(TOPIC, 0).await.unwrap().latest.0, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_end_in_time_when_a_router_never_answers_the_dial() {
    let cluster = Cluster::start(1, 1).await;
    // This socket receives packets and never answers.
    let silent = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let mut config = cluster.config();
    config.routers = vec![peer("router-9", silent.local_addr().unwrap())];
    config.connect_timeout_ms = 200;
    let error = fail(producer(&Client::new(config.clone()).unwrap()).await).await;
    assert_failed(&error, DeadlineExceeded, Definite);
    config.request_timeout_ms = REQUEST_TIMEOUT_MS;
    let client = Client::new(config).unwrap();
    let error = in_time(client.offsets(TOPIC, 0)).await.unwrap_err();
    assert!(error.is_retryable(), "{error}");
    let error = in_time(client.consumer(TOPIC).build()).await.unwrap_err();
    assert!(
        error.is_retryable() && error.certainty() == Definite,
        "{error}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_offset_query_ends_in_time() {
    for how in FAILURES {
        let cluster = Cluster::start(1, 2).await;
        cluster.inject(&[(FaultPoint::Offsets, how)]);
        let error = in_time(client(&cluster).offsets(TOPIC, 0))
            .await
            .unwrap_err();
        assert!(error.is_retryable(), "{how:?}: {error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_that_does_not_follow_fails_in_time() {
    for at in [FaultPoint::TailOpen, FaultPoint::Tail] {
        for how in FAILURES {
            let cluster = Cluster::start(1, 2).await;
            let producer = start_producer(cluster.client().producer(TOPIC)).await;
            write(&producer, "x").await.unwrap();
            cluster.inject(&[(at, how)]);
            let builder = client(&cluster).consumer(TOPIC).range(0).follow(false);
            let started = Instant::now();
            let mut consumer = loop {
                match in_time(builder.clone().build()).await {
                    Ok(consumer) => break consumer,
                    // On a busy machine, connecting may take longer than the request timeout.
                    Err(why) => assert!(started.elapsed() < PATIENCE, "{why}"),
                }
            };
            let error = in_time(consumer.next()).await.unwrap().unwrap_err();
            assert!(
                matches!(error, ConsumeError::Unavailable { .. }),
                "{at:?} {how:?}: {error}"
            );
            assert!(in_time(consumer.next()).await.is_none());
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn building_ends_in_time_though_metad_and_routers_are_silent() {
    for how in FAILURES {
        let cluster = Cluster::start(8, 2).await;
        let failures = [(FaultPoint::Metad, how), (FaultPoint::Offsets, how)];
        cluster.inject(&failures);
        let client = client(&cluster);
        let started = Instant::now();
        let error = in_time(client.producer(TOPIC).build()).await.unwrap_err();
        assert!(error.is_retryable(), "{failures:?}: {error}");
        let error = in_time(client.consumer(TOPIC).build()).await.unwrap_err();
        assert!(error.is_retryable(), "{failures:?}: {error}");
        assert!(started.elapsed() < PATIENCE, "{failures:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn admin_calls_end_in_time_and_a_change_is_indeterminate() {
    for how in FAILURES {
        let cluster = Cluster::start(1, 1).await;
        cluster.inject(&[(FaultPoint::Metad, how)]);
        let admin = client(&cluster).operator();
        let create = admin.create_topic("other", TopicConfig::default());
        let error = in_time(create).await.unwrap_err();
        assert_eq!(error.certainty(), Indeterminate, "{error}");
        assert_eq!(error.code(), Some(DeadlineExceeded), "{error}");
        assert!(error.is_retryable(), "{error}");
        in_time(admin.describe_topic(TOPIC)).await.unwrap_err();
        in_time(admin.list_topics()).await.unwrap_err();
        in_time(admin.status()).await.unwrap_err();
    }
}
