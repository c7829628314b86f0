//! Tells a client that its quota holds a stream back, so that the client does not take the router's
//! silence for a failure.

use router_service::{Meter, Notice};
use seamlog_transport::stream::FrameSender;
use seamlog_wire::frame::Frame;
use seamlog_wire::msg::FromRouter;
use std::convert::Infallible;

/// Sends `Throttled` frames on a produce stream while it waits for its quota. Never returns.
pub async fn tell_producer(meter: &Meter, replies: &FrameSender<FromRouter>) -> Infallible {
    let mut notice = Notice::default();
    loop {
        notice = meter.notice_after(notice).await;
        // The task that reads the appends detects a broken stream.
        let _ = replies.send(frame(notice)).await;
    }
}

/// Returns the frame that gives `notice` to a client.
pub fn frame(notice: Notice) -> Frame<FromRouter> {
    Frame::new(FromRouter::Throttled {
        waited_ms: notice.waited_ms,
        bytes_per_s: notice.bytes_per_s,
    })
}
