//! One connection's appends to one partition. It pairs each batch with the range's answer.

use bytes::Bytes;
use kafka_protocol::ResponseError;
use parking_lot::Mutex;
use router_kafka_core::produce::{Abandoned, Failure, Resend};
use router_kafka_core::resume::{EarlierBatches, LastBatches};
use router_service::{Answer, AnswerSink, Appender, Session, SinkError, WritableRange};
use seamlog_transport::pool::Held;
use seamlog_wire::batch::{BatchHeader, ProducerStamp};
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{Offset, SegmentId};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::oneshot;

/// The offset of a batch's first record and its append time, if it has one; or why it failed.
pub type Outcome = Result<(Offset, Option<i64>), Failure>;

/// How a client waits for its batches.
#[derive(Clone, Copy)]
pub enum Acks {
    /// The client expects no answer, and may leave at once.
    None,
    /// Without a timeout, the router's own deadline applies.
    Quorum { timeout_ms: Option<u64> },
}

/// The place of an idempotent producer's batch in its sequence.
#[derive(Clone, Copy)]
pub struct Sequenced {
    stamp: ProducerStamp,
    earlier: EarlierBatches,
}

pub struct Partition {
    pub appender: Appender,
    /// The range takes this lock under its own, so never call the range while holding it.
    state: Arc<Mutex<State>>,
    _held: Held,
}

#[derive(Default)]
struct State {
    last_seq: u64,
    unanswered: BTreeMap<u64, oneshot::Sender<Outcome>>,
    resend: Resend,
    abandoned: Abandoned,
    last_batches: LastBatches,
    /// True after a batch with [`Acks::None`], which must reach the log even if its client leaves.
    outlives_client: bool,
}

struct Sink(Arc<Mutex<State>>);

impl AnswerSink for Sink {
    fn try_send(&self, answer: Answer) -> Result<(), SinkError> {
        if let Some(request) = self.0.lock().unanswered.remove(&answer.seq) {
            let result = answer.result.map(|offset| (offset, answer.append_time_ms));
            let _ = request.send(result.map_err(Failure::from));
        }
        Ok(())
    }
}

impl Drop for Sink {
    /// Wakes the requests that wait for a range which the router has closed.
    fn drop(&mut self) {
        self.0.lock().unanswered.clear();
    }
}

impl Partition {
    pub fn open(range: WritableRange<'_>, _held: Held) -> Arc<Self> {
        let state = Arc::<Mutex<State>>::default();
        let appender = range.open(Box::new(Sink(state.clone())));
        Arc::new(Partition {
            appender,
            state,
            _held,
        })
    }

    /// Notes that `batch` has arrived. Returns `None` unless it names a producer.
    pub fn arrived(&self, batch: &[u8]) -> Option<Sequenced> {
        let header = BatchHeader::parse(batch).ok()?;
        let stamp = header.producer?;
        let records = header.record_count;
        let earlier = self.state.lock().last_batches.arrived(stamp, records);
        Some(Sequenced { stamp, earlier })
    }

    /// Verifies `batch`, and hands it to the range. `in_transaction` is its [`Verification`].
    ///
    /// [`Verification`]: super::Verification
    pub async fn send(
        &self,
        batch: Bytes,
        producer: Option<Sequenced>,
        acks: Acks,
        transactional_id: Option<&str>,
        in_transaction: Result<(), Failure>,
    ) -> Result<Ack, Failure> {
        let verified = self
            .appender
            .verify_kafka::<Failure>(batch, transactional_id);
        let batch = verified.await?;
        if let Some(Sequenced { stamp, .. }) = producer {
            self.state.lock().abandoned.check(stamp, in_transaction)?;
        }
        let (request, outcome) = oneshot::channel();
        let seq = {
            let state = &mut *self.state.lock();
            state.outlives_client |= matches!(acks, Acks::None);
            state.last_seq += 1;
            state.unanswered.insert(state.last_seq, request);
            state.last_seq
        };
        let timeout_ms = match acks {
            Acks::None => None,
            Acks::Quorum { timeout_ms } => timeout_ms,
        };
        let may_resume = producer.is_some_and(|it| it.earlier == EarlierBatches::Done);
        let head = self
            .appender
            .forward(seq, batch, may_resume, timeout_ms, None)
            .await;
        Ok(Ack { outcome, head })
    }

    /// Makes a sequence error retriable unless it is certainly the producer's fault. Call this in
    /// the order of the batches: the range may refuse a later one first.
    pub async fn conclude(
        &self,
        Sequenced { stamp, earlier }: Sequenced,
        head: Option<SegmentId>,
        outcome: &mut Outcome,
        heads: &mut HeadCheck<'_>,
    ) {
        let Err(failure) = outcome else {
            let state = &mut *self.state.lock();
            state.resend.acked(stamp);
            return state.last_batches.acked(stamp);
        };
        earlier.ask_for_resend(failure);
        self.state.lock().resend.failed(stamp, failure);
        if failure.is_sequence_error() && !heads.confirms(&self.appender, head).await {
            let message = "the batch seems out of sequence, but metad does not confirm that the \
                           primary is current; try again";
            *failure = Failure::new(ResponseError::NotEnoughReplicas, message);
            self.state.lock().resend.failed(stamp, failure);
        }
    }
}

/// Asks metad about the heads that have called a request's batches out of sequence. A replaced
/// primary does so wrongly, because it lacks what the producer has written since.
pub struct HeadCheck<'a> {
    session: &'a Session,
    /// A request waits for an unreachable metad only once.
    has_failed: bool,
}

impl<'a> HeadCheck<'a> {
    pub fn new(session: &'a Session) -> Self {
        HeadCheck {
            session,
            has_failed: false,
        }
    }

    async fn confirms(&mut self, appender: &Appender, head: Option<SegmentId>) -> bool {
        if !self.has_failed && !traps::active(Trap::StaleSequenceError) {
            self.has_failed = !self.session.is_still_head(appender.range(), head).await;
        }
        !self.has_failed
    }
}

impl Drop for Partition {
    fn drop(&mut self) {
        let outlives_client = self.state.lock().outlives_client;
        if outlives_client {
            self.appender.finish();
        } else {
            self.appender.abandon();
        }
    }
}

/// The answer to a forwarded batch. Its [`Partition`] must live until it has come.
pub struct Ack {
    outcome: oneshot::Receiver<Outcome>,
    /// The head when the range took the batch.
    pub head: Option<SegmentId>,
}

impl Ack {
    pub async fn wait(self) -> Outcome {
        self.outcome.await.unwrap_or_else(|_| {
            let error = ResponseError::NotEnoughReplicasAfterAppend;
            Err(Failure::new(error, "the router stopped before the ack"))
        })
    }
}
