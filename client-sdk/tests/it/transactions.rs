//! A transaction adds its ranges in few requests, and writes to none before it is added.

use crate::double::{Cluster, TOPIC};
use crate::helpers::*;
use seamlog::{Certainty, ErrorCode, Record};
use std::sync::atomic::Ordering::Relaxed;

const RANGES: u32 = 64;

/// Commits one record to each range, and returns the ranges that each request has added. The
/// coordinator answers none of them before the last `send` has returned.
async fn write_everywhere(cluster: &Cluster) -> Vec<Vec<u32>> {
    let client = cluster.client();
    let mut producer = client.transactional("wide").build().await.unwrap();
    let mut transaction = producer.begin().await.unwrap();
    let delay = cluster.plan.coordinator.delay.write().await;
    for range in 0..RANGES {
        in_time(transaction.send_to(TOPIC, range, Record::new("x")))
            .await
            .unwrap();
    }
    // This record is younger than the others, and its producer lingers as long as theirs.
    write(&start_producer(client.producer(TOPIC)).await, "plain")
        .await
        .unwrap();
    assert_eq!(
        cluster.plan.appends.load(Relaxed),
        1,
        "a record has left too early"
    );
    drop(delay);
    in_time(transaction.commit()).await.unwrap();
    let written = cluster.ranges.iter().map(|log| log.values().len());
    assert_eq!(written.sum::<usize>(), RANGES as usize + 1);
    let added = cluster.plan.coordinator.added.lock().clone();
    assert_eq!(added.concat(), Vec::from_iter(0..RANGES));
    added
}

/// Regression: the first `send` to each range waited for a request of its own.
#[tokio::test(flavor = "multi_thread")]
async fn a_wide_transaction_adds_its_ranges_together() {
    let cluster = Cluster::start(RANGES as usize, 1).await;
    let added = write_everywhere(&cluster).await;
    assert!(added.len() <= 2, "{added:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_router_of_0_3_gets_a_request_for_each_range() {
    let cluster = Cluster::start(RANGES as usize, 1).await;
    cluster.plan.coordinator.is_old.store(true, Relaxed);
    assert_eq!(write_everywhere(&cluster).await.len(), RANGES as usize);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_range_fails_its_records_and_the_commit() {
    let cluster = Cluster::start(1, 1).await;
    let coordinator = &cluster.plan.coordinator;
    let mut producer = cluster.client().transactional("job").build().await.unwrap();
    coordinator.has_fenced.store(true, Relaxed);
    let mut transaction = producer.begin().await.unwrap();
    let delay = coordinator.delay.write().await;
    let handle = transaction
        .send(TOPIC, Record::new("refused"))
        .await
        .unwrap();
    drop(delay);
    let error = in_time(handle).await.unwrap_err();
    assert_failed(&error, ErrorCode::ProducerFenced, Certainty::Definite);
    let error = in_time(transaction.commit()).await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::ProducerFenced), "{error}");

    coordinator.has_fenced.store(false, Relaxed);
    let mut transaction = producer.begin().await.unwrap();
    transaction.send(TOPIC, Record::new("next")).await.unwrap();
    in_time(transaction.commit()).await.unwrap();
    assert_eq!(cluster.ranges[0].values(), ["next"]);
}
