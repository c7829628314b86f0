//! Asks the nodes' time indexes which offsets a search must read, and remembers each segment's
//! largest timestamp, so that later searches can skip the segment without asking.

use crate::cluster::replica::ReplicaAddress;
use crate::cluster::state::Cluster;
use crate::process::error::unavailable;
use parking_lot::Mutex;
use router_core::Chains;
use seamlog_wire::msg::{Decision, TimeHint};
use seamlog_wire::{Offset, RangeId, SegmentId, WireError};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// How long one node may be silent before the router asks the next.
const SILENCE: Duration = Duration::from_secs(1);
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// How long a search waits for one index. A Kafka client then gets an error before its time limit.
const BUILD_PATIENCE: Duration = Duration::from_secs(20);

/// Some committed offsets of one segment. There is at least one.
#[derive(Clone)]
pub struct Span {
    pub segment: SegmentId,
    pub offsets: Range<Offset>,
    /// None of them has a larger timestamp.
    pub largest_ms: i64,
}

pub struct TimeIndexes {
    cluster: Arc<Cluster>,
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    spans: BTreeMap<SegmentId, Span>,
    /// The number of `spans` when those of deleted segments were last removed.
    swept_len: usize,
}

impl TimeIndexes {
    pub fn new(cluster: Arc<Cluster>) -> Self {
        TimeIndexes {
            cluster,
            known: Mutex::default(),
        }
    }

    /// Divides the committed offsets `rest` by their segments.
    pub(super) async fn spans(
        &self,
        range: RangeId,
        mut rest: Range<Offset>,
    ) -> Result<Vec<Span>, WireError> {
        let mut spans = Vec::new();
        let mut next = self.cluster.metadata.read().locate(range, rest.start);
        while !rest.is_empty() {
            let segment = next.ok_or_else(|| moved(range))?;
            let decision = self.decision(range, segment).await?;
            let end = decision.map_or(rest.end, |it| it.end.min(rest.end));
            if rest.start < end {
                let offsets = std::mem::replace(&mut rest.start, end)..end;
                let known = self.known.lock().spans.get(&segment).cloned();
                let known =
                    known.filter(|it| it.offsets.start <= offsets.start && end <= it.offsets.end);
                let stored_ms =
                    |chains: &Chains| Some(chains.segment(segment)?.object.as_ref()?.largest_ms);
                let stored_ms = stored_ms(&self.cluster.metadata.read());
                let largest_ms = known
                    .map(|it| it.largest_ms)
                    .or(stored_ms)
                    .unwrap_or(i64::MAX);
                spans.push(Span {
                    segment,
                    offsets,
                    largest_ms,
                });
            }
            next = decision.and_then(|it| self.after(range, it));
            tokio::task::coop::consume_budget().await;
        }
        Ok(spans)
    }

    /// Returns the segment after the one that has ended so. A merge may have replaced the
    /// successor.
    fn after(&self, range: RangeId, Decision { end, next }: Decision) -> Option<SegmentId> {
        let chains = self.cluster.metadata.read();
        if chains.discarded(next) {
            return chains.locate(range, end);
        }
        Some(next)
    }

    /// Returns how `segment` has ended, if it has. Its primary knows that before metad does.
    async fn decision(
        &self,
        range: RangeId,
        segment: SegmentId,
    ) -> Result<Option<Decision>, WireError> {
        let cluster = &self.cluster;
        if let Some(recorded) = cluster.metadata.read().decision(segment) {
            return Ok(Some(recorded));
        }
        let node = cluster
            .metadata
            .read()
            .primary(segment)
            .ok_or_else(|| moved(range))?;
        let primary = ReplicaAddress {
            range,
            segment,
            node,
        };
        let ask = async {
            match primary.committed(&cluster.nodes).await? {
                (_, Some(end)) => primary.decision(cluster, end).await.map(Some),
                (_, None) => Ok(None),
            }
        };
        let answer = timeout(cluster.process.limits.query(), ask).await;
        answer.unwrap_or_else(|_| Err(silent(primary)))
    }

    /// Asks the nodes of `span` in turn, for about `limits.query_ms`. All routers begin with the
    /// same node, so that only one builds a missing index.
    pub(super) async fn look_up(
        &self,
        range: RangeId,
        span: &Span,
        target_ms: i64,
    ) -> Result<TimeHint, WireError> {
        let metadata = &self.cluster.metadata;
        let segment = span.segment;
        let deadline = Instant::now() + self.cluster.process.limits.query();
        let mut error = moved(range);
        while Instant::now() < deadline && !metadata.read().discarded(segment) {
            let mut nodes = metadata.read().readable_replicas(segment);
            nodes.sort_by_cached_key(|node| metadata.read().avoided.contains(node));
            for node in nodes {
                let replica = ReplicaAddress {
                    range,
                    segment,
                    node,
                };
                match self.ask(replica, span, target_ms).await {
                    Ok(Some(hint)) => {
                        self.remember(span, hint.largest_ms);
                        return Ok(hint);
                    }
                    Ok(None) => {
                        let why = format!(
                            "{node} is still building or fetching the time index of {segment}"
                        );
                        return Err(unavailable(format!("{why}; try again shortly")));
                    }
                    Err(newer) => error = newer,
                }
            }
            sleep(RETRY_PAUSE).await;
        }
        Err(metadata
            .read()
            .no_copy(range, span.offsets.start)
            .unwrap_or(error))
    }

    /// Returns `None` if the node has been building the index for all of [`BUILD_PATIENCE`].
    async fn ask(
        &self,
        replica: ReplicaAddress,
        span: &Span,
        target_ms: i64,
    ) -> Result<Option<TimeHint>, WireError> {
        let began = Instant::now();
        loop {
            self.cluster.process.metrics.time_lookups.inc();
            let asked = replica.find_time(&self.cluster.nodes, span.offsets.clone(), target_ms);
            let hint = timeout(SILENCE, asked)
                .await
                .map_err(|_| silent(replica))??;
            if hint.is_some() || began.elapsed() >= BUILD_PATIENCE {
                return Ok(hint);
            }
        }
    }

    /// Keeps the longest span of each segment. Committed timestamps never change.
    fn remember(&self, span: &Span, largest_ms: i64) {
        let known = &mut *self.known.lock();
        let rank = |it: &Span| (it.offsets.end, it.offsets.start.until(it.offsets.end));
        if known
            .spans
            .get(&span.segment)
            .is_none_or(|old| rank(old) <= rank(span))
        {
            known.spans.insert(
                span.segment,
                Span {
                    largest_ms,
                    ..span.clone()
                },
            );
        }
        if known.spans.len() > 2 * known.swept_len {
            let chains = self.cluster.metadata.read();
            known.spans.retain(|segment, _| !chains.discarded(*segment));
            known.swept_len = known.spans.len();
        }
    }
}

pub(super) fn moved(range: RangeId) -> WireError {
    unavailable(format!("{range} has changed during the search; try again"))
}

fn silent(ReplicaAddress { node, segment, .. }: ReplicaAddress) -> WireError {
    unavailable(format!(
        "{node} does not answer a search in {segment}; try again shortly"
    ))
}
