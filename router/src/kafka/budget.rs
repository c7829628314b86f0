//! The memory that the large requests and answers of all Kafka connections share (ADR 57).
//!
//! While any of it is free, a request of any size gets its part. So small ones cannot starve a
//! large one, and such parts exceed the limit by one at most. Bytes that the router already holds
//! never wait, because nothing would count them meanwhile. They may overdraw the budget.

use super::end::End;
use seam_service::metrics::Registry;
use tokio::sync::watch;

/// A request or an answer up to this size needs no part, so a heartbeat never waits for memory.
pub const SMALL_BYTES: usize = 64 << 10;
/// The overdraft is as large as the limit, but has room for the largest request in any case.
const MIN_OVERDRAFT_BYTES: usize = 64 << 20;

seam_service::metric_struct! {
    struct BudgetMetrics {
        /// Bytes that large requests and answers of Kafka clients take.
        kafka_buffer_bytes: Gauge,
        /// Requests and answers of Kafka clients that waited for memory.
        kafka_waits_for_memory: Counter,
    }
}

pub struct Budget {
    limit_bytes: usize,
    used_bytes: watch::Sender<usize>,
    metrics: BudgetMetrics,
}

impl Budget {
    pub fn new(limit_bytes: usize, registry: &Registry) -> Self {
        Budget {
            limit_bytes,
            used_bytes: watch::Sender::new(0),
            metrics: BudgetMetrics::new(registry),
        }
    }

    /// Returns an empty part.
    pub fn part(&self) -> Part<'_> {
        Part {
            budget: self,
            bytes: 0,
        }
    }

    pub fn is_half_used(&self) -> bool {
        *self.used_bytes.borrow() >= self.limit_bytes / 2
    }

    /// Returns the limit with its overdraft.
    fn ceiling_bytes(&self) -> usize {
        self.limit_bytes + self.limit_bytes.max(MIN_OVERDRAFT_BYTES)
    }
}

/// The memory of one request and its answer. Dropping it gives the memory back.
pub struct Part<'b> {
    budget: &'b Budget,
    bytes: usize,
}

impl Part<'_> {
    /// Waits until the part covers `bytes`. It holds nothing while it waits, or two parts could
    /// wait for each other. Cancel safe.
    pub async fn grow_to(&mut self, bytes: usize) {
        let limit_bytes = self.budget.limit_bytes;
        if self.covers(bytes) || self.exchange(bytes, limit_bytes) {
            return;
        }
        self.budget.metrics.kafka_waits_for_memory.inc();
        let mut room = self.budget.used_bytes.subscribe();
        while !self.exchange(bytes, limit_bytes) {
            room.changed().await.expect("the budget keeps the sender");
        }
    }

    /// Covers `bytes` at once. Fails if the overdraft is used up too.
    pub fn overdraw_to(&mut self, bytes: usize) -> Result<(), End> {
        if self.covers(bytes) || self.exchange(bytes, self.budget.ceiling_bytes()) {
            return Ok(());
        }
        let detail = "Kafka clients have used up their memory; raise limits.memory_bytes";
        Err(End::cut("memory", detail))
    }

    fn covers(&self, bytes: usize) -> bool {
        bytes <= self.bytes.max(SMALL_BYTES)
    }

    pub fn release(&mut self) {
        if self.bytes > 0 {
            self.exchange(0, 0);
        }
    }

    /// Returns true if this part holds memory while another waits for some, or none is left.
    pub fn delays_others(&self) -> bool {
        let used = &self.budget.used_bytes;
        let is_used_up = *used.borrow() >= self.budget.ceiling_bytes();
        self.bytes > 0 && (is_used_up || used.receiver_count() > 0)
    }

    /// Gives back what the part holds, and takes `bytes` if the others hold less than
    /// `bound_bytes`. Returns whether it did.
    fn exchange(&mut self, bytes: usize, bound_bytes: usize) -> bool {
        let budget = self.budget;
        budget.used_bytes.send_if_modified(|used| {
            let others = *used - self.bytes;
            self.bytes = if others < bound_bytes { bytes } else { 0 };
            *used = others + self.bytes;
            budget.metrics.kafka_buffer_bytes.set(*used as i64);
            *used < budget.limit_bytes
        });
        self.bytes == bytes
    }
}

impl Drop for Part<'_> {
    fn drop(&mut self) {
        self.release();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use std::pin::pin;

    #[test]
    fn only_a_large_part_waits_and_only_while_nothing_is_free() {
        let budget = Budget::new(1 << 20, &Registry::default());
        let (mut first, mut second) = (budget.part(), budget.part());
        assert!(first.grow_to(2 << 20).now_or_never().is_some());
        assert!(first.grow_to(3 << 20).now_or_never().is_some());
        assert!(second.grow_to(SMALL_BYTES).now_or_never().is_some());
        assert!(!first.delays_others());
        let mut growing = pin!(second.grow_to(SMALL_BYTES + 1));
        assert!(growing.as_mut().now_or_never().is_none());
        assert!(first.delays_others());
        drop(first);
        assert!(growing.now_or_never().is_some());
        assert_eq!(*budget.used_bytes.borrow(), SMALL_BYTES + 1);
    }

    #[test]
    fn bytes_that_exist_are_counted_at_once_or_refused() {
        let budget = Budget::new(1 << 20, &Registry::default());
        let (mut first, mut second) = (budget.part(), budget.part());
        assert!(first.overdraw_to(40 << 20).is_ok());
        assert!(!first.delays_others());
        assert!(second.overdraw_to(40 << 20).is_ok());
        assert!(first.delays_others());
        assert!(budget.part().overdraw_to(SMALL_BYTES).is_ok());
        assert!(budget.part().overdraw_to(SMALL_BYTES + 1).is_err());
        assert_eq!(*budget.used_bytes.borrow(), 80 << 20);
    }
}
