//! Uploads the node's complete file of a sealed segment, byte for byte. Another node then checks
//! it.

use super::Bucket;
use super::jobs::JobError;
use bytes::Bytes;
use futures::StreamExt;
use parking_lot::Mutex;
use seamlog_wire::bucket::{JobResult, ObjectName};
use seamlog_wire::copies::Digest;
use seamlog_work::blocking;
use segd_bucket::StoreError;
use segd_core::pace::Lane;
use std::sync::Arc;

/// The size of one read of the file. Larger ones would hold up the journal's syncs.
const STEP_BYTES: u64 = 512 << 10;
/// A store buffers about this much of one upload.
const BUFFERED_BYTES: u64 = 24 << 20;

impl Bucket {
    /// Uploads the copy that has `digest`, under `name` with a new random tag.
    pub(super) async fn upload(
        &self,
        name: ObjectName,
        digest: Digest,
        lane: Lane,
    ) -> Result<JobResult, JobError> {
        let store = Arc::clone(&self.store);
        let segment = name.segment;
        let unreadable = |why: &dyn std::fmt::Display| {
            JobError::Skipped(format!("cannot read its copy of {segment}: {why}"))
        };
        let opened = blocking(move || store.closed_file(segment, digest)).await;
        let opened = opened.map_err(|why| unreadable(&why))?;
        let (file, bytes) = opened.map_err(|why| unreadable(&why))?;
        let _turn = self.transfer_turn(bytes.min(BUFFERED_BYTES)).await;

        let read_error = Mutex::new(None);
        let steps = futures::stream::iter((0..bytes).step_by(STEP_BYTES as usize));
        let pieces = steps.then(|at| {
            let file = Arc::clone(&file);
            let range = at..bytes.min(at + STEP_BYTES);
            let read_error = &read_error;
            async move {
                let len = (range.end - at) as usize;
                self.pace(lane, len).await;
                let store = Arc::clone(&self.store);
                let read = blocking(move || {
                    let mut piece = Vec::with_capacity(len);
                    store.evict_behind(&*file, range.clone());
                    file.read_appending(&mut piece, range).map(|()| piece)
                });
                let piece = read.await.unwrap_or_else(|why| Err(why.into()));
                piece
                    .map(Bytes::from)
                    .map_err(|why| StoreError::Failed(read_error.lock().insert(why).to_string()))
            }
        });
        let tag = rand::random();
        let path = ObjectName { tag, ..name }.path(self.seen()?.cluster);
        let outcome = self.remote.put(&path, pieces).await;
        if let Some(why) = read_error.into_inner() {
            return Err(unreadable(&why));
        }
        outcome?;
        Ok(JobResult::Put { tag, bytes })
    }
}
