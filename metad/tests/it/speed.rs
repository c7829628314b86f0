//! From a report to the push of what it decided: one commit, one round trip between members,
//! nothing else.

use crate::cluster::{Cluster, PATIENCE, until};
use crate::nodes::Nodes;
use crate::relay::relay;
use seam_transport::Role;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, Instant};

const ROUND_TRIP: Duration = Duration::from_millis(150);
/// From the soft mark to the pushed candidate: less than a second round trip would take.
const PLANNED_IN: Duration = Duration::from_millis(150 * 17 / 10);
/// And to the one that is ready.
const READY_IN: Duration = Duration::from_millis(150 * 29 / 10);

fn proposals(cluster: &Cluster, at: usize) -> u64 {
    let text = cluster.members[at].as_ref().unwrap().registry().render();
    let value = text
        .lines()
        .find_map(|line| line.strip_prefix("seam_metad_proposals_total "))
        .unwrap();
    value.parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_soft_mark_takes_one_commit_to_a_pushed_candidate() {
    let delay = Arc::new(AtomicU64::new(ROUND_TRIP.as_micros() as u64 / 2));
    let mut cluster = Cluster::new();
    for from in 0..3 {
        for to in (0..3).filter(|to| *to != from) {
            let detour = relay(cluster.addr(to), delay.clone()).await;
            cluster.detours.insert((from, to), detour);
        }
    }
    cluster.start_all().await;
    let nodes = Nodes::start(&cluster, 5).await;
    let admin = cluster.client("client", Role::Client);
    admin
        .create_topic("clicks", Default::default())
        .await
        .unwrap();
    let mut head = nodes.open_segment().await;

    // A busy machine may delay any one of them, nothing makes one faster than the protocol.
    let mut best = (Duration::MAX, Duration::MAX);
    let mut fewest = u64::MAX;
    let since = Instant::now();
    while (best.0 >= PLANNED_IN || best.1 >= READY_IN || fewest > 2) && since.elapsed() < PATIENCE {
        let leader = cluster.leader().await;
        let before = proposals(&cluster, leader);
        let started = Instant::now();
        let marked = nodes.soft_mark(&head);
        let id = head.spec.id;
        let planned = until("the candidate is pushed", || {
            nodes.known.find(|view| view.spec.prior == Some(id))
        });
        tokio::join!(marked, planned);
        let to_planned = started.elapsed();
        let next = nodes.ready_successor(&head).await;
        let to_ready = started.elapsed();
        let taken = proposals(&cluster, leader) - before;
        fewest = fewest.min(taken);
        best = (best.0.min(to_planned), best.1.min(to_ready));
        nodes.sealed(&head, next.spec.id, 10).await;
        head = nodes.opened(next.spec.id).await;
    }
    // Later rounds have measures of the roll before beside them, which nothing waits for.
    assert!(fewest <= 2, "Prepare and MarkReady, and no more: {fewest}");
    assert!(
        best.0 < PLANNED_IN,
        "SoftMark to pushed Prepare took {:?} at {ROUND_TRIP:?}",
        best.0
    );
    assert!(
        best.1 < READY_IN,
        "SoftMark to pushed Ready took {:?} at {ROUND_TRIP:?}",
        best.1
    );
}
