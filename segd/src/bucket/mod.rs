//! The node's work in the bucket (ADR 103). Only nodes talk to the bucket, and nothing else on a
//! node waits for it (invariant B4).
//!
//! An *object* is a sealed segment's copy in the bucket. `jobs` runs the leader's orders: to
//! `upload` copies, `check` objects, put `backups` of metad and collect the `garbage`. Tails,
//! searches and repairs get a `reader`, which takes its bytes from shared `blocks`. Checks and
//! readers go through an object's `envelopes`, and trust no byte that the bucket gives (invariant
//! B5).

mod backups;
mod blocks;
mod check;
mod envelopes;
mod fetch;
mod garbage;
mod jobs;
mod reader;
mod remote;
mod upload;

pub use fetch::fetch_backup;
pub use reader::ObjectReader;
pub use remote::Remote;
pub use segd_core::object_error::ObjectError;

use crate::process::background::Background;
use crate::process::config::SegdConfig;
use crate::process::inbox::Inbox;
use crate::store::Store;
use blocks::Blocks;
use parking_lot::Mutex;
use seamlog_service::metrics::Registry;
use seamlog_transport::meta_client::MetaClient;
use seamlog_wire::SegmentId;
use seamlog_wire::bucket::MAX_SUSPECTS;
use seamlog_wire::identity::HistoryPoint;
use segd_bucket::ObjectStore;
use segd_core::pace::Lane;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::Instant;

seamlog_service::metric_struct! {
    /// One field for each metric, named like the metric.
    pub struct BucketMetrics {
        /// Requests to the bucket
        pub bucket_requests: Counter,
        /// Requests to the bucket that failed or timed out
        pub bucket_failures: Counter,
        /// Bytes sent to the bucket
        pub bucket_put_bytes: Counter,
        /// Bytes received from the bucket, for readers, repairs and read-backs
        pub bucket_get_bytes: Counter,
        /// Objects, backups and lists of garbage that this node deleted from the bucket
        pub bucket_deletions: Counter,
        /// Readings that found an object missing or corrupt
        pub bucket_bad_objects: Counter,
        /// Bytes of objects that the node keeps in memory for readers
        pub bucket_cache_bytes: Gauge,
    }
}

/// Everything that a node needs to use the bucket.
pub struct Bucket {
    url: String,
    remote: Remote,
    metad: MetaClient,
    store: Arc<Store>,
    inbox: Inbox,
    background: Background,
    jobs: Mutex<jobs::Jobs>,
    /// Holds a permit for each further KiB that uploads and checks may buffer.
    transfer_room: Semaphore,
    transfer_kib: u32,
    blocks: Arc<Blocks>,
    /// Holds a permit for each further read that may run. Each buffers a block or a batch.
    read_turns: Semaphore,
    /// The segments whose objects recently failed a read, and whether the leader was told.
    suspects: Mutex<BTreeMap<SegmentId, (Instant, bool)>>,
    old_indexes: reader::OldIndexes,
}

/// A node names a suspect to the leader again after this many timeouts at the earliest.
const SUSPECT_TIMEOUTS: u32 = 6;

impl Bucket {
    /// Returns `None` if the settings name no bucket. `objects` replaces the store at their URL.
    /// Sends no request.
    pub fn open(
        config: &SegdConfig,
        objects: Option<Arc<dyn ObjectStore>>,
        (metad, store, inbox): (&MetaClient, &Arc<Store>, &Inbox),
        background: &Background,
        registry: &Registry,
    ) -> anyhow::Result<Option<Arc<Bucket>>> {
        let Some(url) = config.bucket.url().map_err(anyhow::Error::msg)? else {
            return Ok(None);
        };
        let objects = objects.map_or_else(|| url.open(), Ok);
        let remote = Remote {
            objects: objects.map_err(anyhow::Error::msg)?,
            timeout: Duration::from_millis(config.bucket.timeout_ms),
            metrics: Arc::new(BucketMetrics::new(registry)),
        };
        let memory_bytes = config.limits.memory_bytes;
        let transfer_kib = u32::try_from((memory_bytes / 16) >> 10).unwrap_or(u32::MAX);
        let idle = Duration::from_millis(config.limits.cache_idle_ms);
        Ok(Some(Arc::new(Bucket {
            url: url.to_string(),
            blocks: Blocks::new(remote.clone(), memory_bytes as u64 / 8, idle),
            remote,
            metad: metad.clone(),
            store: Arc::clone(store),
            inbox: inbox.clone(),
            background: background.clone(),
            jobs: Mutex::default(),
            transfer_room: Semaphore::new(transfer_kib as usize),
            transfer_kib,
            read_turns: Semaphore::new((memory_bytes >> 24).clamp(4, 256)),
            suspects: Mutex::default(),
            old_indexes: Default::default(),
        })))
    }

    /// Frees the blocks that nobody reads any more. Never returns.
    pub async fn keep_cache_trimmed(self: Arc<Self>) {
        self.blocks.keep_trimmed().await;
    }

    /// Returns the newest metadata that the node has seen.
    fn seen(&self) -> Result<HistoryPoint, ObjectError> {
        let unknown = || ObjectError::Unreachable("the node has joined no cluster yet".to_owned());
        self.metad.seen().ok_or_else(unknown)
    }

    /// Waits until a transfer may buffer `bytes`, or all the room if that is less.
    async fn transfer_turn(&self, bytes: u64) -> impl Send + use<'_> {
        let kib = bytes.div_ceil(1 << 10).min(self.transfer_kib.into());
        self.transfer_room.acquire_many(kib as u32).await
    }

    /// Counts `bytes` of a transfer, and sleeps until its `lane` may take the next step.
    async fn pace(&self, lane: Lane, bytes: usize) {
        self.background.wait(lane, bytes).await;
        self.background.wait_for_ceiling(lane).await;
    }

    /// Notes for the next heartbeat that the segment's object may be bad. Logs `why` only if the
    /// node has no other suspect.
    fn suspect(&self, segment: SegmentId, why: &ObjectError) {
        let mut suspects = self.suspects.lock();
        if suspects.len() < MAX_SUSPECTS && !suspects.contains_key(&segment) {
            if suspects.is_empty() {
                tracing::warn!(%segment, "an object may be bad, and metad has it read: {why}");
            }
            if !matches!(why, ObjectError::Unreachable(_)) {
                self.remote.metrics.bucket_bad_objects.inc();
            }
            suspects.insert(segment, (Instant::now(), false));
        }
    }

    /// Returns the suspects that the leader does not know yet.
    fn take_suspects(&self) -> Vec<SegmentId> {
        let (mut suspects, pause) = (self.suspects.lock(), self.remote.timeout * SUSPECT_TIMEOUTS);
        suspects.retain(|_, (since, is_told)| !*is_told || since.elapsed() < pause);
        let is_new = |(id, it): (&SegmentId, &mut (Instant, bool))| {
            (!std::mem::replace(&mut it.1, true)).then_some(*id)
        };
        suspects.iter_mut().filter_map(is_new).collect()
    }
}
