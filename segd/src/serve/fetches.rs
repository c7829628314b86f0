//! Serves the batches and producer tables that other nodes fetch for their repairs.

use crate::serve::context::StreamContext;
use seamlog_transport::stream::{FrameReader, FrameWriter};
use seamlog_wire::fetch::{Fetch, Fetched, Wanted};
use seamlog_wire::frame::Frame;
use seamlog_wire::{ErrorCode, NodeId, WireError};
use segd_core::pace::Lane;
use segd_core::repair::step_bytes;

/// Answers the one request on a stream that the node `from` opened. A request for batches waits for
/// the rate limit, and gets at most the bytes of one repair step, or a single batch. A failed read
/// becomes a retryable [`Fetched::Error`].
pub async fn serve(
    from: NodeId,
    mut writer: FrameWriter,
    mut reader: FrameReader,
    shared: StreamContext,
) {
    let mut request = match reader.read::<Fetch>().await {
        Ok(Some(request)) => request,
        Ok(None) => return,
        Err(error) => return shared.count_bad_frame(&error, from),
    };
    let form = request.form;
    if let Wanted::Batches { max_bytes, .. } = &mut request.msg.wanted {
        *max_bytes = step_bytes(shared.limits.ceilings().repairs).min(*max_bytes);
        tokio::select! {
            biased;
            () = shared.background.wait_for_ceiling(Lane::Serves) => {}
            _ = writer.stopped() => return,
        }
    }
    let answer = shared
        .repairs
        .read_local(request)
        .await
        .unwrap_or_else(|error| {
            let error = WireError::retry(ErrorCode::Unavailable, error.to_string());
            Frame::new(Fetched::Error(error))
        });
    shared
        .counters
        .repair_served_bytes
        .inc_by(answer.payload.len() as u64);
    let pause = |bytes| shared.background.pause(Lane::Serves, bytes);
    if writer.write_paced(&answer.form(form), pause).await.is_ok() {
        let _ = writer.finish(); // This fails only if the asker has left.
    }
}
