//! A topic's name passes to a new topic.

use crate::rig::{Cluster, TOPIC, assert_contains, eventually, soon};
use seamlog::unstable::TopicConfig;
use seamlog::{ConsumeError, ErrorCode, ReadFrom, Record};
use std::assert_matches;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_outlive_their_topic() {
    let cluster = Cluster::up("--metad 1 --segd 3 --router 1");
    let mut config = TopicConfig::default();
    let old = cluster.create(TOPIC, config.clone()).await;
    let producer = old.producer().await;
    producer.submit(Record::new("old")).await.expect("written");
    let mut waiting = old.follow(ReadFrom::Earliest).await;
    let mut away = old.follow(ReadFrom::Earliest).await;
    let not_begun = old.follow(ReadFrom::Last(1)).await;
    for consumer in [&mut waiting, &mut away] {
        assert_matches!(soon("a record", consumer.next()).await, Some(Ok(_)));
    }
    away.pause(0).expect("paused");

    old.client
        .operator()
        .delete_topic(TOPIC)
        .await
        .expect("deleted");
    config.ranges = 4;
    let new = cluster.create(TOPIC, config).await;
    new.write((0..20).map(|key| Record::new("new").key(key.to_string())))
        .await;

    away.resume(0).expect("resumed");
    for mut consumer in [waiting, away, not_begun] {
        let end = soon("an error", consumer.next()).await;
        assert!(
            matches!(end, Some(Err(ConsumeError::TopicDeleted { .. }))),
            "{end:?}"
        );
        assert!(consumer.next().await.is_none());
    }
    let assert_refused = async || {
        let error = producer
            .submit(Record::new("old"))
            .await
            .expect_err("refused");
        assert_eq!(error.code, ErrorCode::TopicDeleted, "{error}");
        assert_contains(&error.detail, &["created again"]);
    };
    assert_refused().await;
    // The producer now needs a new stream.
    cluster.restart("router-1").await;
    eventually("the router", async || {
        new.client.offsets(TOPIC, 3).await.is_ok()
    })
    .await;
    assert_refused().await;
}
