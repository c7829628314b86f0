//! A node whose folder has too low a format level starts if its cluster has risen without it.

use crate::rig::{Background, Cluster, assert_contains, until};
use metad::{Metad, config::MetadConfig};
use seamlog_grpc::Release;
use seamlog_wire::codec::{FIRST_LEVEL, NEWEST_LEVEL, UPGRADE_FIRST};
use std::{fs, path::PathBuf};

fn settings_file(cluster: &Cluster, name: &str) -> PathBuf {
    cluster.lab.root().join(format!("conf/{name}.toml"))
}

/// Kills metad-1, and returns its settings with an empty data folder.
pub fn replace_member(cluster: &Cluster) -> MetadConfig {
    cluster.kill("metad-1");
    let file = settings_file(cluster, "metad-1");
    MetadConfig {
        data_dir: cluster.scratch().join("first-level"),
        metrics_listen: None,
        ..seamlog_service::settings::load_settings(&file).expect("valid")
    }
}

/// Runs a single member in this process, which leaves its cluster at the first level.
pub async fn lead_at_first_level(config: MetadConfig) -> Metad {
    let release = Release {
        oldest_level: FIRST_LEVEL,
        newest_level: FIRST_LEVEL,
        ..Release::this()
    };
    let member = Metad::start_as(config, release).await.expect("started");
    until("a leader", || member.leads());
    member
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_a_low_mark_asks_metad_before_it_touches_its_folder() {
    let cluster = Cluster::up("--metad 1 --segd 1 --router 1");
    cluster.seam("topic create notes --replicas 1");
    cluster.feed("produce notes", "kept\n");
    cluster.kill("router-1");
    cluster.kill("segd-1");
    let folder = cluster.lab.data_dir("segd-1");
    fs::write(folder.join("format"), "format 2 seamlog 0.1.0\n").expect("written");
    fs::remove_file(folder.join("format.copy")).expect("removed");
    let files = || ["format", "format.copy", "identity"].map(|it| fs::read(folder.join(it)).ok());
    let before = files();

    let member = lead_at_first_level(replace_member(&cluster)).await;
    let mut node = cluster.program("segd", "--config");
    let log = cluster.scratch().join("log");
    node.arg(settings_file(&cluster, "segd-1"));
    node.stderr(fs::File::create(&log).expect("created"));
    assert_eq!(Background::start(&mut node).exit_code(), Some(1));
    assert_contains(
        &fs::read_to_string(log).expect("readable"),
        &[UPGRADE_FIRST],
    );
    assert_eq!(files(), before);
    member.stop().await;

    cluster.stop_and_start().await;
    assert_eq!(cluster.seam("consume notes"), "kept\n");
    let mark = format!("format {NEWEST_LEVEL} ");
    until("the new mark", || {
        fs::read_to_string(folder.join("format")).is_ok_and(|it| it.starts_with(&mark))
    });
}
