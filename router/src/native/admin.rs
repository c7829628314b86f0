//! Serves a stream that carries one admin call.

use super::finish;
use crate::service::{AdminAnswer, Session};
use bytes::Bytes;
use seam_grpc::AdminMessage;
use seam_transport::stream::FrameWriter;
use seam_wire::admin::AdminRequest;
use seam_wire::frame::Frame;
use seam_wire::msg::FromRouter;
use seam_wire::{ErrorCode, WireError};

/// The largest admin request before compression. A real one holds a name and a few numbers.
const MAX_REQUEST_BYTES: u32 = 64 << 10;

/// Decodes the payload of an `Admin` frame. Counts and refuses one that is malformed or too large.
pub fn decode(session: &Session, body: Bytes) -> Result<AdminRequest, WireError> {
    let message = AdminMessage { body };
    message.unpack_at_most(MAX_REQUEST_BYTES).map_err(|status| {
        session.count_violation("frame", &status.message());
        WireError::refused(ErrorCode::InvalidArgument, status.message())
    })
}

/// Sends the answer to `call`, or cancels the call if the client leaves first. Returns the error
/// that the caller must send, if there is one.
pub async fn serve<'s>(
    call: impl Future<Output = Result<AdminAnswer<'s>, WireError>>,
    writer: &mut FrameWriter,
) -> Option<WireError> {
    let answer = tokio::select! {
        biased;
        answer = call => answer,
        _ = writer.stopped() => return None,
    };
    match answer {
        Ok(answer) => {
            let frame = Frame::new(FromRouter::AdminAnswer).payload(answer.message.body.clone());
            writer.write(&frame).await.ok()?;
            drop(answer);
            finish(writer).await;
            None
        }
        Err(error) => Some(error),
    }
}
