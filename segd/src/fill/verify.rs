//! Reads copies on the leader's order, before other copies are given up. The reading is as fast as
//! a repair, or as the scrub if that is faster.

use super::Fills;
use crate::store::CopyCheck;
use seam_wire::SegmentId;
use std::time::Duration;

/// The pause after an error that says nothing about the copy, such as a lack of descriptors.
const RETRY: Duration = Duration::from_secs(1);
/// What a small file counts as. It is little, because an operator waits for the result.
const MIN_STEP_BYTES: u64 = 32 << 10;

impl Fills {
    /// Queues the segments. The leader sends no more until the node has read them.
    pub fn verify(&self, segments: Vec<SegmentId>) {
        self.unverified.lock().extend(segments);
        self.verify_ordered.notify_one();
    }

    /// Reads the queued segments, one at a time. Never returns.
    pub async fn run_verifications(self: std::sync::Arc<Self>) {
        let rate = self
            .limits
            .repair_bytes_per_s
            .max(self.limits.scrub_bytes_per_s);
        loop {
            let Some(segment) = self.unverified.lock().first().copied() else {
                self.verify_ordered.notified().await;
                continue;
            };
            if let Some(log) = self.store.log(segment)
                && let Err(error) = CopyCheck::new(log).run(rate, MIN_STEP_BYTES).await
            {
                self.warn(format_args!("cannot verify {segment} for now: {error}"));
                tokio::time::sleep(RETRY).await;
                continue;
            }
            // The inventory must have the damage before it says that the reading is over.
            self.inbox.flush().await;
            self.unverified.lock().remove(&segment);
        }
    }
}
