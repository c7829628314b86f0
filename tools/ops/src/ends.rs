//! Asks the routers where a topic's ranges end, which metad does not know of an open segment.

use futures::StreamExt;
use seamlog::{Client, Offset, Offsets};
use std::collections::BTreeMap;
use std::time::Duration;

/// The number of ranges that are asked at once.
const QUERIES: usize = 32;
/// The queries end if none gets an answer for this long.
const PATIENCE: Duration = Duration::from_secs(1);

/// Returns the ends of these `ranges`, by index. It leaves out those that fail or answer late, so
/// that a view which adds the ends also works without routers.
pub async fn of(
    client: &Client,
    topic: &str,
    ranges: impl Iterator<Item = u32>,
) -> BTreeMap<u32, Offsets> {
    let ask = |range| async move { (range, client.offsets(topic, range).await) };
    let mut answers = futures::stream::iter(ranges)
        .map(ask)
        .buffer_unordered(QUERIES);
    let mut found = BTreeMap::new();
    while let Ok(Some((range, ends))) = tokio::time::timeout(PATIENCE, answers.next()).await {
        found.extend(ends.map(|ends| (range, ends)));
    }
    found
}

/// Returns the first of these `ranges` in which an open transaction holds readers back, and the
/// offset at which they wait.
pub async fn held_back(
    client: &Client,
    topic: &str,
    ranges: impl Iterator<Item = u32>,
) -> Option<(u32, Offset)> {
    let mut all = of(client, topic, ranges).await.into_iter();
    all.find_map(|(range, ends)| (ends.stable < ends.latest).then_some((range, ends.stable)))
}
