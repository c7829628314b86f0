//! Describes the cluster as Kafka clients need it: its live routers, its topics, and their UUIDs.
//!
//! Only a router with a Kafka listener knows of brokers. The calls for them panic in any other.

use super::handle::Session;
use super::service::Service;
use crate::cluster::brokers::BrokerList;
use crate::cluster::state::Cluster;
use router_kafka_core::history::BrokerHistory;
use router_kafka_core::leaders::{Brokers, Partition, PartitionView};
use router_kafka_core::steering::RangeFacts;
use seamlog_wire::access::{Action, Principal, Resource, permit};
use seamlog_wire::identity::ClusterId;
use seamlog_wire::meta::TopicView;
use seamlog_wire::policy::Operation;
use seamlog_wire::topic::is_internal;
use seamlog_wire::{ErrorCode, RangeId, TopicId, WireError};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::watch;

fn broker_list(cluster: &Cluster) -> &BrokerList {
    let list = cluster.brokers.as_deref();
    list.expect("only a router with [kafka] has a Kafka listener")
}

impl Service {
    /// Returns the list in which to note the heartbeats of `principal`, if that is a router and
    /// this one serves Kafka clients.
    pub fn admit_peer(&self, principal: &Principal) -> Option<Arc<BrokerList>> {
        permit(principal, Action::ActAsRouter, Resource::Cluster).ok()?;
        self.cluster.brokers.clone()
    }

    /// Waits until the router has its metadata and its broker id, and has tried the other routers.
    pub async fn until_broker(&self) {
        broker_list(&self.cluster).until_settled().await;
    }

    /// Notes that the Kafka listener accepts clients. The router's readiness waits for that.
    pub fn note_kafka_listens(&self) {
        broker_list(&self.cluster)
            .listens
            .store(true, Ordering::Relaxed);
    }
}

impl Session {
    /// Returns the live routers.
    pub fn brokers(&self) -> Arc<Brokers> {
        Arc::clone(&self.watch_brokers().borrow())
    }

    /// Follows the live routers.
    pub fn watch_brokers(&self) -> watch::Receiver<Arc<Brokers>> {
        broker_list(&self.cluster).live()
    }

    /// Returns the current list of live routers, and the earlier lists.
    pub fn broker_history(&self) -> Arc<BrokerHistory> {
        broker_list(&self.cluster).history()
    }

    /// Describes a range that the client has opened, unless its topic is deleted.
    pub fn range_facts(&self, range: RangeId) -> Option<RangeFacts> {
        let chains = self.cluster.metadata.read();
        chains.topic_of(range).map(|topic| RangeFacts {
            topic: topic.id,
            partition: Partition::of(topic, range),
            replicas: topic.config.replicas,
            copies: chains.copies_of(range),
        })
    }

    /// Describes a partition of a topic that a client in `zone` has looked up.
    pub fn partition_view(
        &self,
        brokers: &Brokers,
        topic: &TopicView,
        range: RangeId,
        zone: Option<&str>,
    ) -> PartitionView {
        let copies = self.cluster.metadata.read().copies_of(range);
        brokers.partition(
            Partition::of(topic, range),
            topic.config.replicas,
            copies,
            zone,
        )
    }

    /// Counts the copies that `range` still lacks after its topic has gained replicas.
    pub fn copies_to_add(&self, range: RangeId) -> u8 {
        self.cluster.metadata.read().copies_to_add(range)
    }

    /// Returns the cluster's id. The router learns it with its first metadata; before, it is 0.
    pub fn cluster_id(&self) -> ClusterId {
        self.cluster.identity.id().unwrap_or_default()
    }

    /// Returns the topic's UUID: the cluster's id, and then the topic's.
    pub fn topic_uuid(&self, id: TopicId) -> u128 {
        (u128::from(self.cluster_id().0) << 64) | u128::from(id.0)
    }

    /// Returns the topic with this UUID, if it is among [`Self::visible_topics`].
    pub fn topic_by_uuid(&self, uuid: u128) -> Option<TopicView> {
        let id = TopicId(uuid as u64);
        let chains = self.cluster.metadata.read();
        let topic = chains.topic_by_id(id)?;
        (self.topic_uuid(id) == uuid && self.sees(topic)).then(|| topic.clone())
    }

    /// Returns the id and the number of ranges of the topic that has this name now. Fails if the
    /// client may not describe it, or the router does not know it.
    pub fn find_topic(&self, topic: &str) -> Result<(TopicId, u32), WireError> {
        self.check(Operation::Describe, Resource::Topic(topic))?;
        let chains = self.cluster.metadata.read();
        let found = chains.find_topic(topic, None)?;
        Ok((found.id, found.ranges.len() as u32))
    }

    /// Whether the router knows that this topic was deleted. One that is only unknown may be newer
    /// than the router's metadata.
    pub fn is_topic_deleted(&self, name: &str, id: TopicId) -> bool {
        let chains = self.cluster.metadata.read();
        let found = chains.find_topic(name, Some(id));
        found.is_err_and(|error| error.code == ErrorCode::TopicDeleted)
    }

    /// Returns a topic with its ranges and settings, if the client may do `operation` on it.
    pub fn topic_view(&self, operation: Operation, name: &str) -> Result<TopicView, WireError> {
        self.check(operation, Resource::Topic(name))?;
        self.cluster.metadata.read().find_topic(name, None).cloned()
    }

    /// Returns the topics that the client may describe, by name, without Seamlog's own.
    pub fn visible_topics(&self) -> Vec<TopicView> {
        let chains = self.cluster.metadata.read();
        Vec::from_iter(
            chains
                .current_topics()
                .filter(|topic| self.sees(topic))
                .cloned(),
        )
    }

    fn sees(&self, topic: &TopicView) -> bool {
        let resource = Resource::Topic(&topic.name);
        !is_internal(&topic.name) && self.may(Operation::Describe, resource)
    }
}
