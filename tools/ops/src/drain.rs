//! Drains segd nodes before they stop: metad places nothing new on them, and rolls move every
//! unsealed segment away. Sealed segments stay.

use crate::copies_view::abridged;
use crate::error::{OpsError, Result};
use crate::health::obstacle;
use crate::progress::Progress;
use seamlog::unstable::{NodeInfo, NodeStatus, Operator, SegmentInfo, SegmentStatus, TopicInfo};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// How long the heads may take to move away.
const TIMEOUT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The shortest time between two roll requests for one range.
const ROLL_INTERVAL: Duration = Duration::from_secs(3);

/// Fails if a topic has more replicas than the number of nodes that would be `staying`.
pub fn ensure_enough_nodes(topics: &[TopicInfo], staying: usize) -> Result<()> {
    let replicas = |topic: &TopicInfo| usize::from(topic.config.replicas);
    let most = topics.iter().map(replicas).max().unwrap_or(0);
    let short = topics.iter().filter(|topic| replicas(topic) > staying);
    let needs = short.map(|topic| format!("{} wants {} replicas", topic.name, replicas(topic)));
    if most > staying {
        return Err(OpsError::TooFewNodes {
            staying,
            needed: most,
            topics: abridged(needs.collect()),
        });
    }
    Ok(())
}

/// Fails unless enough of the `others` take new segments. Otherwise each roll would put a replica
/// on the drained node again.
fn ensure_heads_can_move(topics: &[TopicInfo], mut others: Vec<NodeInfo>) -> Result<()> {
    others.retain(|other| !other.disk_failed && !other.leaving);
    others.retain(|other| matches!(other.state, NodeStatus::Live | NodeStatus::Filling));
    ensure_enough_nodes(topics, others.len())?;
    let free = others.iter().filter(|it| it.reserved.is_none()).count();
    match others.into_iter().find(|it| it.reserved.is_some()) {
        Some(node) if ensure_enough_nodes(topics, free).is_err() => {
            Err(OpsError::NeededNodeReserved(node.name))
        }
        _ => Ok(()),
    }
}

/// Marks the nodes as draining and rolls ranges until no unsealed segment is on the nodes. If that
/// fails or times out, the nodes are put back into service. Changes nothing if too few working
/// nodes would stay.
pub async fn run(admin: &Operator, node_ids: &[u32], progress: &Progress) -> Result<()> {
    let mut others = admin.list_nodes().await?;
    others.retain(|other| !node_ids.contains(&other.id));
    ensure_heads_can_move(&admin.list_topics().await?, others)?;
    for id in node_ids {
        admin.drain_node(*id, true).await?;
    }
    let moved = move_heads(admin, node_ids, progress).await;
    progress.clear();
    if moved.is_err() {
        for id in node_ids {
            admin.drain_node(*id, false).await?;
        }
    }
    moved
}

async fn move_heads(admin: &Operator, node_ids: &[u32], progress: &Progress) -> Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    let mut next_roll = BTreeMap::new();
    let mut next_look = Instant::now() + ROLL_INTERVAL;
    loop {
        let topics = admin.list_topics().await.map_err(OpsError::DrainFailed)?;
        let unsealed: Vec<_> = segments(&topics, node_ids)
            .filter(|(.., segment)| segment.state.is_unsealed())
            .collect();
        let Some((topic, range, SegmentInfo { id, .. })) = unsealed.first() else {
            return Ok(());
        };
        let left = unsealed.len();
        let now = Instant::now();
        progress.show(&format!(
            "draining: {left} segments to move; waiting for {topic} to roll"
        ));
        if now >= next_look {
            next_look = now + ROLL_INTERVAL;
            let health = admin.health().await.map_err(OpsError::DrainFailed)?;
            progress.explain(obstacle(health, node_ids));
        }
        if now >= deadline {
            return Err(OpsError::DrainTimedOut {
                segment: *id,
                topic: (*topic).to_owned(),
                range: *range,
                waited: TIMEOUT,
            });
        }
        for (topic, range, segment) in unsealed {
            let due = next_roll.entry((topic.to_owned(), range)).or_insert(now);
            if segment.state == SegmentStatus::Open && *due <= now {
                let asked = admin.roll_topic(topic, Some(range)).await;
                asked.map_err(OpsError::DrainFailed)?;
                *due = Instant::now() + ROLL_INTERVAL;
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Yields the segments with a replica on one of `node_ids`, with topic name and range index.
fn segments<'a>(
    topics: &'a [TopicInfo],
    node_ids: &[u32],
) -> impl Iterator<Item = (&'a str, u32, &'a SegmentInfo)> {
    let all = topics.iter().flat_map(|topic| {
        topic.ranges.iter().flat_map(|range| {
            let segments = range.segments.iter();
            segments.map(|segment| (&*topic.name, range.index, segment))
        })
    });
    all.filter(|(.., segment)| segment.replicas.iter().any(|id| node_ids.contains(id)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topic(name: &str, replicas: u8) -> TopicInfo {
        let mut topic = TopicInfo::default();
        (topic.name, topic.config.replicas) = (name.into(), replicas);
        topic
    }

    #[test]
    fn a_drain_counts_on_no_reserved_or_leaving_node() {
        let mut node = NodeInfo::default();
        (node.name, node.state) = ("segd-1".into(), NodeStatus::Live);
        let topics = [topic("events", 3)];
        let mut others = vec![node; 4];
        others[0].reserved = Some(seamlog::unstable::CheckFor::Stop);
        ensure_heads_can_move(&topics, others.clone()).expect("three nodes are free");
        others[1].leaving = true;
        let error = ensure_heads_can_move(&topics, others).expect_err("two nodes are free");
        assert!(error.to_string().contains("seam nodes release segd-1"));
    }

    #[test]
    fn a_topic_keeps_as_many_nodes_as_it_wants_replicas() {
        let topics = [topic("events", 3), topic("wide", 5)];
        ensure_enough_nodes(&topics, 5).expect("enough");
        let error = ensure_enough_nodes(&topics, 2).expect_err("refused");
        for part in ["2 segd", "events wants 3", "wide wants 5", "at least 5"] {
            assert!(error.to_string().contains(part), "{error}");
        }
    }
}
