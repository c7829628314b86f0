//! Serves a client's tail stream, from the request to the last message.

use crate::feeds::{FeedItem, FeedReader, Position, Records};
use crate::offsets;
use crate::relay::SLOW_CLIENT;
use crate::router::Router;
use crate::tail_bounds::{TailBounds, explain};
use seam_transport::stream::FrameWriter;
use seam_transport::telemetry::OpenSpan;
use seam_wire::frame::Frame;
use seam_wire::msg::{FromRouter, TailFrom};
use seam_wire::{ErrorCode, Offset, RangeId, WireError};
use std::sync::Arc;
use tokio_util::task::AbortOnDropHandle;

/// The exclusive end that a bounded tail reached, or `None` if the client left before that.
type TailResult = Result<Option<Offset>, WireError>;

/// Writes `TailOpened` and the records to `client`. With `follow` the tail goes on past the present
/// committed end. Returns the `TailEnd` or the error for the caller to send, or `None` if the
/// client has left. Fails at once with `Overloaded` if `limits.tails` tails are open.
pub async fn serve(
    router: &Arc<Router>,
    range: RangeId,
    from: TailFrom,
    follow: bool,
    client: &mut FrameWriter,
) -> Option<Result<FromRouter, WireError>> {
    router.metrics.tails_opened.inc();
    let Ok(_permit) = router.tail_permits.try_acquire() else {
        let name = &router.name;
        let detail = format!("{name} has reached limits.tails; use another router");
        return Some(Err(WireError::retry(ErrorCode::Overloaded, detail)));
    };
    let result = match TailBounds::find(router, range, from, follow).await {
        Ok(bounds) => {
            router.metrics.tails.inc();
            let result = deliver(router, range, bounds, client).await;
            router.metrics.tails.dec();
            result.transpose()?
        }
        Err(error) => Err(error),
    };
    match result.as_ref().map_err(|error| error.code) {
        Ok(_) => {}
        Err(ErrorCode::Trimmed { .. }) => _ = router.metrics.tails_trimmed.inc(),
        Err(_) => _ = router.metrics.tails_failed.inc(),
    }
    Some(result.map(|end| FromRouter::TailEnd { end }))
}

async fn deliver(
    router: &Arc<Router>,
    range: RangeId,
    bounds: TailBounds,
    client: &mut FrameWriter,
) -> TailResult {
    let real_end = bounds.sealed_only.then(|| {
        let router = router.clone();
        let query = async move { offsets::latest(&router, range).await };
        AbortOnDropHandle::new(tokio::spawn(query))
    });
    let start = bounds.start;
    let opened = Frame::new(FromRouter::TailOpened { range, start });
    if client.write(&opened.range(range)).await.is_err() {
        return Ok(None);
    }
    let position = |next, until| Position { range, next, until };
    let reached = forward(router, position(start, bounds.until), client).await?;
    let Some((sealed_end, real_end)) = reached.zip(real_end) else {
        return Ok(reached);
    };
    let end = real_end.await.map_err(|error| {
        let detail = format!("the query for the end of {range} failed: {error}");
        WireError::retry(ErrorCode::Internal, detail)
    })?;
    let end = end.map_err(|error| explain(router, range, TailFrom::Offset(sealed_end), error))?;
    let rest = position(sealed_end, Some(end.max(sealed_end)));
    forward(router, rest, client).await
}

/// Writes the records from `position` on to `client`, from whichever feed has them.
async fn forward(
    router: &Arc<Router>,
    mut position: Position,
    client: &mut FrameWriter,
) -> TailResult {
    let range = position.range;
    let metrics = router.topics.of(router.metadata.read().topic_name(range));
    let mut feed = None;
    loop {
        let reader = feed.get_or_insert_with(|| FeedReader::join(router, position));
        let item = tokio::select! {
            biased;
            item = reader.next() => item,
            _ = client.stopped() => return Ok(None),
        };
        let records = match item {
            Some(FeedItem::Records(records)) => records,
            Some(FeedItem::End(end)) => return end.map(Some),
            None => {
                feed = None;
                continue;
            }
        };
        position.next = records.next;
        let bytes = records.payload.len() as u64;
        router.metrics.tail_bytes.inc_by(bytes);
        metrics.topic_tail_bytes.inc_by(bytes);
        // If memory is short, a slow client gives up all that was read ahead for it.
        let make_room = async {
            tokio::time::sleep(SLOW_CLIENT).await;
            router.memory.shortage().await;
            router.metrics.tail_buffers_dropped.inc();
            feed = None;
            std::future::pending().await
        };
        let is_written = tokio::select! {
            biased;
            is_written = write(range, &records, client) => is_written,
            never = make_room => never,
        };
        if !is_written {
            return Ok(None);
        }
    }
}

/// Returns false if the client has left.
async fn write(range: RangeId, records: &Records, client: &mut FrameWriter) -> bool {
    let now = || tokio::time::Instant::now().into_std();
    let begin_span = |trace| OpenSpan::child("router.first_delivery", &trace, now());
    let span = records.roll_trace.and_then(begin_span);
    let frame = Frame::new(FromRouter::Records { next: records.next })
        .range(range)
        .payload(records.payload.clone())
        .trace(span.as_ref().map(OpenSpan::context));
    let written = client.write(&frame).await;
    if let Some(span) = span {
        span.end();
    }
    written.is_ok()
}
