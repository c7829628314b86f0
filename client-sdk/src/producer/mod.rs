//! The producer's public handle: it accepts records and queues each for the task of its range.

mod builder;
mod completion;
mod diagnosis;
mod failures;
mod hold;
mod inbox;
mod inboxes;
mod producer_loop;
mod traces;

pub use builder::{MAX_IN_FLIGHT, ProducerBuilder};
pub use completion::{Completion, SendHandle};
pub use failures::FlushError;
pub(crate) use hold::Hold;

use crate::clock::{micros, timestamp_ms};
use crate::connection::RouterConnector;
use crate::error::{Error, require_range};
use crate::metrics::Counters;
use crate::{Record, SendError, query};
pub use completion::OutcomeReceiver;
use failures::Failures;
use futures::StreamExt;
use hold::Gate;
use inbox::RangeInbox;
use inboxes::Inboxes;
use parking_lot::Mutex;
use producer_loop::ProducerLoop;
use seamlog_sdk_core::accumulate::{BatchSettings, Pushed, cost_of};
use seamlog_sdk_core::partition::range_of;
use seamlog_sdk_core::producer::{ProducerSettings, RangeProducer};
use seamlog_wire::batch::{BatchError, MAX_RECORD_BYTES, MAX_VALUE_BYTES};
use seamlog_wire::topic::{MAX_RANGES, is_internal};
use seamlog_wire::{ErrorCode, ProducerId, TopicId, WireError};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::{Semaphore, SemaphorePermit, oneshot};
use tokio::task::JoinHandle;

/// Writes records to a topic. Clones are cheap and share the buffer and the streams. The producer
/// is always idempotent: its own retries never write a record twice.
///
/// Once its topic is deleted, each record fails with `TopicDeleted`. A new topic of
/// the same name needs a new producer.
///
/// ```
/// # seamlog::example::run(async |client, topic| {
/// use seamlog::{Ack, Offset, Record, SendHandle};
/// let producer = client.producer(topic).build().await?;
/// let record = Record::new("d").key("user-7").header("source", "web").timestamp_ms(1_000);
/// let handle: SendHandle = producer.send(record).await?;
/// assert!(matches!(handle.await?, Ack { range: 0, offset: Offset(3), .. }));
///
/// producer.submit(Record::new("e"));
/// producer.send_to(0, Record::new("f")).await?;
/// producer.flush().await?;
/// assert_eq!((producer.topic(), producer.trouble()), (topic, None));
/// assert_eq!((producer.ranges(), producer.buffered_bytes()), (1, 0));
/// producer.close().await?;
/// # Ok(()) });
/// ```
#[derive(Clone)]
pub struct Producer {
    shared: Arc<ProducerShared>,
    /// The failures that this clone has reported.
    reported: Failures,
    _close_on_drop: Arc<CloseOnDrop>,
}

/// The state that a producer's handles and the tasks of its ranges share.
struct ProducerShared {
    settings: ProducerBuilder,
    /// The topic that had the name when the producer was built. The producer writes to no other.
    topic_id: TopicId,
    /// The owner of the producer's ids.
    principal: String,
    failures: Failures,
    /// One inbox for each range, by range index.
    inboxes: Inboxes,
    /// The topic's limit when the producer was built.
    max_record_bytes: usize,
    /// Has one permit for each free byte of `max_buffer_bytes`. A record that is larger than the
    /// whole buffer takes all permits, so it waits for an empty buffer and is then alone in it.
    buffer: Semaphore,
    /// The index of the range whose open batch takes the records without a key. It moves on when
    /// that range has no open batch with room. Unused if the settings fix the range.
    keyless_range: AtomicUsize,
    /// When a router last said that the client's quota holds a range back.
    throttled_at: Mutex<Option<tokio::time::Instant>>,
}

impl ProducerShared {
    /// Spawns a task for each range below the index `total` that has none.
    fn start_ranges(self: &Arc<Self>, total: u32, routers: &RouterConnector) {
        let settings = &self.settings;
        let batching = BatchSettings {
            linger_us: micros(settings.linger),
            deadline_us: micros(settings.deadline),
            max_batch_bytes: settings.max_batch_bytes,
            compression: settings.compression,
        };
        let sending = ProducerSettings {
            max_in_flight: settings.max_in_flight,
            stop_on_failure: settings.stop_on_failure,
            disk_full_patience_us: micros(settings.disk_full_wait),
            ..ProducerSettings::default()
        };
        let new_inbox = || RangeInbox::new(batching, self.max_record_bytes);
        for range in self.inboxes.grow(total, new_inbox) {
            let id = ProducerId::of_principal(&self.principal, rand::random());
            let mut machine = match settings.transactional {
                Some((_, instance)) => RangeProducer::transactional(instance, sending),
                None => RangeProducer::new(id, sending),
            };
            machine.router_names = routers.router_names();
            seamlog_work::spawn(ProducerLoop::new(Arc::clone(self), range as u32, machine).run());
        }
    }

    /// Starts the ranges that the topic gains.
    async fn follow_growth(self: Arc<Self>, routers: Arc<RouterConnector>) {
        let topic = &self.settings.topic;
        let mut counts = query::range_counts(Arc::clone(&routers), topic, self.topic_id);
        while let Some(total) = counts.next().await {
            self.start_ranges(total, &routers);
        }
    }

    fn was_throttled_within(&self, time: Duration) -> bool {
        self.throttled_at
            .lock()
            .is_some_and(|at| at.elapsed() < time)
    }

    /// Waits for `permits` of the buffer. Gives up after a whole deadline without throttling.
    async fn wait_for_room(&self, permits: u32) -> Option<SemaphorePermit<'_>> {
        let deadline = self.settings.deadline;
        let mut waiting = std::pin::pin!(self.buffer.acquire_many(permits));
        loop {
            match tokio::time::timeout(deadline, &mut waiting).await {
                Ok(room) => return room.ok(),
                Err(_) if self.was_throttled_within(deadline) => {}
                Err(_) => return None,
            }
        }
    }

    fn counters(&self) -> &Counters {
        &self.settings.client.inner.counters
    }

    fn count_failed(&self, records: usize, error: &SendError) {
        self.counters().records_failed.add(records as u64);
        self.failures.add(records as u64, error);
    }

    /// Returns the permits of records that together cost `bytes` to the buffer.
    fn free(&self, bytes: usize) {
        let permits = bytes.min(self.settings.max_buffer_bytes);
        self.buffer.add_permits(permits);
    }
}

/// Closes the producer when its last clone is dropped. Accepted records are still sent.
struct CloseOnDrop {
    shared: Arc<ProducerShared>,
    /// The task that looks for added ranges.
    growth: Option<JoinHandle<()>>,
}

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.growth.iter().for_each(JoinHandle::abort);
        self.shared.inboxes.close();
    }
}

impl fmt::Debug for Producer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Producer({:?})", self.shared.settings.topic)
    }
}

impl Producer {
    /// Looks the topic up and spawns one task for each of its ranges.
    async fn start(settings: ProducerBuilder) -> Result<Producer, Error> {
        let ProducerBuilder { client, topic, .. } = &settings;
        let failed = Error::during(format!("produce to {topic:?}"));
        let routers = Arc::clone(client.connector().map_err(failed)?);
        let found = query::find_topic(client, topic).await?;
        require_range(topic, settings.range.unwrap_or(0), found.ranges)?;
        let may_grow = settings.range.is_none() && !is_internal(topic);
        let shared = Arc::new(ProducerShared {
            topic_id: found.id,
            principal: client.producer_principal().await?,
            failures: Failures::default(),
            inboxes: Inboxes::new(if may_grow {
                MAX_RANGES.max(found.ranges)
            } else {
                found.ranges
            }),
            max_record_bytes: found.max_record_bytes,
            buffer: Semaphore::new(settings.max_buffer_bytes),
            throttled_at: Mutex::new(None),
            keyless_range: AtomicUsize::new(0),
            settings,
        });
        shared.start_ranges(found.ranges, &routers);
        let growth =
            may_grow.then(|| seamlog_work::spawn(Arc::clone(&shared).follow_growth(routers)));
        Ok(Producer {
            reported: Failures::default(),
            _close_on_drop: Arc::new(CloseOnDrop {
                shared: Arc::clone(&shared),
                growth,
            }),
            shared,
        })
    }

    /// Queues a record and returns a handle for its outcome. If the buffer is full, waits for room
    /// behind earlier callers. Records with the same key are written in the order in which they
    /// were queued.
    ///
    /// # Errors
    /// Fails if the record is too large, the buffer stays full for the whole deadline, or the
    /// producer is closed.
    pub async fn send(&self, record: Record) -> Result<SendHandle, SendError> {
        self.queue(None, record).await
    }

    /// Like [`Producer::send`], but writes to the range with index `range`, whatever the key and
    /// the settings say.
    ///
    /// # Errors
    /// Those of `send`, and `UnknownRange`.
    pub async fn send_to(&self, range: u32, record: Record) -> Result<SendHandle, SendError> {
        if range >= self.ranges() {
            let detail = format!(
                "the topic has the ranges 0 to {}, not {range}",
                self.ranges() - 1
            );
            return Err(SendError::refused(ErrorCode::UnknownRange, detail));
        }
        self.queue(Some(range as usize), record).await
    }

    async fn queue(&self, range: Option<usize>, record: Record) -> Result<SendHandle, SendError> {
        let mut room = self.try_reserve(&record);
        if room.is_none() {
            room = self.shared.wait_for_room(self.permits(&record)).await;
        }
        let (sender, outcome) = oneshot::channel();
        self.push(range, room, record, OutcomeReceiver::Handle(sender))?;
        Ok(SendHandle(outcome))
    }

    /// Queues a record without waiting. The handle reports every failure, including a full buffer.
    /// The buffer also counts as full while a [`Producer::send`] waits for room. Any thread may
    /// call this, also outside a runtime.
    pub fn submit(&self, record: Record) -> SendHandle {
        let (sender, outcome) = oneshot::channel();
        let pushed = self.push(
            None,
            self.try_reserve(&record),
            record,
            OutcomeReceiver::Handle(sender),
        );
        pushed
            .inspect_err(|error| self.shared.count_failed(1, error))
            .map_or_else(SendHandle::failed, |()| SendHandle(outcome))
    }

    /// Like [`Producer::submit`], but cheaper: the outcome goes to the `on_complete` callback,
    /// together with `due` and `token`. The producer does not wait for `due`.
    ///
    /// # Errors
    /// Fails if the producer has no callback or is closed, the buffer is full, or the record is too
    /// large. The record is then not queued, and the callback is not called.
    pub fn submit_with_token(
        &self,
        record: Record,
        due: Instant,
        token: u64,
    ) -> Result<(), SendError> {
        if self.shared.settings.on_complete.is_none() {
            let detail = "the producer has no callback; set one with on_complete when building it";
            return Err(SendError::refused(ErrorCode::InvalidArgument, detail));
        }
        let waiter = OutcomeReceiver::Callback { token, due };
        self.push(None, self.try_reserve(&record), record, waiter)
    }

    /// Sends the open batches now, and waits until every record queued so far has its outcome.
    ///
    /// # Errors
    /// Fails if any record's handle or callback has got an error since the last flush of this
    /// clone, whichever clone sent the record. Give each task that flushes a clone of its own, so
    /// that each hears of every failure. Cancel safe.
    pub async fn flush(&self) -> Result<(), FlushError> {
        let outcomes = futures::future::join_all(self.shared.inboxes.iter().map(RangeInbox::flush));
        self.reported
            .catch_up(&self.shared.failures, outcomes)
            .await
    }

    /// Refuses further records, on all clones, and then flushes. The streams end afterwards.
    ///
    /// # Errors
    /// Those of [`Producer::flush`].
    pub async fn close(&self) -> Result<(), FlushError> {
        self.shared.inboxes.close();
        self.flush().await
    }

    /// Returns the name of the topic.
    pub fn topic(&self) -> &str {
        &self.shared.settings.topic
    }

    /// Returns the number of ranges of the topic, even if the producer writes to only one.
    /// Unless the settings fix the range, it counts an added range within about ten seconds.
    pub fn ranges(&self) -> u32 {
        self.shared.inboxes.count() as u32
    }

    /// Returns the bytes of the buffer that are taken by records without an outcome, or reserved
    /// for a waiting [`Producer::send`].
    pub fn buffered_bytes(&self) -> usize {
        self.shared.settings.max_buffer_bytes - self.shared.buffer.available_permits()
    }

    /// Returns the latest failure that the producer has met in a range since that range's last ack.
    /// It tells people why records wait, in metad's words if metad knows why the range has stalled.
    /// Without a failure it names a quota that holds records back, or returns `None`.
    pub fn trouble(&self) -> Option<String> {
        let failure = self.shared.inboxes.iter().find_map(|inbox| inbox.trouble());
        let is_throttled = self.shared.was_throttled_within(Duration::from_secs(1));
        failure.or(is_throttled.then(|| "this client's quota holds them back".to_owned()))
    }

    /// Returns how many permits of the buffer `record` takes.
    fn permits(&self, record: &Record) -> u32 {
        let settings = &self.shared.settings;
        let header_bytes = usize::from(settings.propagate_trace) * traces::HEADER_COST;
        let bytes = (cost_of(record) + header_bytes).min(settings.max_buffer_bytes);
        u32::try_from(bytes).unwrap_or(u32::MAX)
    }

    fn try_reserve(&self, record: &Record) -> Option<SemaphorePermit<'_>> {
        let permits = self.permits(record);
        self.shared.buffer.try_acquire_many(permits).ok()
    }

    /// Queues `record` for `range`, or the usual range with `None`. `room` is its reservation, or
    /// `None` if the buffer is full.
    fn push(
        &self,
        range: Option<usize>,
        room: Option<SemaphorePermit<'_>>,
        mut record: Record,
        mut waiter: OutcomeReceiver,
    ) -> Result<(), SendError> {
        let settings = &self.shared.settings;
        let client = &self.shared.settings.client.inner;
        let Some(mut room) = room else {
            let max = settings.max_buffer_bytes;
            let detail = format!("max_buffer_bytes ({max}) is used up; send slower or raise it");
            return Err(SendError::retry(ErrorCode::Overloaded, detail));
        };
        record.timestamp_ms.get_or_insert_with(timestamp_ms);
        let range = range.unwrap_or_else(|| self.choose_range(&record));
        if let Some(span) = traces::begin_record(settings, range as u32, &mut record) {
            waiter = OutcomeReceiver::Traced(Box::new((waiter, span)));
        }
        if settings.propagate_trace {
            // The reservation assumed a new header. The record may have had one, or have got none.
            drop(room.split(room.num_permits().saturating_sub(cost_of(&record))));
        }
        let inbox = &self.shared.inboxes[range];
        let mut queue = inbox.queue.lock();
        if let Gate::Failed(error) = &queue.gate {
            return Err(error.clone());
        }
        if queue.closed {
            let detail = "the producer is closed";
            return Err(SendError::refused(ErrorCode::Unavailable, detail));
        }
        // Reading the clock under the lock keeps the accumulator's time from going back.
        let pushed = queue.records.push(client.clock.now(), &record, waiter);
        drop(queue);
        if let Pushed::Opened { due, closed } = pushed.map_err(refusal)? {
            if closed || settings.linger.is_zero() {
                inbox.wake.notify_one();
            }
            if !settings.linger.is_zero() {
                let due = client.clock.instant(due).into_std();
                client.linger_timer.wake_at(due, &inbox.wake);
            }
        }
        // The range's task frees the permits of the whole batch at once.
        room.forget();
        Ok(())
    }

    /// Records without a key stay with one range for one batch, and then move to the next range.
    pub(crate) fn choose_range(&self, record: &Record) -> usize {
        let by_key = || Some(range_of(record.key.as_ref()?, self.ranges()));
        if let Some(range) = self.shared.settings.range.or_else(by_key) {
            return range as usize;
        }
        let (inboxes, keyless) = (&self.shared.inboxes, &self.shared.keyless_range);
        let current = keyless.load(Ordering::Relaxed);
        let queue = &inboxes[current].queue;
        if inboxes.count() == 1 || queue.lock().records.has_room_for(cost_of(record)) {
            return current;
        }
        let next = (current + 1) % inboxes.count();
        keyless.store(next, Ordering::Relaxed);
        next
    }
}

/// Converts the error for a record that fits no batch, and adds the remedy for the exceeded limit.
fn refusal(error: BatchError) -> SendError {
    let BatchError::TooLarge {
        what,
        actual,
        limit,
    } = error
    else {
        return WireError::from(error).into();
    };
    let remedy = match what {
        "bytes of the record" if limit != MAX_RECORD_BYTES as u64 => {
            "split it, or raise the topic's max-record-bytes and build a new producer".into()
        }
        "bytes of the record" => format!(
            "a value has at most {MAX_VALUE_BYTES} bytes, and less with a key or headers; split it"
        ),
        "bytes of the batch" => {
            "split the record, or raise max_batch_bytes here or at the routers".to_owned()
        }
        _ => return WireError::from(error).into(),
    };
    let detail = format!("{what}: {actual} is above the limit of {limit}; {remedy}");
    SendError::refused(ErrorCode::BatchTooLarge, detail)
}

#[cfg(test)]
mod tests {
    use super::*;
    use seamlog_wire::batch::{BatchBuilder, BatchLimits, Compression};

    #[test]
    fn the_error_for_an_oversized_record_names_the_remedy() {
        let refused = |value_bytes: usize, max_batch_bytes: usize| {
            let limits = BatchLimits {
                max_batch_bytes,
                ..BatchLimits::default()
            };
            let mut batch = BatchBuilder::new(Compression::None, None).limits(limits);
            let error = batch
                .push(0, None, Some(&vec![0; value_bytes]), &[])
                .unwrap_err();
            refusal(error).to_string()
        };
        let mut largest = BatchBuilder::new(Compression::None, None);
        let value = vec![0; MAX_VALUE_BYTES];
        largest.push(0, None, Some(&value), &[]).unwrap();
        let record = refused(MAX_VALUE_BYTES + 1, 8 << 20);
        assert!(record.contains("at most 1048565 bytes"), "{record}");
        assert!(
            record.contains("split") && !record.contains("raise"),
            "no setting of the producer raises this limit: {record}"
        );
        let batch = refused(3 << 10, 2 << 10);
        assert!(batch.contains("raise max_batch_bytes"), "{batch}");
    }
}
