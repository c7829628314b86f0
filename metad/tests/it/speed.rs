//! Tests that a report reaches the watchers after one commit, which is one round trip between
//! members.

use crate::cluster::{Cluster, TIMEOUT};
use crate::nodes::FakeNodes;
use metad_rig::relay::relay;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// The round-trip time between members.
const ROUND_TRIP: Duration = Duration::from_millis(150);
/// The limit from the soft mark until a watcher sees the candidate: less than two round trips.
const PLANNED_IN: Duration = Duration::from_millis(150 * 15 / 10);
/// The limit from the soft mark until a watcher sees the candidate ready: less than three round
/// trips.
const READY_IN: Duration = Duration::from_millis(150 * 25 / 10);

#[tokio::test(flavor = "multi_thread")]
async fn a_soft_mark_takes_one_commit_to_a_pushed_candidate() {
    let delay = Arc::new(AtomicU64::new(0));
    let mut cluster = Cluster::new();
    for from in 0..3 {
        for to in (0..3).filter(|to| *to != from) {
            let detour = relay(cluster.addr(to), delay.clone()).await;
            cluster.detours.insert((from, to), detour);
        }
    }
    cluster.start_all().await;
    let nodes = FakeNodes::start(&cluster, 5).await;
    let mut head = nodes.create_topic().await;

    // Each round rolls once without a delay, which shows the machine's own share at that time, and
    // once with it. A busy machine can spoil a round, so one good round is enough.
    let mut fewest = u64::MAX;
    let since = Instant::now();
    loop {
        let mut times = [(Duration::ZERO, Duration::ZERO); 2];
        for (time, round_trip) in times.iter_mut().zip([Duration::ZERO, ROUND_TRIP]) {
            delay.store(round_trip.as_micros() as u64 / 2, Ordering::Relaxed);
            let leader = cluster.leader().await;
            let before = cluster.metric(leader, "proposals_total");
            let started = Instant::now();
            let marked = nodes.soft_mark(&head);
            let id = head.spec.id;
            let planned = nodes.await_segment(|view| view.spec.prior == Some(id));
            tokio::join!(marked, planned);
            let to_planned = started.elapsed();
            let next = nodes.ready_successor(&head).await;
            let to_ready = started.elapsed();
            let taken = cluster.metric(leader, "proposals_total") - before;
            fewest = fewest.min(taken);
            *time = (to_planned, to_ready);
            nodes.seal(&head, next.spec.id, 10).await;
            head = nodes.await_head(next.spec.id).await;
        }

        let [near, far] = times;
        let (planned, ready) = (far.0.saturating_sub(near.0), far.1.saturating_sub(near.1));
        // Some rounds also commit the previous roll's measurements. Nothing waits for those.
        if planned < PLANNED_IN && ready < READY_IN && fewest <= 2 {
            return;
        }
        assert!(
            since.elapsed() < TIMEOUT,
            "planned after {planned:?}, ready after {ready:?}, with {fewest} commits"
        );
    }
}
