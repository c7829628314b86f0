//! Native clients meet added ranges and deleted records.

use crate::rig::{Cluster, TOPIC, assert_contains, eventually, soon};
use seamlog::unstable::TopicConfig;
use seamlog::{ConsumeError, Offset, ReadFrom, Record};
use std::assert_matches;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn running_clients_and_idle_groups_find_added_ranges() {
    let cluster = Cluster::up("--metad 1 --segd 3 --router 1");
    let topic = cluster.create(TOPIC, TopicConfig::default()).await;
    let producer = topic.producer().await;
    producer.submit(Record::new("old")).await.expect("written");
    let consume_idle = format!("consume {TOPIC} --group idle --count 1");
    assert_contains(&cluster.seam(&consume_idle), &["old"]);
    let latest = topic.client.consumer(TOPIC).from(ReadFrom::Latest);
    let mut alone = latest.clone().build().await.expect("a consumer");
    let mut member = latest.group("busy").build().await.expect("a member");

    cluster.seam(&format!("topic add-ranges {TOPIC} --total 3 --yes"));
    let shrink = format!("topic add-ranges {TOPIC} --total 2 --yes");
    cluster.refuses(&shrink, &["cannot lose any"]);
    cluster.feed(&format!("produce {TOPIC} --range 2"), "new\n");
    assert_contains(&cluster.seam(&consume_idle), &["new"]);
    let record = soon("a record", alone.next()).await.expect("no end");
    assert_eq!(record.expect("no error").range, 2);
    let record = soon("a record", member.next()).await.expect("no end");
    assert_eq!(record.expect("no error").range, 2);
    assert_eq!(alone.ranges(), 3);
    assert_eq!(member.ranges(TOPIC).expect("its topic"), 3);
    eventually("the producer to grow", async || producer.ranges() == 3).await;
    let handle = producer.send_to(1, Record::new("late")).await;
    assert_eq!(handle.expect("queued").await.expect("written").range, 1);
    member.close().await.expect("left");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_floor_inside_a_batch_of_the_head_survives_a_restart() {
    let cluster = Cluster::up("--metad 1 --segd 3 --router 1");
    let topic = cluster.create(TOPIC, TopicConfig::default()).await;
    let producer = topic.client.producer(TOPIC).linger(Duration::from_secs(20));
    let producer = producer.build().await.expect("a producer");
    for _ in 0..10 {
        drop(producer.submit(Record::new("one batch")));
    }
    producer.close().await.expect("written");
    let delete =
        |before: u64| format!("topic delete-records {TOPIC} --range 0 --before {before} -y");
    cluster.refuses(&delete(11), &["give 10 or less"]);
    let said = cluster.seam(&delete(4));
    assert!(said.contains("only whole segments free space"), "{said}");

    let check = async || {
        let shows_floor = async || {
            let ends = topic.client.offsets(TOPIC, 0).await;
            ends.is_ok_and(|ends| (ends.earliest.0, ends.latest.0) == (4, 10))
        };
        eventually("the floor", shows_floor).await;
        let mut below = topic.follow(ReadFrom::Offset(Offset(1))).await;
        let told = soon("an error", below.next()).await;
        assert_matches!(told, Some(Err(ConsumeError::Trimmed { start, .. })) if start.0 == 4);
        for mut consumer in [below, topic.follow(ReadFrom::Earliest).await] {
            let record = soon("a record", consumer.next()).await.expect("no end");
            assert_eq!(record.expect("no error").offset, Offset(4));
        }
    };
    check().await;
    cluster.stop_and_start().await;
    check().await;
}
