//! Reads copies on the leader's order, before other copies are given up. The reading is as fast as
//! a repair, or as the scrub if that is faster. Like a repair, it slows down beside appends.

use super::Fills;
use super::pace::Pacer;
use crate::background::Background;
use crate::store::{CopyCheck, SegmentLog};
use seam_wire::SegmentId;
use segd_core::pace::Lane;
use std::sync::Arc;
use std::time::Duration;

/// The pause after an error that says nothing about the copy, such as a lack of descriptors.
const RETRY: Duration = Duration::from_secs(1);

impl Fills {
    /// Queues the segments. The leader sends no more until the node has read them.
    pub fn verify(&self, segments: Vec<SegmentId>) {
        self.unverified.lock().extend(segments);
        self.verify_ordered.notify_one();
    }

    /// Reads the queued segments, one at a time. Never returns.
    pub async fn run_verifications(self: Arc<Self>) {
        let rate = self
            .limits
            .repair_ceiling()
            .max(self.limits.scrub_bytes_per_s);
        let pacer = Pacer::new(rate, self.clock);
        loop {
            let Some(segment) = self.unverified.lock().first().copied() else {
                self.verify_ordered.notified().await;
                continue;
            };
            if let Some(log) = self.store.log(segment)
                && let Err(error) = run_paced(log, &pacer, &self.background).await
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

async fn run_paced(
    log: Arc<SegmentLog>,
    pacer: &Pacer,
    background: &Background,
) -> anyhow::Result<()> {
    let mut check = CopyCheck::new(log).without_cache();
    while !check.is_finished() {
        pacer.begin_step().await;
        let (bytes, rest) = seam_work::blocking(move || (check.step(), check)).await?;
        check = rest;
        let bytes = bytes? as usize;
        pacer.end_step(bytes);
        background.wait(Lane::Copies, bytes).await;
    }
    Ok(())
}
