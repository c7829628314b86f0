//! What Kafka's requests count against their principal's quota (ADR 73).
//!
//! The connection charges each request and its answer, and the service charges batches, records
//! and calls to metad. So a handler charges nothing.

use router_kafka_core::guard::Guarded;
use router_service::{Paid, REQUEST_BYTES, Session};
use tokio::task::JoinSet;

/// The charge for a batch includes this many bytes of the request around it, so that a usual
/// Produce costs no more than its batches.
const ENVELOPE_BYTES: usize = REQUEST_BYTES + (2 << 10);
/// The most items that one request looks up at a time. Each may keep a read from a node open.
const AT_ONCE: usize = 16;

/// Returns the bytes that `request` counts, without its answer.
pub fn cost_of(request: &Guarded) -> usize {
    REQUEST_BYTES + request.memory_bytes()
}

/// The batches of a Produce that have counted as writes. They cover a part of its cost.
#[derive(Default)]
pub struct Written {
    paid_bytes: usize,
}

impl Written {
    pub fn add_batch(&mut self, bytes: usize) {
        self.paid_bytes += bytes + ENVELOPE_BYTES;
    }

    /// Returns the part of `cost` that the batches do not cover, if there is one.
    pub fn rest_of(&self, cost: usize) -> Option<usize> {
        cost.checked_sub(self.paid_bytes).filter(|rest| *rest > 0)
    }
}

/// Runs `look_up` for the `items` of a request side by side, and charges each as a call of its own.
/// Returns the results in any order. Some are missing if the runtime ends.
pub async fn each_item<I, F>(
    session: &Session,
    items: impl IntoIterator<Item = I>,
    look_up: fn(Session, Paid, I) -> F,
) -> Vec<F::Output>
where
    I: Send + 'static,
    F: Future<Output: Send> + Send + 'static,
{
    let mut waiting = items.into_iter();
    let mut running = JoinSet::new();
    let mut found = Vec::new();
    loop {
        for item in waiting.by_ref().take(AT_ONCE - running.len()) {
            let session = session.clone();
            running.spawn(async move {
                let paid = session.pay_for_call().await;
                look_up(session, paid, item).await
            });
        }
        let Some(Ok(result)) = running.join_next().await else {
            return found;
        };
        found.push(result);
    }
}
