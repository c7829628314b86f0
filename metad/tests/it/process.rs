//! Tests the `metad` program as a process: bad settings, SIGTERM, and pauses.

use crate::cluster::{Cluster, TIMEOUT, list_nodes, until};
use crate::nodes::FakeNodes;
use rustix::process::{Pid, Signal, kill_process};
use seam_grpc as rpc;
use seam_transport::Role;
use seam_transport::meta_client::MetaClient;
use seam_wire::admin::NodeStatus::Filling;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// The members' `node_suspect_ms`.
const SUSPECT_MS: u64 = 1500;

/// A child process that is killed when this value is dropped.
struct Process(Child);

impl Process {
    fn start(config: &Path) -> Process {
        let child = Command::new(env!("CARGO_BIN_EXE_metad"))
            .arg("--config")
            .arg(config)
            .env("SEAM_LOG", "error")
            .stdin(Stdio::null())
            .stderr(Stdio::inherit())
            .spawn()
            .unwrap();
        Process(child)
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.0), signal).unwrap();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Errors only mean that the process has ended already.
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

fn write_config(cluster: &Cluster, at: usize) -> PathBuf {
    let config = cluster.settings(at);
    let mut text = format!(
        "id = {}\nname = {:?}\nlisten = \"{}\"\ndata_dir = {:?}\n\
         [tls]\nca = {:?}\ncert = {:?}\nkey = {:?}\n\
         [timing]\nheartbeat_ms = 100\nelection_min_ms = 400\nelection_max_ms = 800\n\
         node_suspect_ms = {SUSPECT_MS}\n",
        config.id,
        config.name,
        config.listen,
        config.data_dir,
        config.tls.ca,
        config.tls.cert,
        config.tls.key
    );
    for member in &config.members {
        text += &format!(
            "[[members]]\nid = {}\nname = {:?}\naddr = {:?}\n",
            member.id, member.name, member.addr
        );
    }
    let path = config.data_dir.with_extension("toml");
    std::fs::write(&path, text).unwrap();
    path
}

fn start_all(cluster: &Cluster) -> Vec<Process> {
    (0..3)
        .map(|at| Process::start(&write_config(cluster, at)))
        .collect()
}

async fn status(client: &MetaClient) -> rpc::StatusResponse {
    client.status(rpc::StatusRequest {}).await.unwrap()
}

/// Returns the index of the member that leads.
async fn leader(client: &MetaClient) -> usize {
    // Only the leader answers this request, so the client knows the leader afterwards.
    list_nodes(client).await;
    let name = client.leader().unwrap();
    name["metad-".len()..].parse::<usize>().unwrap() - 1
}

#[test]
fn bad_settings_give_one_line_for_each_mistake() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("metad.toml");
    std::fs::write(&path, "id = 1\nnmae = \"metad-1\"\n").unwrap();
    // The first error has a heading, the misspelt key and five missing ones.
    for (config, expected, lines) in [
        (path.as_path(), "nmae", 7),
        (Path::new("no/such.toml"), "no/such.toml", 1),
    ] {
        let output = Command::new(env!("CARGO_BIN_EXE_metad"))
            .arg("--config")
            .arg(config)
            .output()
            .unwrap();
        assert!(!output.status.success());
        let text = String::from_utf8(output.stderr).unwrap();
        assert!(
            text.contains(expected) && text.trim_end().lines().count() == lines,
            "{text}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sigterm_stops_the_leader_cleanly_and_another_member_takes_over() {
    let cluster = Cluster::new();
    let mut processes = start_all(&cluster);
    let client = cluster.client("client", Role::Client);
    let old = leader(&client).await;
    let term = status(&client).await.term;
    processes[old].signal(Signal::TERM);
    let ended = until("the process ends", || processes[old].0.try_wait().unwrap()).await;
    assert!(ended.success(), "{ended}");
    assert_ne!(leader(&client).await, old);
    assert!(status(&client).await.term > term);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_paused_leader_is_replaced_and_declares_no_node_dead_when_it_resumes() {
    let cluster = Cluster::new();
    let processes = start_all(&cluster);
    let client = cluster.client("client", Role::Client);
    let nodes = FakeNodes::start(&cluster, 3).await;
    let head = nodes.create_topic().await;
    let old = leader(&client).await;
    processes[old].signal(Signal::STOP);
    let next = nodes.roll(&head).await;
    assert_ne!(leader(&client).await, old);
    processes[old].signal(Signal::CONT);
    nodes.roll(&next).await;
    assert_eq!(nodes.states().await, [Filling, Filling, Filling]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pause_of_all_members_beyond_the_heartbeat_timeout_kills_no_node() {
    let cluster = Cluster::new();
    let processes = start_all(&cluster);
    let nodes = FakeNodes::start(&cluster, 3).await;
    let head = nodes.create_topic().await;
    processes
        .iter()
        .for_each(|process| process.signal(Signal::STOP));
    let paused = Instant::now();
    tokio::time::sleep(Duration::from_millis(SUSPECT_MS * 2)).await;
    processes
        .iter()
        .for_each(|process| process.signal(Signal::CONT));
    let next = nodes.roll(&head).await;
    // After a full heartbeat timeout, the leader would have declared the nodes dead.
    tokio::time::sleep(Duration::from_millis(SUSPECT_MS * 2)).await;
    assert_eq!(nodes.states().await, [Filling, Filling, Filling]);
    nodes.roll(&next).await;
    assert!(paused.elapsed() < TIMEOUT);
}
