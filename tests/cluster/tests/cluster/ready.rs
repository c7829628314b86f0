//! What a supervisor relies on: `/readyz`, `seam cluster scale`, and the hand-over at SIGTERM.

use crate::rig::{Cluster, SMALL, SPARE_SLOW_NODES, eventually, primary, read_all};
use seam_lab::ProcessState;
use seamlog::unstable::TopicConfig;

fn metrics_addr(cluster: &Cluster, name: &str) -> String {
    let services = cluster.lab.topology().expect("a topology").services;
    let service = services.iter().find(|service| service.name() == name);
    service.expect("a service").metrics.to_string()
}

fn await_ready(cluster: &Cluster, name: &str) {
    cluster.seam(&format!("ready {} --wait 60s", metrics_addr(cluster, name)));
}

async fn await_reason(cluster: &Cluster, name: &str, reason: &str) {
    let line = format!("ready {}", metrics_addr(cluster, name));
    let says_so = async || String::from_utf8_lossy(&cluster.run(&line, "").stderr).contains(reason);
    eventually(reason, says_so).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_processes_idle_until_they_are_admitted_and_only_metad_needs_a_leader() {
    let cluster = Cluster::up("--metad 3 --segd 4 --router 1");
    let (topic, records) = cluster.with_sealed(TopicConfig::default(), 2).await;
    let admin = topic.client.operator();
    let members = admin.list_members().await.expect("members");
    cluster.refuses("cluster scale --segd 2 --metad 2 --yes", &["events"]);
    assert!(!cluster.seam("nodes").contains("leaving"));
    assert_eq!(admin.list_members().await.expect("members").len(), 3);

    for name in ["metad-1", "metad-2", "metad-3"] {
        await_ready(&cluster, name);
    }
    for _ in 0..2 {
        cluster.seam("cluster scale --segd 3 --metad 2 --yes");
    }
    for name in ["segd-4", "metad-3"] {
        await_reason(&cluster, name, "was removed").await;
    }
    cluster.assert_all(ProcessState::Running);

    cluster.seam(&format!("metad add metad-3 {}", members[2].addr));
    cluster.seam("cluster scale --segd 4 --metad 3");
    for name in ["segd-4", "metad-3", "router-1"] {
        await_ready(&cluster, name);
    }
    assert_eq!(read_all(&topic).await, records);

    for name in ["metad-1", "metad-2", "segd-1"] {
        cluster.kill(name);
    }
    await_reason(&cluster, "metad-3", "no majority").await;
    for name in ["segd-4", "router-1"] {
        await_ready(&cluster, name);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_hands_its_head_over_and_is_ready_on_a_new_disk_only_when_filled() {
    let cluster = Cluster::up(&format!("{SMALL} {SPARE_SLOW_NODES}"));
    let (topic, records) = cluster.with_sealed(TopicConfig::default(), 4).await;
    let head = topic.head().await;
    cluster.restart(&primary(&head)).await;
    let roll = topic.await_roll_of(&head).await;
    assert!(!roll.by_recovery, "{roll:?}");

    cluster.seam("status --wait 60s");
    cluster.seam("dev replace-disk segd-2");
    await_ready(&cluster, "segd-2");
    let nodes = topic.client.operator().list_nodes().await.expect("nodes");
    let copies = nodes[1].copies;
    assert!(copies.held >= 4 && copies.to_repair == 0, "{copies:?}");
    assert_eq!(read_all(&topic).await, records);
}
