//! Under full load, a node keeps its journal and its open files within their limits.

use crate::rig::{Cluster, short_or_full};
use seamlog::Record;
use std::fs::read_dir;
use std::time::Duration;

/// Unoptimized programs miss heartbeats under this load on a busy machine. With these settings,
/// metad does not answer that by recovering all 512 ranges, or by replacing their new segments.
const PATIENT: &str = "--set metad.timing.node_suspect_ms=120s \
    --set metad.timing.session_grace_ms=60s --set metad.timing.ready_timeout_ms=120s";

/// With `SEAM_FULL` this writes 6 GB. The benchmark `full-load` times the acks.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_load_over_512_ranges_keeps_the_journal_small_and_few_files_open() {
    let small = "--set segd.limits.journal_files=4 --set segd.limits.journal_file_bytes=24MiB";
    let small = format!("{small} {PATIENT}");
    let (limits, journal_mib) = short_or_full((&*small, 96), ("", 1024));
    let cluster = Cluster::up(&format!("--metad 1 --segd 1 --router 1 {limits}"));
    let client = cluster.client();
    let mut waits = tokio::task::JoinSet::new();
    let mut producers = Vec::new();
    for name in ["a", "b"] {
        cluster.seam(&format!("topic create {name} --ranges 256 --replicas 1"));
        let producer = client.producer(name).deadline(Duration::from_secs(300));
        producers.push(producer.build().await.expect("a producer"));
    }
    let node = cluster.lab.select("segd-1").expect("a node");
    let fds = format!(
        "/proc/{}/fd",
        node[0].pid().expect("readable").expect("running")
    );
    let value = bytes::Bytes::from(vec![7; 32 << 10]);
    let mut open_files = 0;
    let megabytes: usize = short_or_full(200, 6000);
    for key in 0..megabytes * 32 {
        let record = Record::new(value.clone()).key(key.to_string());
        let ack = producers[key % 2].send(record).await.expect("room");
        waits.spawn(async { ack.await.expect("an ack") });
        if key % 500 == 0 {
            open_files = open_files.max(read_dir(&fds).expect("segd runs").count());
        }
    }
    for producer in producers {
        producer.close().await.expect("all acknowledged");
    }
    waits.join_all().await;
    // The journal keeps each file that it has made.
    let files = read_dir(cluster.lab.data_dir("segd-1").join("journal")).expect("a journal");
    let journal: u64 = files
        .flatten()
        .map(|it| it.metadata().map_or(0, |it| it.len() >> 20))
        .sum();
    assert!(journal <= journal_mib, "the journal has {journal} MiB");
    assert!(open_files < 400, "{open_files} files were open");
}
