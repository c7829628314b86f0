//! With a bucket, a group's log rolls by age. Routers keep its segments few, and its commits safe.

use crate::rig::{Cluster, SMALL, TOPIC, Topic, eventually, find};
use seamlog::unstable::{ClusterHealth, TopicConfig};

/// No router lets a group's log keep this many segments.
const TOO_MANY: usize = 128;
const NEXT: &str = "consume events --group slow --from earliest --count 1";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_log_loses_its_old_segments_and_no_commit_even_in_a_restore() {
    let bucket = tempfile::tempdir().expect("a directory");
    let flags = format!("{SMALL} --bucket {}", bucket.path().display());
    let cluster = Cluster::up(&flags);
    let config = TopicConfig {
        bucket: "on".parse().expect("a mode"),
        ..TopicConfig::default()
    };
    let topic = cluster.create(TOPIC, config).await;
    cluster.feed("produce events", "a\nb\nc\n");
    topic.roll().await;
    assert_eq!(cluster.seam(NEXT), "a\n");
    let log = Topic {
        client: cluster.client(),
        name: "seam.group.slow",
    };
    let roll = async || {
        let head = log.head().await;
        log.roll().await;
        log.await_roll_of(&head).await;
    };
    for _ in 0..TOO_MANY {
        roll().await;
    }
    // The rolls stand for those by age. One of them seals the router's snapshot.
    let is_short = async || {
        let head = log.head().await;
        let ends = log.client.offsets(log.name, 0).await;
        if Some(ends.expect("a router").latest) > head.start {
            roll().await;
        }
        log.chain().await.len() < TOO_MANY / 2
    };
    eventually("a short log", is_short).await;
    assert!(log.chain().await[0].start.is_some_and(|it| it.0 > 0));

    let newest = |it: &ClusterHealth| Some(it.bucket.as_ref()?.backups.last()?.name.unix_ms);
    let since_ms = seamlog_transport::clock::unix_ms();
    find("a backup of the short log", async || {
        roll().await;
        let health = log.client.operator().health().await.ok()?;
        newest(&health).filter(|ms| *ms > since_ms + seam_lab::BACKUP_MS)
    })
    .await;
    // No roll follows, so the bucket never gets this commit.
    assert_eq!(cluster.seam(NEXT), "b\n");
    drop(cluster);
    let restored = Cluster::up(&format!("{flags} --restore"));
    assert_eq!(restored.seam(NEXT), "b\n");
}
