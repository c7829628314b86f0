//! The calls of the object store, each with a limit on its time.

use super::{BucketMetrics, ObjectError};
use bytes::Bytes;
use futures::{Stream, StreamExt};
use parking_lot::Mutex;
use segd_bucket::{Listed, ObjectStore, StoreError};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until, timeout};

/// A put fails if the store takes no piece for this many timeouts. The store sends several pieces
/// at once.
const PUT_TIMEOUTS: u32 = 3;

/// A handle of the store. Its clones share the connections.
#[derive(Clone)]
pub struct Remote {
    pub objects: Arc<dyn ObjectStore>,
    /// The limit for one request.
    pub timeout: Duration,
    pub metrics: Arc<BucketMetrics>,
}

impl Remote {
    /// Returns exactly these bytes of an object that must have them.
    pub async fn get(&self, name: &str, bytes: Range<u64>) -> Result<Bytes, ObjectError> {
        let found = self.get_front(name, bytes.clone()).await?;
        if bytes.start + (found.len() as u64) < bytes.end {
            return Err(ObjectError::cut_at(bytes.start + found.len() as u64));
        }
        Ok(found)
    }

    /// Returns these bytes of an object, or as many as it has.
    pub async fn get_front(&self, name: &str, bytes: Range<u64>) -> Result<Bytes, ObjectError> {
        self.metrics.bucket_requests.inc();
        let mut found = self.in_time(self.objects.get(name, bytes.clone())).await?;
        self.metrics.bucket_get_bytes.inc_by(found.len() as u64);
        found.truncate((bytes.end - bytes.start) as usize);
        Ok(found)
    }

    /// Stores `pieces` as a new object. It takes as long as the store keeps taking them.
    pub async fn put(
        &self,
        name: &str,
        pieces: impl Stream<Item = Result<Bytes, StoreError>> + Send,
    ) -> Result<(), ObjectError> {
        self.metrics.bucket_requests.inc();
        let patience = self.timeout * PUT_TIMEOUTS;
        let deadline = Mutex::new(Instant::now() + patience);
        let pieces = pieces.inspect(|piece| {
            *deadline.lock() = Instant::now() + patience;
            let bytes = piece.as_ref().map_or(0, Bytes::len);
            self.metrics.bucket_put_bytes.inc_by(bytes as u64);
        });
        let stalled = async {
            while let at = { *deadline.lock() }
                && Instant::now() < at
            {
                sleep_until(at).await;
            }
        };
        let outcome = tokio::select! {
            biased;
            outcome = self.objects.put(name, pieces.boxed()) => Some(outcome),
            () = stalled => None,
        };
        self.judge(outcome)
    }

    /// Stores a small object.
    pub async fn put_whole(&self, name: &str, bytes: Bytes) -> Result<(), ObjectError> {
        const PIECE_BYTES: usize = 1 << 20;
        let pieces = bytes.chunks(PIECE_BYTES).map(|it| Ok(bytes.slice_ref(it)));
        let pieces = Vec::from_iter(pieces);
        self.put(name, futures::stream::iter(pieces)).await
    }

    /// Returns a whole object of this size.
    pub async fn get_whole(&self, name: &str, bytes: u64) -> Result<Bytes, ObjectError> {
        const STEP_BYTES: u64 = 4 << 20;
        let mut whole = Vec::new();
        for at in (0..bytes).step_by(STEP_BYTES as usize) {
            whole.extend_from_slice(&self.get(name, at..bytes.min(at + STEP_BYTES)).await?);
        }
        Ok(whole.into())
    }

    /// Lists `folder`, and returns what `keep` makes of its objects.
    pub async fn list<T>(
        &self,
        folder: &str,
        keep: impl Fn(&Listed) -> Option<T>,
    ) -> Result<Vec<T>, ObjectError> {
        self.metrics.bucket_requests.inc();
        let mut listing = self.objects.list(folder);
        let mut kept = Vec::new();
        while let Some(listed) = self
            .in_time(async { listing.next().await.transpose() })
            .await?
        {
            kept.extend(keep(&listed));
            tokio::task::coop::consume_budget().await;
        }
        Ok(kept)
    }

    pub async fn delete(&self, name: &str) -> Result<(), ObjectError> {
        self.metrics.bucket_requests.inc();
        self.in_time(self.objects.delete(name)).await?;
        self.metrics.bucket_deletions.inc();
        Ok(())
    }

    async fn in_time<T>(
        &self,
        call: impl Future<Output = Result<T, StoreError>>,
    ) -> Result<T, ObjectError> {
        self.judge(timeout(self.timeout, call).await.ok())
    }

    /// Converts the outcome of a call; `None` stands for a timeout.
    fn judge<T>(&self, outcome: Option<Result<T, StoreError>>) -> Result<T, ObjectError> {
        let why = match outcome {
            Some(Ok(value)) => return Ok(value),
            Some(Err(StoreError::NotFound)) => return Err(ObjectError::NotFound),
            Some(Err(StoreError::Failed(why))) => why,
            None => "the bucket gives no answer within bucket.timeout_ms".to_owned(),
        };
        self.metrics.bucket_failures.inc();
        Err(ObjectError::request_failed(why))
    }
}
