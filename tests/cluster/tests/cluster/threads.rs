//! `limits.threads` chooses the runtime of nodes and routers.

use crate::rig::{Cluster, threads};
use std::fs;

/// Counts the threads of a process that tokio has started.
fn tokio_threads(cluster: &Cluster, name: &str) -> usize {
    let process = &cluster.lab.select(name).expect("known")[0];
    let pid = process.pid().expect("readable").expect("running");
    let tasks = fs::read_dir(format!("/proc/{pid}/task")).expect("running");
    let names = tasks
        .flatten()
        .flat_map(|it| fs::read(it.path().join("comm")));
    names.filter(|name| name.starts_with(b"tokio-")).count()
}

#[test]
fn nodes_and_routers_run_the_threads_that_a_test_asks_for() {
    // tokio gives its blocking threads the same name, so the test asks for many more than those.
    let flags = threads::flags(40);
    let cluster = Cluster::up(&format!("--metad 1 --segd 1 --router 1 {flags}"));
    for name in ["segd-1", "router-1"] {
        assert!(tokio_threads(&cluster, name) >= 40, "{name}");
    }
}
