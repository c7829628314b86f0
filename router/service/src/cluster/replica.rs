//! Addresses one replica of a segment, and asks it how far the segment reaches.

use super::nodes::NodeConnections;
use super::state::Cluster;
use crate::process::error::unavailable;
use seamlog_transport::stream::FrameReader;
use seamlog_wire::frame::Frame;
use seamlog_wire::gauges::HeadGauge;
use seamlog_wire::msg::{Decision, FromSegd, TimeHint, ToSegd};
use seamlog_wire::txn::ProducerState;
use seamlog_wire::{ErrorCode, NodeId, Offset, RangeId, SegmentId, WireError};
use std::ops::Range;

/// Names the replica of `segment` on `node`.
#[derive(Clone, Copy)]
pub struct ReplicaAddress {
    pub range: RangeId,
    pub segment: SegmentId,
    pub node: NodeId,
}

/// How far a segment reaches.
pub struct SegmentBounds {
    pub has_begun: bool,
    pub committed: Offset,
    /// The final end, once it is decided.
    pub end: Option<Offset>,
    /// The first offset of the oldest open transaction. Only the primary of a head knows it.
    pub open_from: Option<Offset>,
}

impl ReplicaAddress {
    /// Wraps `msg` in a frame for this range and segment.
    pub fn frame(&self, msg: ToSegd) -> Frame<ToSegd> {
        Frame::new(msg).range(self.range).segment(self.segment)
    }

    /// Asks the replica for its high watermark and, if decided, the segment's final end. The caller
    /// must bound the wait.
    pub async fn committed(
        &self,
        nodes: &NodeConnections,
    ) -> Result<(Offset, Option<Offset>), WireError> {
        let bounds = self.bounds(nodes).await?;
        Ok((bounds.committed, bounds.end))
    }

    /// Like [`Self::committed`], with all that the replica tells.
    pub async fn bounds(&self, nodes: &NodeConnections) -> Result<SegmentBounds, WireError> {
        let request = self.frame(ToSegd::Committed);
        match next_answer(&mut nodes.request(self.node, request).await?).await? {
            FromSegd::Committed {
                start,
                committed,
                end,
                open_from,
            } => Ok(SegmentBounds {
                has_begun: start.is_some(),
                committed,
                end,
                open_from,
            }),
            other => Err(self.unexpected(&other)),
        }
    }

    /// Asks the primary for its producers; `None` unless its segment is open. The caller must bound
    /// the wait.
    pub async fn producers(
        &self,
        nodes: &NodeConnections,
    ) -> Result<Option<Vec<ProducerState>>, WireError> {
        let request = self.frame(ToSegd::Producers);
        match next_answer(&mut nodes.request(self.node, request).await?).await? {
            FromSegd::Producers { all } => Ok(all),
            other => Err(self.unexpected(&other)),
        }
    }

    /// Asks the primary how full its segment is. The caller must bound the wait.
    pub async fn gauge(&self, nodes: &NodeConnections) -> Result<Option<HeadGauge>, WireError> {
        let request = self.frame(ToSegd::Gauge);
        match next_answer(&mut nodes.request(self.node, request).await?).await? {
            FromSegd::Gauge { gauge, .. } => Ok(gauge),
            other => Err(self.unexpected(&other)),
        }
    }

    /// Asks the primary for the size of its segment. The caller must bound the wait.
    pub async fn bytes(&self, nodes: &NodeConnections) -> Result<Option<u64>, WireError> {
        let request = self.frame(ToSegd::Gauge);
        match next_answer(&mut nodes.request(self.node, request).await?).await? {
            FromSegd::Gauge { bytes, .. } => Ok(bytes),
            other => Err(self.unexpected(&other)),
        }
    }

    /// Asks the replica's time index; `None` while it builds that. The caller must bound the wait.
    pub async fn find_time(
        &self,
        nodes: &NodeConnections,
        offsets: Range<Offset>,
        target_ms: i64,
    ) -> Result<Option<TimeHint>, WireError> {
        let request = self.frame(ToSegd::FindTime { offsets, target_ms });
        match next_answer(&mut nodes.request(self.node, request).await?).await? {
            FromSegd::TimeFound { hint } => Ok(hint),
            other => Err(self.unexpected(&other)),
        }
    }

    /// Finds the successor of a segment that is decided to end at `end`.
    pub async fn decision(&self, cluster: &Cluster, end: Offset) -> Result<Decision, WireError> {
        if let Some(recorded) = cluster.metadata.read().decision(self.segment) {
            return Ok(recorded);
        }
        // A tail at the end gets `TailOpened` and then `End`, which names the successor.
        let from = Some(end);
        let request = self.frame(ToSegd::TailOpen {
            from,
            until: None,
            credit_bytes: None,
            mode: None,
        });
        let mut answers = cluster.nodes.request(self.node, request).await?;
        next_answer(&mut answers).await?;
        match next_answer(&mut answers).await? {
            FromSegd::End { end, next } => Ok(Decision { end, next }),
            other => Err(self.unexpected(&other)),
        }
    }

    fn unexpected(&self, msg: &FromSegd) -> WireError {
        let detail = format!("{} sent the unexpected answer {msg:?}", self.node);
        WireError::retry(ErrorCode::Internal, detail)
    }
}

async fn next_answer(reader: &mut FrameReader) -> Result<FromSegd, WireError> {
    let frame = reader.read().await.map_err(unavailable)?;
    match frame.map(|frame| frame.msg) {
        Some(FromSegd::Error { error }) => Err(error),
        Some(answer) => Ok(answer),
        None => Err(unavailable("the node ended the stream without an answer")),
    }
}
