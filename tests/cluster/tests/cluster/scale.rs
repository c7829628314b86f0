//! A cluster grows under load. No client sees an error, and the new services take part.

use crate::rig::{Cluster, read_all};
use seam_lab::{Progress, ScaleTarget};
use seamlog::Client;
use seamlog::unstable::RangeInfo;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scale_under_load() {
    let cluster = Cluster::up("--segd 5 --router 2");
    let (mut topic, load) = cluster.load(400, 2.0 / 3.0).await;
    topic.await_rolls(2).await;

    let targets = [ScaleTarget::Segd(7), ScaleTarget::Router(3)];
    let scaled = cluster.lab.scale(&targets, &Progress::silent()).await;
    scaled.expect("scaled");
    cluster.await_all_live().await;
    let nodes = topic.client.operator().list_nodes().await.expect("nodes");
    assert_eq!(nodes.len(), 7);
    for node in [6, 7] {
        let is_used = |range: &RangeInfo| range.chain().any(|one| one.replicas.contains(&node));
        topic.await_range("a replica on a new node", is_used).await;
    }
    load.progress(400).await;
    let written = load.finish().await;
    topic.assert_continuous().await;

    // `client.toml` names the new router, which can serve a client alone.
    let mut settings = cluster.settings();
    settings.routers.retain(|router| router.name == "router-3");
    assert_eq!(settings.routers.len(), 1);
    topic.client = Client::new(settings).expect("valid settings");
    assert_eq!(read_all(&topic).await, written);
}
