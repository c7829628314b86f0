//! Tests a leader that is short of memory.

use crate::cluster::Cluster;
use seam_transport::Role;
use seam_wire::admin::request;

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_short_of_memory_refuses_new_topics_and_names_the_remedy() {
    let _ballast = std::hint::black_box(vec![1u8; 64 << 20]);
    let mut cluster = Cluster::new();
    cluster.limits.memory_bytes = 64 << 20;
    cluster.start_all().await;
    cluster.leader().await;
    let (name, config) = ("t".to_owned(), Default::default());
    let create = request::CreateTopic { name, config };
    let client = cluster.client("client", Role::Client);
    let error = format!("{:?}", client.admin(create).await.unwrap_err());
    assert!(error.contains("raise its limits.memory_bytes"), "{error}");
}
