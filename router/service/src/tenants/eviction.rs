//! Frees memory when the router comes close to `limits.memory_bytes` despite its pools (ADR 77).
//!
//! The pools limit each principal's memory, but they count only estimates, and several principals
//! together may fill more than the limit. When the resident memory comes close to it, the router
//! *evicts* the principals that hold most: it bars them from the pools, closes their connections,
//! ends their Kafka groups' tasks, and keeps them out for a moment.

use super::pools::Pools;
use crate::process::state::Process;
use seamlog_service::memory_limit::Marks;
use seamlog_transport::pool::Bar;
use seamlog_wire::access::Principal;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long an evicted principal stays out. Its memory goes back to the system meanwhile.
const STAY_OUT: Duration = Duration::from_secs(2);

/// Returns the reason for an eviction, for the principal's clients and for the router's log.
pub fn reason(process: &Process, user: &str) -> String {
    format!(
        "{} is close to its memory limit, and {user} holds much of it; run fewer of its clients, \
         or raise limits.memory_bytes",
        process.name
    )
}

/// Decides whom to evict after each measurement of the resident memory. Never returns.
pub async fn run(process: &Process, pools: &Pools) {
    let mut memory = process.memory.clone();
    // Each evicted principal has the time at which it may return.
    let mut evicted = BTreeMap::<Arc<str>, (Instant, Bar)>::new();
    let mut evictor = Evictor::new(process.limits.memory_bytes);
    // The router's own session has no connection to close.
    let own = Principal::client(&process.name).user;
    loop {
        let resident_bytes = memory.next_check().await;
        let now = Instant::now();
        evicted.retain(|_, (until, _)| *until > now);
        let holders = || {
            let mut holders = pools.total.holders();
            holders.retain(|(user, _)| !evicted.contains_key(user) && *user != own);
            holders
        };
        for (user, held_bytes) in evictor.choose(resident_bytes, holders) {
            // The bar acts at once. The connections close only when their tasks get a turn.
            let bar = pools.total.share(&user).bar();
            process.metrics.evictions.inc();
            if process.errors.is_first_of(&format!("evicted {user}")) {
                let why = reason(process, &user);
                tracing::warn!(resident_bytes, held_bytes, "{why}; logged only once");
            }
            evicted.insert(user, (now + STAY_OUT, bar));
        }
    }
}

/// A principal, and the bytes that it holds.
type Holder = (Arc<str>, usize);

/// Decides when to evict, and whom.
struct Evictor {
    marks: Marks,
    /// The resident bytes at the last eviction, or 0 if they have been below the mark since.
    evicted_at_bytes: usize,
}

impl Evictor {
    fn new(limit_bytes: usize) -> Self {
        Evictor {
            marks: Marks::of(limit_bytes),
            evicted_at_bytes: 0,
        }
    }

    /// Returns the principals to evict now. `holders` lists those that are not evicted yet.
    fn choose(
        &mut self,
        resident_bytes: usize,
        holders: impl FnOnce() -> Vec<Holder>,
    ) -> Vec<Holder> {
        if resident_bytes < self.marks.critical_bytes {
            self.evicted_at_bytes = 0;
            return Vec::new();
        }
        // QUIC keeps a closed connection for a while, so only growth shows that more must go.
        if resident_bytes < self.evicted_at_bytes + self.marks.limit_bytes / 128 {
            return Vec::new();
        }
        let mut holders = holders();
        let all_bytes: usize = holders.iter().map(|(_, bytes)| bytes).sum();
        // Then metadata or evicted principals fill the memory, and no eviction would help.
        if all_bytes < self.marks.limit_bytes / 16 {
            return Vec::new();
        }
        self.evicted_at_bytes = resident_bytes;
        holders.sort_by_key(|(_, bytes)| Reverse(*bytes));
        let mut freed_bytes = 0;
        holders.retain(|(_, bytes)| {
            let is_needed = freed_bytes < all_bytes / 2;
            freed_bytes += bytes;
            is_needed
        });
        holders
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the indexes in `held_mib` of the principals that `evictor` evicts.
    fn evicted(evictor: &mut Evictor, resident_mib: usize, held_mib: &[usize]) -> Vec<usize> {
        let named = |(index, mib): (usize, &usize)| (index.to_string().into(), mib << 20);
        let chosen = evictor.choose(resident_mib << 20, || {
            held_mib.iter().enumerate().map(named).collect()
        });
        let indexes = chosen
            .iter()
            .map(|(user, _)| user.parse().expect("a number"));
        indexes.collect()
    }

    #[test]
    fn the_largest_holders_go_until_they_have_freed_half() {
        let evictor = || Evictor::new(1_280 << 20);
        assert_eq!(evicted(&mut evictor(), 1_199, &[5, 900]), [0; 0]);
        assert_eq!(evicted(&mut evictor(), 1_200, &[5, 900]), [1]);
        assert_eq!(
            evicted(&mut evictor(), 1_200, &[5, 200, 300, 250, 150]),
            [2, 3]
        );
    }

    #[test]
    fn nobody_goes_for_memory_that_clients_do_not_hold() {
        assert_eq!(
            evicted(&mut Evictor::new(1_280 << 20), 2_000, &[5, 70]),
            [0; 0]
        );
    }

    #[test]
    fn more_go_only_if_memory_grows_on_or_comes_back() {
        let evictor = &mut Evictor::new(1_280 << 20);
        let mut count = |resident_mib| evicted(evictor, resident_mib, &[300]).len();
        let counts = [1_220, 1_229, 1_210, 1_230, 1_000, 1_200].map(&mut count);
        assert_eq!(counts, [1, 0, 0, 1, 0, 1]);
    }
}
