//! The limits that the Raft log and the etcd log have in common.

use crate::ProposeError;
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogLimits {
    /// A snapshot is taken when the log has grown by this many bytes since the last one.
    pub snapshot_log_bytes: u64,
    /// A snapshot is also taken when the log has grown by this many entries.
    pub snapshot_log_entries: u64,
    /// The most proposals in flight on one member. Further ones fail as overloaded.
    pub proposals: usize,
    /// The time after which a proposal or barrier fails with an unknown outcome.
    pub propose_timeout: Duration,
    /// The size limit of a command. It must fit into a journal file, a gRPC message or an etcd
    /// request.
    pub command_bytes: usize,
}

impl Default for LogLimits {
    fn default() -> Self {
        LogLimits {
            snapshot_log_bytes: 8 << 20,
            snapshot_log_entries: 10_000,
            proposals: 1024,
            propose_timeout: Duration::from_secs(10),
            command_bytes: 1 << 20,
        }
    }
}

impl LogLimits {
    /// Checks the size of `command`, and takes a permit to hold while the proposal is in flight.
    ///
    /// # Errors
    /// `TooLarge`, or `Overloaded` if no permit is free.
    pub fn admit<'a>(
        &self,
        command: &[u8],
        permits: &'a Semaphore,
    ) -> Result<SemaphorePermit<'a>, ProposeError> {
        let bytes = command.len();
        let limit = self.command_bytes;
        if bytes > limit {
            return Err(ProposeError::TooLarge { bytes, limit });
        }
        permits.try_acquire().map_err(|_| ProposeError::Overloaded)
    }

    /// Waits for `work` for at most `propose_timeout`.
    ///
    /// # Errors
    /// `Unknown` if the time runs out.
    pub async fn in_time<T>(&self, work: impl Future<Output = T>) -> Result<T, ProposeError> {
        let outcome = tokio::time::timeout(self.propose_timeout, work).await;
        outcome.map_err(|_| ProposeError::Unknown("no quorum confirmed it in time".to_owned()))
    }
}
