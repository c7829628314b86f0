//! Compares a cluster's metadata before and after all its processes were killed. Topics, decided
//! segments and the offsets of consumer groups must be unchanged. The history checks the records.

use anyhow::Context;
use seamlog::Client;
use seamlog::unstable::{RangeInfo, SegmentStatus, TopicInfo};
use std::{collections::BTreeMap, time::Duration};

/// How long a group's consumer waits for a record of a topic under load.
const RECORD_TIMEOUT: Duration = Duration::from_secs(30);

/// Committed offsets, keyed by group name, topic name and range index.
pub type GroupOffsets = BTreeMap<(String, String, u32), u64>;

/// Joins `group`, reads `records` records of `topic`, commits them and leaves the group. Fails if
/// no record comes for [`RECORD_TIMEOUT`].
pub async fn commit_in_group(
    client: &Client,
    group: &str,
    topic: &str,
    records: usize,
) -> anyhow::Result<()> {
    let mut member = client.consumer(topic).group(group).build().await?;
    for _ in 0..records {
        let record = tokio::time::timeout(RECORD_TIMEOUT, member.next()).await?;
        record.context("the group's consumer ended")??;
    }
    Ok(member.close().await?)
}

/// Fetches the committed offsets of all consumer groups. Ranges without a commit are left out.
pub async fn group_offsets(client: &Client) -> anyhow::Result<GroupOffsets> {
    let mut offsets = GroupOffsets::new();
    for group in client.groups().list().await? {
        for topic in client.groups().describe(&group).await?.topics {
            for range in topic.ranges {
                let key = (group.clone(), topic.topic.clone(), range.range);
                offsets.extend(range.committed.map(|offset| (key, offset.0)));
            }
        }
    }
    Ok(offsets)
}

/// Returns one message for each offset of `before` that is missing or different in `after`.
pub fn changed_offsets(before: &GroupOffsets, after: &GroupOffsets) -> Vec<String> {
    let changes = before.iter().filter_map(|(key, offset)| {
        let (group, topic, range) = key;
        let now = after.get(key).map_or("nothing".into(), u64::to_string);
        (after.get(key) != Some(offset)).then(|| {
            format!("group {group} had offset {offset} for {topic}, range {range}, but has {now}")
        })
    });
    changes.collect()
}

/// Returns one message for each difference between the topics. A chain that only grew is the same.
pub fn changed_topics(before: &[TopicInfo], after: &[TopicInfo]) -> Vec<String> {
    let mut found = Vec::new();
    for topic @ TopicInfo { name, config, .. } in before {
        match after.iter().find(|now| now.name == *name) {
            None => found.push(format!("topic {name} is gone")),
            Some(now) if now.id != topic.id || now.config != *config => {
                found.push(format!("topic {name} had {config:?}, now {:?}", now.config));
            }
            Some(now) => found.extend(topic.ranges.iter().flat_map(|r| changed_segments(r, now))),
        }
    }
    let appeared = after
        .iter()
        .filter(|now| before.iter().all(|topic| topic.name != now.name));
    found.extend(appeared.map(|topic| format!("topic {} appeared", topic.name)));
    found
}

fn changed_segments(before: &RangeInfo, after: &TopicInfo) -> Vec<String> {
    let name = format!("topic {}, range {}", after.name, before.index);
    let same = |range: &&RangeInfo| (range.id, range.index) == (before.id, before.index);
    let Some(after) = after.ranges.iter().find(same) else {
        return vec![format!("{name} is gone")];
    };
    let merged = || after.chain().filter(|it| it.is_merged);
    let changes = before.chain().filter_map(|was| {
        let Some(is) = after.chain().find(|other| other.id == was.id) else {
            let is_merged = merged().any(|it| it.start <= was.start && was.end <= it.end);
            return (!is_merged).then(|| format!("{name}: segment {} is gone", was.id));
        };
        let follows = was.next == is.next || merged().any(|it| Some(it.id) == is.next);
        let end_changed = was.state == SegmentStatus::Sealed && !(was.end == is.end && follows);
        (was.start != is.start || end_changed).then(|| format!("{name}: {was:?} became {is:?}"))
    });
    changes.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use seamlog::Offset;
    use seamlog::unstable::SegmentInfo;

    /// Returns one topic whose segments start at the given offsets. The last segment is open.
    fn topics(starts: &[u64]) -> [TopicInfo; 1] {
        let mut range = RangeInfo::default();
        for (id, start) in (1..).zip(starts) {
            let end = starts.get(id as usize).copied().map(Offset);
            range.segments.push(SegmentInfo {
                id,
                state: if end.is_some() {
                    SegmentStatus::Sealed
                } else {
                    SegmentStatus::Open
                },
                start: Some(Offset(*start)),
                end,
                next: end.map(|_| id + 1),
                ..SegmentInfo::default()
            });
        }
        [TopicInfo {
            name: "events".to_owned(),
            ranges: vec![range],
            ..TopicInfo::default()
        }]
    }

    #[test]
    fn a_committed_offset_that_moved_or_vanished_is_reported() {
        let entry = |group: &str, offset| ((group.to_owned(), "t".to_owned(), 0), offset);
        let before = GroupOffsets::from([entry("a", 5), entry("b", 7), entry("c", 9)]);
        let after = GroupOffsets::from([entry("a", 5), entry("b", 6), entry("d", 1)]);
        let moved = "group b had offset 7 for t, range 0, but has 6";
        let vanished = "group c had offset 9 for t, range 0, but has nothing";
        assert_eq!(changed_offsets(&before, &after), [moved, vanished]);
    }

    #[test]
    fn every_change_except_a_growing_chain_is_reported() {
        let before = topics(&[0, 9]);
        let changes = |after: &[TopicInfo]| changed_topics(&before, after);
        assert_eq!(changes(&topics(&[0, 9, 20])), [""; 0]);
        assert_eq!(changes(&topics(&[0, 8])).len(), 2, "an end and a start");
        assert_eq!(changes(&[]), ["topic events is gone"]);
        assert_eq!(changed_topics(&[], &before), ["topic events appeared"]);
        let (mut headless, mut altered) = (before.clone(), before.clone());
        headless[0].ranges[0].segments.pop();
        altered[0].config.ranges = 2;
        assert_eq!((changes(&headless).len(), changes(&altered).len()), (1, 1));
    }
}
