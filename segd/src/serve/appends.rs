//! Serves a router's append stream: checks each batch and passes it to the node loop, which sends
//! the replies.

use crate::process::inbox::{AppendStream, NodeEvent};
use crate::serve::context::StreamContext;
use seamlog_transport::quic::{SendStream, code};
use seamlog_transport::stream::{FrameReader, WriterLimits, spawn_writer_with};
use seamlog_wire::SegmentId;
use seamlog_wire::batch;
use seamlog_wire::error::WireError;
use seamlog_wire::frame::Frame;
use seamlog_wire::message::Form;
use seamlog_wire::msg::{FromSegd, ToSegd};
use segd_core::io::{Input, StreamId};
use std::sync::atomic::Ordering;
use tokio_util::sync::CancellationToken;

const REPLIES: WriterLimits = WriterLimits {
    frames: 65_536,
    bytes: 16 << 20,
};

/// Serves one append stream to `segment` until either side closes it, or a bad frame or batch
/// arrives. A bad batch is answered with `AppendError` first. Tells the node loop when the stream
/// opens and closes.
pub async fn serve(
    segment: SegmentId,
    form: Form,
    send: SendStream,
    mut reader: FrameReader,
    shared: StreamContext,
) {
    let stream = StreamId(shared.next_stream.fetch_add(1, Ordering::Relaxed));
    let replies = spawn_writer_with::<FromSegd>(send, REPLIES);
    let closed = CancellationToken::new();
    let handle = AppendStream {
        form,
        replies: replies.clone(),
        closed: closed.clone(),
    };
    let open = NodeEvent::StreamOpen(stream, segment, handle);
    if shared.inbox.network.send(open).await.is_err() {
        return;
    }
    shared.counters.append_streams.inc();
    loop {
        let read = tokio::select! {
            biased;
            () = closed.cancelled() => {
                reader.stop(code::CANCELLED);
                break;
            }
            read = reader.read::<ToSegd>() => read,
        };
        let frame = match read {
            Ok(Some(frame)) => frame,
            Ok(None) => break,
            Err(error) => {
                shared.count_bad_frame(&error, "a router's append stream");
                break;
            }
        };
        let (ToSegd::Append { seq } | ToSegd::Resume { seq }) = frame.msg else {
            shared.counters.bad_frames.inc();
            reader.stop(code::BAD_FRAME);
            break;
        };
        let header = match check(&frame.payload) {
            Ok(header) => header,
            Err(error) => {
                // The router checked the batch, so it was corrupted in transit. Distrust the whole
                // stream.
                shared.counters.bad_batches.inc();
                tracing::warn!(%segment, %error, "received a bad batch; closing its stream");
                let _ = replies.try_send(Frame::new(FromSegd::AppendError { seq, error }));
                reader.stop(code::BAD_FRAME);
                break;
            }
        };
        shared.counters.appends.inc();
        let bytes = header.length as usize;
        let append = Input::Append {
            stream,
            seq,
            header,
            batch: batch::with_arrival(frame.payload, shared.health.clock.unix_ms()),
            resumes: matches!(frame.msg, ToSegd::Resume { .. }),
            trace: frame.trace,
        };
        if !shared.pass_on(append, bytes).await {
            break;
        }
    }
    shared.counters.append_streams.dec();
    shared.inbox.push(Input::StreamClosed { stream });
}

fn check(payload: &[u8]) -> Result<batch::BatchHeader, WireError> {
    let header = batch::BatchHeader::parse(payload)?;
    if header.marker().is_none() {
        header.with_all_records()?;
    }
    if header.length as usize != payload.len() {
        let detail = "an append must carry exactly one batch";
        return Err(WireError::refused(
            seamlog_wire::ErrorCode::BadBatch,
            detail,
        ));
    }
    batch::verify_crc(payload)?;
    Ok(header)
}
