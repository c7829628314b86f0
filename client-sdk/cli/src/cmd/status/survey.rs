//! Collects the state of a cluster. All processes are queried separately and concurrently, so one
//! that is down neither hides nor delays the others.

use anyhow::Result;
use futures::future::{join, join_all};
use seamlog::{Client, ClientConfig, NodeInfo, Peer, SegmentInfo, TopicInfo};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// How long each process may take to answer.
const TIMEOUT_MS: u64 = 3_000;

/// The state of a cluster, as `seam status --json` prints it.
#[derive(Debug, Serialize)]
pub struct Survey {
    /// True if every metad member and router answers, each member knows a leader, no node is
    /// `silent`, and `ranges` and `unknown` are empty. A dead node without replicas does no harm.
    pub healthy: bool,
    pub metad: Vec<PeerStatus>,
    /// The routers in the config file; the cluster may have more.
    pub routers: Vec<PeerStatus>,
    /// `None` if the nodes or the topics could not be listed.
    pub nodes: Option<Vec<NodeInfo>>,
    /// Only the ranges that are stuck or under-replicated. Empty if `unknown` is set.
    pub ranges: Vec<UnhealthyRange>,
    /// Number of ranges of all topics, healthy or not; 0 if `unknown` is set.
    pub range_count: u64,
    /// The error, if the nodes and topics could not be listed.
    pub unknown: Option<String>,
}

/// The result of querying one metad member or router.
#[derive(Debug, Serialize)]
pub struct PeerStatus {
    pub name: String,
    pub addr: String,
    /// `leader`, `follower` or `no leader` for a member, `answers` for a router, or `no answer`.
    pub state: &'static str,
    /// Why the query failed; `None` if the process answered.
    pub error: Option<String>,
}

/// A range that is stuck or under-replicated.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct UnhealthyRange {
    pub topic: String,
    /// The index of the range in its topic.
    pub range: u32,
    /// Why the head cannot be recovered, if that is the case.
    pub stuck: Option<String>,
    /// Number of open or sealed segments with a replica on a node that is dead or silent or has a
    /// failed disk.
    pub segments_short: u64,
    /// The names of these nodes.
    pub missing: BTreeSet<String>,
}

impl Survey {
    /// Queries the cluster. Fails only if no client can be created from `config`.
    pub async fn take(config: &ClientConfig) -> Result<Survey> {
        let mut bounded = config.clone();
        bounded.request_timeout_ms = config.request_timeout_ms.min(TIMEOUT_MS);
        let whole = Client::connect(bounded.clone())?;
        let processes = join(
            join_all(bounded.metad.iter().map(|peer| member(&bounded, peer))),
            join_all(bounded.routers.iter().map(|peer| router(&bounded, peer))),
        );
        let admin = whole.admin();
        let ((metad, routers), (nodes, topics)) =
            join(processes, join(admin.list_nodes(), admin.list_topics())).await;
        let known = nodes.and_then(|nodes| topics.map(|topics| (nodes, topics)));
        let (nodes, topics, unknown) = match known {
            Ok((nodes, topics)) => (Some(nodes), topics, None),
            Err(error) => (None, Vec::new(), Some(error.to_string())),
        };
        let ranges = unhealthy_ranges(nodes.as_deref().unwrap_or_default(), &topics);
        let any_silent = nodes.iter().flatten().any(|node| node.state == "silent");
        let mut peers = metad.iter().chain(&routers);
        let answered = peers.all(|peer| peer.error.is_none() && peer.state != "no leader");
        Ok(Survey {
            healthy: answered && unknown.is_none() && ranges.is_empty() && !any_silent,
            range_count: topics.iter().map(|topic| topic.ranges.len() as u64).sum(),
            metad,
            routers,
            nodes,
            ranges,
            unknown,
        })
    }
}

async fn member(config: &ClientConfig, peer: &Peer) -> PeerStatus {
    let mut alone = config.clone();
    alone.metad = vec![peer.clone()];
    alone.routers.clear();
    let status = async { Client::connect(alone)?.admin().status().await };
    let state = status.await.map(|status| match status.leader.as_str() {
        "" => "no leader",
        leader if leader == peer.name => "leader",
        _ => "follower",
    });
    peer_status(peer, state)
}

async fn router(config: &ClientConfig, peer: &Peer) -> PeerStatus {
    let mut alone = config.clone();
    alone.routers = vec![peer.clone()];
    let reached = async { Client::connect(alone)?.connect_router().await };
    peer_status(peer, reached.await.map(|()| "answers"))
}

fn peer_status(peer: &Peer, answer: Result<&'static str, seamlog::Error>) -> PeerStatus {
    PeerStatus {
        name: peer.name.clone(),
        addr: peer.addr.clone(),
        state: answer.as_ref().map_or("no answer", |state| state),
        error: answer.err().map(|error| error.to_string()),
    }
}

/// Returns whether the node serves no replica. `silent` counts too, because metad declares no node
/// dead while all are silent.
fn is_down(node: &NodeInfo) -> bool {
    matches!(node.state.as_str(), "dead" | "silent") || node.disk_failed
}

fn unhealthy_ranges(nodes: &[NodeInfo], topics: &[TopicInfo]) -> Vec<UnhealthyRange> {
    let down = nodes.iter().filter(|node| is_down(node));
    let down: BTreeMap<_, _> = down.map(|node| (node.id, &node.name)).collect();
    let is_short = |segment: &&SegmentInfo| segment.replicas.iter().any(|id| down.contains_key(id));
    let mut found = Vec::new();
    for topic in topics {
        for range in &topic.ranges {
            let replicas = range.chain().flat_map(|segment| &segment.replicas);
            let missing = replicas.filter_map(|id| down.get(id).copied());
            found.push(UnhealthyRange {
                topic: topic.name.clone(),
                range: range.index,
                stuck: range.stuck.clone(),
                segments_short: range.chain().filter(is_short).count() as u64,
                missing: missing.cloned().collect(),
            });
        }
    }
    found.retain(|range| range.stuck.is_some() || range.segments_short > 0);
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks one range with `segments`, each given by state and replicas. Node 2 is dead.
    fn check(segments: &[(&str, [u32; 3])], stuck: Option<&str>) -> Vec<UnhealthyRange> {
        let nodes = [(1, "live"), (2, "dead"), (3, "draining"), (4, "live")];
        let nodes = nodes.map(|(id, state)| NodeInfo {
            id,
            name: format!("segd-{id}"),
            state: state.into(),
            ..NodeInfo::default()
        });
        let segments = segments.iter().map(|&(state, replicas)| SegmentInfo {
            state: state.into(),
            replicas: replicas.into(),
            ..SegmentInfo::default()
        });
        let mut topic = TopicInfo::default();
        topic.ranges.push(seamlog::RangeInfo {
            segments: segments.collect(),
            stuck: stuck.map(String::from),
            ..Default::default()
        });
        unhealthy_ranges(&nodes, &[topic])
    }

    #[test]
    fn stuck_and_under_replicated_ranges_are_found() {
        let whole = ("sealed", [1, 3, 4]);
        assert_eq!(check(&[whole, ("reclaimed", [1, 2, 3])], None), []);
        let found = check(&[("sealed", [1, 2, 3]), whole, ("open", [2, 1, 4])], None);
        assert_eq!(found[0].segments_short, 2);
        assert_eq!(found[0].missing, ["segd-2".to_owned()].into());
        assert_eq!(check(&[], Some("two replicas are lost")).len(), 1);
    }
}
