//! One connection's appends to one partition. It pairs each batch with the range's answer.

use bytes::Bytes;
use kafka_core::produce::{Failure, Resend};
use kafka_protocol::ResponseError;
use parking_lot::Mutex;
use router_service::{Answer, AnswerSink, Appender, SinkError, WritableRange};
use seam_transport::pool::Held;
use seam_wire::Offset;
use seam_wire::batch::ProducerStamp;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::oneshot;

/// The offset of a batch's first record, or why it has none.
pub type Outcome = Result<Offset, Failure>;

/// How a client waits for its batches.
#[derive(Clone, Copy)]
pub enum Acks {
    /// The client expects no answer, and may leave at once.
    None,
    /// Without a timeout, the router's own deadline applies.
    Quorum { timeout_ms: Option<u64> },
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
    /// True after a batch with [`Acks::None`], which must reach the log even if its client leaves.
    outlives_client: bool,
}

struct Sink(Arc<Mutex<State>>);

impl AnswerSink for Sink {
    fn try_send(&self, answer: Answer) -> Result<(), SinkError> {
        if let Some(request) = self.0.lock().unanswered.remove(&answer.seq) {
            let _ = request.send(answer.result.map_err(Failure::from));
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
    pub fn open(range: WritableRange<'_>, resend: Resend, _held: Held) -> Arc<Self> {
        let state = Arc::new(Mutex::new(State {
            resend,
            ..State::default()
        }));
        let appender = range.open(Box::new(Sink(state.clone())));
        Arc::new(Partition {
            appender,
            state,
            _held,
        })
    }

    /// Verifies `batch`, and hands it to the range.
    pub async fn send(&self, batch: Bytes, acks: Acks) -> Result<Ack, Failure> {
        let batch = self.appender.verify_kafka::<Failure>(batch).await?;
        let (request, ack) = oneshot::channel();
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
        self.appender.forward(seq, batch, timeout_ms, None).await;
        Ok(Ack(ack))
    }

    /// Makes a sequence error retriable if an earlier batch has caused it. Call this in the order
    /// of the batches: the range may refuse a later one first.
    pub fn conclude(&self, batch: ProducerStamp, outcome: &mut Outcome) {
        let resend = &mut self.state.lock().resend;
        match outcome {
            Ok(_) => resend.acked(batch),
            Err(failure) => resend.failed(batch, failure),
        }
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
pub struct Ack(oneshot::Receiver<Outcome>);

impl Ack {
    pub async fn wait(self) -> Outcome {
        self.0.await.unwrap_or_else(|_| {
            let error = ResponseError::NotEnoughReplicasAfterAppend;
            Err(Failure::new(error, "the router stopped before the ack"))
        })
    }
}
