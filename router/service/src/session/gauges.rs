//! Tells a client that may describe a topic how full its heads are, and how long its acks take.
//! Tells any client the loads of the routers.

use super::handle::Session;
use crate::cluster::replica::ReplicaAddress;
use crate::cluster::state::Cluster;
use crate::tenants::charges::Paid;
use futures::future::BoxFuture;
use seamlog_wire::access::Resource;
use seamlog_wire::gauges::{AckReport, HeadGauge, RangeSpan, sum_by_second};
use seamlog_wire::policy::Operation;
use seamlog_wire::routers::RouterLoad;
use seamlog_wire::{RangeId, WireError};
use std::time::Duration;
use tokio::time::timeout;

/// How long each primary may take. All ranges of one request together fit into the SDK's timeout.
const GAUGE_TIMEOUT: Duration = Duration::from_millis(300);

impl Session {
    /// Asks the primaries in turn, so that a client's stream takes one stream to a node at most.
    pub fn head_gauges<'a>(
        &'a self,
        _: Paid,
        span: &'a RangeSpan,
    ) -> BoxFuture<'a, Result<Vec<Option<HeadGauge>>, WireError>> {
        Box::pin(async move {
            let ranges = self.resolve_span(span)?;
            let mut heads = Vec::new();
            for range in ranges {
                heads.push(gauge(&self.cluster, range).await);
            }
            Ok(heads)
        })
    }

    /// Sums up this router's recent acks for the ranges in `span`, whoever has produced.
    pub fn ack_latency(&self, span: &RangeSpan) -> Result<AckReport, WireError> {
        let unix_ms = seamlog_transport::clock::unix_ms();
        let ids = self.resolve_span(span)?.into_iter();
        let active = ids.filter_map(|id| self.ranges.get(id));
        let seconds = sum_by_second(active.flat_map(|it| it.recent_acks(unix_ms)).collect());
        Ok(AckReport { unix_ms, seconds })
    }

    /// Returns the load of this router, and those of the others. It needs no ACL, because every
    /// client chooses its router by them.
    pub fn router_loads(&self, _: Paid) -> (RouterLoad, Vec<RouterLoad>) {
        let loads = &self.cluster.loads;
        (loads.own(&self.cluster.process), loads.others())
    }

    fn resolve_span(&self, span: &RangeSpan) -> Result<Vec<RangeId>, WireError> {
        self.check(Operation::Describe, Resource::Topic(&span.topic))?;
        let chains = self.cluster.metadata.read();
        Ok(span.pick(&chains.find_topic(&span.topic, None)?.ranges))
    }
}

async fn gauge(cluster: &Cluster, range: RangeId) -> Option<HeadGauge> {
    let segment = cluster.metadata.read().head(range)?;
    let node = cluster.metadata.read().primary(segment)?;
    let primary = ReplicaAddress {
        range,
        segment,
        node,
    };
    timeout(GAUGE_TIMEOUT, primary.gauge(&cluster.nodes))
        .await
        .ok()?
        .ok()?
}
