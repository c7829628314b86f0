//! All processes restart: killed together or stopped cleanly. Topics, chains and
//! acknowledged records survive, and the load continues.

use crate::rig::{Cluster, read_all, short_or_full};
use seamlog::Record;
use seamlog::unstable::{SegmentInfo, TopicConfig};

const RATE_PER_S: u64 = 200;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_that_is_killed_whole_comes_back() {
    let cluster = Cluster::up("");
    let config = TopicConfig {
        ranges: 4,
        ..TopicConfig::default()
    };
    let idle = cluster.create("idle", config).await;
    let keyed = |n: u32| Record::new(n.to_string()).key(n.to_string());
    idle.write((0..100).map(keyed)).await;
    let (topic, load) = cluster.load(RATE_PER_S, 2.0).await;
    for round in 0..short_or_full(3, 10) {
        load.progress(2 * RATE_PER_S).await;
        let mut sealed = topic.chain().await;
        sealed.pop();
        cluster.kill("all");
        cluster.assert_all(seam_lab::ProcessState::Crashed);
        if round == 2 {
            for role in ["metad", "segd", "router"] {
                cluster.restart(role).await;
            }
        } else if round % 2 == 0 {
            cluster.stop_and_start().await;
        } else {
            cluster.restart("all").await;
        }
        load.progress(2 * RATE_PER_S).await;
        let link = |segment: &SegmentInfo| (segment.id, segment.start, segment.end, segment.next);
        for (before, after) in sealed.iter().zip(&topic.assert_continuous().await) {
            assert_eq!(link(before), link(after));
        }
        cluster.await_all_live().await;
    }
    load.finish().await;

    // The idle ranges kept their records, and take new ones.
    let printed = cluster.seam("consume idle --from earliest");
    let numbers = printed.lines().map(|line| line.parse().expect("a number"));
    let mut numbers: Vec<u32> = numbers.collect();
    numbers.sort_unstable();
    assert_eq!(numbers, Vec::from_iter(0..100));
    idle.write((0..16).map(keyed)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopped_cluster_starts_where_it_ended() {
    let cluster = Cluster::up("--segd 3 --router 1");
    let (mut topic, load) = cluster.load(RATE_PER_S, 2.0).await;
    load.progress(3 * RATE_PER_S).await;
    let sent = load.finish().await;
    cluster.stop_and_start().await;

    // A new client reads everything, the formerly open segment included, and offsets continue.
    topic.client = cluster.client();
    assert_eq!(read_all(&topic).await, sent);
    assert_eq!(topic.write([Record::new("after")]).await, sent);
    topic.assert_continuous().await;
}
