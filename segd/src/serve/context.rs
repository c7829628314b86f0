//! What the task of each incoming stream shares with the rest of the node.

use crate::bucket::{Bucket, ObjectReader};
use crate::control::meta_backup::MetaBackup;
use crate::process::background::Background;
use crate::process::config::SegdLimits;
use crate::process::health::NodeHealth;
use crate::process::inbox::{Inbox, NodeEvent};
use crate::process::metrics::NodeMetrics;
use crate::repair::Repairs;
use crate::store::Store;
use seamlog_transport::pool::Pool;
use seamlog_transport::stream::StreamError;
use seamlog_wire::SegmentId;
use segd_core::io::Input;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

/// The handles that every stream's task needs.
#[derive(Clone)]
pub struct StreamContext {
    /// The queues to the node loop, the task that owns the core.
    pub inbox: Inbox,
    /// The replicas' records, which tails (read streams) and queries read directly.
    pub store: Arc<Store>,
    pub background: Background,
    pub repairs: Arc<Repairs>,
    pub counters: Arc<NodeMetrics>,
    pub limits: SegdLimits,
    /// The bytes of the messages that tails read and send.
    pub tail_pool: Arc<Pool>,
    /// Holds one permit for each further byte of payload that may wait for the node loop.
    pub queue_room: Arc<tokio::sync::Semaphore>,
    /// The most streams that a router may have open on one connection.
    pub max_streams: u32,
    pub health: Arc<NodeHealth>,
    pub meta_backup: Arc<MetaBackup>,
    pub bucket: Option<Arc<Bucket>>,
    /// Held while the node reads a copy to build its time index.
    pub indexing: Arc<tokio::sync::Mutex<()>>,
    /// The id for the next append stream.
    pub next_stream: Arc<AtomicU64>,
}

impl StreamContext {
    /// Returns a reader of the segment's object, if it has one and the node has a bucket.
    pub async fn object_reader(&self, segment: SegmentId) -> Option<ObjectReader> {
        self.bucket.as_ref()?.reader(segment).await
    }

    /// Queues an input with a payload of `bytes` for the node loop, waiting for room. Returns false
    /// if the node loop has stopped.
    pub async fn pass_on(&self, input: Input, bytes: usize) -> bool {
        let bytes = bytes.min(self.limits.input_bytes()) as u32;
        let room = Arc::clone(&self.queue_room).acquire_many_owned(bytes).await;
        let event = NodeEvent::Traffic(input, room.expect("the semaphore is never closed"));
        self.inbox.network.send(event).await.is_ok()
    }

    /// Counts and logs `error` if it is a malformed frame. Ignores streams that merely broke.
    pub fn count_bad_frame(&self, error: &StreamError, from: impl std::fmt::Display) {
        if matches!(error, StreamError::Frame(_)) {
            self.counters.bad_frames.inc();
            tracing::warn!(%from, %error, "received a bad frame; closing its stream");
        }
    }
}
