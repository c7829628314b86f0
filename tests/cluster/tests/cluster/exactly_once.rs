//! Three processes of the SDK's example `exactly_once_group` share a group. They, the routers and
//! the primaries are killed and frozen while input flows, and each input gets one output.

use crate::rig::{Background, Cluster, SPARE_SLOW_NODES, Topic, eventually, find, primary, send};
use rustix::process::Signal;
use seamlog::unstable::{TopicConfig, TransactionStatus};
use seamlog::{Isolation, Record};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const INPUT: &str = "example-orders";
const OUTPUT: &str = "example-shouts";
const GROUP: &str = "example-shouters";
const RANGES: u32 = 6;

struct Job<'c> {
    cluster: &'c Cluster,
    input: Topic,
    workers: Vec<Background>,
}

fn worker(cluster: &Cluster, index: usize) -> Background {
    let test = std::env::current_exe().expect("the test has a path");
    let example = seam_lab::program_dir_of(&test).join("examples/exactly_once_group");
    Background::start(&mut cluster.program(example, &index.to_string()))
}

impl Job<'_> {
    /// Returns each range's committed offset and end, while the group has this many members and
    /// each of them has its share of the ranges.
    async fn progress(&self, members: usize) -> Option<Vec<(u64, u64)>> {
        let group = self.input.client.groups().describe(GROUP).await.ok()?;
        let ranges = &group.topics.first()?.ranges;
        let has_share = |member: &seamlog::GroupMember| {
            let owned = ranges
                .iter()
                .filter(|it| it.owner.as_ref() == Some(&member.id));
            owned.count() == RANGES as usize / members
        };
        let is_settled = group.members.len() == members && group.members.iter().all(has_share);
        let offsets = ranges.iter().map(|it| Some((it.committed?.0, it.end?.0)));
        offsets.collect::<Option<_>>().filter(|_| is_settled)
    }

    /// Waits until this many members have committed all that was written until now.
    async fn catches_up(&mut self, members: usize, after: &str) {
        println!("{members} workers catch up after {after}");
        let before = find("the members", async || self.progress(members).await).await;
        let has_passed = |now: Vec<(u64, u64)>| now.iter().zip(&before).all(|(a, b)| a.0 >= b.1);
        eventually("their commits", async || {
            self.progress(members).await.is_some_and(has_passed)
        })
        .await;
    }

    /// Freezes a worker in the middle of a transaction.
    async fn freeze_in_transaction(&self, index: usize) {
        let transactions = self.input.client.operator().transactions();
        let has_struck = async || {
            self.workers[index].signal(Signal::STOP);
            let found = transactions.describe(&format!("{GROUP}-{index}")).await;
            let found = found.ok().flatten();
            let is_open = found.is_some_and(|it| it.status == TransactionStatus::Open);
            if !is_open {
                self.workers[index].signal(Signal::CONT);
            }
            is_open
        };
        eventually("an open transaction", has_struck).await;
    }

    async fn survives_its_workers(&mut self) {
        self.freeze_in_transaction(0).await;
        self.workers[0] = worker(self.cluster, 0);
        self.catches_up(3, "a restart under the same name").await;
        self.freeze_in_transaction(1).await;
        self.catches_up(2, "a freeze").await;
        self.workers[1].signal(Signal::CONT);
        self.catches_up(3, "the thaw").await;
        self.freeze_in_transaction(2).await;
        self.workers[2].signal(Signal::KILL);
        self.catches_up(2, "a kill").await;
        self.workers[2] = worker(self.cluster, 2);
        self.catches_up(3, "its return").await;
    }

    async fn survives_kill_of(&mut self, process: &str) {
        self.cluster.kill(process);
        self.catches_up(3, &format!("killing {process}")).await;
        self.cluster.restart(process).await;
        self.cluster.await_all_live().await;
    }

    async fn survives_freeze_of(&mut self, process: &str) {
        self.cluster.pause(process);
        self.catches_up(3, &format!("freezing {process}")).await;
        self.cluster.resume(process);
        self.cluster.await_all_live().await;
    }

    async fn primary_of(&self, name: &'static str) -> String {
        let client = self.input.client.clone();
        primary(&Topic { client, name }.head().await)
    }

    async fn outputs(&self, isolation: Isolation) -> Vec<String> {
        let reader = self.input.client.consumer(OUTPUT).isolation(isolation);
        let mut reader = reader.follow(false).build().await.expect("a consumer");
        let mut values = Vec::new();
        while let Some(record) = reader.next().await {
            let value = record.expect("no error").value.expect("a value");
            values.push(String::from_utf8(value.into()).expect("text"));
        }
        values.sort();
        values
    }
}

/// Writes until `stop` is set, and returns the outputs that the inputs must get.
async fn write(input: Topic, stop: Arc<AtomicBool>) -> Vec<String> {
    let producer = input.producer().await;
    let mut expected = Vec::new();
    while !stop.load(Ordering::Relaxed) {
        let value = format!("order {:06} {}", expected.len(), "x".repeat(1_000));
        expected.push(value.to_ascii_uppercase());
        send(
            &producer,
            Record::new(value).key(expected.len().to_string()),
        )
        .await;
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    expected
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_input_has_one_output_while_workers_routers_and_primaries_fail() {
    let cluster = Cluster::up(&format!("--metad 1 --segd 4 {SPARE_SLOW_NODES}"));
    let config = |ranges| TopicConfig {
        ranges,
        segment_bytes: 256 << 10,
        ..TopicConfig::default()
    };
    let output = cluster.create(OUTPUT, config(2)).await;
    let input = cluster.create(INPUT, config(RANGES)).await;
    let stop = Arc::new(AtomicBool::new(false));
    let writing = tokio::spawn(write(input.clone(), Arc::clone(&stop)));
    let mut job = Job {
        workers: Vec::from_iter((0..3).map(|index| worker(&cluster, index))),
        cluster: &cluster,
        input,
    };
    job.catches_up(3, "their start").await;
    job.survives_its_workers().await;
    for router in ["router-1", "router-2"] {
        job.survives_kill_of(router).await;
        job.survives_freeze_of(router).await;
    }
    for topic in ["seam.group.example-shouters", "seam.txn", OUTPUT] {
        job.survives_kill_of(&job.primary_of(topic).await).await;
        job.survives_freeze_of(&job.primary_of(topic).await).await;
    }
    stop.store(true, Ordering::Relaxed);
    let expected = writing.await.expect("all inputs are written");
    job.catches_up(3, "the last input").await;

    let transactions = output.client.operator().transactions();
    let have_ended = async || transactions.list(false).await.is_ok_and(|it| it.is_empty());
    eventually("the last markers", have_ended).await;
    let outputs = job.outputs(Isolation::Committed).await;
    let aborted = job.outputs(Isolation::Uncommitted).await.len() - outputs.len();
    let rolls = output.rolls().await.len();
    println!(
        "{} outputs, {aborted} aborted, {rolls} rolls",
        outputs.len()
    );
    assert_eq!(outputs.len(), expected.len());
    assert!(outputs == expected, "one output is lost, and one doubled");
}
