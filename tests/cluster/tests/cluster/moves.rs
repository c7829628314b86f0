//! Copies move when nodes join, leave or stay away, and when a topic asks for more or fewer. They
//! stay spread over zones and hosts, and no record is lost.

use crate::faults::verify;
use crate::rig::{Cluster, SMALL, Topic, assert_contains, eventually, read_all, until};
use seamlog::unstable::{ClusterHealth, TopicConfig};
use std::collections::{BTreeMap, BTreeSet};

/// Asserts that each open and sealed segment has a copy in each of the three zones.
async fn assert_spread(topic: &Topic) {
    let nodes = topic.client.operator().list_nodes().await.expect("nodes");
    let zone_of = BTreeMap::from_iter(nodes.into_iter().map(|node| (node.id, node.zone)));
    for segment in topic.chain().await {
        let holders = segment.copies.holders.iter();
        let zones = BTreeSet::from_iter(holders.map(|holder| &zone_of[&holder.node]));
        assert_eq!(zones.len(), 3, "{segment:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_nodes_get_old_data_and_take_over_from_removed_and_dead_ones() {
    let cluster = Cluster::up(&format!("{SMALL} --set metad.repair.away_ms=1s"));
    let (topic, records) = cluster.with_sealed(TopicConfig::default(), 12).await;
    cluster.refuses("nodes remove segd-1 --yes", &["events"]);
    cluster.refuses("nodes remove segd-9 --yes", &["there is no node"]);
    assert!(!cluster.seam("nodes").contains("leaving"));

    // segd-4 joins the zone of segd-1, and segd-5 that of segd-2.
    cluster.seam("dev scale segd=5");
    let is_even = |now: &ClusterHealth| {
        let held = |index: usize| now.nodes[index].copies.held_bytes;
        now.copies.moving == 0 && [0, 1, 3, 4].iter().all(|index| held(*index) * 4 > held(2))
    };
    cluster.await_health("evenly filled disks", is_even).await;
    assert_spread(&topic).await;
    let check = "nodes check --zone rack-1 --for stop --wait 60s";
    cluster.answers(check, 0, &["yes: ", "zone rack-1"]).await;
    cluster.refuses("nodes check --zone moon --for stop", &["no node is in"]);
    cluster.refuses("nodes check --zone rack-1 --for wipe", &["one node at"]);

    assert_contains(
        &cluster.seam("nodes remove segd-1 --yes"),
        &["segd-1 is removed"],
    );
    cluster.kill("segd-2");
    let is_replaced = |now: &ClusterHealth| {
        let node = &now.nodes[0];
        node.name == "segd-2" && node.copies.held == 0
    };
    cluster
        .await_health("the dead node to be replaced", is_replaced)
        .await;
    // An unused candidate may still name the node. It has no records, and the removal releases it.
    let has_left = async || !topic.head().await.replicas.contains(&2);
    eventually("a head without the dead node", has_left).await;
    cluster.seam("nodes remove segd-2 --yes");
    assert_contains(&cluster.seam("nodes remove segd-2"), &["is removed"]);
    assert_spread(&topic).await;

    // The last of the original disks goes too, so the new nodes have the only copies.
    for node in ["segd-1", "segd-2"] {
        assert!(!cluster.seam("nodes").contains(node));
        let removed = cluster
            .lab
            .remove_node(node, &seam_lab::Progress::silent())
            .await;
        removed.expect("deleted");
    }
    cluster.audit().await;
    cluster.lab.lose_disk("segd-3").expect("lost");
    assert_eq!(read_all(&topic).await, records);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copies_spread_over_the_hosts_that_the_nodes_name() {
    let cluster = Cluster::up("--metad 1 --segd 5 --router 1 --zones 1");
    let (topic, records) = cluster.with_sealed(TopicConfig::default(), 6).await;
    assert!(!cluster.seam("nodes").contains("HOST"));
    let hosts = ["a", "a", "a", "b", "c"];
    for (id, host) in (1..).zip(hosts) {
        let file = cluster.lab.config_file(&format!("segd-{id}"));
        let old = std::fs::read_to_string(&file).expect("read");
        std::fs::write(file, format!("host = '{host}'\n{old}")).expect("written");
    }
    cluster.restart("segd").await;
    let is_spread = async || {
        // The restarts leave empty segments behind, and metad moves no copy of those.
        let chain = topic.chain().await;
        chain.iter().filter(|it| it.end != it.start).all(|segment| {
            let holders = segment.copies.holders.iter();
            let used = Vec::from_iter(holders.map(|holder| hosts[holder.node as usize - 1]));
            used.len() == 3 && BTreeSet::from_iter(used).len() == 3
        })
    };
    eventually("one copy on each host", is_spread).await;
    assert_contains(&cluster.seam("nodes"), &["HOST"]);
    let check = "nodes check --host a --for stop --wait 60s";
    cluster.answers(check, 0, &["yes: ", "host a"]).await;
    cluster.refuses("nodes check --host moon --for stop", &["no node has named"]);
    for id in 1..=3 {
        cluster.kill(&format!("segd-{id}"));
    }
    assert_eq!(read_all(&topic).await, records);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_replica_count_applies_to_old_segments() {
    let cluster = Cluster::up(&format!("{SMALL} --set metad.repair.spare_ms=100"));
    let single = TopicConfig {
        replicas: 1,
        ack_quorum: 1,
        ..TopicConfig::default()
    };
    let (topic, records) = cluster.with_sealed(single, 4).await;
    cluster.refuses("topic alter events --replicas 4 --yes", &["nodes"]);
    for replicas in [3, 2] {
        cluster.seam(&format!("topic alter events --replicas {replicas} --yes"));
        let has_rolled = async || topic.head().await.replicas.len() as u64 == replicas;
        eventually("a new head", has_rolled).await;
        let is_exact = async || {
            let audit = cluster.audit().await;
            audit.copies + audit.spares == replicas * audit.segments
        };
        eventually("the right number of files", is_exact).await;
    }
    assert_eq!(read_all(&topic).await, records);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_one_of_two_operators_may_take_a_node_down() {
    let cluster = Cluster::up(SMALL);
    cluster.with_sealed(TopicConfig::default(), 1).await;
    let reserve = |node| format!("nodes check segd-{node} --for stop --reserve");
    cluster
        .answers(&reserve(1), 0, &["yes: ", "reserved"])
        .await;
    assert_contains(&cluster.seam("nodes"), &["reserved for stop"]);
    cluster.restart("metad").await;
    cluster
        .answers(&reserve(2), 11, &["segd-1 is reserved"])
        .await;
    cluster.seam("nodes release segd-1");
    cluster.answers(&(reserve(2) + " --wait 60s"), 0, &[]).await;
    cluster.restart("segd-2").await;
    cluster.answers(&(reserve(3) + " --wait 60s"), 0, &[]).await;
}

#[test]
fn disks_nodes_and_members_are_replaced_under_load() {
    let more = crate::rig::short_or_full("", ",remove-node,wipe-member");
    let faults = format!("replace-disk,remove-dead-node,replace-member{more}");
    verify(&Cluster::up("--segd 3 --router 1"), &faults, "--rate 200");
}

/// Regression: the node idled with the records of deleted topics, and nothing named it.
#[test]
fn the_status_names_a_removed_node_while_it_runs() {
    let cluster = Cluster::up("--metad 1 --segd 4 --router 1");
    let is_named = || {
        cluster
            .seam("status")
            .contains("segd-4 was removed but still runs")
    };
    cluster.kill("segd-4");
    cluster.seam("nodes remove segd-4 --yes");
    assert!(!is_named());
    cluster.run("dev restart segd-4", "");
    until("the finding", is_named);
    cluster.kill("segd-4");
    until("its end", || !is_named());
}
