//! Counts a producer's failed records, so that `flush` and `close` can report them.

use parking_lot::Mutex;
use seamlog_sdk_core::SendError;
use thiserror::Error;

/// The failed records that [`flush`](crate::Producer::flush) or
/// [`close`](crate::Producer::close) found. Their handles say which records they are.
///
/// ```
/// # seamlog::example::run(async |client, topic| {
/// use seamlog::{ErrorCode, Record, SendError};
/// let producer = client.producer(topic).build().await?;
/// producer.submit(Record::new("small"));
/// producer.submit(Record::new(vec![0; 2 << 20]));
/// let error = producer.close().await.unwrap_err();
/// assert_eq!((error.failed, error.uncertain), (1, 0));
/// let cause: SendError = error.last;
/// assert!(cause.code == ErrorCode::BatchTooLarge && cause.is_definite());
/// # Ok(()) });
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{failed} record(s) failed, of which {uncertain} may have been written; the last: {last}")]
#[non_exhaustive]
pub struct FlushError {
    /// How many records were not acknowledged.
    pub failed: u64,
    /// How many of them may be in the log all the same.
    pub uncertain: u64,
    /// The error of the record that failed last.
    pub last: SendError,
}

/// The failures from a producer's start up to some moment. A clone is an independent copy.
#[derive(Default)]
pub(super) struct Failures(Mutex<Option<FlushError>>);

impl Clone for Failures {
    fn clone(&self) -> Self {
        Failures(Mutex::new(self.0.lock().clone()))
    }
}

impl Failures {
    pub fn add(&self, records: u64, error: &SendError) {
        let mut total = self.0.lock();
        let (failed, uncertain) = counts(&total);
        *total = Some(FlushError {
            failed: failed + records,
            uncertain: uncertain + if error.is_definite() { 0 } else { records },
            last: error.clone(),
        });
    }

    /// Awaits `outcomes`, copies the producer's total `all` into `self`, and returns the failures
    /// that `self` lacked before the wait. Calls that overlap therefore each report a failure.
    pub async fn catch_up(&self, all: &Failures, outcomes: impl Future) -> Result<(), FlushError> {
        let (failed, uncertain) = counts(&self.0.lock());
        outcomes.await;
        let mut own = self.0.lock();
        *own = all.0.lock().clone();
        match &*own {
            Some(total) if total.failed > failed => Err(FlushError {
                failed: total.failed - failed,
                uncertain: total.uncertain - uncertain,
                last: total.last.clone(),
            }),
            _ => Ok(()),
        }
    }
}

fn counts(total: &Option<FlushError>) -> (u64, u64) {
    total
        .as_ref()
        .map_or((0, 0), |it| (it.failed, it.uncertain))
}
