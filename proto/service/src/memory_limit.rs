//! Compares a service's resident memory with its `limits.memory_bytes`.
//!
//! Each service divides the limit among its buffers. This check covers what those budgets cannot
//! count: metadata, connections and the allocator's waste. A simulated service is never over it.

use crate::metrics::Registry;
use std::time::Duration;
use tokio::sync::watch;

/// The lowest valid `limits.memory_bytes`.
pub const MIN_MEMORY_BYTES: usize = 64 << 20;
/// The next check comes before growth at this rate could make memory short.
const FASTEST_GROWTH_BYTES_PER_MS: usize = 4 << 20;
const MIN_PAUSE_MS: usize = 5;
const MAX_PAUSE_MS: usize = 250;

crate::metric_struct! {
    struct MemoryMetrics {
        /// Resident memory of this process
        memory_resident_bytes: Gauge,
        /// The setting limits.memory_bytes
        memory_limit_bytes: Gauge,
        /// Times that this process came close to its memory limit
        memory_shortages: Counter,
    }
}

/// The resident bytes at which a service reacts.
#[derive(Clone, Copy, Debug)]
pub struct Marks {
    pub limit_bytes: usize,
    /// From here on, only disconnecting clients keeps a service within its limit.
    pub critical_bytes: usize,
    /// A shortage begins here.
    short_bytes: usize,
    /// A shortage ends below this.
    relieved_bytes: usize,
}

impl Marks {
    /// The memory that a flood of requests adds before the reaction takes effect. It is the same
    /// under a small limit.
    const REACTION_BYTES: usize = 40 << 20;

    /// Returns 15/16, 9/10 and 8/10 of a limit from 640 MiB on, and lower marks for a smaller one.
    pub fn of(limit_bytes: usize) -> Self {
        let reserve_bytes = Self::REACTION_BYTES.clamp(limit_bytes / 16, limit_bytes / 6);
        let critical_bytes = limit_bytes - reserve_bytes;
        let short_bytes = critical_bytes - limit_bytes / 80 * 3;
        Marks {
            limit_bytes,
            critical_bytes,
            short_bytes,
            relieved_bytes: short_bytes - limit_bytes / 10,
        }
    }
}

/// Tells whether memory is short, by the [`Marks`] of the limit.
#[derive(Clone, Debug)]
pub struct MemoryLimit {
    limit_bytes: usize,
    short: watch::Receiver<bool>,
    resident_bytes: watch::Receiver<usize>,
}

impl MemoryLimit {
    /// Starts to check, until all clones are dropped. It logs the first shortage, with `reaction`:
    /// what the service does meanwhile.
    pub fn start(limit_bytes: usize, reaction: &'static str, registry: &Registry) -> Self {
        let short = watch::Sender::new(false);
        let resident = watch::Sender::new(0);
        let limit = MemoryLimit {
            limit_bytes,
            short: short.subscribe(),
            resident_bytes: resident.subscribe(),
        };
        let metrics = MemoryMetrics::new(registry);
        metrics.memory_limit_bytes.set(limit_bytes as i64);
        if !seamlog_transport::net::IS_SIMULATED {
            let marks = Marks::of(limit_bytes);
            let checks = resident.subscribe();
            seamlog_work::spawn(announce_shortages(marks, checks, short, reaction, metrics));
            std::thread::spawn(move || keep_checking(marks, &resident));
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

/// Publishes the resident bytes until nobody listens. It runs on a thread, because a task would be
/// late during a flood.
fn keep_checking(marks: Marks, resident: &watch::Sender<usize>) {
    let mut lowest_bytes = 0;
    while !resident.is_closed() {
        let Some(mut bytes) = resident_bytes() else {
            tracing::warn!(
                "cannot read /proc/self/status; limits.memory_bytes bounds only buffers"
            );
            return;
        };
        // What the service has freed must not count against it. Returning that takes time, so it
        // happens only while the memory grows.
        if bytes
            >= marks
                .short_bytes
                .max(lowest_bytes + marks.limit_bytes / 128)
        {
            crate::alloc::return_free_memory_now();
            bytes = resident_bytes().unwrap_or(bytes);
            lowest_bytes = bytes;
        }
        lowest_bytes = lowest_bytes.min(bytes);
        resident.send_replace(bytes);
        let pause_ms = marks.short_bytes.saturating_sub(bytes) / FASTEST_GROWTH_BYTES_PER_MS;
        let pause_ms = pause_ms.clamp(MIN_PAUSE_MS, MAX_PAUSE_MS);
        std::thread::sleep(Duration::from_millis(pause_ms as u64));
    }
}

/// Tells `short` what each check means. It runs as a task: tokio gives few turns to the tasks that
/// another thread wakes, and thousands may wait for a shortage.
async fn announce_shortages(
    marks: Marks,
    mut resident: watch::Receiver<usize>,
    short: watch::Sender<bool>,
    reaction: &str,
    metrics: MemoryMetrics,
) {
    while resident.changed().await.is_ok() && !short.is_closed() {
        let (bytes, was_short) = (*resident.borrow(), *short.borrow());
        metrics.memory_resident_bytes.set(bytes as i64);
        let is_short = bytes >= marks.short_bytes || (was_short && bytes >= marks.relieved_bytes);
        if is_short != was_short {
            short.send_replace(is_short);
            if is_short && metrics.memory_shortages.inc() == 0 {
                let limit_bytes = marks.limit_bytes;
                let remedy = "raise limits.memory_bytes";
                tracing::warn!(
                    bytes,
                    limit_bytes,
                    "memory is short, so {reaction}; {remedy}"
                );
            }
        }
    }
}

fn resident_bytes() -> Option<usize> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let kib = status.split_once("VmRSS:")?.1.split_whitespace().next()?;
    Some(kib.parse::<usize>().ok()? << 10)
}

#[test]
fn a_small_limit_keeps_a_larger_part_in_reserve() {
    let marks_mib = |limit_mib: usize| {
        let marks = Marks::of(limit_mib << 20);
        [
            marks.relieved_bytes,
            marks.short_bytes,
            marks.critical_bytes,
        ]
        .map(|bytes| bytes >> 20)
    };
    assert_eq!(marks_mib(1_280), [1_024, 1_152, 1_200]);
    assert_eq!(marks_mib(256), [180, 206, 216]);
    assert_eq!(marks_mib(64), [44, 50, 53]);
}
