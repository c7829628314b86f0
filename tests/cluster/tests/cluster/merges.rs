//! Small offloaded segments merge. Readers, searches and transactions notice nothing.

use crate::compaction::QUICK_BACKUPS;
use crate::rig::{Cluster, SMALL, TOPIC, assert_contains, eventually};
use crate::time::list_offset;
use crate::transactions::read;
use anyhow::Result;
use seamlog::unstable::{ClusterHealth, RangeInfo, TopicConfig};
use seamlog::{Isolation, Record};

const FUTURE_MS: i64 = 1 << 42;
const QUICK: &str = "--bucket --set metad.bucket.merge_factor=2 --set metad.bucket.backup_ms=200 \
                     --set metad.bucket.keep_ms=2400 --set metad.timing.tick_ms=200";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn merged_segments_give_the_same_records_transactions_and_times() -> Result<()> {
    let cluster = Cluster::up(&format!("{SMALL} {QUICK} {QUICK_BACKUPS}"));
    let has_backup = |it: &ClusterHealth| it.bucket.iter().any(|it| !it.backups.is_empty());
    cluster.await_health("a backup", has_backup).await;
    let config = TopicConfig {
        bucket: "on".parse()?,
        ..TopicConfig::default()
    };
    let topic = cluster.create(TOPIC, config).await;

    // Each transaction has its marker in a later segment than its record.
    let mut producer = topic.client.transactional("writer").build().await?;
    let (mut all, mut committed, mut times) = (Vec::new(), Vec::new(), Vec::new());
    for number in 0..12 {
        let time_ms = FUTURE_MS + number * 5 % 12;
        let record = Record::new(format!("r{number}")).timestamp_ms(time_ms);
        let mut transaction = producer.begin().await?;
        let offset = transaction.send(TOPIC, record).await?.await?.offset;
        let head = topic.head().await;
        topic.roll().await;
        topic.await_roll_of(&head).await;
        times.push((offset.0 as i64, time_ms));
        all.push(format!("{offset}:r{number}"));
        if number % 3 == 0 {
            transaction.abort().await?;
        } else {
            transaction.commit().await?;
            committed.push(format!("{offset}:r{number}"));
        }
    }
    let check = async || {
        assert_eq!(read(&topic, 0, Isolation::Uncommitted).await, all.join(" "));
        for target_ms in FUTURE_MS..FUTURE_MS + 13 {
            let first = times.iter().find(|(_, time_ms)| *time_ms >= target_ms);
            assert_eq!(
                list_offset(&cluster, target_ms),
                first.map_or(-1, |it| it.0)
            );
        }
    };
    check().await;

    cluster.seam("topic alter events --local-age 0");
    let is_offloaded = |range: &RangeInfo| {
        let mut merged = range.chain().filter(|it| it.is_merged);
        merged.any(|it| it.copies.holders.is_empty())
    };
    topic.await_range("a merged object", is_offloaded).await;
    check().await;
    assert!(topic.assert_continuous().await.len() < 13);
    assert_contains(&cluster.seam("topic describe events"), &["sealed, merged"]);
    assert!(cluster.metric("metad", "merges", "") >= 1.0);

    let known = || cluster.metric("metad", "segments_known", "") as usize;
    let in_chains = async || {
        let topics = topic.client.operator().list_topics().await.expect("listed");
        let ranges = topics.iter().flat_map(|it| &it.ranges);
        ranges.map(|it| it.segments.len()).sum::<usize>()
    };
    let are_gone = async || known() == in_chains().await;
    eventually("metad to forget the inputs", are_gone).await;
    cluster.stop_and_start().await;
    check().await;
    assert_eq!(
        read(&topic, 0, Isolation::Committed).await,
        committed.join(" ")
    );
    cluster.seam("bucket verify --read");
    Ok(())
}
