//! Finds a range's log start in the metadata, and asks the head's primary for the high watermark.

use super::replica::ReplicaAddress;
use super::state::Cluster;
use crate::process::error::unavailable;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use router_core::Chains;
use seamlog_wire::meta::BeginRight;
use seamlog_wire::txn::{Isolation, ProducerState};
use seamlog_wire::{ErrorCode, Offset, RangeId, WireError};
use std::ops::Range;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// What a head tells of its range.
struct HeadEnds {
    primary: ReplicaAddress,
    end: Offset,
    /// `None` while a new head waits for the producer table.
    stable: Option<Offset>,
}

/// Returns the offsets from the log start to the high watermark; empty if retention has passed that
/// end meanwhile. Fails as [`latest`] does.
pub async fn readable(cluster: &Cluster, range: RangeId) -> Result<Range<Offset>, WireError> {
    Ok(readable_for(cluster, range, Isolation::Uncommitted)
        .await?
        .0)
}

/// Like [`readable`], and also returns the offset at which a reader with this `isolation` must stop
/// now: the last stable offset or the high watermark.
pub async fn readable_for(
    cluster: &Cluster,
    range: RangeId,
    isolation: Isolation,
) -> Result<(Range<Offset>, Offset), WireError> {
    let (end, limit) = ends(cluster, range, isolation).await?;
    let start = cluster.metadata.read().earliest(range);
    let start = start.ok_or_else(|| no_segment(range))?;
    Ok((start..end.max(start), limit.max(start)))
}

/// Asks the head for the range's producers.
pub async fn producers(cluster: &Cluster, range: RangeId) -> Result<Vec<ProducerState>, WireError> {
    let asking = async {
        loop {
            if let Ok(Some(head)) = ask_current_head(cluster, range).await
                && let Ok(Some(all)) = head.primary.producers(&cluster.nodes).await
            {
                return all;
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    };
    let answer = tokio::time::timeout(cluster.process.limits.query(), asking).await;
    answer.map_err(|_| unavailable(format!("the head of {range} does not answer")))
}

fn no_segment(range: RangeId) -> WireError {
    unavailable(format!("{range} has no segment yet; try again shortly"))
}

/// Returns the high watermark of `range` as of some moment during the call, and raises its known
/// end. Retries for `limits.query_ms`, then fails with an error that names the head and its nodes.
pub async fn latest(cluster: &Cluster, range: RangeId) -> Result<Offset, WireError> {
    Ok(ends(cluster, range, Isolation::Uncommitted).await?.0)
}

/// Like [`latest`], and also returns where a reader with this `isolation` must stop.
pub async fn ends(
    cluster: &Cluster,
    range: RangeId,
    isolation: Isolation,
) -> Result<(Offset, Offset), WireError> {
    let deadline = Instant::now() + cluster.process.limits.query();
    let _wait = cluster
        .is_group_log(range)
        .then(|| cluster.awaited.begin(range));
    let mut error = no_segment(range);
    while let Ok(result) = timeout_at(deadline, ask_current_head(cluster, range)).await {
        match result {
            Ok(Some(HeadEnds { end, stable, .. })) => {
                cluster.ends.raise(range, end, stable);
                if let Some(stable) = stable.filter(|stable| *stable < end) {
                    cluster.open_ranges.note(range, stable);
                }
                match (isolation, stable) {
                    (Isolation::Uncommitted, _) => return Ok((end, end)),
                    (Isolation::Committed, Some(stable)) => return Ok((end, stable)),
                    (Isolation::Committed, None) => {}
                }
            }
            Ok(None) => {}
            Err(newer) => error = newer,
        }
        if Instant::now() + RETRY_PAUSE >= deadline {
            break;
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    let chains = cluster.metadata.read();
    if let Some(head) = chains.head(range).map(|head| chains.describe(head)) {
        let why = format!("the end of {range} is unknown because its head does not answer");
        error.detail = format!("{why}: {head}; {}", error.detail);
    }
    Err(error)
}

/// Like [`ask_head`], but returns `None` as soon as a recovery has ended the head that it asked
/// first, whose primary may never answer.
async fn ask_current_head(
    cluster: &Cluster,
    range: RangeId,
) -> Result<Option<HeadEnds>, WireError> {
    let mut changes = cluster.metadata.subscribe(range);
    let head = cluster.metadata.read().head(range);
    let is_recovered = |(): &()| {
        let chains = cluster.metadata.read();
        let view = head.and_then(|head| chains.segment(head));
        view.is_some_and(|view| view.recovery.is_some() && view.state.decision().is_some())
    };
    tokio::select! {
        biased;
        answer = ask_head(cluster, range) => answer,
        _ = changes.wait_for(is_recovered) => Ok(None),
    }
}

/// Asks the head that the metadata names, then each successor that metad has not recorded yet.
/// Returns `None` if the metadata lacks one of these segments.
async fn ask_head(cluster: &Cluster, range: RangeId) -> Result<Option<HeadEnds>, WireError> {
    let (mut head, mut floor, mut owes_gap) = {
        let chains = cluster.metadata.read();
        let floor = chains.decided_end(range);
        let owes_gap = chains.head_starts_with_gap(range, floor);
        (chains.head(range), floor, owes_gap)
    };
    let primary = |segment| cluster.metadata.read().primary(segment);
    while let Some((segment, node)) = head.zip(head.and_then(primary)) {
        let replica = ReplicaAddress {
            range,
            segment,
            node,
        };
        let view = |chains: &Chains| Some(chains.segment(segment)?.spec.begin_right);
        owes_gap |= matches!(view(&cluster.metadata.read()), Some(BeginRight::Loss(_)));
        let bounds = replica.bounds(&cluster.nodes).await?;
        let decision = match (bounds.committed, bounds.end) {
            // An accepted loss lowers the end below offsets that readers have seen, until its gap
            // entry is committed.
            (committed, None) if owes_gap && committed <= floor => {
                return Err(unavailable("the gap of an accepted loss is being written"));
            }
            (committed, None) => {
                // The coordinator of a group proves by itself that it has the newest entries.
                let may_lag = cluster.metad.get().is_some_and(|it| it.watch_may_lag());
                if may_lag && !cluster.is_group_log(range) {
                    confirm_head(cluster, replica).await?;
                }
                let end = committed.max(floor);
                let stable = bounds.open_from.map_or(end, |open| open.min(end));
                let stable = (bounds.has_begun || end == Offset(0)).then_some(stable);
                return Ok(Some(HeadEnds {
                    primary: replica,
                    end,
                    stable,
                }));
            }
            (_, Some(end)) => replica.decision(cluster, end).await?,
        };
        owes_gap &= decision.end == floor;
        (head, floor) = (Some(decision.next), decision.end);
    }
    Ok(None)
}

/// Fails unless an ack quorum of the replicas knows of no recovery and no end. A router without its
/// watch cannot see that a recovery has replaced the `primary`, and neither can a primary that is
/// cut off. But every ack quorum has a replica that took part in the recovery.
async fn confirm_head(cluster: &Cluster, primary: ReplicaAddress) -> Result<(), WireError> {
    let doubt = || unavailable("this router lacks metad, and too few followers confirm the head");
    let spec = |chains: &Chains| Some(chains.segment(primary.segment)?.spec.clone());
    let spec = spec(&cluster.metadata.read()).ok_or_else(doubt)?;
    let ask = |node| async move {
        let follower = ReplicaAddress { node, ..primary };
        follower.committed(&cluster.nodes).await
    };
    let followers = spec.replicas.iter().filter(|node| **node != primary.node);
    let mut answers = FuturesUnordered::from_iter(followers.copied().map(ask));
    let mut confirmed = 1;
    while confirmed < spec.quorum().ack {
        match answers.next().await {
            // Only a follower that no recovery has fenced gives this answer.
            Some(Err(error)) if error.code == ErrorCode::NotPrimary => confirmed += 1,
            // A follower tells its bounds only once the segment has ended.
            Some(Ok(_)) | None => return Err(doubt()),
            Some(Err(_)) => {}
        }
    }
    Ok(())
}
