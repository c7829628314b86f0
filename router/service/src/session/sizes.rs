//! Finds the size of one copy of a range. metad knows its sealed segments, and the primary its
//! head.

use super::handle::Session;
use crate::cluster::replica::ReplicaAddress;
use futures::future::BoxFuture;
use seamlog_wire::admin::RangeInfo;
use seamlog_wire::admin::request::DescribeHeads;
use seamlog_wire::{NodeId, RangeId, SegmentId, WireError};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::timeout;

const METAD_LIMIT: Duration = Duration::from_secs(5);
const PRIMARY_LIMIT: Duration = Duration::from_secs(1);
/// A head may roll between metad's answer and the question to its primary.
const ATTEMPTS: usize = 3;

impl Session {
    /// Returns the bytes of the `wanted` ranges, by index. Leaves out a range whose primary does
    /// not answer. Each range counts as one call against the quota. Fails as [`Session::admin`]
    /// does.
    pub fn range_sizes<'a>(
        &'a self,
        topic: &'a str,
        mut wanted: BTreeSet<u32>,
    ) -> BoxFuture<'a, Result<BTreeMap<u32, u64>, WireError>> {
        Box::pin(async move {
            let mut sizes = BTreeMap::new();
            let mut silent = BTreeSet::new();
            for _ in 0..ATTEMPTS {
                let heads = DescribeHeads { name: topic.into() };
                for range in self.call_metad(heads, METAD_LIMIT).await?.ranges {
                    if wanted.contains(&range.index)
                        && let Some(bytes) = self.head_bytes(&range, &mut silent).await
                    {
                        wanted.remove(&range.index);
                        sizes.insert(range.index, range.sealed_bytes + bytes);
                    }
                }
                if wanted.is_empty() {
                    break;
                }
            }
            Ok(sizes)
        })
    }

    /// Asks no node in `silent`, and adds one that does not answer.
    async fn head_bytes(&self, range: &RangeInfo, silent: &mut BTreeSet<NodeId>) -> Option<u64> {
        let Some(head) = range.head() else {
            return Some(0);
        };
        let node = Some(NodeId(*head.replicas.first()?)).filter(|it| !silent.contains(it))?;
        let range = RangeId(range.id);
        let segment = SegmentId(head.id);
        self.pay_for_call().await;
        let primary = ReplicaAddress {
            range,
            segment,
            node,
        };
        let Ok(Ok(bytes)) = timeout(PRIMARY_LIMIT, primary.bytes(&self.cluster.nodes)).await else {
            silent.insert(node);
            return None;
        };
        bytes
    }
}
