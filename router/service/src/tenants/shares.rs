//! Gives listeners the shares of a session's principal (ADR 69).

use super::Session;
use crate::eviction;
use crate::pools::Pools;
use seam_transport::pool::{Held, Share};
use seam_wire::{ErrorCode, WireError};
use std::sync::Arc;

impl Session {
    pub fn shares(&self) -> &Pools<Share> {
        &self.shares
    }

    /// Counts `bytes` for something that the client keeps open. Fails as [`Self::overloaded`] if
    /// its principal has no room.
    pub fn keep_open(&self, bytes: usize) -> Result<Held, WireError> {
        let held = self.shares.connections.try_take(bytes);
        held.ok_or_else(|| self.overloaded())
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

    /// Waits until the router evicts the principal, and returns why. Cancel safe.
    pub async fn until_evicted(&self) -> WireError {
        let (user, router) = (&self.principal.user, &self.router);
        router.evictions.until_evicted(user).await;
        WireError::retry(ErrorCode::Overloaded, eviction::reason(router, user))
    }

    /// Returns the error for a principal without room. Logs the first one.
    pub fn overloaded(&self) -> WireError {
        let (user, router) = (&self.principal.user, &self.router);
        let detail = format!(
            "{user} has used up its share of the memory of {}; close some of its clients, or raise \
             limits.memory_bytes",
            router.name
        );
        if router.errors.is_first_of(user) {
            tracing::warn!("{detail}; logged only once");
        }
        WireError::retry(ErrorCode::Overloaded, detail)
    }
}

/// Waits for a turn in `threads`, and runs `work` off the network threads. Returns `None` if the
/// router stops. The turn lasts until `work` ends, even if the caller has left.
pub async fn off_thread<T: Send + 'static>(
    threads: &Arc<Share>,
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let turn = threads.take(1).await;
    let done = seam_work::blocking(move || {
        let _turn = turn;
        work()
    });
    done.await.ok()
}
