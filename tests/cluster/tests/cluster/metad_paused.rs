//! While all of metad is paused, a topic with a ready successor rolls once and keeps taking
//! appends. When metad returns, it declares no node dead, records the chain correctly and leaks no
//! candidate.

use crate::rig::{Cluster, Load, RECORD_BYTES, SPARE_SLOW_NODES, TOPIC, Topic, eventually};
use seamlog::unstable::{Anticipation, NodeStatus, SegmentInfo, SegmentStatus, TopicConfig};
use std::time::{Duration, Instant};

const RATE_PER_S: u64 = 256;
/// Four seconds of the full rate.
const SEGMENT_RECORDS: u64 = 4 * RATE_PER_S;
/// The rate while metad is being paused or resumed. A segment then takes two minutes to fill,
/// longer than either step may take.
const SLOW_PER_S: u64 = SEGMENT_RECORDS / 120;
/// metad suspects a node after this much silence. The test watches for twice as long.
const SUSPECTED_AFTER: Duration = Duration::from_secs(3);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metad_paused() {
    let cluster = Cluster::up(SPARE_SLOW_NODES);
    let switched = || cluster.metric("segd", "switched", "");
    let config = TopicConfig {
        segment_bytes: SEGMENT_RECORDS * RECORD_BYTES,
        anticipation: Anticipation::AtOpen,
        ..TopicConfig::default()
    };
    let topic = cluster.create(TOPIC, config).await;
    let admin = topic.client.operator();
    let load = Load::start(&topic, SLOW_PER_S).await;
    load.progress(SLOW_PER_S).await;
    topic.roll().await;
    await_ready_successor(&topic, 2).await;
    cluster.pause("metad");
    assert_eq!(switched(), 1.0, "only the manual roll so far");
    let before = load.acked();

    // The head rolls once. The new head gets no successor, and fills beyond its hard cap.
    load.set_rate(RATE_PER_S);
    load.until("a roll", async || switched() > 1.0).await;
    load.progress(SEGMENT_RECORDS * 5 / 4).await;
    assert_eq!(switched(), 2.0, "there was only one successor");
    let without_metad = load.acked() - before;

    // metad returns. The head is past its cap, so it rolls as soon as it can.
    load.set_rate(SLOW_PER_S);
    cluster.resume("metad");
    await_ready_successor(&topic, 4).await;
    load.set_rate(RATE_PER_S);
    let back = Instant::now();
    let rolls_again = async || {
        if let Ok(nodes) = admin.list_nodes().await {
            // A node is filling until it has confirmed what was sealed during the pause.
            let live = nodes
                .iter()
                .filter(|node| matches!(node.state, NodeStatus::Live | NodeStatus::Filling));
            assert_eq!(live.count(), 5, "{nodes:?}");
        }
        topic.chain().await.len() >= 5 && back.elapsed() > 2 * SUSPECTED_AFTER
    };
    load.until("rolls with metad", rolls_again).await;
    assert!(load.finish().await > without_metad);

    let accounted = async || {
        let status = admin.status().await.expect("metad answers");
        let candidates = topic.off_chain().await;
        let is_open = |segment: &SegmentInfo| {
            matches!(segment.state, SegmentStatus::Ready | SegmentStatus::Planned)
        };
        let known = status.candidates_used + status.candidates_reclaimed + status.candidates_open;
        status.candidates_made == known
            && candidates.iter().all(is_open)
            && status.candidates_open == candidates.len() as u64
    };
    eventually("every candidate to be accounted for", accounted).await;
    let chain = topic.assert_continuous().await;
    let rolls = topic.rolls().await;
    assert_eq!(rolls.len() + 1, chain.len());
    for (roll, segment) in rolls.iter().zip(&chain) {
        assert!(
            !roll.by_recovery && roll.stats.appends_waited == 0,
            "{roll:?}"
        );
        let recorded = (roll.segment.0, Some(roll.start), Some(roll.end));
        assert_eq!(recorded, (segment.id, segment.start, segment.end));
    }
}

/// Waits until the chain has at least `segments` segments and its head has a ready successor.
async fn await_ready_successor(topic: &Topic, segments: usize) {
    let ready = topic.await_range("a ready successor", |range| {
        let head = range.chain().last().map(|head| head.id);
        let is_next =
            |segment: &SegmentInfo| segment.state == SegmentStatus::Ready && segment.prior == head;
        range.chain().count() >= segments && range.segments.iter().any(is_next)
    });
    ready.await;
}
