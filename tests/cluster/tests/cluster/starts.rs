//! A start takes little time and few files, and a signal ends it.

use crate::rig::{Background, Cluster, short_or_full, until};
use rustix::process::Signal;
use std::io::Write;
use std::process::Command;
use std::time::Instant;
use std::{fs, thread};

const ONE_OF_EACH: &str = "--metad 1 --segd 1 --router 1";

#[test]
fn sigterm_ends_each_service_while_its_start_hangs() {
    let cluster = Cluster::up(ONE_OF_EACH);
    let roles = ["segd", "router", "metad"];
    roles.iter().for_each(|role| cluster.kill(role));
    // The services get their own copy of the CA's certificate, which becomes a pipe below. The
    // test's clients read the original every second, and would take the bytes out of that pipe.
    let ca = cluster.lab.root().join("hanging-ca.crt");
    fs::copy(cluster.client_files().ca, &ca).expect("copied");
    // Reading a pipe hangs like reading a broken disk.
    let make_pipe = || {
        fs::remove_file(&ca).expect("removed");
        assert!(
            Command::new("mkfifo")
                .arg(&ca)
                .status()
                .expect("mkfifo runs")
                .success()
        );
    };
    let await_reader = || {
        let pipe = ca.clone();
        let opening = thread::spawn(|| fs::File::create(pipe));
        until("the service to read", || opening.is_finished());
        opening.join().expect("no panic").expect("opened")
    };
    let certificate = fs::read(&ca).expect("readable");
    make_pipe();
    for role in roles {
        let mut command = Command::new(seam_lab::program_dir().expect("a path").join(role));
        let config = cluster.lab.root().join(format!("conf/{role}-1.toml"));
        command.args(["--set", &format!("tls.ca={}", ca.display())]);
        let mut service = Background::start(command.arg("--config").arg(config));
        // The service reads the file once to check its settings, before it handles signals. Let
        // that read pass, and make the next one hang.
        let mut first = await_reader();
        make_pipe();
        first.write_all(&certificate).expect("written");
        drop(first);
        let _second = await_reader();
        service.signal(Signal::HUP);
        service.signal(Signal::TERM);
        assert_eq!(service.exit_code(), Some(0), "{role}");
    }
}

/// Prints the time from a node's stop until metad has counted all its copies again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_many_sealed_segments_starts_with_few_open_files() {
    let cluster = Cluster::up(ONE_OF_EACH);
    cluster.seam("topic create events --replicas 1 --ranges 10");
    let mut sealed = 0;
    for &wanted in short_or_full(&[100][..], &[100, 1000, 10_000]) {
        while sealed < wanted {
            cluster.seam("roll events");
            let more = cluster.await_health("a roll", |now| now.copies.sealed > sealed);
            sealed = more.await.copies.sealed;
        }
        until("closed copies", || {
            cluster.metric("segd", "copies", "closed") >= sealed as f64
        });
        for last_stop in ["clean stop", "crash"] {
            cluster.feed("produce events", "a record\n");
            if last_stop == "crash" {
                cluster.kill("segd-1");
            }
            let began = Instant::now();
            cluster.restart("segd-1").await;
            cluster.await_all_live().await;
            let took = began.elapsed();
            let node = cluster.lab.select("segd-1").expect("a node");
            let pid = node[0].pid().expect("readable").expect("running");
            let files = fs::read_dir(format!("/proc/{pid}/fd"))
                .expect("listed")
                .count();
            println!("{wanted} segments, {last_stop}: live after {took:.0?}, {files} open files");
            assert!(files < 100);
        }
    }
}
