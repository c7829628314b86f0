//! Compares a service's resident memory with its `limits.memory_bytes`.
//!
//! Each service divides the limit among its buffers. This check covers what those shares cannot
//! count: metadata, connections and the allocator's waste. A simulated service is never over it.

use crate::metrics::Registry;
use std::time::Duration;
use tokio::sync::watch;

/// The lowest valid `limits.memory_bytes`.
pub const MIN_MEMORY_BYTES: usize = 64 << 20;
const CHECK_EVERY: Duration = Duration::from_millis(250);
/// A fast link fills the last tenth of the limit within the usual pause.
const CHECK_GROWTH_EVERY: Duration = Duration::from_millis(25);

crate::metric_struct! {
    struct MemoryMetrics {
        /// Resident memory of this process
        memory_resident_bytes: Gauge,
        /// The setting limits.memory_bytes
        memory_limit_bytes: Gauge,
        /// Times that this process came within a tenth of its memory limit
        memory_shortages: Counter,
    }
}

/// Tells whether memory is short: from nine tenths of the limit, until it falls below eight tenths.
#[derive(Clone, Debug)]
pub struct MemoryLimit(watch::Receiver<bool>);

impl MemoryLimit {
    /// Starts a task that checks until all clones are dropped. It logs the first shortage, with
    /// `reaction`: what the service does meanwhile.
    pub fn start(limit_bytes: usize, reaction: &'static str, registry: &Registry) -> Self {
        let (short, receiver) = watch::channel(false);
        let metrics = MemoryMetrics::new(registry);
        metrics.memory_limit_bytes.set(limit_bytes as i64);
        if !seam_transport::net::IS_SIMULATED {
            tokio::spawn(keep_checking(limit_bytes, reaction, short, metrics));
        }
        MemoryLimit(receiver)
    }

    pub fn is_short(&self) -> bool {
        *self.0.borrow()
    }

    /// Waits until memory is short. Cancel safe.
    pub async fn shortage(&self) {
        if self.0.clone().wait_for(|short| *short).await.is_err() {
            std::future::pending().await
        }
    }
}

async fn keep_checking(
    limit_bytes: usize,
    reaction: &str,
    short: watch::Sender<bool>,
    metrics: MemoryMetrics,
) {
    if resident_bytes().is_none() {
        tracing::warn!("cannot read /proc/self/status; limits.memory_bytes bounds only buffers");
    }
    let mut before = 0usize;
    while !short.is_closed() {
        let mut pause = CHECK_EVERY;
        if let Some(bytes) = resident_bytes() {
            metrics.memory_resident_bytes.set(bytes as i64);
            if bytes > std::mem::replace(&mut before, bytes) + limit_bytes / 512 {
                pause = CHECK_GROWTH_EVERY;
            }
            let was_short = *short.borrow();
            let is_short = bytes >= limit_bytes / 10 * if was_short { 8 } else { 9 };
            if is_short != was_short {
                short.send_replace(is_short);
                if is_short && metrics.memory_shortages.inc() == 0 {
                    let remedy = "raise limits.memory_bytes";
                    tracing::warn!(
                        bytes,
                        limit_bytes,
                        "memory is short, so {reaction}; {remedy}"
                    );
                }
            }
        }
        tokio::time::sleep(pause).await;
    }
}

fn resident_bytes() -> Option<usize> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let kib = status.split_once("VmRSS:")?.1.split_whitespace().next()?;
    Some(kib.parse::<usize>().ok()? << 10)
}
