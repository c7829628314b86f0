//! Writes a tail's records to the client's stream.

use super::throttled;
use router_service::{FeedItem, Notice, Records, Session, Tail};
use seamlog_transport::stream::FrameWriter;
use seamlog_transport::telemetry::OpenSpan;
use seamlog_wire::frame::Frame;
use seamlog_wire::message::Form;
use seamlog_wire::msg::FromRouter;
use seamlog_wire::{RangeId, WireError};
use std::pin::pin;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// A tail ends if its client has no room for a `Throttled` frame for this long, because the
/// principal's other tails wait behind it meanwhile. The client then opens a new one.
const NOTICE_TIMEOUT: Duration = Duration::from_secs(1);
/// An estimate of the memory of a `Throttled` or empty frame, until the client acknowledges it.
const NOTICE_BYTES: usize = 256;
/// A tail that waits for the bucket sends an empty message this often. Its client then does not
/// give up on the router, and so gets the records or the error.
const SIGN_OF_LIFE: Duration = Duration::from_millis(500);

/// Writes `TailOpened` and the records to `client`. Returns the `TailEnd` or the error for the
/// caller to send, or `None` if the client has left.
pub async fn serve(
    session: &Session,
    form: Form,
    mut tail: Tail<'_>,
    client: &mut FrameWriter,
) -> Option<Result<FromRouter, WireError>> {
    let range = tail.range();
    let start = tail.offset();
    let opened = Frame::new(FromRouter::TailOpened { range, start });
    client.write(&opened.range(range).form(form)).await.ok()?;
    let mut revoked = pin!(tail.until_revoked());
    let meter = tail.meter();
    let mut noticed = pin!(meter.notice_after(Notice::default()));
    loop {
        let item = {
            let is_cold = tail.is_cold();
            let offset = tail.offset();
            // One call spans all `Throttled` frames; a new one would queue again for the quota.
            let mut next = pin!(tail.next());
            loop {
                let frame = tokio::select! {
                    biased;
                    item = &mut next => break item,
                    error = &mut revoked => return Some(Err(error)),
                    _ = client.stopped() => return None,
                    notice = &mut noticed => {
                        noticed.set(meter.notice_after(notice));
                        throttled::frame(notice)
                    }
                    // The timer is boxed, so that only a tail that needs it pays for its memory.
                    () = async { Box::pin(sleep(SIGN_OF_LIFE)).await }, if is_cold => {
                        Frame::new(FromRouter::Records { next: offset })
                    }
                };
                let frame = frame.range(range);
                let held = session.shares().reads.force(NOTICE_BYTES);
                let written = timeout(NOTICE_TIMEOUT, client.write_holding(&frame, held));
                Box::pin(written).await.ok()?.ok()?;
            }
        };
        let records = match item {
            FeedItem::Records(records) => records,
            FeedItem::End(end) => return Some(end.map(|end| FromRouter::TailEnd { end })),
        };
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

/// Returns false if the client has left.
async fn write(range: RangeId, records: &Records, client: &mut FrameWriter) -> bool {
    let span = records.first_delivery_span("seamlog");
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
