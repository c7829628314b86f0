//! The section `[limits]` of `router.toml`, and what follows from it.

use router_core::{ForwarderSettings, RelaySettings};
use seamlog_transport::net::IS_SIMULATED;
use seamlog_wire::batch::{BatchLimits, MAX_BATCH_BYTES, MAX_UNCOMPRESSED_BYTES};
use serde::Deserialize;
use std::time::Duration;

/// The size limits and timeouts of a router.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct RouterLimits {
    /// The largest batch that a client may append, in bytes. At most 8 MiB.
    pub max_batch_bytes: usize,
    /// The most bytes that the records of one batch may take after decompression.
    pub max_uncompressed_bytes: usize,
    /// The most unanswered appends for one range, of all clients of this router together.
    pub range_inflight_batches: usize,
    /// The number of threads that serve the network, up to 1024. 0 means one for each core, but
    /// only one on a machine with two cores.
    pub threads: usize,
    /// The memory that the router may use, in bytes; at least 64 MiB. One principal may hold fixed
    /// parts of it, such as a quarter for unanswered appends. Near the limit, the router drops what
    /// it has read ahead for slow readers.
    /// The default is at most 80 % of the memory limit of the process's cgroup.
    pub memory_bytes: usize,
    /// How long an append waits for room in its range before the router refuses it as overloaded.
    /// Keep it below the 4 s after which the SDK leaves a silent router. A batch without a producer
    /// id waits for its whole timeout instead.
    pub room_wait_ms: u64,
    /// The least rate for the requests of a principal that has a byte rate. A request counts 8 KiB.
    pub request_bytes_per_s: u64,
    /// The router fails an append that is still unanswered after this time.
    pub append_deadline_ms: u64,
    /// The most topics that `/metrics` shows by name, with 21 series each. The others count
    /// together.
    pub metric_topics: usize,
    /// The interval at which the router pings the nodes while it has clients. After four intervals
    /// without an answer, it asks metad to move the node's primaries. 0 turns the pings off.
    pub ping_ms: u64,
    /// The deadline for finding a range's high watermark, a copy of a sealed segment, or a replica
    /// for a bounded tail. Keep it below the 4 s after which the SDK leaves a silent router.
    pub query_ms: u64,
    /// The most tails that the router serves at once for one principal. All together get twice as
    /// many at most. Further clients are sent to another router.
    pub tails: usize,
    /// The most bytes that a node may send ahead of a tail's client, from 64 KiB to 1 GiB. A slow
    /// reader of old records gets less. A tail that falls further behind others stops sharing their
    /// stream from the node.
    pub tail_window_bytes: u64,
    /// A tail leaves a replica that sends nothing for this long although records are due.
    pub tail_stall_ms: u64,
    /// After this much silence on an open segment a tail asks whether it is missing records.
    pub tail_silence_ms: u64,
    /// How long a stopping router waits for the answers to appends in flight.
    pub drain_ms: u64,
}

impl Default for RouterLimits {
    fn default() -> Self {
        RouterLimits {
            max_batch_bytes: MAX_BATCH_BYTES,
            max_uncompressed_bytes: MAX_UNCOMPRESSED_BYTES,
            range_inflight_batches: 16_384,
            threads: 0,
            memory_bytes: 2 << 30,
            room_wait_ms: 3_000,
            request_bytes_per_s: 8 << 20,
            append_deadline_ms: 60_000,
            metric_topics: 100,
            ping_ms: 150,
            query_ms: 3_000,
            tails: 32_768,
            tail_window_bytes: 1 << 20,
            tail_stall_ms: 1_000,
            tail_silence_ms: 3_000,
            drain_ms: 2_000,
        }
    }
}

impl RouterLimits {
    /// Returns the limits against which the router verifies each batch.
    pub(crate) fn batch(&self) -> BatchLimits {
        BatchLimits {
            max_batch_bytes: self.max_batch_bytes,
            max_uncompressed_bytes: self.max_uncompressed_bytes,
            ..BatchLimits::default()
        }
    }

    /// Returns how many large batches the router decompresses at once for one principal: as many
    /// as an eighth of its memory holds, on at most half of the cores, and at least one.
    pub(crate) fn decompress_turns(&self) -> usize {
        let cores = std::thread::available_parallelism().ok();
        let cores = cores.filter(|_| !IS_SIMULATED).map_or(1, usize::from);
        let fitting = self.memory_bytes / 8 / self.max_uncompressed_bytes.max(1);
        fitting.min(cores / 2).max(1)
    }

    /// Returns the most bytes of unanswered appends of one principal.
    pub(crate) fn append_bytes(&self) -> usize {
        self.memory_bytes / 4
    }

    /// Returns the settings for the forwarder of one range.
    pub(crate) fn forwarder(&self) -> ForwarderSettings {
        ForwarderSettings {
            max_inflight_batches: self.range_inflight_batches,
            ..ForwarderSettings::default()
        }
    }

    /// Returns how many bytes of unanswered appends one range may have while the writing principal
    /// holds `used` bytes: as many as are still free, so that stalled ranges always leave memory
    /// for the others.
    pub(crate) fn range_bytes(&self, used: usize) -> usize {
        let free = self.append_bytes().saturating_sub(used);
        free.min(self.forwarder().max_inflight_bytes)
    }

    /// Returns the settings for one tail, a client's read stream. A `bounded` tail has an end, and
    /// its client waits for the result, so it gives up after `query_ms` at the latest.
    pub(crate) fn tail(&self, bounded: bool) -> RelaySettings {
        let defaults = RelaySettings::default();
        let query_us = self.query_ms.saturating_mul(1_000);
        let patience_us = if bounded {
            query_us.min(defaults.patience_us)
        } else {
            defaults.patience_us
        };
        RelaySettings {
            stall_us: self.tail_stall_ms.saturating_mul(1_000),
            silence_us: self.tail_silence_ms.saturating_mul(1_000),
            patience_us,
            no_copy_us: query_us,
            ..defaults
        }
    }

    /// Returns `query_ms` as a duration.
    pub(crate) fn query(&self) -> Duration {
        Duration::from_millis(self.query_ms)
    }
}
