//! metad's members change under load. The test in `docs` types the disasters from
//! docs/operating/metad-members.md.

use crate::rig::{Cluster, assert_contains};
use seam_lab::Progress;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_and_routers_outlive_all_members_in_their_settings() {
    let cluster = Cluster::up("--metad 1 --segd 3 --router 1");
    cluster.refuses("metad remove metad-1 --yes", &["only member"]);
    cluster.refuses("metad remove metad-7 --yes", &["not a member"]);
    cluster.refuses("metad add metad-2 nowhere", &["HOST:PORT"]);
    let (topic, load) = cluster.load(200, 1.0).await;
    cluster.seam("dev scale metad=3");
    assert_contains(&cluster.seam("metad list"), &["3 of 3", "1 may be stopped"]);
    let before = topic.await_rolls(0).await.len();
    let before = topic.await_rolls(before + 1).await.len();
    cluster
        .lab
        .remove_member("metad-1", &Progress::silent())
        .await
        .expect("removed");
    topic.await_rolls(before + 4).await;
    load.finish().await;
    topic.assert_continuous().await;
}
