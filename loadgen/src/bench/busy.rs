//! Measures how much of some period loadgen's own threads had work.

use std::time::{Duration, Instant};

/// The start of a period.
pub struct BusySince {
    start: Instant,
    workers: Vec<Duration>,
}

impl BusySince {
    pub fn now() -> Self {
        let metrics = tokio::runtime::Handle::current().metrics();
        let workers = 0..metrics.num_workers();
        BusySince {
            start: Instant::now(),
            workers: Vec::from_iter(workers.map(|it| metrics.worker_total_busy_duration(it))),
        }
    }

    /// Returns the share of the period, 0 to 1, in which the busiest thread had work. Beside the
    /// runtime's threads, the generator counts with `generator_us`.
    pub fn share(&self, generator_us: u64) -> f64 {
        let workers = BusySince::now().workers.into_iter().zip(&self.workers);
        let busy = workers.map(|(now, before)| now - *before);
        let busiest = busy.fold(Duration::from_micros(generator_us), Duration::max);
        busiest.div_duration_f64(self.start.elapsed()).min(1.0)
    }
}
