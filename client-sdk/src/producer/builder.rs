//! The settings of a producer, with their defaults and bounds.

use super::{Completion, Producer};
use crate::client::Client;
use crate::error::{Error, require, require_in};
use seamlog_wire::batch::{Compression, MAX_BATCH_BYTES};
use seamlog_wire::table::REMEMBERED_BATCHES;
use seamlog_wire::topic::validate_user_name;
use seamlog_wire::txn::Instance;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// The upper bound for `max_in_flight`: the number of a producer's batches that segd remembers.
pub const MAX_IN_FLIGHT: usize = REMEMBERED_BATCHES;

const MAX_DEADLINE: Duration = Duration::from_secs(3_650 * 86_400);

/// Configures a [`Producer`].
///
/// ```
/// # seamlog::example::run(async |client, topic| {
/// use seamlog::{Compression, MAX_IN_FLIGHT, Record};
/// use std::time::Duration;
/// let producer = client.producer(topic).range(0).trace_share(0.01).propagate_trace(true)
///     .linger(Duration::from_millis(5)).deadline(Duration::from_secs(60))
///     .compression(Compression::Lz4).max_batch_bytes(256 << 10)
///     .max_in_flight(MAX_IN_FLIGHT).max_buffer_bytes(8 << 20).stop_on_failure(true)
///     .disk_full_wait(Duration::from_secs(10))
///     .build().await?;
/// producer.submit(Record::new("d")).await?;
/// # Ok(()) });
/// ```
#[derive(Clone)]
#[must_use = "a builder does nothing until it is built"]
pub struct ProducerBuilder {
    pub(super) client: Client,
    pub(super) topic: String,
    // The setter of the same name explains each of the following fields.
    pub(super) range: Option<u32>,
    pub(super) linger: Duration,
    pub(super) max_batch_bytes: usize,
    pub(super) max_in_flight: usize,
    pub(super) stop_on_failure: bool,
    pub(super) max_buffer_bytes: usize,
    pub(super) compression: Compression,
    pub(super) deadline: Duration,
    pub(super) disk_full_wait: Duration,
    pub(super) on_complete: Option<Arc<dyn Fn(Completion) + Send + Sync>>,
    pub(super) trace_share: f64,
    pub(super) propagate_trace: bool,
    /// The transactional id and the instance whose transactions the records belong to.
    pub(super) transactional: Option<(String, Instance)>,
}

impl fmt::Debug for ProducerBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ProducerBuilder({:?})", self.topic)
    }
}

impl ProducerBuilder {
    pub(crate) fn new(client: Client, topic: String) -> Self {
        ProducerBuilder {
            client,
            topic,
            range: None,
            linger: Duration::from_millis(1),
            max_batch_bytes: 1 << 20,
            max_in_flight: 8,
            stop_on_failure: false,
            max_buffer_bytes: 64 << 20,
            compression: Compression::None,
            deadline: Duration::from_secs(30),
            disk_full_wait: Duration::from_secs(5),
            on_complete: None,
            trace_share: 0.0,
            propagate_trace: false,
            transactional: None,
        }
    }

    /// Writes every record to the range with this index, which must exist. By default the key
    /// selects the range, and records without a key go to each range in turn.
    pub fn range(mut self, index: u32) -> Self {
        self.range = Some(index);
        self
    }

    /// Sets how long a batch waits for more records, unless it fills up or is flushed. With 0, only
    /// records that are already queued share a batch. Must be below the deadline. Default: 1 ms.
    pub fn linger(mut self, linger: Duration) -> Self {
        self.linger = linger;
        self
    }

    /// Sets the size limit of a batch before compression: 1 KiB to 8 MiB, default 1 MiB. A router's
    /// lower limit overrides it. The producer refuses a record that fits into no batch, or takes
    /// more than the topic's `max_record_bytes` with its key, headers and framing. By default a
    /// value alone may have 1,048,565 bytes, and needs a batch that is 72 bytes larger.
    pub fn max_batch_bytes(mut self, bytes: usize) -> Self {
        self.max_batch_bytes = bytes;
        self
    }

    /// Sets how many batches of each range may be unacknowledged: 1 to [`MAX_IN_FLIGHT`], default
    /// 8. While two are, a batch that is not full gathers records for up to 5 ms.
    pub fn max_in_flight(mut self, batches: usize) -> Self {
        self.max_in_flight = batches;
        self
    }

    /// Sets how many bytes of records may wait for their outcome, over all ranges: above 0, default
    /// 64 MiB. At the limit `send` waits, and `submit` and `submit_with_token` fail. An empty
    /// buffer also takes one record that exceeds the limit.
    pub fn max_buffer_bytes(mut self, bytes: usize) -> Self {
        self.max_buffer_bytes = bytes.min(tokio::sync::Semaphore::MAX_PERMITS);
        self
    }

    /// With `true`, a queued record that fails makes all later records of its range fail too, so
    /// the range never holds a record without those before it. Default: `false`.
    pub fn stop_on_failure(mut self, stop: bool) -> Self {
        self.stop_on_failure = stop;
        self
    }

    /// Sets the compression of batches. Default: none.
    pub fn compression(mut self, compression: crate::Compression) -> Self {
        self.compression = compression.on_wire();
        self
    }

    /// Sets the longest time from accepting a record to its outcome, retries included: above the
    /// linger time and at most ten years, default 30 s. Before that, `send` may wait equally long
    /// for room in the buffer. Time that a range waits for the client's quota does not count.
    pub fn deadline(mut self, deadline: Duration) -> Self {
        self.deadline = deadline;
        self
    }

    /// Sets how long a range is tried again while its disks are full, within the deadline. Its
    /// records then fail with `DiskFull` until there is room again. Default: 5 s.
    pub fn disk_full_wait(mut self, wait: Duration) -> Self {
        self.disk_full_wait = wait;
        self
    }

    /// Sets the fraction of batches that start a trace through router and segd: 0 to 1, default 0.
    /// The spans go to the process's tracer provider (see `OTEL_EXPORTER_OTLP_ENDPOINT`), subject
    /// to its sampler. This setting does not affect the traces of rolls.
    pub fn trace_share(mut self, share: f64) -> Self {
        self.trace_share = share;
        self
    }

    /// Gives each record a span, and writes that span's context into its header `traceparent`, as
    /// Kafka's instrumentations do. Readers can then
    /// [continue the trace](crate::ConsumedRecord::process_span). The header takes 68 bytes.
    ///
    /// The default is false. A record then has a span only if its sender has one, and no header.
    pub fn propagate_trace(mut self, propagate: bool) -> Self {
        self.propagate_trace = propagate;
        self
    }

    /// Sets the callback for the outcomes of [`Producer::submit_with_token`]. It runs on the task
    /// of the record's range and must not block. If it panics or the runtime shuts down, the
    /// producer closes that range and reports no more of the range's outcomes.
    ///
    /// ```
    /// # seamlog::example::run(async |client, topic| {
    /// use seamlog::{Completion, Producer, Record};
    /// let (sender, outcomes) = std::sync::mpsc::channel();
    /// let report = move |outcome: Completion| drop(sender.send(outcome));
    /// let producer: Producer = client.producer(topic).on_complete(report).build().await?;
    /// producer.submit_with_token(Record::new("d"), std::time::Instant::now(), 7)?;
    /// producer.close().await?;
    /// assert_eq!(outcomes.try_recv()?.token, 7);
    /// # Ok(()) });
    /// ```
    pub fn on_complete(mut self, callback: impl Fn(Completion) + Send + Sync + 'static) -> Self {
        self.on_complete = Some(Arc::new(callback));
        self
    }

    /// Makes each record part of the open transaction of `instance`.
    pub(crate) fn transactional(mut self, id: &str, instance: Instance) -> Self {
        self.transactional = Some((id.to_owned(), instance));
        self.stop_on_failure(true)
    }

    /// Looks up the number of ranges and starts the producer, which opens its streams to a router
    /// in the background.
    ///
    /// # Errors
    /// Fails if a setting is invalid, the client lists no router, or the topic is internal
    /// (`seam.*`) or cannot be looked up.
    pub async fn build(self) -> Result<Producer, Error> {
        validate_user_name(&self.topic)?;
        self.build_internal().await
    }

    /// Like [`Self::build`], but also accepts the names of Seamlog's internal topics.
    pub(crate) async fn build_internal(self) -> Result<Producer, Error> {
        require_in("max_in_flight", self.max_in_flight, 1..=MAX_IN_FLIGHT)?;
        let batch_sizes = 1 << 10..=MAX_BATCH_BYTES;
        require_in("max_batch_bytes", self.max_batch_bytes, batch_sizes)?;
        require(self.max_buffer_bytes > 0, "max_buffer_bytes must not be 0")?;
        let deadlines = Duration::from_nanos(1)..=MAX_DEADLINE;
        require_in("deadline", self.deadline, deadlines)?;
        require_in("trace_share", self.trace_share, 0.0..=1.0)?;
        require(self.linger < self.deadline, "linger must be below deadline")?;
        Producer::start(self).await
    }
}
