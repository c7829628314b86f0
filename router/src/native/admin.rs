//! Serves a stream that carries one admin call.

use super::finish::finish;
use bytes::Bytes;
use router_service::{AdminAnswer, Session, off_thread};
use seamlog_grpc::{AdminMessage, request_memory_bytes};
use seamlog_transport::pool::Held;
use seamlog_transport::stream::FrameWriter;
use seamlog_wire::admin::AdminRequest;
use seamlog_wire::frame::Frame;
use seamlog_wire::message::Form;
use seamlog_wire::msg::FromRouter;
use seamlog_wire::{ErrorCode, WireError};

/// A larger request is decoded off the network threads, because it can expand 256 times.
const INLINE_BYTES: usize = 512;

/// Decodes the payload of an `Admin` frame. Returns the request, and the memory to hold during its
/// call. Counts and refuses one that is malformed or too large.
pub async fn decode(session: &Session, body: Bytes) -> Result<(AdminRequest, Held), WireError> {
    let sent_bytes = body.len();
    let held = session.keep_open(request_memory_bytes(sent_bytes))?;
    let unpack = move || AdminMessage { body }.unpack_request();
    let request = if sent_bytes <= INLINE_BYTES {
        unpack()
    } else {
        let unpacked = off_thread(&session.shares().threads, unpack).await;
        unpacked.ok_or_else(|| WireError::retry(ErrorCode::Unavailable, "the router stops"))?
    };
    request.map(|request| (request, held)).map_err(|status| {
        session.count_violation("frame", &status.message());
        WireError::refused(ErrorCode::InvalidArgument, status.message())
    })
}

/// Sends the answer to `call`. Returns the error that the caller must send, if there is one.
///
/// The call goes on if its client leaves. metad closes a connection that cancels many calls, and
/// the router's watch uses the same one.
pub async fn serve<'s>(
    call: impl Future<Output = Result<AdminAnswer<'s>, WireError>>,
    form: Form,
    writer: &mut FrameWriter,
) -> Option<WireError> {
    match call.await {
        Ok(answer) => {
            let frame = Frame::new(FromRouter::AdminAnswer).payload(answer.message.body.clone());
            writer.write(&frame.form(form)).await.ok()?;
            drop(answer);
            finish(writer).await;
            None
        }
        Err(error) => Some(error),
    }
}

/// Sends an encoded answer, and ends the stream.
pub async fn answer(body: Bytes, form: Form, writer: &mut FrameWriter) -> Option<()> {
    let frame = Frame::new(FromRouter::AdminAnswer).payload(body);
    writer.write(&frame.form(form)).await.ok()?;
    finish(writer).await
}
