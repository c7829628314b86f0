//! Reads a client's produce stream, verifies each batch and hands it to its range. The range writes
//! the answers.

use crate::listen::count_read_error;
use crate::range::{ActiveRange, ProducingClient};
use crate::router::Router;
use router_core::forwarder::{ClientAppend, ClientStream, Input, ProducerSeq};
use seam_transport::quic::{SendStream, code};
use seam_transport::stream::{FrameReader, FrameSender, spawn_writer};
use seam_wire::frame::Frame;
use seam_wire::msg::{FromRouter, ToRouter};
use seam_wire::{ErrorCode, RangeId, WireError, batch};
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// Sends `ProduceOpened` to the client named `peer`, and passes its appends to `range` until the
/// client finishes or the router stops. Returns once the client has its last answer, or the stream
/// breaks. An invalid batch fails alone; an invalid frame ends the stream.
pub async fn serve(
    router: &Arc<Router>,
    peer: &str,
    range: RangeId,
    send: SendStream,
    mut reader: FrameReader,
) {
    let replies = spawn_writer(send, router.limits.client_acks);
    let opened = Frame::new(FromRouter::ProduceOpened {
        range,
        max_batch_bytes: u32::try_from(router.limits.max_batch_bytes).unwrap_or(u32::MAX),
    });
    if replies.send(opened.range(range)).await.is_err() {
        return;
    }
    let too_slow = CancellationToken::new();
    let client = ProducingClient {
        replies: replies.clone(),
        unanswered: 0,
        finished: false,
        too_slow: too_slow.clone(),
    };
    let (range, client) = router.ranges.join(router, range, client);
    router.metrics.produce_streams.inc();
    let reading = read_appends(peer, &range, client, &mut reader, &replies);
    let result = too_slow.run_until_cancelled(reading).await;
    router.metrics.produce_streams.dec();
    match result {
        Some(Ok(())) => {
            range.finish(client);
            // A client that finishes its side but does not wait for the answers has left.
            if replies.finish().await.is_ok() {
                return;
            }
        }
        Some(Err(Some(error))) => {
            let _ = replies.send(Frame::new(FromRouter::Error { error })).await;
            reader.stop(code::BAD_FRAME);
        }
        Some(Err(None)) => {}
        None => reader.stop(code::CANCELLED),
    }
    range.step(Input::ClientGone { client }, None);
}

/// Reads appends until the client finishes its side or the router stops. Fails with the error to
/// send if the client breaks the protocol, and with `None` if the client has left.
async fn read_appends(
    peer: &str,
    range: &Arc<ActiveRange>,
    client: ClientStream,
    reader: &mut FrameReader,
    replies: &FrameSender<FromRouter>,
) -> Result<(), Option<WireError>> {
    let router = &range.router;
    let limits = router.limits.batch();
    let timeout_us = router.limits.append_deadline_ms.saturating_mul(1_000);
    for seq in 0.. {
        let read = router.stop.run_until_cancelled(reader.read::<ToRouter>());
        let frame = match read.await {
            Some(Ok(Some(frame))) => frame,
            Some(Ok(None)) | None => break,
            Some(Err(error)) => return Err(count_read_error(router, peer, error)),
        };
        if frame.msg != (ToRouter::Append { seq }) {
            let detail = format!("expected append {seq} on this stream, got {:?}", frame.msg);
            router.errors.bad_frame(peer, "order", &detail);
            return Err(Some(WireError::refused(ErrorCode::InvalidArgument, detail)));
        }
        let producer = match batch::verify_with(&frame.payload, &limits).map_err(WireError::from) {
            Ok(header) => header.producer,
            Err(error) => {
                router.errors.bad_batch(error.code);
                let answer = Frame::new(FromRouter::AppendError { seq, error }).range(range.id);
                replies.send(answer).await.map_err(|_| None)?;
                continue;
            }
        };
        let Frame { payload, trace, .. } = frame;
        router.metrics.append_bytes.inc_by(payload.len() as u64);
        range
            .metrics
            .topic_append_bytes
            .inc_by(payload.len() as u64);
        let mut append = ClientAppend {
            client,
            seq,
            producer: producer.map(|(id, epoch, base_sequence)| ProducerSeq {
                id,
                epoch,
                base_sequence,
            }),
            payload,
            received: router.clock.now(),
            deadline: Default::default(),
            trace,
        };
        tokio::select! {
            biased;
            () = range.wait_for_room(&append) => {}
            _ = replies.closed() => return Err(None),
        }
        append.deadline = router.clock.now().after_us(timeout_us);
        range.step(Input::Append(append), None);
    }
    Ok(())
}
