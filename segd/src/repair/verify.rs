//! Verifies copies on the leader's order, before other copies are deleted. The node reads as fast
//! as for a repair, or as for the scrub (its periodic check of all files) if that is faster. It
//! slows down beside appends.

use super::Repairs;
use crate::store::CopyCheck;
use seamlog_wire::SegmentId;
use segd_core::pace::Lane;
use std::sync::Arc;
use std::time::Duration;

/// The pause after an error that says nothing about the copy, such as a lack of descriptors.
const RETRY: Duration = Duration::from_secs(1);

impl Repairs {
    /// Queues the segments. The leader sends no more until the node has read them.
    pub fn verify(&self, segments: Vec<SegmentId>) {
        self.unverified.lock().extend(segments);
        self.verify_ordered.notify_one();
    }

    /// Reads the queued segments, one at a time. Never returns.
    pub async fn run_verifications(self: Arc<Self>) {
        loop {
            let Some(segment) = self.unverified.lock().first().copied() else {
                self.verify_ordered.notified().await;
                continue;
            };
            if let Some(log) = self.store.log(segment)
                && let check = CopyCheck::new(log).without_cache()
                && let Err(error) = check
                    .run(Lane::Verifications, u64::MAX, &self.background)
                    .await
            {
                self.warn(format_args!("cannot verify {segment} for now: {error}"));
                tokio::time::sleep(RETRY).await;
                continue;
            }
            // The inventory must have the corruption before it says that the check is over.
            self.inbox.flush().await;
            self.unverified.lock().remove(&segment);
        }
    }
}
