//! Accepts the connections of clients, and dispatches each stream by its first frame.

use crate::router::Router;
use crate::{offsets, produce, tail};
use seam_transport::Role;
use seam_transport::quic::{self, Acceptor, RecvStream, SendStream, code};
use seam_transport::stream::{FrameReader, FrameWriter, StreamError};
use seam_wire::frame::Frame;
use seam_wire::msg::{FromRouter, ToRouter};
use seam_wire::{ErrorCode, WireError};
use std::sync::Arc;
use std::time::Duration;

/// How long the router waits for a client to receive a stream's last message.
const LAST_MESSAGE_TIMEOUT: Duration = Duration::from_secs(1);

/// Serves each client connection in a task of its own. Closes the connections of other roles.
/// A client may have `max_streams` streams open.
pub async fn accept_loop(mut acceptor: Acceptor, router: Arc<Router>, max_streams: u32) {
    while let Some(accepted) = acceptor.accept().await {
        let (connection, peer, router) = (accepted.connection, accepted.principal, router.clone());
        if peer.role != Role::Client {
            let reason = "a router serves clients only";
            router.metrics.not_authorized.inc();
            tracing::warn!(%peer, "{reason}");
            quic::close(&connection, code::NOT_AUTHORIZED, reason);
            continue;
        }
        tokio::spawn(async move {
            let mut streams = quic::IncomingStreams::new(connection, max_streams);
            while let Some((send, recv, open)) = streams.accept().await {
                let (serving, peer) = (router.clone(), peer.name.clone());
                router.streams.spawn(async move {
                    serve_stream(serving, peer, send, recv).await;
                    drop(open);
                });
            }
        });
    }
}

/// Serves one stream to its end. Returns `None` where the client needs no last message from here.
async fn serve_stream(
    router: Arc<Router>,
    peer: Arc<str>,
    send: SendStream,
    recv: RecvStream,
) -> Option<()> {
    let (mut reader, mut writer) = (FrameReader::new(recv), FrameWriter::new(send));
    let resolve = |topic: String, id, index| router.metadata.read().resolve(&topic, id, index);
    let last = match reader.read().await.transpose()?.map(|frame| frame.msg) {
        Ok(ToRouter::ProduceOpen {
            topic,
            topic_id,
            range_index,
        }) => match resolve(topic, topic_id, range_index) {
            Ok(range) => {
                produce::serve(&router, &peer, range, writer.into_inner(), reader).await;
                return None;
            }
            Err(error) => Err(error),
        },
        Ok(ToRouter::TailOpen {
            topic,
            topic_id,
            range_index,
            from,
            follow,
        }) => match resolve(topic, topic_id, range_index) {
            Ok(range) => tail::serve(&router, range, from, follow, &mut writer).await?,
            Err(error) => Err(error),
        },
        Ok(ToRouter::Offsets {
            topic,
            topic_id,
            range_index,
        }) => match resolve(topic, topic_id, range_index) {
            Ok(range) => offsets::answer(&router, range).await,
            Err(error) => Err(error),
        },
        Ok(ToRouter::FindTopic { topic }) => {
            let chains = router.metadata.read();
            chains
                .find_topic(&topic, None)
                .map(|found| FromRouter::TopicFound {
                    id: found.id,
                    ranges: found.ranges.len() as u32,
                })
        }
        Ok(ToRouter::Append { .. }) => {
            let detail = "a produce stream begins with ProduceOpen, not with an append";
            router.errors.bad_frame(&peer, "order", &detail);
            reader.stop(code::BAD_FRAME);
            Err(WireError::refused(ErrorCode::InvalidArgument, detail))
        }
        Err(error) => Err(count_read_error(&router, &peer, error)?),
    };
    let last = last.unwrap_or_else(|error| {
        router.errors.stream_error(error.code);
        FromRouter::Error { error }
    });
    writer.write(&Frame::new(last)).await.ok()?;
    writer.finish().ok()?;
    // A shutdown closes the connection after this task, which drops whatever has not arrived.
    let _ = tokio::time::timeout(LAST_MESSAGE_TIMEOUT, writer.stopped()).await;
    Some(())
}

/// Counts an invalid or truncated frame from `peer`. Returns the error to send back if the frame
/// was invalid, and `None` if the stream just ended or broke.
pub fn count_read_error(router: &Router, peer: &str, error: StreamError) -> Option<WireError> {
    if let StreamError::Truncated { .. } = error {
        router.errors.bad_frame(peer, "truncated", &error);
    } else if let StreamError::Frame(error) = error {
        router.errors.bad_frame(peer, "frame", &error);
        return Some(error.into());
    }
    None
}
