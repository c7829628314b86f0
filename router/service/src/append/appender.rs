//! Hands a client's verified batches to their range, which sends the answers.

use super::range::{ActiveRange, AnswerSink};
use super::ranges::ActiveRanges;
use super::verify::{self, VerifiedBatch};
use crate::cluster::range_name::RangeName;
use crate::process::error::unavailable;
use crate::tenants::client::Client;
use crate::tenants::grant::Grant;
use crate::tenants::meter::Meter;
use crate::tenants::shares::off_thread;
use crate::tenants::unpack::UnpackError;
use bytes::Bytes;
use router_core::forwarder::{ClientAppend, ClientStream, Input, ProducerSeq, Sequencing};
use seamlog_group::state::admit_batch;
use seamlog_wire::batch::{BatchError, BatchHeader};
use seamlog_wire::policy::Operation;
use seamlog_wire::producer_id::is_router;
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{ErrorCode, Offset, RangeId, SegmentId, TraceContext, WireError};
use std::sync::Arc;

/// The largest batch for a group's log that a network thread decodes.
const INLINE_ENTRY_BYTES: usize = 16 << 10;

/// A smaller batch counts as this many bytes against a quota: its cost does not shrink with it.
const MIN_CHARGED_BYTES: usize = 1 << 10;

/// A range that the client may append to.
pub struct WritableRange<'a> {
    ranges: &'a ActiveRanges,
    id: RangeId,
    grant: Grant,
    meter: Meter,
}

impl<'a> WritableRange<'a> {
    pub(crate) fn find(
        ranges: &'a ActiveRanges,
        client: &Client,
        name: RangeName,
    ) -> Result<Self, WireError> {
        let (id, grant) = client.grant(&ranges.cluster.metadata, Operation::Write, name)?;
        let meter = grant.write_meter();
        Ok(WritableRange {
            ranges,
            id,
            grant,
            meter,
        })
    }

    pub fn id(&self) -> RangeId {
        self.id
    }

    /// Adds the client to the range, which gives the outcome of each append to `answers`.
    pub fn open(self, answers: Box<dyn AnswerSink>) -> Appender {
        let (range, client) = self.ranges.join(self.id, answers);
        range.cluster.process.metrics.produce_streams.inc();
        Appender {
            range,
            client,
            grant: self.grant,
            meter: self.meter,
        }
    }
}

/// One client's ordered appends to one range. The listener must end them with [`Self::finish`] or
/// [`Self::abandon`], or the range keeps the client.
pub struct Appender {
    range: Arc<ActiveRange>,
    client: ClientStream,
    grant: Grant,
    meter: Meter,
}

impl Appender {
    pub fn range(&self) -> RangeId {
        self.range.id
    }

    /// Returns the first offset that the range keeps, or `None` if it has no segment.
    pub fn log_start(&self) -> Option<Offset> {
        self.range.cluster.metadata.read().earliest(self.range.id)
    }

    pub fn meter(&self) -> &Meter {
        &self.meter
    }

    /// Returns whether Metadata shows the range without a leader.
    pub fn is_range_dead(&self) -> bool {
        let chains = self.range.cluster.metadata.read();
        chains.copies_of(self.range.id).is_dead
    }

    pub fn is_topic_deleted(&self) -> bool {
        self.range.cluster.metadata.read().deleted(self.range.id)
    }

    /// Fails if the client may no longer write to the topic.
    pub fn check_grant(&self) -> Result<(), WireError> {
        self.grant.check()
    }

    /// Waits until the client may no longer write to the topic. Cancel safe.
    pub async fn until_revoked(&self) -> WireError {
        self.grant.until_revoked().await
    }

    /// Fails if the client may no longer write, or not under the batch's producer id. A batch of a
    /// transaction also needs a transactional id that the client may use.
    fn authorize(&self, batch: &VerifiedBatch, id: Option<&str>) -> Result<(), WireError> {
        self.grant.check()?;
        if batch.is_transactional {
            self.grant.check_transactional_id(id)?;
        }
        match batch.producer {
            None => Ok(()),
            Some((id, epoch, _)) if is_router(id, epoch) => {
                let detail = "only routers use this producer id and epoch; take a new id";
                Err(WireError::refused(ErrorCode::ProducerFenced, detail))
            }
            Some((id, ..)) => self.grant.check_producer(id),
        }
    }

    /// Waits for the quota, verifies the native batch in `payload`, and calls [`Self::forward`].
    ///
    /// # Errors
    /// Refuses an invalid or forbidden batch. The sink gets no answer for it; later appends go on.
    pub async fn append(
        &self,
        seq: u64,
        payload: Bytes,
        transactional_id: Option<&str>,
        trace: Option<TraceContext>,
    ) -> Result<(), WireError> {
        let turn = self.meter.turn(payload.len().max(MIN_CHARGED_BYTES)).await;
        let threads = &self.grant.shares().threads;
        let throttle = &self.meter.throttle;
        let batch = verify::verify_native(&self.range, threads, throttle, payload).await;
        drop(turn);
        let batch = batch.map_err(|error| self.refusal::<WireError>(error))?;
        self.authorize(&batch, transactional_id)?;
        if self.grant.is_for_group() {
            self.admit_entries(batch.payload.clone()).await?;
        }
        self.forward(seq, batch, false, None, trace).await;
        Ok(())
    }

    /// Waits for the quota, and verifies a Kafka client's batch. It may have any compression.
    /// A forbidden batch fails with a `WireError`.
    pub async fn verify_kafka<E>(
        &self,
        payload: Bytes,
        transactional_id: Option<&str>,
    ) -> Result<VerifiedBatch, E>
    where
        E: From<BatchError> + From<WireError>,
    {
        let turn = self.meter.turn(payload.len().max(MIN_CHARGED_BYTES)).await;
        let threads = &self.grant.shares().threads;
        let throttle = &self.meter.throttle;
        let batch = verify::verify_kafka(&self.range, threads, throttle, payload).await;
        drop(turn);
        let batch = batch.map_err(|error| self.refusal::<E>(error))?;
        self.authorize(&batch, transactional_id)?;
        Ok(batch)
    }

    /// Refuses a batch for a group's log that no member could have written.
    async fn admit_entries(&self, payload: Bytes) -> Result<(), WireError> {
        let cluster = &self.range.cluster;
        let admitted = if payload.len() <= INLINE_ENTRY_BYTES {
            admit_batch(&payload)
        } else {
            let admit = move || admit_batch(&payload);
            let done = Box::pin(off_thread(&self.grant.shares().threads, admit)).await;
            done.ok_or_else(|| unavailable("the router stops"))?
        };
        admitted.inspect_err(|error| cluster.process.errors.bad_batch(error.code))
    }

    /// Counts `error`, and converts it for the listener.
    fn refusal<E: From<BatchError> + From<WireError>>(&self, error: UnpackError) -> E {
        let (code, error) = match error {
            UnpackError::Invalid(error) => (error.code(), error.into()),
            UnpackError::TryLater(error) => (error.code, error.into()),
        };
        self.range.cluster.process.errors.bad_batch(code);
        error
    }

    /// Waits for room in the range, and forwards `batch`. The sink gets the answer under `seq`,
    /// which must rise with each call. `timeout_ms` may shorten `limits.append_deadline_ms`. A
    /// cancelled call appends nothing. `may_resume` promises that the producer has no earlier batch
    /// outstanding, so it may go on even if the range has forgotten it. Returns the segment that is
    /// the head as far as this router knows.
    pub async fn forward(
        &self,
        seq: u64,
        batch: VerifiedBatch,
        may_resume: bool,
        timeout_ms: Option<u64>,
        trace: Option<TraceContext>,
    ) -> Option<SegmentId> {
        let sequencing = sequencing(&batch, may_resume);
        let range = &self.range;
        let process = &self.range.cluster.process;
        let VerifiedBatch {
            payload,
            producer,
            timestamps,
            ..
        } = batch;
        let bytes = payload.len() as u64;
        process.metrics.append_bytes.inc_by(bytes);
        range.metrics.topic_append_bytes.inc_by(bytes);
        self.grant.note_carried(bytes);
        let most_ms = process.limits.append_deadline_ms;
        let timeout_ms = timeout_ms.map_or(most_ms, |ms| ms.min(most_ms));
        let received = process.clock.now();
        let append = ClientAppend {
            client: self.client,
            seq,
            producer: producer.map(|(id, epoch, base_sequence)| ProducerSeq {
                id,
                epoch,
                base_sequence,
            }),
            sequencing,
            payload,
            received,
            deadline: received.after_us(timeout_ms.saturating_mul(1_000)),
            trace,
        };
        range
            .admit(append, timestamps, &self.grant.shares().appends)
            .await
    }

    /// Notes that no append follows. The range drops the sink after the last answer.
    pub fn finish(&self) {
        self.range.finish(self.client);
    }

    /// Notes that the client has left, and drops the sink. Forwarded appends may still commit.
    pub fn abandon(&self) {
        let client = self.client;
        self.range.step(Input::ClientGone { client }, None);
    }
}

impl Drop for Appender {
    fn drop(&mut self) {
        self.range.cluster.process.metrics.produce_streams.dec();
    }
}

fn sequencing(batch: &VerifiedBatch, may_resume: bool) -> Sequencing {
    match batch.producer {
        Some(_) if may_resume => Sequencing::MayResume,
        None if !traps::active(Trap::PlainUnnumbered) => {
            let header = BatchHeader::parse(&batch.payload).expect("the batch is verified");
            let records = header.record_count;
            Sequencing::ByRouter { records }
        }
        Some(_) | None => Sequencing::Strict,
    }
}
