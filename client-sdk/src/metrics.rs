//! Counts what a client's producers and consumers do. The counters rise once for each batch.

use serde::Serialize;
use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub fn add(&self, count: u64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }
}

/// Declares the public totals, and `Counters` with a live counter for each of them.
macro_rules! counters {
    ($(#[$attr:meta])* pub struct $totals:ident { $($(#[$doc:meta])* $name:ident,)* }) => {
        $(#[$attr])*
        pub struct $totals { $($(#[$doc])* pub $name: u64,)* }

        #[derive(Default)]
        pub(crate) struct Counters { $(pub $name: Counter,)* }

        impl Counters {
            pub fn read(&self) -> $totals {
                $totals { $($name: self.$name.0.load(Ordering::Relaxed),)* }
            }
        }
    };
}

counters! {
    /// Totals over all producers and consumers of a client since it was created. They include the
    /// entries that group members write to their group's log and read from it.
    ///
    /// ```
    /// # seamlog::example::run(async |client, _| {
    /// let metrics = client.metrics();
    /// assert_eq!((metrics.records_acked, metrics.records_failed), (3, 0));
    /// println!("an ack took {} µs on average", metrics.ack_wait_us / metrics.batches_acked);
    /// # Ok(()) });
    /// ```
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
    #[non_exhaustive]
    pub struct ClientMetrics {
        /// Records that the cluster has acknowledged.
        records_acked,
        /// Records whose handle or callback got an error.
        records_failed,
        /// Batches sent to routers, retries included.
        batches_sent,
        /// The size of those batches, after compression.
        bytes_sent,
        /// Batches that routers have acknowledged.
        batches_acked,
        /// The time from the last sending of each of those to its ack, summed, in microseconds.
        ack_wait_us,
        /// Records in the batches that consumers have begun to deliver.
        records_received,
        /// The size of those batches, before decompression.
        bytes_received,
        /// How often a stream to a router broke, stalled or was refused.
        stream_failures,
        /// How often a connection moved to a router that is nearer or has less load.
        router_moves,
        /// How often a consumer left a router that sent nothing although records were waiting.
        /// A value above 0 points to a faulty router, and the log has each case.
        tails_stuck,
        /// The time for which the client's quota has held streams back, summed, in milliseconds.
        throttled_ms,
    }
}
