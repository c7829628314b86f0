//! What a router knows of its cluster, and how it reaches the other processes.

use super::awaited::AwaitedLogs;
use super::brokers::BrokerList;
use super::ends::KnownEnds;
use super::loads::Loads;
use super::metadata::MetadataCache;
use super::nodes::NodeConnections;
use super::open_ranges::OpenRanges;
use super::pauses::Pauses;
use crate::process::state::Process;
use seamlog_transport::cluster::KnownCluster;
use seamlog_transport::meta_client::MetaClient;
use seamlog_wire::RangeId;
use seamlog_wire::meta::MetaUpdate;
use seamlog_wire::topic::{is_group_log, is_internal};
use std::sync::{Arc, OnceLock};

pub struct Cluster {
    pub process: Arc<Process>,
    /// The router learns it from metad, before it learns of any node.
    pub identity: KnownCluster,
    pub metadata: MetadataCache,
    pub ends: KnownEnds,
    pub open_ranges: OpenRanges,
    pub loads: Loads,
    pub pauses: Pauses,
    pub awaited: Arc<AwaitedLogs>,
    /// Empty if the updates do not come from metad.
    pub metad: OnceLock<MetaClient>,
    /// `None` if this router has no Kafka listener.
    pub brokers: Option<Arc<BrokerList>>,
    /// The connections to segd nodes that carry appends and queries.
    pub nodes: NodeConnections,
    /// The connections to segd nodes that carry tails.
    pub tail_nodes: NodeConnections,
}

impl Cluster {
    pub fn is_group_log(&self, range: RangeId) -> bool {
        self.metadata
            .read()
            .topic_name(range)
            .is_some_and(is_group_log)
    }

    /// Returns whether `range` belongs to a topic of the cluster's own, such as a group's log.
    pub fn is_internal(&self, range: RangeId) -> bool {
        self.metadata
            .read()
            .topic_name(range)
            .is_some_and(is_internal)
    }

    /// Applies an update from metad, dials new nodes, and wakes the tasks that it concerns.
    pub fn follow(&self, update: MetaUpdate) {
        let apply = |update| self.metadata.apply(update, &self.process.metrics);
        let changes = match &self.brokers {
            Some(list) => list.versions.follow(update, apply),
            None => apply(update),
        };
        if changes.nodes {
            self.nodes.update(&self.metadata, &self.process);
            self.tail_nodes.update(&self.metadata, &self.process);
        }
        self.metadata.notify(&changes);
        if let (Some(list), Some(range)) = (&self.brokers, changes.ranges.last()) {
            list.note_range(*range);
        }
        if let (Some(list), Some(routers)) = (&self.brokers, changes.routers) {
            list.set_registry(routers);
        }
    }
}
