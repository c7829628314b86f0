//! The two ways in which a producer reports a record's outcome: a future or a callback.

use crate::record::Ack;
use seamlog_sdk_core::SendError;
use seamlog_transport::telemetry::OpenSpan;
use seamlog_wire::{ErrorCode, TraceContext};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Instant;
use tokio::sync::oneshot;

const TASK_DIED: &str =
    "the producer's runtime shut down or its callback panicked; build a new producer";

/// The outcome of a record from [`crate::Producer::submit_with_token`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Completion {
    /// The caller's id for the record, as passed to `submit_with_token`.
    pub token: u64,
    /// When the caller meant to send the record, as passed to `submit_with_token`. It serves to
    /// measure latency.
    pub due: Instant,
    /// When the producer learned the outcome, before it ran any callback of the batch.
    pub done: Instant,
    /// The position of the record, or why it has none.
    pub result: Result<Ack, SendError>,
}

/// The receiver of one record's outcome.
#[derive(Debug)]
pub enum OutcomeReceiver {
    /// The other end of a [`SendHandle`].
    Handle(oneshot::Sender<Result<Ack, SendError>>),
    /// The `on_complete` callback, which gets these values in its [`Completion`].
    Callback { token: u64, due: Instant },
    /// One of the others, with the record's span.
    Traced(Box<(OutcomeReceiver, OpenSpan)>),
}

impl OutcomeReceiver {
    /// Returns the context of the record's span, if it has one.
    pub(super) fn trace(&self) -> Option<TraceContext> {
        match self {
            Self::Traced(traced) => Some(traced.1.context()),
            Self::Handle(_) | Self::Callback { .. } => None,
        }
    }
}

/// A future for the outcome of one record. It completes within the producer's deadline, with an
/// indeterminate error if the producer's task dies. Dropping it does not cancel the write, and
/// [`flush`](crate::Producer::flush) still reports a failure.
#[derive(Debug)]
pub struct SendHandle(pub(super) oneshot::Receiver<Result<Ack, SendError>>);

impl SendHandle {
    /// Creates a handle that yields `error` at once.
    pub(super) fn failed(error: SendError) -> Self {
        let (sender, outcome) = oneshot::channel();
        let _ = sender.send(Err(error));
        SendHandle(outcome)
    }
}

impl Future for SendHandle {
    type Output = Result<Ack, SendError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let outcome = Pin::new(&mut self.0).poll(cx);
        outcome.map(|outcome| outcome.unwrap_or_else(|_| Err(task_died())))
    }
}

/// Returns the error for the records that a range's task leaves without an outcome.
pub(super) fn task_died() -> SendError {
    SendError::unknown(ErrorCode::Unavailable, TASK_DIED)
}

/// Returns the error for the records that come after a task has died.
pub(super) fn task_is_gone() -> SendError {
    SendError::refused(ErrorCode::Unavailable, TASK_DIED)
}
