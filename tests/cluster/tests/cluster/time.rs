//! Retention by age empties quiet topics, and seeks by time ignore the producers' clocks.

use crate::rig::{Cluster, SMALL, send};
use seam_transport::clock::unix_ms;
use seamlog::{Record, TopicConfig};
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
