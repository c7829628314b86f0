//! Dials all addresses of a name side by side, and keeps the first connection that succeeds.

use futures::stream::{FuturesUnordered, StreamExt};
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

/// The head start of each address over the next. It spares nearby servers needless handshakes.
const HEAD_START: Duration = Duration::from_millis(50);
/// After this many head starts, all remaining addresses start together.
const MAX_HEAD_STARTS: u32 = 4;

/// Returns the addresses of `addr` (`host:port`), or fails by `deadline`. Their order is random,
/// which spreads clients over the servers behind one name and lets them leave a faulty one.
pub async fn addresses(addr: &str, deadline: Instant) -> io::Result<Vec<SocketAddr>> {
    let mut found = Vec::from_iter(timeout_at(deadline, tokio::net::lookup_host(addr)).await??);
    let random = RandomState::new();
    found.sort_by_key(|target| random.hash_one(target));
    found.dedup();
    Ok(found)
}

/// Returns the result of the first attempt that succeeds, and cancels the others. If none succeeds
/// by `deadline`, returns the errors of those that have failed, which may be none.
pub async fn first_success<T, E>(
    attempts: Vec<impl Future<Output = Result<T, E>>>,
    deadline: Instant,
) -> Result<T, Vec<E>> {
    let mut running = FuturesUnordered::new();
    for (attempt, place) in attempts.into_iter().zip(0..) {
        running.push(async move {
            if place > 0 {
                sleep(HEAD_START * MAX_HEAD_STARTS.min(place)).await;
            }
            attempt.await
        });
    }
    let mut errors = Vec::new();
    while let Ok(Some(result)) = timeout_at(deadline, running.next()).await {
        match result {
            Ok(connection) => return Ok(connection),
            Err(error) => errors.push(error),
        }
    }
    Err(errors)
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn attempt(answer: Option<Result<u8, u8>>) -> Result<u8, u8> {
        match answer {
            Some(answer) => answer,
            None => std::future::pending().await,
        }
    }

    #[tokio::test]
    async fn silent_and_refusing_addresses_hide_neither_a_good_one_nor_an_error() {
        let mut attempts = Vec::from_iter([None; 1000].map(attempt));
        attempts.extend([Some(Err(1)), Some(Ok(2))].map(attempt));
        let deadline = Instant::now() + Duration::from_secs(30);
        assert_eq!(first_success(attempts, deadline).await, Ok(2));
        let attempts = vec![attempt(Some(Err(1))), attempt(None)];
        let deadline = Instant::now() + 2 * HEAD_START;
        assert_eq!(first_success(attempts, deadline).await, Err(vec![1]));
    }
}
