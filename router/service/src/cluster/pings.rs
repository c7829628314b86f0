//! Pings the live nodes while clients use this router. Tails avoid a node that is silent or does
//! not keep up, and metad learns of a silent one, so that it moves the node's primaries.

use super::nodes::NodeConnections;
use super::state::Cluster;
use router_core::reach::Reach;
use seamlog_transport::meta_client::MetaClient;
use seamlog_wire::NodeId;
use seamlog_wire::frame::Frame;
use seamlog_wire::msg::{FromSegd, ToSegd};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

/// Runs a round every `limits.ping_ms`. Returns at once if that is 0, and otherwise never.
pub async fn run(cluster: Arc<Cluster>, metad: MetaClient) {
    let (mut pings, mut reports) = (JoinSet::new(), JoinSet::new());
    let mut reach = Reach::default();
    let mut logged = Vec::new();
    let period = Duration::from_millis(cluster.process.limits.ping_ms);
    while !period.is_zero() {
        tokio::time::sleep(period).await;
        while let Some(Ok((node, answer))) = pings.try_join_next() {
            reach.end_ping(node, answer);
        }
        let mut nodes = BTreeMap::new();
        if !cluster.process.streams.is_empty() {
            let live = Vec::from_iter(cluster.metadata.read().live_nodes().map(|node| node.id));
            nodes.extend(live.into_iter().map(|id| (id, cluster.nodes.acks(id))));
        }
        for node in reach.begin_round(&nodes) {
            let cluster = cluster.clone();
            pings.spawn(async move {
                let answer = tokio::time::timeout(
                    cluster.process.limits.query(),
                    ping(&cluster.nodes, node),
                );
                (node, answer.await.ok().flatten())
            });
        }
        cluster.metadata.avoid(reach.avoided());

        let silent = reach.unreachable();
        for node in silent.iter().filter(|node| !logged.contains(*node)) {
            tracing::warn!(%node, "a node does not answer; check it and this router's link to it");
        }
        logged.clone_from(&silent);
        if let Some(Ok(Err(error))) = reports.try_join_next() {
            tracing::debug!(?error, "cannot tell metad about silent nodes");
        }
        if reports.is_empty() && !silent.is_empty() {
            let metad = metad.clone();
            reports.spawn(async move { metad.unreachable(&silent, &[]).await });
        }
    }
}

/// Returns whether `node` keeps up, or `None` if it gave no answer.
pub(super) async fn ping(nodes: &NodeConnections, node: NodeId) -> Option<bool> {
    let request = nodes.request(node, Frame::new(ToSegd::Ping));
    let answer = request.await.ok()?.read::<FromSegd>().await.ok()??;
    Some(answer.msg == FromSegd::Pong { keeps_up: true })
}
