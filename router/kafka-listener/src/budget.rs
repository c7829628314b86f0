//! The memory of the large requests and answers of one principal's Kafka connections (ADR 57).
//!
//! A request waits until it fits into the principal's *share*, its portion of the router's memory.
//! Bytes that the router already holds never wait, because nothing would count them meanwhile. They
//! may exceed the share by an *overdraft*. A *part* is the memory that one request holds.

use super::end::End;
use seamlog_transport::pool::{Held, Share};
use std::sync::Arc;

/// A request or an answer up to this size needs no part, so a heartbeat never waits for memory.
pub const SMALL_BYTES: usize = 64 << 10;
/// The overdraft is half of the limit, but at least this, so that the largest request fits.
const MIN_OVERDRAFT_BYTES: usize = 64 << 20;

pub struct Budget(pub Arc<Share>);

impl Budget {
    /// Returns an empty part.
    pub fn part(&self) -> RequestMemory<'_> {
        RequestMemory {
            budget: self,
            held: None,
        }
    }

    pub fn is_half_used(&self) -> bool {
        self.0.load() >= self.0.pool().limit() / 2
    }

    /// Returns true if the overdraft is used up too.
    fn is_used_up(&self) -> bool {
        let limit_bytes = self.0.pool().limit();
        self.0.load() >= limit_bytes + (limit_bytes / 2).max(MIN_OVERDRAFT_BYTES)
    }
}

/// The memory of one request and its answer. Dropping it gives the memory back.
pub struct RequestMemory<'b> {
    budget: &'b Budget,
    held: Option<Held>,
}

impl RequestMemory<'_> {
    /// Waits until the part covers `bytes`. It holds nothing while it waits, or two parts could
    /// wait for each other. Cancel safe.
    pub async fn grow_to(&mut self, bytes: usize) {
        if !self.covers(bytes) {
            self.release();
            self.held = Some(self.budget.0.take(bytes).await);
        }
    }

    /// Covers `bytes` at once. Fails if the overdraft is used up too.
    pub fn overdraw_to(&mut self, bytes: usize) -> Result<(), End> {
        if self.covers(bytes) {
            return Ok(());
        }
        if self.budget.is_used_up() {
            let detail = "the client's principal has used up its memory; raise limits.memory_bytes";
            return Err(End::cut("memory", detail));
        }
        self.held = Some(self.budget.0.force(bytes));
        Ok(())
    }

    fn covers(&self, bytes: usize) -> bool {
        bytes <= self.held.as_ref().map_or(SMALL_BYTES, Held::amount)
    }

    pub fn release(&mut self) {
        self.held = None;
    }

    /// Returns true if this part holds memory while its principal has no room for another.
    pub fn delays_others(&self) -> bool {
        self.held.is_some() && (self.budget.is_used_up() || self.budget.0.has_waiters())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use seamlog_transport::pool::Pool;
    use std::pin::pin;

    #[test]
    fn only_a_large_part_waits_and_only_while_nothing_is_free() {
        let budget = Budget(Pool::new(1 << 20).share(&"app".into()));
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
        assert_eq!(budget.0.load(), SMALL_BYTES + 1);
    }

    #[test]
    fn bytes_that_exist_are_counted_at_once_or_refused() {
        let budget = Budget(Pool::new(1 << 20).share(&"app".into()));
        let (mut first, mut second) = (budget.part(), budget.part());
        assert!(first.overdraw_to(40 << 20).is_ok());
        assert!(!first.delays_others());
        assert!(second.overdraw_to(40 << 20).is_ok());
        assert!(first.delays_others());
        assert!(budget.part().overdraw_to(SMALL_BYTES).is_ok());
        assert!(budget.part().overdraw_to(SMALL_BYTES + 1).is_err());
        assert_eq!(budget.0.load(), 80 << 20);
    }
}
