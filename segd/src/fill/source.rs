//! Reads this node's data of a sealed segment for a fill, its own or another node's. Any data will
//! do, even a damaged copy or a lost replica: the receiver proves what it takes.
//!
//! A fill builds a node's copy of a sealed segment from the nodes that have its data, the sources.

use super::Fills;
use crate::listen::StreamContext;
use crate::store::{ReadError, Store};
use seam_transport::stream::{FrameReader, FrameWriter};
use seam_wire::fetch::{Fetch, Fetched, Wanted};
use seam_wire::frame::Frame;
use seam_wire::{ErrorCode, NodeId, WireError};
use segd_core::fill::step_bytes;
use segd_core::pace::Lane;
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl Fills {
    /// Answers the one request on a stream that the node `from` opened. A request for batches waits
    /// for the ceiling, and gets one step's worth at most, or a single batch. A failed read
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
            .fills
            .read_local(request)
            .await
            .unwrap_or_else(|error| {
                let error = WireError::retry(ErrorCode::Unavailable, error.to_string());
                Frame::new(Fetched::Error(error))
            });
        shared
            .counters
            .fill_served_bytes
            .inc_by(answer.payload.len() as u64);
        let pause = |bytes| shared.background.pause(Lane::Serves, bytes);
        if writer.write_paced(&answer.form(form), pause).await.is_ok() {
            let _ = writer.finish(); // This fails only if the asker has left.
        }
    }

    /// Answers a request from this node's disk, without a rate limit. Data with another range or
    /// start counts as none. Fails until metad has admitted the node, but not for damage.
    pub(super) async fn read_local(&self, request: Frame<Fetch>) -> anyhow::Result<Frame<Fetched>> {
        anyhow::ensure!(
            self.is_admitted.load(Ordering::Relaxed),
            "metad has not admitted it yet"
        );
        let store = Arc::clone(&self.store);
        Ok(seam_work::blocking(move || read(&store, request)).await??)
    }
}

fn read(store: &Store, request: Frame<Fetch>) -> Result<Frame<Fetched>, ReadError> {
    let (segment, expected) = (request.segment, (request.range, request.msg.start));
    let is_foreign = store
        .origin(segment)
        .is_some_and(|origin| origin != expected);
    Ok(match request.msg.wanted {
        Wanted::Table => Frame::new(Fetched::Table(
            store.try_table(segment)?.filter(|_| !is_foreign),
        )),
        Wanted::Batches { .. } if is_foreign => Frame::new(Fetched::Batches),
        Wanted::Batches { offsets, max_bytes } => {
            let found =
                store.read_sound(segment, offsets.start, offsets.end, max_bytes as usize)?;
            Frame::new(Fetched::Batches).payload(found.unwrap_or_default().2)
        }
    })
}
