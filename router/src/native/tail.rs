//! Writes a tail's records to the client's stream.

use super::throttled;
use router_service::{FeedItem, Notice, Records, Session, Tail};
use seam_transport::stream::FrameWriter;
use seam_transport::telemetry::OpenSpan;
use seam_wire::frame::Frame;
use seam_wire::msg::FromRouter;
use seam_wire::{ErrorCode, RangeId, WireError, batch};
use std::pin::pin;
use std::time::Duration;
use tokio::time::timeout;

/// A tail ends if its client has no room for a notice for this long, because the principal's other
/// tails wait behind it meanwhile. The client then opens a new one.
const NOTICE_TIMEOUT: Duration = Duration::from_secs(1);
/// An estimate of the memory of a notice, until its client acknowledges it.
const NOTICE_BYTES: usize = 256;

/// Writes `TailOpened` and the records to `client`. Returns the `TailEnd` or the error for the
/// caller to send, or `None` if the client has left.
pub async fn serve(
    session: &Session,
    is_0_1: bool,
    mut tail: Tail<'_>,
    client: &mut FrameWriter,
) -> Option<Result<FromRouter, WireError>> {
    let (range, start) = (tail.range(), tail.offset());
    let opened = Frame::new(FromRouter::TailOpened { range, start });
    client.write(&opened.range(range)).await.ok()?;
    let mut grown = pin!(session.until_topic_has_grown(range));
    let mut revoked = pin!(tail.until_revoked());
    let meter = tail.meter();
    let mut noticed = pin!(meter.notice_after(Notice::default()));
    loop {
        let item = {
            let offset = tail.offset();
            // The call outlasts the notices, or it would lose its turn.
            let mut next = pin!(tail.next());
            loop {
                let notice = tokio::select! {
                    biased;
                    () = &mut grown, if is_0_1 => return Some(Err(grown_for_0_1())),
                    item = &mut next => break item,
                    error = &mut revoked => return Some(Err(error)),
                    _ = client.stopped() => return None,
                    notice = &mut noticed => notice,
                };
                noticed.set(meter.notice_after(notice));
                let frame = throttled::for_tail(notice, is_0_1, offset).range(range);
                let held = session.shares().reads.force(NOTICE_BYTES);
                let written = timeout(NOTICE_TIMEOUT, client.write_holding(&frame, held));
                Box::pin(written).await.ok()?.ok()?;
            }
        };
        let records = match item {
            FeedItem::Records(records) => records,
            FeedItem::End(end) => return Some(end.map(|end| FromRouter::TailEnd { end })),
        };
        if is_0_1 && let Some(error) = unreadable_for_0_1(&records) {
            return Some(Err(error));
        }
        let is_written = tokio::select! {
            biased;
            is_written = write(range, &records, client) => is_written,
            // No error can follow half a frame. The client learns why when it opens a new tail.
            _ = &mut revoked => false,
            never = tail.free_memory_if_slow() => match never {},
        };
        if !is_written {
            return None;
        }
    }
}

/// Returns the error for a topic with added ranges, which neither a client of release 0.1.0 nor its
/// group would read (ADR 61).
fn grown_for_0_1() -> WireError {
    let detail = "the topic has gained ranges, which a client of seamlog 0.1.0 could miss; update \
                  this client";
    WireError::refused(ErrorCode::InvalidArgument, detail)
}

/// Returns the error for a batch whose compression release 0.1.0 would report as damage.
fn unreadable_for_0_1(records: &Records) -> Option<WireError> {
    let mut headers = batch::headers(&records.payload).flatten();
    let header = headers.find(|header| !header.compression.is_native())?;
    let detail = format!(
        "the batch at offset {} is compressed with {}, which a client of seamlog 0.1.0 cannot \
         read; update this client",
        header.base_offset, header.compression
    );
    Some(WireError::refused(ErrorCode::InvalidArgument, detail))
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
