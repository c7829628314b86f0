//! Lets listeners count what a client holds against its principal's *shares*: the parts of the
//! router's memory, tails and threads that one principal may use (ADR 69).

use super::client::Client;
use super::eviction;
use super::pools::Pools;
use seamlog_transport::pool::{Held, Share};
use seamlog_wire::{ErrorCode, WireError};
use std::sync::Arc;

impl Client {
    pub fn shares(&self) -> &Pools<Share> {
        &self.shares
    }

    /// Counts `bytes` for something that the client keeps open. Fails as [`Self::overloaded`] if
    /// its principal's share is used up.
    pub fn keep_open(&self, bytes: usize) -> Result<Held, WireError> {
        let held = self.shares.connections.try_take(bytes);
        held.ok_or_else(|| self.overloaded())
    }

    /// Like [`Self::keep_open`] for no bytes, which never fails. The holder resizes it later.
    pub fn keep_empty(&self) -> Held {
        self.shares.connections.force(0)
    }

    /// Like [`Self::keep_open`], for a new connection or a replay. It leaves the last eighth of
    /// the share to the open connections, so that they go on working.
    pub fn keep_connection(&self, bytes: usize) -> Result<Held, WireError> {
        let share = &self.shares.connections;
        if share.held() / 7 > share.room() {
            return Err(self.overloaded());
        }
        self.keep_open(bytes)
    }

    /// Waits until the router is near `limits.memory_bytes`. Cancel safe.
    pub async fn memory_shortage(&self) {
        self.tenants.process.memory.shortage().await;
    }

    pub fn is_memory_short(&self) -> bool {
        self.tenants.process.memory.is_short()
    }

    /// Returns true if a reader of this principal waits for room in the pool `reads`.
    pub fn has_waiting_readers(&self) -> bool {
        self.shares().reads.has_waiters()
    }

    /// Takes one of the `limits.tails` places, or fails with `Overloaded`.
    pub(crate) fn tail_place(&self) -> Result<Held, WireError> {
        self.shares.tails.try_take(1).ok_or_else(|| {
            let name = &self.tenants.process.name;
            let detail = format!("{name} has reached limits.tails; use another router");
            WireError::retry(ErrorCode::Overloaded, detail)
        })
    }

    /// Returns the error for a principal that is evicted or has no room. Logs the first time that
    /// it has no room; the evicting thread logs an eviction.
    pub fn overloaded(&self) -> WireError {
        let user = &self.principal.user;
        let process = &self.tenants.process;
        if self.is_evicted() {
            return WireError::retry(ErrorCode::Overloaded, eviction::reason(process, user));
        }
        let detail = format!(
            "{user} has used up its share of the memory of {}; close some of its clients, or raise \
             limits.memory_bytes",
            process.name
        );
        if process.errors.is_first_of(user) {
            tracing::warn!("{detail}; logged only once");
        }
        WireError::retry(ErrorCode::Overloaded, detail)
    }
}

/// Waits for a free slot in `threads`, and runs `work` off the network threads. Returns `None` if
/// the router stops. The slot stays taken until `work` ends, even if the caller has left.
pub async fn off_thread<T: Send + 'static>(
    threads: &Arc<Share>,
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let turn = threads.take(1).await;
    let done = seamlog_work::blocking(move || {
        let _turn = turn;
        work()
    });
    done.await.ok()
}
