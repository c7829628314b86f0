//! Puts the state of the bucket into words, for the `seam` command and for the console.

use crate::copies_view;
use seamlog::unstable::{BucketHealth, BucketUse, SegmentInfo, TopicBucket};
use seamlog_wire::units::{bytes_rough, count, span};
use std::collections::BTreeSet;
use std::time::Duration;

/// Returns the URLs that the nodes name, which should be only one.
pub fn urls(bucket: &BucketHealth) -> String {
    let urls = BTreeSet::from_iter(bucket.nodes.iter().filter_map(|node| node.url.clone()));
    match urls.is_empty() {
        true => "no running node names one".to_owned(),
        false => copies_view::abridged(Vec::from_iter(urls)),
    }
}

/// Says what a restore would lose if all disks were lost now.
pub fn loss(bucket: &BucketHealth) -> String {
    if bucket.backups.is_empty() {
        return "no restore is possible yet: this cluster has no backup in the bucket".to_owned();
    }
    let mut text = match bucket.loss_ms() {
        Some(ms) => format!(
            "a restore now would lose at most the last {}",
            span(Duration::from_millis(ms))
        ),
        None => "a restore now could lose records of any age".to_owned(),
    };
    if bucket.total.bad.segments > 0 {
        text += &format!(" ({})", count(bucket.total.bad.segments, "bad object"));
    } else if let Some(topic) = &bucket.slowest_topic {
        text += &format!(" (slowest: {topic})");
    }
    if bucket.topics_off > 0 {
        let topics = count(bucket.topics_off, "topic");
        text += &format!("; {topics} without a bucket would return empty");
    }
    text
}

/// Returns a number of segments with their size, such as `3 segments, 12 MiB`.
pub fn amount(amount: BucketUse) -> String {
    let segments = count(amount.segments, "segment");
    format!("{segments}, {}", bytes_rough(amount.bytes))
}

/// Says in one line how much of a topic is in the bucket.
pub fn totals(topic: &TopicBucket) -> String {
    let mut text = format!(
        "in the bucket: {}; only there: {}",
        amount(topic.uploaded),
        amount(topic.offloaded)
    );
    for (label, part) in [("to upload", topic.pending), ("BAD OBJECTS", topic.bad)] {
        if part.segments > 0 {
            text += &format!("; {label}: {}", amount(part));
        }
    }
    text
}

/// Says where a segment is: on which nodes, and whether in the bucket.
pub fn place(segment: &SegmentInfo) -> String {
    let holders = Vec::from_iter(segment.copies.holders.iter().map(copies_view::holder)).join(" ");
    match (segment.object.map(|it| it.is_bad), holders.is_empty()) {
        (None, _) => holders,
        (Some(false), false) => holders + " + bucket",
        (Some(false), true) => "bucket only".to_owned(),
        (Some(true), false) => holders + " + BAD OBJECT",
        (Some(true), true) => "BAD OBJECT".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seamlog::unstable::{BucketObject, CopyCondition, HolderInfo, KeptBackup};
    use seamlog_wire::bucket::{DatedName, Folder};

    #[test]
    fn the_loss_never_sounds_smaller_than_it_is() {
        let mut bucket = BucketHealth {
            now_ms: 100_000,
            ..BucketHealth::default()
        };
        assert!(loss(&bucket).starts_with("no restore is possible"));
        let path = format!("backups/cluster-{0:016x}/1-{0:016x}/{0:020}-1-{0:016x}", 1);
        bucket.backups.push(KeptBackup {
            name: DatedName::parse(&path, Folder::Backups).expect("a name"),
            uptime_ms: 0,
            complete_until_ms: 0,
        });
        assert!(loss(&bucket).ends_with("records of any age"));
        (bucket.complete_until_ms, bucket.topics_off) = (Some(88_000), 2);
        bucket.slowest_topic = Some("orders".into());
        let expected = "a restore now would lose at most the last 12 s (slowest: orders); \
                        2 topics without a bucket would return empty";
        assert_eq!(loss(&bucket), expected);
        (bucket.complete_until_ms, bucket.total.bad.segments) = (None, 1);
        assert!(loss(&bucket).contains("records of any age (1 bad object)"));
    }

    #[test]
    fn a_segment_is_on_nodes_in_the_bucket_or_both() {
        let holder = HolderInfo {
            node: 2,
            condition: CopyCondition::Confirmed,
        };
        for (is_bad, holder, expected) in [
            (None, Some(holder), "segd-2"),
            (Some(false), Some(holder), "segd-2 + bucket"),
            (Some(false), None, "bucket only"),
            (Some(true), Some(holder), "segd-2 + BAD OBJECT"),
            (Some(true), None, "BAD OBJECT"),
        ] {
            let mut segment = SegmentInfo::default();
            segment.copies.holders.extend(holder);
            segment.object = is_bad.map(|is_bad| BucketObject {
                version: 0,
                tag: 0,
                bytes: 0,
                footer_at: 0,
                largest_ms: 0,
                is_bad,
            });
            assert_eq!(place(&segment), expected);
        }
    }
}
