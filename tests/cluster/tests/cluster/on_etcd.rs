//! With metad's log in etcd, segments roll as usual, and appends continue while metad's leader or
//! etcd is down.

use crate::rig::Cluster;
use metad_rig::etcd_server::EtcdServer;

const RATE_PER_S: u64 = 200;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_with_its_log_in_etcd_rolls_on() {
    let disk = tempfile::tempdir().expect("a temporary directory");
    let mut etcd = EtcdServer::start(disk.path(), Vec::new());
    let cluster = Cluster::up(&format!("--etcd {}", etcd.endpoint()));
    let (topic, load) = cluster.load(RATE_PER_S, 2.0).await;
    let await_more_rolls = async |more| {
        let so_far = topic.await_rolls(0).await.len();
        topic.await_rolls(so_far + more).await;
        load.check();
    };
    await_more_rolls(3).await;

    let status = topic.client.admin().status().await.expect("metad answers");
    cluster.kill(&status.leader);
    load.next_ack().await;
    await_more_rolls(2).await;
    cluster.restart(&status.leader).await;

    // Appends need no metadata: more than a segment is written while etcd is down.
    etcd.kill();
    load.progress(3 * RATE_PER_S).await;
    etcd.resume();
    await_more_rolls(2).await;

    cluster.stop_and_start().await;
    await_more_rolls(2).await;
    load.finish().await;
    topic.assert_continuous().await;
}
