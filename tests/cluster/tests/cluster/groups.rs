//! Consumer groups of real processes, with members killed and added while the ranges roll, and the
//! `seam group` commands.

use crate::rig::{
    Background, Cluster, SMALL, TOPIC, Topic, array, assert_contains, number, text, until,
};
use rustix::process::Signal;
use seamlog::unstable::TopicConfig;
use seamlog::{ReadFrom, Record};
use seamlog_group::replay::{LogRecord, Replay};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::{fs, path::PathBuf};

const RANGES: u32 = 6;
const RECORD_BYTES: usize = 1024;
/// The number of records that are sent and acknowledged together.
const PART: usize = 120;
/// The least number of parts to write.
const PARTS: usize = 25;
/// The least number of rolls that the group must live through.
const ROLLS: usize = 20;

/// A record's range and offset, and its value.
type PlacedRecord = ((u32, u64), String);

/// A `seam consume --group` process.
struct Member {
    process: Background,
    /// The file that gets the standard output.
    output: PathBuf,
}

impl Member {
    fn start(cluster: &Cluster, index: usize) -> Member {
        let output = cluster.scratch().join(format!("member-{index}"));
        let file = fs::File::create(&output).expect("a file");
        let line = "consume events --group billing --follow --json --session-timeout 2s";
        let process = Background::start(cluster.command(line).stdout(file));
        Member { process, output }
    }

    /// Returns the records printed so far, in order, without an unfinished last line.
    fn printed(&self) -> Vec<PlacedRecord> {
        let output = fs::read_to_string(&self.output).expect("readable");
        let complete = output.rfind('\n').map_or("", |end| &output[..end]);
        let record = |line: &str| {
            let record: Value = serde_json::from_str(line).expect("JSON");
            let position = (number(&record["range"]) as u32, number(&record["offset"]));
            (position, text(&record["value"]).to_owned())
        };
        complete.lines().map(record).collect()
    }
}

fn member_count(cluster: &Cluster) -> usize {
    array(&cluster.json("group describe billing")["members"]).len()
}

fn ranges(cluster: &Cluster) -> Vec<Value> {
    array(&cluster.json("group describe billing")["topics"][0]["ranges"]).to_vec()
}

/// Whether the group has three members, each owns a range, and no range is moving.
fn is_balanced(cluster: &Cluster) -> bool {
    member_count(cluster) == 3 && {
        let mut settled = ranges(cluster);
        settled.retain(|range| range["moving_to"].is_null());
        let owners = BTreeSet::from_iter(settled.iter().map(|range| range["owner"].to_string()));
        owners.len() == 3 && settled.len() == RANGES as usize
    }
}

fn value(n: usize) -> String {
    format!("{n:08} {}", "x".repeat(RECORD_BYTES))
}

/// Writes one part and waits for its acks.
async fn write(producer: &seamlog::Producer, part: usize) -> Vec<PlacedRecord> {
    let mut sent = Vec::new();
    for n in part * PART..(part + 1) * PART {
        let record = Record::new(value(n)).key(format!("key {}", n % 50));
        sent.push((producer.send(record).await.expect("taken"), value(n)));
    }
    let mut acked = Vec::new();
    for (handle, value) in sent {
        let ack = handle.await.expect("acked");
        acked.push(((ack.range, ack.offset.0), value));
    }
    acked
}

/// Replays the group's log. Returns each assignment: the member's label, the range, and the offset
/// that was committed when the member got the range.
async fn assignments(topic: &Topic) -> BTreeSet<(String, u32, u64)> {
    let log = Topic {
        name: "seam.group.billing",
        ..topic.clone()
    };
    let mut reader = log.read_to_end(ReadFrom::Earliest).await;
    let mut replay = Replay::new();
    let mut starts = BTreeSet::new();
    let mut terms = BTreeMap::new();
    while let Some(record) = reader.next().await {
        let record = record.expect("its log is read");
        let record = LogRecord {
            offset: record.offset,
            timestamp_ms: record.timestamp_ms,
            value: record.value.expect("an entry"),
        };
        replay.take(&record).expect("entries");
        let group = replay.group().expect("from its first entry on");
        let stored = group.topics().get(TOPIC);
        let ranges = group
            .membership()
            .topics()
            .values()
            .flat_map(|it| &it.ranges);
        for (range, share) in (0u32..).zip(ranges) {
            let Some(owner) = share.owner else { continue };
            if terms.insert(range, (owner, share.term)) != Some((owner, share.term)) {
                let label = group.membership().members()[&owner].spec.label();
                let committed = stored.and_then(|it| it.ownerships.get(range as usize)?.committed);
                starts.insert((label, range, committed.unwrap_or_default().0));
            }
        }
    }
    starts
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_reads_everything_over_rolls_a_killed_member_and_an_added_one() {
    let cluster = Cluster::up("--metad 1 --segd 3 --router 2");
    let config = TopicConfig {
        ranges: RANGES,
        segment_bytes: 64 << 10,
        ..TopicConfig::default()
    };
    let topic = cluster.create(TOPIC, config).await;
    let mut members: Vec<_> = (0..3).map(|n| Member::start(&cluster, n)).collect();
    until("a group", || cluster.seam("group list").contains("billing"));
    until("three balanced members", || is_balanced(&cluster));

    // One member is killed and one joins while records are written. On a slow machine segments grow
    // past their cap, so the rolls need more records.
    let producer = topic.producer().await;
    let mut written = BTreeMap::new();
    let mut part = 0;
    while part < PARTS || (topic.rolls().await.len() < ROLLS && part < 4 * PARTS) {
        written.extend(write(&producer, part).await);
        if part == 8 {
            until("the victim's output", || !members[1].printed().is_empty());
            members[1].process.signal(Signal::KILL);
        } else if part == 16 {
            members.push(Member::start(&cluster, 3));
        }
        part += 1;
    }
    producer.close().await.expect("all acknowledged");
    let has_no_lag = || ranges(&cluster).iter().all(|range| range["lag"] == 0);
    until("everything to be committed", has_no_lag);
    until("the rebalance", || is_balanced(&cluster));
    let rolls = topic.rolls().await.len();
    assert!(rolls >= ROLLS, "only {rolls} rolls");
    for survivor in [0, 2, 3] {
        members[survivor].process.signal(Signal::TERM);
        assert_eq!(members[survivor].process.exit_code(), Some(0));
    }
    assert_eq!(member_count(&cluster), 0, "all members have left");

    // Together the members printed exactly what was written.
    let printed: BTreeMap<_, _> = members.iter().flat_map(Member::printed).collect();
    let missing = Vec::from_iter(written.keys().filter(|at| !printed.contains_key(at)));
    assert!(printed == written, "records differ; missing: {missing:?}");

    // No member printed a committed record again: each run of offsets starts at an assignment.
    let assignments = assignments(&topic).await;
    for member in &members {
        let label = format!("seam consume, pid {}", member.process.0.id());
        let mut next = BTreeMap::new();
        for ((range, offset), _) in member.printed() {
            let continues = next.insert(range, offset + 1) == Some(offset);
            let start = (label.clone(), range, offset);
            assert!(continues || assignments.contains(&start), "{start:?}");
        }
    }
}

#[test]
fn an_operator_sees_and_moves_a_group() {
    let cluster = Cluster::up(SMALL);
    cluster.seam("topic create events --ranges 2 --segment-bytes 64KiB");
    let lines: String = (0..500).map(|n| format!("record {n:04}\n")).collect();
    cluster.feed("produce events", &lines);

    // A second run continues where the first one stopped.
    let read = |count: usize| {
        let printed = cluster.seam(&format!("consume events --group billing --count {count}"));
        printed.lines().map(str::to_owned).collect::<BTreeSet<_>>()
    };
    let (first, second) = (read(200), read(1000));
    assert_eq!((first.len(), second.len()), (200, 300));
    assert!(first.is_disjoint(&second));
    let lag = || -> u64 {
        ranges(&cluster)
            .iter()
            .map(|range| number(&range["lag"]))
            .sum()
    };
    assert_eq!(lag(), 0);

    // The group's log is an internal topic.
    assert_eq!(cluster.json("group list"), json!(["billing"]));
    assert!(!cluster.seam("topic list").contains("seam.group"));
    assert_contains(&cluster.seam("topic list --all"), &["seam.group.billing"]);
    cluster.refuses(
        "topic delete seam.group.billing --yes",
        &["belong to Seamlog"],
    );
    cluster.refuses("group describe nobody", &["seam group list"]);

    // A live member blocks a reset. A killed one delays it only for its session timeout.
    let member = Member::start(&cluster, 0);
    until("the member to join", || member_count(&cluster) == 1);
    let reset = "group reset billing --topic events --to earliest";
    cluster.refuses(reset, &["in use by seam consume"]);
    drop(member);
    assert_eq!(cluster.json(reset)["committed"], json!({ "0": 0, "1": 0 }));
    assert_eq!((lag(), read(1000).len()), (500, 500));
    cluster.seam("group delete billing --yes");
    assert_eq!(cluster.json("group list"), json!([]));
}
