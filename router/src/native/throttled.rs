//! Tells a client that its quota holds a stream back, so that it does not leave a silent router.
//!
//! Release 0.1.0 cannot decode `Throttled`. It gets messages that only restart its timers.

use router_service::{Meter, Notice};
use seam_transport::stream::FrameSender;
use seam_wire::frame::Frame;
use seam_wire::msg::FromRouter;
use seam_wire::{ErrorCode, Offset, WireError};
use std::convert::Infallible;

/// No append has this number, so a producer ignores its answer.
const NO_APPEND: u64 = u64::MAX;

/// Sends the notices of a produce stream. Never returns.
pub async fn tell_producer(
    meter: &Meter,
    is_0_1: bool,
    replies: &FrameSender<FromRouter>,
) -> Infallible {
    let mut notice = Notice::default();
    loop {
        notice = meter.notice_after(notice).await;
        let msg = if is_0_1 {
            let error = WireError::retry(ErrorCode::Overloaded, "throttled");
            FromRouter::AppendError {
                seq: NO_APPEND,
                error,
            }
        } else {
            throttled(notice)
        };
        // The reader of the appends notices a broken stream.
        let _ = replies.send(Frame::new(msg)).await;
    }
}

/// Returns the frame that gives `notice` to a tail which has delivered all records below `next`.
pub fn for_tail(notice: Notice, is_0_1: bool, next: Offset) -> Frame<FromRouter> {
    Frame::new(if is_0_1 {
        FromRouter::Records { next }
    } else {
        throttled(notice)
    })
}

fn throttled(notice: Notice) -> FromRouter {
    FromRouter::Throttled {
        waited_ms: notice.waited_ms,
        bytes_per_s: notice.bytes_per_s,
    }
}
