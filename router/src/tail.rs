//! Serves a client's tail stream, from the request to the last message.
//!
//! Tails share nothing yet: the router reads a range from segd once for each of them.

use crate::offsets;
use crate::relay::{TailResult, relay};
use crate::router::Router;
use crate::tail_bounds::{TailBounds, explain};
use seam_transport::stream::FrameWriter;
use seam_wire::frame::Frame;
use seam_wire::msg::{FromRouter, TailFrom};
use seam_wire::{ErrorCode, RangeId, WireError};
use std::sync::Arc;
use tokio_util::task::AbortOnDropHandle;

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
    // `tails_trimmed` counts the readers that retention has overtaken.
    if let Err(error) = &result
        && !matches!(error.code, ErrorCode::Trimmed { .. })
    {
        router.metrics.tails_failed.inc();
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
    let reached = relay(router, range, start, bounds.until, client).await?;
    let Some((sealed_end, real_end)) = reached.zip(real_end) else {
        return Ok(reached);
    };
    let end = real_end.await.map_err(|error| {
        let detail = format!("the query for the end of {range} failed: {error}");
        WireError::retry(ErrorCode::Internal, detail)
    })?;
    let end = end.map_err(|error| explain(router, range, TailFrom::Offset(sealed_end), error))?;
    relay(router, range, sealed_end, Some(end.max(sealed_end)), client).await
}
