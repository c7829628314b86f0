//! A cluster rolls under load, loses a node for good, and heals. The default suite runs this test.

use crate::rig::{Cluster, primary, read_all};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_rolls_loses_a_node_and_heals() {
    let cluster = Cluster::up("--metad 3 --segd 4 --router 1 --set metad.repair.away_ms=5s");
    let (topic, load) = cluster.load(100, 1.0).await;
    topic.await_rolls(5).await;

    let lost = primary(&topic.head().await);
    cluster.kill(&lost);
    for file in cluster.lab.segment_files(&lost).expect("listed") {
        std::fs::remove_file(file.path).expect("removed");
    }
    topic.await_rolls(topic.rolls().await.len() + 3).await;
    let records = load.finish().await;
    topic.assert_continuous().await;

    // Each of the three other nodes must get every segment.
    cluster.audit().await;
    assert_eq!(read_all(&topic).await, records);
}
