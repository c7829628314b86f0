//! The table of the ranges that clients of this router produce to.

use super::range::{ActiveRange, AnswerSink, RangeStatus};
use crate::cluster::state::Cluster;
use parking_lot::Mutex;
use router_core::forwarder::ClientStream;
use seamlog_wire::RangeId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// A range keeps its append streams for this long without a producer or an unanswered append.
const MAX_IDLE: Duration = Duration::from_secs(300);
const SWEEP_EVERY: Duration = Duration::from_secs(10);

pub struct ActiveRanges {
    pub(super) cluster: Arc<Cluster>,
    ranges: Mutex<BTreeMap<RangeId, Arc<ActiveRange>>>,
    /// The number of the next `ClientStream`.
    next_client: AtomicU64,
}

impl ActiveRanges {
    pub fn new(cluster: Arc<Cluster>) -> Self {
        ActiveRanges {
            cluster,
            ranges: Mutex::default(),
            next_client: AtomicU64::new(0),
        }
    }

    /// Adds a client to `range`, which starts if needed. Returns the range and the client's new id.
    pub fn join(
        &self,
        range: RangeId,
        answers: Box<dyn AnswerSink>,
    ) -> (Arc<ActiveRange>, ClientStream) {
        let id = ClientStream(self.next_client.fetch_add(1, Ordering::Relaxed));
        // Hold the lock until the client has joined, or `sweep` could close the range first.
        let mut ranges = self.ranges.lock();
        let start = || ActiveRange::start(range, self.cluster.clone());
        let range = ranges.entry(range).or_insert_with(start);
        range.join(id, answers);
        (range.clone(), id)
    }

    /// Periodically closes the ranges that have been unused for `MAX_IDLE`, and the unused ranges
    /// of deleted topics. Never returns.
    pub async fn sweep(&self) {
        loop {
            tokio::time::sleep(SWEEP_EVERY).await;
            self.close_if(|range| range.has_expired(MAX_IDLE));
        }
    }

    /// Returns `range` if a client has produced to it lately.
    pub fn get(&self, range: RangeId) -> Option<Arc<ActiveRange>> {
        self.ranges.lock().get(&range).cloned()
    }

    pub fn status(&self) -> Vec<RangeStatus> {
        let ranges = self.ranges.lock();
        ranges.values().map(|range| range.status()).collect()
    }

    /// Closes and removes the ranges for which `pick` returns true.
    pub fn close_if(&self, pick: impl Fn(&ActiveRange) -> bool) {
        for (_, range) in self.ranges.lock().extract_if(.., |_, range| pick(range)) {
            range.close();
        }
    }
}

impl Drop for ActiveRanges {
    /// Only a router that ends without a shutdown has ranges left, as in a simulated crash. They
    /// keep their streams and connections, because a killed process closes none.
    fn drop(&mut self) {
        std::mem::take(self.ranges.get_mut())
            .into_values()
            .for_each(std::mem::forget);
    }
}
