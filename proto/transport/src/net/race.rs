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
/// How often a dial that still waits looks its name up again.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(1);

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

/// Like [`first_success`], with one `attempt` for each address in `known`. While any attempt waits,
/// it calls `look_up` each second and also dials the addresses that are new.
pub async fn first_success_with_lookups<T, E, F, L>(
    mut known: Vec<SocketAddr>,
    look_up: impl Fn() -> L,
    attempt: impl Fn(SocketAddr) -> F,
    deadline: Instant,
) -> Result<T, Vec<E>>
where
    F: Future<Output = Result<T, E>>,
    L: Future<Output = Vec<SocketAddr>>,
{
    let start = |targets: Vec<SocketAddr>| {
        let attempts: Vec<F> = targets.into_iter().map(&attempt).collect();
        first_success(attempts, deadline)
    };
    let mut running = FuturesUnordered::new();
    let mut errors = Vec::new();
    running.push(start(known.clone()));
    loop {
        let next_lookup = async {
            sleep(LOOKUP_INTERVAL).await;
            look_up().await
        };
        tokio::select! {
            biased;
            ended = running.next() => match ended {
                Some(Ok(connection)) => return Ok(connection),
                Some(Err(failed)) => errors.extend(failed),
                None => return Err(errors),
            },
            found = next_lookup => {
                let new = Vec::from_iter(found.into_iter().filter(|it| !known.contains(it)));
                known.extend_from_slice(&new);
                running.push(start(new));
            }
        }
    }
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
    async fn a_waiting_dial_follows_its_name_to_a_new_address() {
        let [stale, new] = [1, 2].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        let dialed = std::cell::RefCell::new(Vec::new());
        let dial = |target: SocketAddr| {
            dialed.borrow_mut().push(target);
            attempt((target == new).then_some(Ok(2)))
        };
        let look_up = || std::future::ready(vec![stale, new]);
        let deadline = Instant::now() + Duration::from_secs(60);
        let connected = first_success_with_lookups(vec![stale], look_up, dial, deadline).await;
        assert_eq!((connected, dialed.take()), (Ok(2), vec![stale, new]));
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
