//! A router or a primary is killed or paused under load. Clients continue, and no acknowledged
//! record is lost or duplicated.

use crate::rig::{Cluster, SMALL, SPARE_SLOW_NODES, primary, short_or_full};
use std::time::{Duration, Instant};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_router_costs_clients_nothing() {
    let cluster = Cluster::up("--metad 1 --segd 3 --router 2");
    let (topic, load) = cluster.load(400, 1.0).await;
    load.progress(400).await;
    // The client may use either router, so kill both in turn.
    for router in ["router-1", "router-2"] {
        cluster.kill(router);
        load.progress(400).await;
        cluster.restart(router).await;
    }
    load.finish().await;
    topic.assert_continuous().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_primary_is_recovered() {
    let cluster = Cluster::up("");
    let (topic, load) = cluster.load(400, 4.0).await;
    load.progress(400).await;
    let killed = cluster.kill_primary(&topic).await;
    load.progress(800).await;
    assert_ne!(topic.head().await.id, killed.id);

    cluster.restart(&primary(&killed)).await;
    load.progress(400).await;
    cluster.await_all_live().await;
    load.finish().await;
    topic.assert_continuous().await;
    assert!(topic.await_roll_of(&killed).await.by_recovery);
}

/// The benchmark `failover` has the goal for the time to the next ack.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_primary_is_noticed_by_its_broken_session() {
    let kills = short_or_full(4, 30);
    let cluster = Cluster::up(SPARE_SLOW_NODES);
    let (topic, load) = cluster.load(200, 60.0).await;
    let noticed = || {
        let rolls = cluster.explained().into_iter();
        rolls
            .filter(|roll| roll["recovery"]["cause"] == "session-broken")
            .count()
    };
    let mut killed = 0;
    // After a stall of its own, metad ignores broken sessions and waits for silence. On a machine
    // that often stalls, take more samples.
    while killed < kills || noticed() <= kills / 2 {
        assert!(
            killed < 5 * kills,
            "{}",
            cluster.seam("roll explain events --last 0")
        );
        load.progress(200).await;
        let head = topic.head().await;
        killed += 1;
        cluster.kill(&primary(&head));
        load.next_ack().await;
        // If a roll was under way at the kill, its new head acks before metad records that roll.
        let is_replaced = async || topic.head().await.id != head.id;
        load.until("metad lists a new head", is_replaced).await;
        cluster.restart(&primary(&head)).await;
        cluster.await_all_live().await;
    }
    load.finish().await;
    topic.assert_continuous().await;
    let rolls = topic.rolls().await;
    assert!(rolls.iter().filter(|roll| roll.by_recovery).count() >= kills);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_primary_that_was_paused_and_returns_is_harmless() {
    let cluster = Cluster::up("");
    let (topic, load) = cluster.load(200, 60.0).await;
    load.progress(200).await;

    // Another node takes over while the primary is paused.
    let paused = topic.head().await;
    cluster.pause(&primary(&paused));
    let resume_at = Instant::now() + Duration::from_secs(short_or_full(5, 30));
    load.next_ack().await;
    load.progress(200).await;
    tokio::time::sleep_until(resume_at.into()).await;

    // The node rejoins, and a manual roll works as usual.
    cluster.resume(&primary(&paused));
    load.progress(400).await;
    cluster.await_all_live().await;
    let head = topic.head().await;
    topic.roll().await;
    topic.await_roll_of(&head).await;
    load.progress(200).await;
    load.finish().await;
    topic.assert_continuous().await;
    assert!(topic.await_roll_of(&paused).await.by_recovery);
}

/// A router without metad has followers confirm the end. It once took their answers for refusals.
#[test]
fn readers_find_the_end_while_metad_is_down() {
    let cluster = Cluster::up(SMALL);
    cluster.seam("topic create events");
    cluster.feed("produce events", "0");
    cluster.kill("metad");
    for count in 2..=4 {
        cluster.feed("produce events", "more");
        let read = cluster.seam("consume events --from earliest");
        assert_eq!(read.lines().count(), count);
    }
}
