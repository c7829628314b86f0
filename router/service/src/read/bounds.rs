//! Turns a client's `earliest`, `latest` or offset into the offsets where its tail starts and ends.

use super::state::Reads;
use crate::cluster::offsets;
use crate::cluster::state::Cluster;
use crate::process::error::unavailable;
use crate::tenants::client::Client;
use router_core::Chains;
use seamlog_wire::admin::{RangeInfo, request};
use seamlog_wire::msg::TailFrom;
use seamlog_wire::txn::Isolation;
use seamlog_wire::{ErrorCode, Offset, RangeId, SegmentId, WireError};
use std::sync::Arc;

/// The offsets that a tail delivers.
pub struct TailBounds {
    pub start: Offset,
    /// The exclusive end. `None` if the tail follows the range for ever.
    pub until: Option<Offset>,
    /// True if `until` is only the end of the sealed segments. The caller delivers them while it
    /// asks the head for the real end, so that an unreachable head does not hold them up.
    pub sealed_only: bool,
    /// False if the tail starts at the high watermark, so that no node has records for it yet.
    pub may_lag: bool,
}

impl TailBounds {
    /// Finds the bounds in the metadata if possible, else asks the head. A tail that does not
    /// `follow` ends at the current high watermark, or at the last stable offset.
    ///
    /// # Errors
    /// `Trimmed` below the log start, `OffsetOutOfRange` above the high watermark, or the failure
    /// to reach the head. Only metad's leader can confirm that an offset is above the end; without
    /// that, the error is a retryable `Unavailable`.
    pub async fn find(
        reads: &Reads,
        client: &Client,
        range: RangeId,
        from: TailFrom,
        follow: bool,
        isolation: Isolation,
    ) -> Result<Self, WireError> {
        let cluster = &reads.cluster;
        if let Some(bounds) = Self::from_metadata(&cluster.metadata.read(), range, from, follow) {
            return Ok(bounds);
        }
        let head = cluster.metadata.read().head(range);
        let log = offsets::readable_for(cluster, range, isolation).await;
        let (log, limit) = log.map_err(|error| explain(cluster, range, from, error))?;
        let start = match from {
            TailFrom::Earliest => log.start,
            TailFrom::Latest => limit,
            TailFrom::Offset(offset) => offset,
        };
        if start < log.start {
            return Err(WireError::trimmed(start, log.start));
        }
        if start > log.end {
            let detail = format!("offset {start} is outside of {}..={}", log.start, log.end);
            if !is_still_head(reads, client, range, head).await {
                let doubt = "but metad does not confirm that this end is current";
                return Err(unavailable(format!("{detail}, {doubt}; try again shortly")));
            }
            return Err(WireError::refused(ErrorCode::OffsetOutOfRange, detail));
        }
        Ok(TailBounds {
            start,
            until: (!follow).then_some(limit.max(start)),
            sealed_only: false,
            may_lag: start < log.end,
        })
    }

    /// Returns the bounds of a tail that starts in a sealed segment, or follows from the log start.
    fn from_metadata(
        chains: &Chains,
        range: RangeId,
        from: TailFrom,
        follow: bool,
    ) -> Option<Self> {
        let start = match from {
            TailFrom::Earliest => chains.earliest(range)?,
            TailFrom::Latest => return None,
            TailFrom::Offset(offset) => {
                let sealed = chains.decision(chains.locate(range, offset)?)?;
                (offset <= sealed.end).then_some(offset)?
            }
        };
        let until = if follow {
            None
        } else {
            Some(chains.sealed_end(range).filter(|end| start < *end)?)
        };
        Some(TailBounds {
            start,
            until,
            sealed_only: !follow,
            may_lag: true,
        })
    }
}

/// Returns whether metad's leader says in time that `head` is the range's head, and that no
/// recovery has begun. Otherwise an old primary may have answered, whose high watermark is stale.
pub async fn is_still_head(
    reads: &Reads,
    client: &Client,
    range: RangeId,
    head: Option<SegmentId>,
) -> bool {
    let cluster = &reads.cluster;
    let Some(metad) = cluster.metad.get() else {
        return true;
    };
    let Some(topic) = cluster.metadata.read().topic_name(range).map(str::to_owned) else {
        return false;
    };
    let metad = metad.clone();
    let limit = cluster.process.limits.query();
    let turns = client.shares().admin_calls.clone();
    let answer = reads.heads.ask(topic.clone(), move || {
        let metad = metad.within(limit);
        let turns = turns.clone();
        let name = topic.clone();
        async move {
            let _turn = turns.take(1).await;
            metad
                .admin(request::DescribeHeads { name })
                .await
                .ok()
                .map(Arc::new)
        }
    });
    let Ok(Ok(Some(topic))) = tokio::time::timeout(limit, answer).await else {
        return false;
    };
    let current = topic.ranges.iter().find(|it| it.id == range.0);
    let current = current.and_then(RangeInfo::head);
    current.is_some_and(|it| Some(SegmentId(it.id)) == head && it.recovery.is_none())
}

/// Replaces a retryable `error` of a query for the high watermark with `NoCopy`, if `from` lies in
/// a head that is under recovery or has only dead nodes. Never does so for `Latest`.
pub fn explain(cluster: &Cluster, range: RangeId, from: TailFrom, error: WireError) -> WireError {
    let chains = cluster.metadata.read();
    let wanted = match from {
        TailFrom::Earliest => chains.earliest(range),
        TailFrom::Latest => None,
        TailFrom::Offset(offset) => Some(offset),
    };
    let wanted = wanted.filter(|offset| error.retryable && *offset >= chains.decided_end(range));
    wanted
        .and_then(|offset| chains.no_copy(range, offset))
        .unwrap_or(error)
}
