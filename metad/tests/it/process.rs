//! Tests the `metad` program as a process: bad settings, SIGTERM, pauses, and its log.

use crate::cluster::{Cluster, TIMEOUT, list_nodes, until};
use crate::nodes::FakeNodes;
use rustix::process::{Pid, Signal, kill_process};
use seamlog_grpc as rpc;
use seamlog_transport::Role;
use seamlog_transport::meta_client::MetaClient;
use seamlog_wire::NodeId;
use seamlog_wire::admin::NodeStatus::Filling;
use seamlog_wire::admin::request::{DeleteTopic, DrainNode, RemoveMember};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// The members' `node_suspect_ms`.
const SUSPECT_MS: u64 = 1500;

/// A child process that is killed when this value is dropped.
struct Process(Child);

impl Process {
    fn start(config: &Path) -> Process {
        Process::logging(config, "error", Stdio::inherit())
    }

    /// Starts a member that writes the lines that pass `filter` to `log`.
    fn logging(config: &Path, filter: &str, log: Stdio) -> Process {
        let child = Command::new(env!("CARGO_BIN_EXE_metad"))
            .arg("--config")
            .arg(config)
            .env("SEAM_LOG", filter)
            .stdin(Stdio::null())
            .stderr(log)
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

pub fn write_config(cluster: &Cluster, at: usize) -> PathBuf {
    let config = cluster.settings(at);
    let mut text = format!(
        "id = {}\nname = {:?}\nlisten = \"{}\"\ndata_dir = {:?}\n\
         [tls]\nca = {:?}\ncert = {:?}\nkey = {:?}\n\
         [timing]\nheartbeat_ms = 100\nelection_min_ms = 400\nelection_max_ms = 800\n\
         node_suspect_ms = {SUSPECT_MS}\nnode_late_heartbeats = {}\n",
        config.id,
        config.name,
        config.listen,
        config.data_dir,
        config.tls.ca,
        config.tls.cert,
        config.tls.key,
        config.timing.node_late_heartbeats
    );
    let (admins, acls) = (&config.access.admins, &config.access.first_rules);
    text += &format!("[access]\nadmins = {admins:?}\nfirst_rules = {acls:?}\n");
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
    // The first error has a heading, the misspelt key and three missing ones.
    for (config, expected, lines) in [
        (path.as_path(), "nmae", 5),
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

#[tokio::test(flavor = "multi_thread")]
async fn the_log_names_who_asked_for_each_change() {
    let cluster = Cluster::new();
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("log");
    let _processes = [0, 1, 2].map(|at| {
        let log = File::options().create(true).append(true).open(&path);
        let config = write_config(&cluster, at);
        Process::logging(&config, "error,audit=info", log.unwrap().into())
    });
    let nodes = FakeNodes::start(&cluster, 4).await;
    nodes.create_topic().await;
    let intern = cluster.client("intern", Role::Client);
    let router = cluster.client("router-1", Role::Router);
    let delete = |name: &str| DeleteTopic { name: name.into() };
    let node = NodeId(4);
    let drain = true;
    let name = "metad-9".to_owned();
    let long_name = "long\n".repeat(2000);

    list_nodes(&intern).await;
    router.admin(delete("clicks")).await.unwrap_err();
    intern.admin(delete(&long_name)).await.unwrap_err();
    intern.admin(delete("clicks")).await.unwrap();
    intern.admin(DrainNode { node, drain }).await.unwrap();
    intern.admin(RemoveMember { name }).await.unwrap();
    let billing = seamlog_transport::Principal::client("billing");
    let forwarding = router.on_behalf_of(&billing, std::time::Duration::MAX);
    forwarding.admin(delete("clicks")).await.unwrap_err();
    forwarding.admin(delete("bills")).await.unwrap_err();

    // A member writes the line before it answers.
    let log = std::fs::read_to_string(&path).unwrap();
    for words in [
        ["router-1", "Administer", "role client", "refused"],
        ["User:CN=billing", "delete", "topic:clicks", "refused"],
        ["intern", "DeleteTopic", "long\\nlong", "..."],
        [
            "User:CN=billing",
            "router=\"router-1\"",
            "bills",
            "NotFound",
        ],
        ["intern", "DeleteTopic", "clicks", "outcome=\"ok\""],
        ["intern", "DrainNode", "drain: true", "outcome=\"ok\""],
        ["intern", "Remove", "metad-9", "outcome=\"ok\""],
    ] {
        let has_all = |line: &str| words.iter().all(|word| line.contains(word));
        assert!(log.lines().any(has_all), "no line has {words:?}:\n{log}");
    }
    assert!(!log.contains("ListNodes"), "{log}");
}
