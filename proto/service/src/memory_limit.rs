//! Compares a service's resident memory with its `limits.memory_bytes`.
//!
//! Each service divides the limit among its buffers. This check covers what those shares cannot
//! count: metadata, connections and the allocator's waste. A simulated service is never over it.

use crate::metrics::Registry;
use std::time::Duration;
use tokio::sync::watch;

/// The lowest valid `limits.memory_bytes`.
pub const MIN_MEMORY_BYTES: usize = 64 << 20;
/// The next check comes before growth at this rate could make memory short.
const FASTEST_GROWTH_BYTES_PER_MS: usize = 4 << 20;
const MIN_PAUSE_MS: usize = 10;
const MAX_PAUSE_MS: usize = 250;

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
pub struct MemoryLimit {
    limit_bytes: usize,
    short: watch::Receiver<bool>,
    resident_bytes: watch::Receiver<usize>,
}

impl MemoryLimit {
    /// Starts a task that checks until all clones are dropped. It logs the first shortage, with
    /// `reaction`: what the service does meanwhile.
    pub fn start(limit_bytes: usize, reaction: &'static str, registry: &Registry) -> Self {
        let (short, resident) = (watch::Sender::new(false), watch::Sender::new(0));
        let limit = MemoryLimit {
            limit_bytes,
            short: short.subscribe(),
            resident_bytes: resident.subscribe(),
        };
        let metrics = MemoryMetrics::new(registry);
        metrics.memory_limit_bytes.set(limit_bytes as i64);
        if !seam_transport::net::IS_SIMULATED {
            tokio::spawn(keep_checking(
                limit_bytes,
                reaction,
                short,
                resident,
                metrics,
            ));
        }
        limit
    }

    pub fn is_short(&self) -> bool {
        *self.short.borrow()
    }

    /// Waits until memory is short. Cancel safe.
    pub async fn shortage(&self) {
        if self.short.clone().wait_for(|short| *short).await.is_err() {
            std::future::pending().await
        }
    }

    /// Returns how far the process was below its limit at the last check.
    pub fn free_bytes(&self) -> usize {
        self.limit_bytes
            .saturating_sub(*self.resident_bytes.borrow())
    }

    /// Waits for the next check, and returns the resident bytes that it has found. Cancel safe.
    pub async fn next_check(&mut self) -> usize {
        if self.resident_bytes.changed().await.is_err() {
            std::future::pending().await
        }
        *self.resident_bytes.borrow()
    }
}

async fn keep_checking(
    limit_bytes: usize,
    reaction: &str,
    short: watch::Sender<bool>,
    resident: watch::Sender<usize>,
    metrics: MemoryMetrics,
) {
    if resident_bytes().is_none() {
        tracing::warn!("cannot read /proc/self/status; limits.memory_bytes bounds only buffers");
    }
    while !short.is_closed() {
        let mut pause_ms = MAX_PAUSE_MS;
        if let Some(bytes) = resident_bytes() {
            metrics.memory_resident_bytes.set(bytes as i64);
            resident.send_replace(bytes);
            let was_short = *short.borrow();
            let short_from_bytes = limit_bytes / 10 * if was_short { 8 } else { 9 };
            let is_short = bytes >= short_from_bytes;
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
            pause_ms = short_from_bytes.saturating_sub(bytes) / FASTEST_GROWTH_BYTES_PER_MS;
        }
        let pause_ms = pause_ms.clamp(MIN_PAUSE_MS, MAX_PAUSE_MS);
        tokio::time::sleep(Duration::from_millis(pause_ms as u64)).await;
    }
}

fn resident_bytes() -> Option<usize> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let kib = status.split_once("VmRSS:")?.1.split_whitespace().next()?;
    Some(kib.parse::<usize>().ok()? << 10)
}
