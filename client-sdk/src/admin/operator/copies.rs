//! Asks about the copies of segments, and takes nodes out of the cluster without losing any.

use super::Operator;
use crate::error::Error;
use seamlog_wire::NodeId;
use seamlog_wire::admin::request;
use seamlog_wire::health::{CheckFor, ClusterHealth, NodeCheck};

impl Operator {
    /// Returns how many segments lack copies and why, the affected ranges, all nodes, and how much
    /// is left to copy. It does not list individual segments.
    ///
    /// ```
    /// # seamlog::example::run(async |client, _| {
    /// use seamlog::unstable::{ClusterHealth, CopyHealth, HealthState, RangeHealth};
    /// let ClusterHealth { copies, ranges, waits, .. } = client.operator().health().await?;
    /// if let CopyHealth { state: HealthState::Healing, bytes_left, .. } = copies {
    ///     println!("{bytes_left} bytes are left to copy");
    /// }
    /// for seamlog::unstable::Wait { why, .. } in waits {
    ///     println!("{why}");
    /// }
    /// for RangeHealth { range, missing, .. } in ranges {
    ///     println!("range {range} lacks copies on {missing:?}");
    /// }
    /// client.operator().acknowledge_losses().await?;
    /// # Ok(()) });
    /// ```
    pub async fn health(&self) -> Result<ClusterHealth, Error> {
        self.read("cluster health", request::Health).await
    }

    /// Asks whether the node with this id may be stopped or wiped now. Topics with a single copy on
    /// the node prevent a wipe, but not a stop. Two callers can each get a yes for nodes that must
    /// not go together; [`Self::reserve_node`] prevents that.
    ///
    /// ```
    /// # seamlog::example::run(async |client, _| {
    /// use seamlog::unstable::{CheckAnswer, CheckFor, NodeCheck};
    /// let operator = client.operator();
    /// let NodeCheck { answer, reasons, .. } = operator.check_node(1, CheckFor::Wipe).await?;
    /// println!("{answer:?}: {reasons:?}");
    /// if operator.reserve_node(1, CheckFor::Stop).await?.answer == CheckAnswer::Yes {
    ///     println!("segd-1 may be stopped now");
    /// }
    /// operator.release_node(1).await?;
    /// # Ok(()) });
    /// ```
    pub async fn check_node(&self, node: u32, purpose: CheckFor) -> Result<NodeCheck, Error> {
        let check = request::CheckNode {
            node: NodeId(node),
            purpose,
            reserve: false,
        };
        self.read(&format!("check node {node}"), check).await
    }

    /// Like [`Self::check_node`], but metad records a yes as a reservation: later checks count the
    /// node as absent. The reservation ends when the node has restarted and listed its copies, with
    /// [`Self::release_node`], or after [`NodeCheck::reserved_ms`].
    pub async fn reserve_node(&self, node: u32, purpose: CheckFor) -> Result<NodeCheck, Error> {
        let check = request::CheckNode {
            node: NodeId(node),
            purpose,
            reserve: true,
        };
        self.change(&format!("reserve node {node}"), check).await
    }

    /// Asks whether writes and reads go on while all segd nodes of `zone` are stopped. The answer
    /// does not cover metad's members and the routers. Fails if the zone has no node.
    ///
    /// ```
    /// # seamlog::example::run(async |client, _| {
    /// let nodes = client.operator().list_nodes().await?;
    /// let check = client.operator().check_zone(&nodes[0].zone).await?;
    /// println!("{:?}: {:?}", check.answer, check.reasons);
    /// # Ok(()) });
    /// ```
    pub async fn check_zone(&self, zone: &str) -> Result<NodeCheck, Error> {
        let check = request::CheckZone { zone: zone.into() };
        self.read(&format!("check zone {zone:?}"), check).await
    }

    /// Like [`Self::check_zone`], but for all segd nodes of one host. Also fails if nodes of
    /// several zones name that host.
    pub async fn check_host(&self, host: &str) -> Result<NodeCheck, Error> {
        let check = request::CheckHost { host: host.into() };
        self.read(&format!("check host {host:?}"), check).await
    }

    /// Clears [`ClusterHealth::losses`]. Deletes nothing, and brings no record back.
    pub async fn acknowledge_losses(&self) -> Result<(), Error> {
        self.change("acknowledge the losses", request::AcknowledgeLosses)
            .await
    }

    /// Ends the reservation of the node with this id, if it has one.
    pub async fn release_node(&self, node: u32) -> Result<(), Error> {
        let change = request::EndReservation { node: NodeId(node) };
        self.change(&format!("release node {node}"), change).await
    }

    /// Orders metad to move all copies away from the node with this id, live or dead, and then to
    /// forget it. Does not wait: the removal is complete when [`Self::list_nodes`] no longer has
    /// the node. Until then [`Self::drain_node`] with `false` cancels it.
    ///
    /// Fails if a topic would have fewer nodes than replicas.
    ///
    /// ```
    /// # seamlog::example::run(async |client, _| {
    /// client.operator().drain_node(4, true).await?;
    /// client.operator().remove_node(4).await?;
    /// let nodes = client.operator().list_nodes().await?;
    /// assert!(nodes.iter().all(|node| node.id != 4 || node.leaving));
    /// # Ok(()) });
    /// ```
    pub async fn remove_node(&self, node: u32) -> Result<(), Error> {
        let change = request::RemoveNode { node: NodeId(node) };
        self.change(&format!("remove node {node}"), change).await
    }
}
