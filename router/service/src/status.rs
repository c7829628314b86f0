//! Reports the router's state in `/status` and in the gauges of `/metrics`.

use crate::append::range::RangeStatus;
use crate::append::ranges::ActiveRanges;
use crate::cluster::state::Cluster;
use serde_json::json;

pub fn refresh_gauges(cluster: &Cluster, ranges: &ActiveRanges) {
    let metrics = &cluster.process.metrics;
    let ranges = ranges.status();
    let sum = |count: fn(&RangeStatus) -> usize| ranges.iter().map(count).sum::<usize>() as i64;
    metrics.ranges.set(ranges.len() as i64);
    metrics.warm_streams.set(sum(|range| range.warm_streams));
    metrics.upstreams.set(sum(|range| range.upstreams));
    metrics
        .inflight_batches
        .set(sum(|range| range.inflight_batches));
    metrics
        .inflight_bytes
        .set(sum(|range| range.inflight_bytes));
    let links = [cluster.nodes.status(), cluster.tail_nodes.status()];
    let connected = links.iter().flatten().filter(|link| link.connected);
    metrics.segd_connections.set(connected.count() as i64);
    let bulk = links[1]
        .iter()
        .filter(|link| cluster.tail_nodes.has_bulk(link.id));
    metrics.bulk_connections.set(bulk.count() as i64);
}

/// Returns the JSON document of `/status`.
pub fn document(cluster: &Cluster, ranges: &ActiveRanges) -> String {
    let meta_version = cluster.metadata.read().version();
    let status = json!({
        "name": cluster.process.name,
        "meta_version": meta_version,
        "nodes": cluster.nodes.status(),
        "ranges": ranges.status(),
        "tails": cluster.process.metrics.tails.get(),
    });
    status.to_string()
}
