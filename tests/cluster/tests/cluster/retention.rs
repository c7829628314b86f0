//! Retention moves the log start and deletes files on every node, also on one that was down.
//! Readers that it overtakes learn what they missed and continue. New settings apply at once.

use crate::rig::{Cluster, TOPIC, Topic, assert_contains, eventually, send, soon};
use seamlog::unstable::{AlterTopic, RangeInfo, SegmentStatus, TopicConfig};
use seamlog::{ConsumeError, Consumer, Offset, ReadFrom, Record};
use std::{collections::BTreeSet, ops::Range};

const SEGMENT_BYTES: u64 = 64 << 10;
const RETENTION_BYTES: u64 = 3 * SEGMENT_BYTES;
/// A number of records that overfills one segment.
const PART: u64 = 100;

/// The 1 KiB value of the record at `offset`.
fn value(offset: u64) -> bytes::Bytes {
    format!("{offset:.<1024}").into()
}

/// Returns the ids of the segments that have a file on `node`.
fn files(cluster: &Cluster, node: u32) -> BTreeSet<u64> {
    let files = cluster
        .lab
        .segment_files(&format!("segd-{node}"))
        .expect("readable");
    files.iter().map(|file| file.segment).collect()
}

/// Waits until nodes 1 to `last_node` have files only for segments that metad still lists.
async fn await_deletions(cluster: &Cluster, topic: &Topic, last_node: u32) {
    let deleted = topic.await_range("trimmed files to be deleted", |range| {
        let listed = range
            .segments
            .iter()
            .filter(|one| one.state != SegmentStatus::Reclaimed);
        let ids = listed.map(|segment| segment.id).collect();
        (1..=last_node).all(|node| files(cluster, node).is_subset(&ids))
    });
    deleted.await;
}

/// Asserts that each of `offsets` is either read or reported as trimmed, exactly once. Returns the
/// trimmed offsets, which must be contiguous.
async fn read(consumer: &mut Consumer, offsets: Range<u64>) -> Option<Range<u64>> {
    let mut next = offsets.start;
    let mut missed = None;
    while next < offsets.end {
        match soon("the next record", consumer.next()).await {
            Some(Ok(record)) => {
                assert_eq!((record.offset.0, record.value), (next, Some(value(next))));
                next += 1;
            }
            Some(Err(ConsumeError::Trimmed { range, from, start })) if start > from => {
                let missed = missed.get_or_insert(next..next);
                assert_eq!((range, from.0, missed.end), (0, next, next));
                (missed.end, next) = (start.0, start.0);
            }
            other => panic!("{other:?}"),
        }
    }
    missed
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_segments_go_from_every_disk_and_readers_go_on() {
    let cluster = Cluster::up("--metad 1 --segd 4 --router 2");
    let config = TopicConfig {
        segment_bytes: SEGMENT_BYTES,
        retention_bytes: RETENTION_BYTES,
        ..TopicConfig::default()
    };
    let topic = cluster.create(TOPIC, config).await;
    let admin = topic.client.operator();
    let producer = topic.producer().await;
    let write = async |offsets: Range<u64>| {
        for offset in offsets {
            send(&producer, Record::new(value(offset))).await;
        }
    };
    let fill_segments = async |end: &mut u64, count| {
        let before = topic.rolls().await.len();
        for filled in 1..=count {
            write(*end..*end + PART).await;
            *end += PART;
            topic.await_rolls(before + filled).await;
        }
    };

    // A slow reader stops in the middle of the first segment.
    let mut end = 20;
    write(0..end).await;
    let slow = topic.client.consumer(TOPIC).from(ReadFrom::Earliest);
    let slow = slow.max_buffer_bytes(64 << 10).build();
    let mut slow = slow.await.expect("a consumer");
    assert_eq!(read(&mut slow, 0..10).await, None);
    fill_segments(&mut end, 3).await;

    // A node goes down, and all its segments are trimmed meanwhile.
    let newest_on_node = files(&cluster, 4).pop_last().expect("a segment");
    cluster.kill("segd-4");
    fill_segments(&mut end, 6).await;
    let all_trimmed = async || {
        fill_segments(&mut end, 1).await;
        let chain = topic.chain().await;
        chain.iter().all(|segment| segment.id > newest_on_node)
    };
    eventually("the node's segments to be trimmed", all_trimmed).await;
    await_deletions(&cluster, &topic, 3).await;
    assert!(!files(&cluster, 4).is_empty(), "the node is still down");

    // After metad's next tick the range has the retention size, and no whole segment more.
    let is_trimmed = |range: &RangeInfo| {
        let oldest = range.chain().next();
        oldest.is_some_and(|oldest| range.sealed_bytes - oldest.bytes < RETENTION_BYTES)
    };
    let range = topic.await_range("the trim", is_trimmed).await;
    let sealed = Vec::from_iter(
        range
            .chain()
            .filter(|segment| segment.state == SegmentStatus::Sealed),
    );
    let bytes: u64 = sealed.iter().map(|segment| segment.bytes).sum();
    assert!(range.sealed_bytes == bytes && bytes >= RETENTION_BYTES);
    assert_eq!(sealed[0].start, Some(range.start));
    for segment in sealed {
        assert!(segment.bytes > 0 && segment.sealed_at_ms > 1_600_000_000_000);
    }

    // The node returns, deletes its trimmed segments, and confirms that.
    cluster.restart("segd-4").await;
    await_deletions(&cluster, &topic, 4).await;
    let confirmed = async || {
        let status = admin.status().await.expect("metad answers");
        status.candidates_open == topic.off_chain().await.len() as u64
    };
    eventually("all replicas to confirm", confirmed).await;

    // Readers below the log start learn what they missed. `Earliest` misses nothing.
    let start = topic.range().await.start.0;
    let missed = read(&mut slow, 10..end).await.expect("overtaken");
    assert_eq!(missed.end, start);
    let mut late = topic.follow(ReadFrom::Offset(Offset(1))).await;
    assert_eq!(read(&mut late, 1..end).await, Some(1..start));
    let mut earliest = topic.follow(ReadFrom::Earliest).await;
    assert_eq!(read(&mut earliest, start..end).await, None);
    assert!(cluster.metric("router", "tails_trimmed", "") >= 2.0);
    for node in ["segd-1", "segd-2", "segd-3"] {
        assert!(cluster.metric(node, "segments_trimmed", "") > 0.0, "{node}");
    }

    // `seam consume` prints the records, and reports the missed offsets on standard error.
    let output = cluster.run("consume events --from 5", "");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stderr}");
    assert_contains(&stderr, &[&format!("deleted offsets 5 to {} ", start - 1)]);
    let printed = String::from_utf8_lossy(&output.stdout).lines().count();
    assert_eq!(printed as u64, end - start);
    let expected = [
        &format!("from offset {start}"),
        "retention bytes     192 KiB",
    ];
    assert_contains(&cluster.seam("topic describe events"), &expected);

    // A new limit applies without a roll. A size limit spares the newest two segments.
    let is_minimal = |range: &RangeInfo| range.chain().count() == 2;
    cluster.seam("topic alter events --retention-bytes 1 --yes");
    topic.await_range("a trim by size", is_minimal).await;
    cluster.seam("topic alter events --retention-bytes 0 --retention-age 7d --yes");
    let kept = topic.range().await.start.0;
    fill_segments(&mut end, 3).await;
    assert_eq!(topic.range().await.start.0, kept, "nothing is a week old");
    let one_ms = AlterTopic {
        retention_ms: Some(1),
        ..AlterTopic::default()
    };
    admin.alter_topic(TOPIC, one_ms).await.expect("altered");
    topic
        .await_range("a trim by age", |range| range.start.0 == end)
        .await;
    assert_eq!(cluster.seam("consume events"), "");
    producer.close().await.expect("all acknowledged");
}
