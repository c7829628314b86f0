//! Records the router's spans in the traces of rolls.

use seamlog_transport::telemetry::OpenSpan;
use seamlog_wire::{SegmentId, TraceContext};
use tokio::time::Instant;

/// Records a span about `segment` from `since` until now, and returns its context. Records nothing
/// and returns `None` without a sampled `parent`.
pub fn record_span(
    name: &'static str,
    parent: Option<TraceContext>,
    since: Instant,
    segment: SegmentId,
) -> Option<TraceContext> {
    let mut span = OpenSpan::child(name, &parent?, since.into_std())?;
    let context = span.context();
    span.attribute("segment", segment);
    span.end();
    Some(context)
}
