//! Keeps the caches of all segments within one budget. A cache is a segment's newest batches, or
//! the index of a closed copy that somebody reads.
//!
//! A write or read only notes its time. A periodic trim then frees the caches that were used
//! longest ago. It looks only at segments that were used since it last freed them.

use super::Store;
use super::log::{Batches, LogState, SegmentLog};
use crate::process::config::SegdLimits;
use parking_lot::Mutex;
use seamlog_service::memory_limit::MemoryLimit;
use seamlog_wire::SegmentId;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

const TRIM_EVERY: Duration = Duration::from_secs(1);
/// What a cached batch takes beside its bytes: its place in the queue, and its frame's header.
const BATCH_OVERHEAD_BYTES: usize = size_of::<Batches>() + 128;

/// What all segments of a store tell the trim.
#[derive(Default)]
pub struct CacheUse {
    /// The segments that may have a cache.
    segments: Mutex<BTreeSet<SegmentId>>,
    /// The bytes that may still be cached before a trim must run early.
    room_bytes: AtomicUsize,
    no_room: Notify,
}

impl SegmentLog {
    /// Notes a read, or a write that has cached `new_bytes`.
    pub(super) fn note_use(&self, state: &mut LogState, new_bytes: usize) {
        let all = &self.folder.cache_use;
        if state.used_at.replace(Instant::now()).is_none() {
            all.segments.lock().insert(self.id);
        }
        // `room_bytes` wraps around below 0, so only one write calls for the trim.
        if all.room_bytes.fetch_sub(new_bytes, Ordering::Relaxed) < new_bytes {
            all.no_room.notify_one();
        }
    }
}

impl LogState {
    fn cache_cost(&self) -> usize {
        let index = self
            .closed
            .map_or(0, |_| size_of_val(&self.contents.index[..]));
        self.cache_bytes + self.cache.len() * BATCH_OVERHEAD_BYTES + index
    }

    /// Frees all that can be read from the file again.
    fn free_cache(&mut self) {
        self.evict(0);
        self.cache.shrink_to_fit();
        if self.closed.is_some() {
            self.contents.index = Vec::new();
        }
        self.used_at.take_if(|_| self.cache.is_empty());
    }
}

impl Store {
    /// Frees the caches that were unused for `idle`, and then the least recently used ones until
    /// the rest fits into `budget_bytes`. Batches that their file still lacks stay. Returns the
    /// size of what stays.
    pub fn trim_cache(&self, budget_bytes: usize, idle: Duration) -> usize {
        let segments = &self.folder.cache_use.segments;
        let used = std::mem::take(&mut *segments.lock());
        let mut logs = Vec::from_iter(used.into_iter().filter_map(|id| self.log(id)));
        logs.sort_by_cached_key(|log| Reverse(log.state.lock().used_at));
        let mut kept_bytes = 0;
        for log in logs {
            let mut state = log.state.lock();
            let is_idle = state.used_at.is_none_or(|at| at.elapsed() >= idle);
            if is_idle || kept_bytes + state.cache_cost() > budget_bytes {
                state.free_cache();
            }
            kept_bytes += state.cache_cost();
            segments.lock().extend(state.used_at.map(|_| log.id));
        }
        kept_bytes
    }

    /// Keeps the caches within a quarter of `limits.memory_bytes`, and empty while memory is short.
    /// Never returns.
    pub async fn keep_cache_trimmed(self: Arc<Self>, limits: SegdLimits, memory: MemoryLimit) {
        let all = &self.folder.cache_use;
        let room_bytes = limits.memory_bytes / 16;
        let idle = Duration::from_millis(limits.cache_idle_ms);
        loop {
            all.room_bytes.store(room_bytes, Ordering::Relaxed);
            if !all.segments.lock().is_empty() {
                let budget_bytes = if memory.is_short() { 0 } else { 3 * room_bytes };
                let store = Arc::clone(&self);
                // This fails only when the process stops.
                let _ = seamlog_work::blocking(move || store.trim_cache(budget_bytes, idle)).await;
            }
            let _ = tokio::time::timeout(TRIM_EVERY, all.no_room.notified()).await;
        }
    }
}
