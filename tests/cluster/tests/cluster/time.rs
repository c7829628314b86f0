//! Retention by age empties quiet topics, and searches by time go by arrival or by timestamp.

use crate::rig::kafka::{Connection, Fields};
use crate::rig::{Cluster, SMALL, TOPIC, send, until};
use bytes::Buf;
use seamlog::unstable::TopicConfig;
use seamlog::{Offset, ReadFrom, Record};
use seamlog_transport::clock::unix_ms;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quiet_topics_expire_and_seeks_go_by_arrival() {
    let cluster = Cluster::up(SMALL);
    let config = TopicConfig {
        retention_ms: 1_000,
        ..TopicConfig::default()
    };
    let quiet = cluster.create("quiet", config).await;
    let producer = quiet.producer().await;
    send(&producer, Record::new("secret")).await;
    let altered = cluster.create("altered", TopicConfig::default()).await;
    altered.write([Record::new("secret")]).await;
    cluster.seam("topic alter altered --retention-age 1s --yes");

    let clocks = cluster
        .create("clocks", TopicConfig::default())
        .await
        .producer()
        .await;
    let write = async |value: &'static str| {
        for hours in [0, -20, 20].repeat(5) {
            let timestamp_ms = unix_ms() as i64 + hours * 3_600_000;
            send(&clocks, Record::new(value).timestamp_ms(timestamp_ms)).await;
        }
    };
    write("old").await;
    tokio::time::sleep(Duration::from_secs(5)).await;
    let between = unix_ms() - 1_000;
    write("new").await;
    assert_eq!(
        cluster.seam(&format!("consume clocks --from {between}ms")),
        "new\n".repeat(15)
    );
    cluster.seam("consume clocks --group late");
    cluster.seam(&format!("group reset late --topic clocks --to {between}ms"));
    assert_eq!(
        cluster.seam("consume clocks --group late"),
        "new\n".repeat(15)
    );
    assert_eq!(
        cluster.seam("consume clocks --from 10m").lines().count(),
        30
    );

    for topic in [&quiet, &altered] {
        topic
            .await_range("the record to expire", |range| range.start.0 == 1)
            .await;
        assert_eq!(cluster.seam(&format!("consume {}", topic.name)), "");
    }
    // The emptied range survives a recovery, and still takes its producer's records.
    cluster.kill_primary(&quiet).await;
    assert_eq!(send(&producer, Record::new("later")).await, 1);
}

/// Returns the offset that `ListOffsets` finds for `timestamp`. Repeats it after an error.
pub fn list_offset(cluster: &Cluster, timestamp: i64) -> i64 {
    const LIST_OFFSETS_V1: [i16; 2] = [2, 1];
    let router = cluster.lab.topology().expect("a cluster").kafka_addrs()[0];
    let mut offset = 0;
    until("a search", || {
        let request = Fields::default().int(-1).range().long(timestamp);
        let mut answer = Connection::to(router)
            .send(LIST_OFFSETS_V1, request)
            .answer_for_range();
        let code = answer.get_i16();
        let _timestamp = answer.get_i64();
        offset = answer.get_i64();
        code == 0
    });
    offset
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_search_is_exact_among_shuffled_timestamps_whatever_is_away() {
    const FUTURE_MS: i64 = 1 << 42;
    let cluster = Cluster::up(SMALL);
    let topic = cluster.create(TOPIC, TopicConfig::default()).await;
    let mut times = Vec::from_iter((0..600).map(|at| FUTURE_MS + at + at * 7_919 % 200));
    times[305] = FUTURE_MS + 900;
    let producer = topic.producer().await;
    for (count, batch) in (1..).zip(times.chunks(20)) {
        let record = |time_ms: &i64| Record::new("x".repeat(1_000)).timestamp_ms(*time_ms);
        batch
            .iter()
            .for_each(|it| drop(producer.submit(record(it))));
        producer.flush().await.expect("all acknowledged");
        if count % 8 == 0 {
            topic.roll().await;
        }
    }
    let first = |floor: i64, target_ms| (floor..600).find(|at| times[*at as usize] >= target_ms);
    let check = |floor: i64| {
        for target_ms in (FUTURE_MS..FUTURE_MS + 950).step_by(37) {
            assert_eq!(
                list_offset(&cluster, target_ms),
                first(floor, target_ms).unwrap_or(-1)
            );
        }
        let largest_ms = times[floor as usize..].iter().max().expect("a record");
        assert_eq!(Some(list_offset(&cluster, -3)), first(floor, *largest_ms));
    };
    check(0);
    let lookups = || cluster.metric("router", "time_lookups", "");
    let before = lookups();
    let mut consumer = topic.read_to_end(ReadFrom::RecordTime(times[305])).await;
    let record = consumer.next().await.expect("a record").expect("read");
    assert_eq!((record.offset, lookups() - before), (Offset(305), 1.0));
    assert_eq!(
        cluster.seam("consume events --from record-time:9999999999999ms"),
        ""
    );

    cluster.seam("topic delete-records events --range 0 --before 306 -y");
    until("the floor", || list_offset(&cluster, -2) == 306);
    check(306);
    cluster.stop_and_start().await;
    check(306);
    cluster.kill_primary(&topic).await;
    check(306);
    cluster.pause("metad");
    check(306);
    cluster.resume("metad");
}
