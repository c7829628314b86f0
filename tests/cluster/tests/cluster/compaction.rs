//! A compacted topic keeps the last value of each key at its old offset, for `seam`, the SDK and a
//! Kafka client, and the older values leave the nodes' segment files.

use crate::rig::{
    Cluster, SMALL, TOPIC, Topic, assert_contains, eventually, short_or_full, soon, text,
};
use rskafka::client::ClientBuilder;
use rskafka::client::partition::UnknownTopicHandling;
use seamlog::unstable::{Cleanup, TopicConfig};
use seamlog::{Offset, ReadFrom, Record};
use std::collections::{BTreeMap, BTreeSet};

pub const QUICK_BACKUPS: &str =
    "--set segd.limits.meta_backup_ms=100 --set metad.repair.spare_ms=0";

/// The offset, the key and the value of each record.
type Records = Vec<(u64, String, Option<String>)>;

fn compacted() -> TopicConfig {
    TopicConfig {
        cleanup: Cleanup::Compact,
        segment_bytes: 64 << 10,
        ..TopicConfig::default()
    }
}

fn string(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).expect("text")
}

/// Writes `count` updates of `keys` keys to a new topic, and returns the last of each key. Some
/// keys get their last update early, so that the survivors lie all over the log.
async fn write_updates(topic: &Topic, count: u64, keys: u64) -> Records {
    let producer = topic.producer().await;
    let mut last = BTreeMap::new();
    for n in 0..count {
        let retired = n * keys / count / 2;
        let key = format!("key-{}", retired + n % (keys - retired));
        let record = Record::new(format!("value-{n}")).key(key.clone());
        drop(producer.send(record).await.expect("accepted"));
        last.insert(key.clone(), (n, key, Some(format!("value-{n}"))));
    }
    producer.close().await.expect("all acknowledged");
    BTreeSet::from_iter(last.into_values())
        .into_iter()
        .collect()
}

async fn read(topic: &Topic, from: ReadFrom) -> Records {
    let mut consumer = topic.read_to_end(from).await;
    let mut records = Vec::new();
    while let Some(record) = soon("a record", consumer.next()).await {
        let record = record.expect("no error");
        let key = string(&record.key.expect("a key"));
        records.push((record.offset.0, key, record.value.as_deref().map(string)));
    }
    records
}

/// Fetches from `from` until the client has reached the watermark.
async fn fetch(cluster: &Cluster, mut from: i64) -> anyhow::Result<Records> {
    let addr = text(&cluster.json("dev status")["kafka"]).to_owned();
    let client = ClientBuilder::new(vec![addr]).build().await?;
    let partition = client.partition_client(TOPIC, 0, UnknownTopicHandling::Error);
    let partition = partition.await?;
    let mut records = Vec::new();
    loop {
        let (fetched, end) = partition.fetch_records(from, 1..2_000, 500).await?;
        for next in fetched {
            let key = next.record.key.expect("a key");
            let value = next.record.value;
            records.push((
                next.offset as u64,
                string(&key),
                value.as_deref().map(string),
            ));
            from = next.offset + 1;
        }
        if from == end {
            return Ok(records);
        }
    }
}

/// Waits until each node has only the files of the segments that metad lists.
async fn await_no_other_files(cluster: &Cluster, topic: &Topic) {
    let folders = || (1..=3).map(|node| cluster.lab.segment_files(&format!("segd-{node}")));
    let only_listed = topic.await_range("the replaced files to go", |range| {
        let listed = BTreeSet::from_iter(range.segments.iter().map(|segment| segment.id));
        let mut files = folders().flat_map(|files| files.expect("readable"));
        files.all(|file| listed.contains(&file.segment))
    });
    only_listed.await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_readers_get_the_last_values_at_their_old_offsets() -> anyhow::Result<()> {
    let cluster = Cluster::up(&format!("{SMALL} {QUICK_BACKUPS}"));
    let topic = cluster.create(TOPIC, compacted()).await;
    let count = short_or_full(30_000, 1_000_000);
    let mut expected = write_updates(&topic, count, 1_000).await;
    let done = format!("compacted below offset {count}");
    assert_contains(&cluster.seam("topic compact events"), &[&done]);
    assert_contains(&cluster.seam("topic describe events"), &[&done]);

    assert_eq!(read(&topic, ReadFrom::Earliest).await, expected);
    assert_eq!(soon("a fetch", fetch(&cluster, 0)).await?, expected);
    let values = expected
        .iter()
        .flat_map(|it| &it.2)
        .map(|it| format!("{it}\n"));
    assert_eq!(cluster.seam("consume events"), String::from_iter(values));
    assert_eq!(read(&topic, ReadFrom::RecordTime(1)).await, expected);
    assert_eq!(read(&topic, ReadFrom::ArrivalTime(1)).await, expected);

    let before_hole = (100..).find(|at| expected[*at].0 + 2 < expected[at + 1].0);
    let (before, after) = expected.split_at(before_hole.expect("a hole") + 1);
    let inside = before[before.len() - 1].0 + 2;
    assert_eq!(read(&topic, ReadFrom::Offset(Offset(inside))).await, after);
    assert_eq!(
        soon("a fetch", fetch(&cluster, inside as i64)).await?,
        after
    );

    // A tombstone removes its key at once, and goes itself when its retention is over.
    let (_, deleted, _) = expected.remove(0);
    cluster.feed("produce events --tombstones", &format!("{deleted}\n"));
    cluster.feed("produce events --key last", "value\n");
    cluster.seam("topic compact events");
    expected.push((count, deleted, None));
    expected.push((count + 1, "last".to_owned(), Some("value".to_owned())));
    assert_eq!(read(&topic, ReadFrom::Earliest).await, expected);
    cluster.seam("topic alter events --tombstone-retention 0");
    expected.retain(|it| it.2.is_some());
    let is_gone = async || read(&topic, ReadFrom::Earliest).await == expected;
    eventually("the tombstone to go", is_gone).await;

    await_no_other_files(&cluster, &topic).await;
    topic.assert_continuous().await;
    cluster.audit().await;
    cluster.stop_and_start().await;
    assert_eq!(read(&topic, ReadFrom::Earliest).await, expected);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_compactor_costs_only_its_compaction_and_an_idle_topic_is_compacted_by_itself() {
    let slow = "--set segd.limits.repair_bytes_per_s=64KiB";
    let cluster = Cluster::up(&format!("{SMALL} {QUICK_BACKUPS} {slow}"));
    let topic = cluster.create(TOPIC, TopicConfig::default()).await;
    let expected = write_updates(&topic, 5_000, 100).await;
    cluster.refuses("topic compact events", &["--cleanup compact"]);
    let switch_on = "topic alter events --cleanup compact --max-compaction-lag 1s";
    cluster.refuses(switch_on, &["the older records of each key"]);
    cluster.seam(&format!("{switch_on} --yes"));

    let state =
        |range: &seamlog::unstable::RangeInfo| range.compaction.clone().expect("it is compacted");
    topic
        .await_range("a compaction", |it| state(it).running.is_some())
        .await;
    cluster.kill("segd-2");
    topic
        .await_range("a failure", |it| state(it).failure.is_some())
        .await;
    assert_contains(
        &cluster.seam("topic describe events"),
        &["FAILED", "segd-2"],
    );
    assert_eq!(read(&topic, ReadFrom::Earliest).await.len(), 5_000);

    cluster.restart("segd-2").await;
    topic
        .await_range("a swap", |it| state(it).clean == Offset(5_000))
        .await;
    assert_eq!(read(&topic, ReadFrom::Earliest).await, expected);
    await_no_other_files(&cluster, &topic).await;
    cluster.audit().await;
}
