//! The faults that a test can inject into the router and metad doubles.

use super::transactions::Coordinator;
use bytes::Bytes;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicU32, AtomicU64};
use std::time::Duration;

/// What a router does with an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// Offers the batch to the log, and answers with the offset or with the log's refusal.
    Written,
    /// Refuses the batch with a retryable error.
    Overloaded,
    /// Refuses the batch with a final error.
    Bad,
    /// Writes the batch and closes the connection without an answer.
    WrittenAndBroken,
    /// Closes the connection without writing.
    Broken,
    /// Neither writes nor answers.
    Ignored,
    /// Writes the batch but does not answer.
    WrittenSilently,
    /// Puts the batch into [`FaultPlan::withheld`] and does not answer.
    Withheld,
}

/// What a router does with the next batch of a tail, which is a consumer's read stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TailFate {
    Served,
    /// Closes the connection.
    Broken,
    /// Ends the stream with a retryable error.
    Refused,
    /// Keeps the stream open and sends nothing more.
    Silent,
    /// Sends the batch with one bit flipped.
    Corrupt,
    /// Leaves the batch out.
    Skipped,
    /// Sends the batch twice.
    Repeated,
    /// Ends the stream with the error that retention has deleted the batch.
    Trimmed,
    /// Ends the stream with the error that no node has the batch.
    NoCopy,
}

/// A step of the protocol before which a server can fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultPoint {
    /// A router confirms a produce stream.
    ProduceOpen,
    /// A router handles an append.
    Append,
    /// A router confirms a tail.
    TailOpen,
    /// A router sends a batch on a tail.
    Tail,
    /// A router answers an offset query.
    Offsets,
    /// metad handles a call.
    Metad,
}

/// How a server fails, each time it reaches a [`FaultPoint`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// Keeps the stream open and never answers.
    Hang,
    /// Continues normally after this time.
    Delay(Duration),
    /// A router closes the connection; metad fails the call.
    Die,
}

/// The behaviour of all routers together, and of metad. The default has no faults.
pub struct FaultPlan {
    /// Chooses an append's fate from the number of appends before it.
    pub append: Mutex<Box<dyn FnMut(u64) -> Fate + Send>>,
    /// Chooses a tail batch's fate from the number of batches before it.
    pub tail: Mutex<Box<dyn FnMut(u64) -> TailFate + Send>>,
    /// Counts the produce streams that clients have opened.
    pub produce_streams: AtomicU64,
    /// Counts the calls of `append`.
    pub appends: AtomicU64,
    /// Counts the calls of `tail`.
    pub served: AtomicU64,
    /// How many more streams the routers refuse as if they did not know the topic.
    pub unaware: AtomicU32,
    /// How the servers fail at each point. The first entry for a point applies, and is never used
    /// up.
    pub failures: Mutex<Vec<(FaultPoint, Failure)>>,
    /// Batches that the test may append later, as copies that were delayed in the network.
    pub withheld: Mutex<Vec<Bytes>>,
    /// The id that metad gives for the topic; initially 1. Changing it
    /// simulates a re-created topic.
    pub topic_id: AtomicU64,
    /// The batch size limit that routers announce and enforce.
    pub max_batch_bytes: AtomicU32,
    pub coordinator: Coordinator,
}

impl Default for FaultPlan {
    fn default() -> Self {
        FaultPlan {
            append: Mutex::new(Box::new(|_| Fate::Written)),
            tail: Mutex::new(Box::new(|_| TailFate::Served)),
            produce_streams: AtomicU64::new(0),
            appends: AtomicU64::new(0),
            served: AtomicU64::new(0),
            unaware: AtomicU32::new(0),
            failures: Mutex::default(),
            withheld: Mutex::default(),
            topic_id: AtomicU64::new(1),
            max_batch_bytes: AtomicU32::new(8 << 20),
            coordinator: Coordinator::default(),
        }
    }
}

impl FaultPlan {
    /// Delays or hangs as planned for `point`. Returns false if the server must die there.
    pub async fn survives(&self, point: FaultPoint) -> bool {
        let failures = self.failures.lock().clone();
        match failures.into_iter().find(|(at, _)| *at == point) {
            None => {}
            Some((_, Failure::Delay(delay))) => tokio::time::sleep(delay).await,
            Some((_, Failure::Hang)) => std::future::pending().await,
            Some((_, Failure::Die)) => return false,
        }
        true
    }
}
