//! Raft over slow links: the default timeouts hold, and a proposal costs one round trip.

use crate::raft::Embedded;
use bytes::Bytes;
use metad_log::MetaLog;
use metad_rig::suite::{Cluster, PATIENCE, until};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio::io::AsyncWriteExt;

const ROUND_TRIP: Duration = Duration::from_millis(200);

/// A short sleep or sync that takes this long means that the machine stalled. Leases expire then.
const PAUSE: Duration = Duration::from_millis(500);

/// Runs `attempt` until it succeeds. A failure is retried only if the machine stalled meanwhile.
async fn unless_paused(mut attempt: impl AsyncFnMut() -> Result<(), String>) {
    let started = Instant::now();
    loop {
        let longest_us = Arc::new(AtomicU64::new(0));
        let seen = longest_us.clone();
        // A hung disk counts as a stall too.
        let disk = tempfile::NamedTempFile::new().unwrap();
        let mut file = tokio::fs::File::from_std(disk.reopen().unwrap());
        let clock = tokio::spawn(async move {
            loop {
                let slept = Instant::now();
                tokio::time::sleep(Duration::from_millis(5)).await;
                file.write_all(b"x").await.unwrap();
                file.sync_data().await.unwrap();
                seen.fetch_max(slept.elapsed().as_micros() as u64, Ordering::Relaxed);
            }
        });
        let outcome = attempt().await;
        clock.abort();
        let Err(why) = outcome else { return };
        let longest = Duration::from_micros(longest_us.load(Ordering::Relaxed));
        assert!(
            longest > PAUSE && started.elapsed() < PATIENCE,
            "{why}; the longest pause was {longest:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_leader_keeps_its_lease_at_200_ms() {
    let delay = Arc::new(AtomicU64::new(ROUND_TRIP.as_micros() as u64 / 2));
    let cluster = Cluster::start(Embedded::with_long_links(delay).await).await;
    cluster.commit("first").await;
    unless_paused(async || {
        let log = cluster.leader_log().await;
        let term = log.status().term;
        // Stay idle for longer than a lease and an election together.
        tokio::time::sleep(ROUND_TRIP * 30).await;
        let taken = log.propose(Bytes::from_static(b"after a rest")).await;
        taken.map_err(|why| format!("an idle leader refused a proposal: {why}"))?;
        (log.status().term == term)
            .then_some(())
            .ok_or_else(|| "an idle leader was replaced".to_owned())
    })
    .await;
    cluster.agree("after a rest").await;
}

/// Overlapping proposals also take one round trip each: none waits for the one before.
#[tokio::test(flavor = "multi_thread")]
async fn a_proposal_costs_one_round_trip() {
    let delay = Arc::new(AtomicU64::new(ROUND_TRIP.as_micros() as u64 / 2));
    let cluster = Cluster::start(Embedded::with_long_links(delay).await).await;
    cluster.commit("warm").await;
    let fastest_us = || cluster.log(0).round_trips_us().iter().map(|m| m.1).min();
    until("round trips are measured", || fastest_us() > Some(0)).await;
    assert!(Duration::from_micros(fastest_us().unwrap()) >= ROUND_TRIP);
    // A busy machine can only slow a proposal down, so the fastest attempt counts.
    let single =
        async |log: Arc<dyn MetaLog>| log.propose(Bytes::from_static(b"single")).await.is_ok();
    within(&cluster, "a proposal", ROUND_TRIP * 17 / 10, single).await;
    // The last of ten overlapping proposals starts after half a round trip.
    let many = async |log: Arc<dyn MetaLog>| {
        let mut proposals = tokio::task::JoinSet::new();
        for number in 0..10u32 {
            let log = log.clone();
            proposals.spawn(async move {
                tokio::time::sleep(ROUND_TRIP / 10 * number / 2).await;
                log.propose(Bytes::from(format!("many {number}")))
                    .await
                    .is_ok()
            });
        }
        proposals.join_all().await.into_iter().all(|taken| taken)
    };
    within(
        &cluster,
        "ten overlapping proposals",
        ROUND_TRIP * 22 / 10,
        many,
    )
    .await;
}

/// Repeats `go` on the leader until it once returns true in less than `bound`.
async fn within(
    cluster: &Cluster<Embedded>,
    what: &str,
    bound: Duration,
    go: impl AsyncFn(Arc<dyn MetaLog>) -> bool,
) {
    let since = Instant::now();
    let mut best = Duration::MAX;
    while best >= bound {
        assert!(
            since.elapsed() < PATIENCE,
            "{what} took {best:?} at a round trip of {ROUND_TRIP:?}"
        );
        let log = cluster.leader_log().await;
        let started = Instant::now();
        if go(log).await {
            best = best.min(started.elapsed());
        }
    }
}

/// The leader stays when the round trip grows from 0 to 200 ms.
#[tokio::test(flavor = "multi_thread")]
async fn a_link_may_grow_slow() {
    let delay = Arc::new(AtomicU64::new(0));
    let cluster = Cluster::start(Embedded::with_long_links(delay.clone()).await).await;
    unless_paused(async || {
        delay.store(0, Ordering::Relaxed);
        cluster.commit("fast").await;
        let log = cluster.leader_log().await;
        let term = log.status().term;
        delay.store(ROUND_TRIP.as_micros() as u64 / 2, Ordering::Relaxed);
        for number in 0..20 {
            let taken = log.propose(Bytes::from(format!("slow {number}"))).await;
            taken.map_err(|why| format!("the leader refused a proposal: {why}"))?;
        }
        (log.status().term == term)
            .then_some(())
            .ok_or_else(|| "the leader was replaced".to_owned())
    })
    .await;
    cluster.agree("slow 19").await;
}
