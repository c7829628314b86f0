//! A user's view from the shell, through the `seam` command only: records over many segments, and
//! processes that are killed, paused, restarted, added and removed.

use crate::rig::{Background, Cluster, SMALL, array, assert_contains, number, text, until};
use rustix::process::Signal;
use seam_lab::ProcessState;
use serde_json::{Value, json};
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, UdpSocket};
use std::ops::Range;
use std::process::{ChildStdin, Stdio};

/// Returns one line of about 200 bytes for each number.
fn lines(numbers: Range<usize>) -> String {
    numbers.map(|n| format!("record {n:x<188}\n")).collect()
}

/// Returns the replica ids, primary first, of each segment of `topic` in one of `states`.
fn replicas(cluster: &Cluster, topic: &str, states: &[&str]) -> Vec<Vec<u64>> {
    let described = cluster.json(&format!("topic describe {topic}"));
    array(&described["ranges"][0]["segments"])
        .iter()
        .filter(|segment| states.iter().any(|state| segment["state"] == *state))
        .map(|segment| array(&segment["replicas"]).iter().map(number).collect())
        .collect()
}

/// Returns the entry of one process in `seam dev status`, or `null` if there is none.
fn status(cluster: &Cluster, name: &str) -> Value {
    let all = cluster.json("dev status")["processes"].take();
    json!(array(&all).iter().find(|process| process["name"] == name))
}

#[test]
fn records_come_back_in_order_over_rolls_crashes_and_restarts() {
    let cluster = Cluster::up("--segd 4 --router 2 --metad-rtt 5ms");
    cluster.assert_all(ProcessState::Running);
    cluster.refuses("dev up", &["seam dev down"]);
    cluster.refuses("dev up --segd 6", &["a cluster runs", "seam dev scale"]);

    // Each part overfills a segment.
    cluster.seam("topic create events --segment-bytes 64KiB");
    let sealed = || replicas(&cluster, "events", &["sealed"]).len();
    for part in 0..6 {
        let input = lines(part * 500..(part + 1) * 500);
        let summary = cluster.feed(
            "produce events --key k --header a=b --json --input lines",
            &input,
        );
        let summary: Value = serde_json::from_str(&summary).expect("JSON");
        assert!(summary["records"] == 500 && summary["failed"] == 0);
        until("a roll", || sealed() > part);
    }
    assert!(cluster.seam("consume events --from earliest") == lines(0..3_000));
    let record = cluster.json("consume events --from 1234 --count 1");
    assert!(record["offset"] == 1234 && record["key"] == "k", "{record}");
    assert_eq!(record["value"], lines(1234..1235).trim_end());
    assert_eq!(record["headers"], json!([{ "name": "a", "value": "b" }]));
    let roll = || {
        let before = sealed();
        cluster.seam("roll events --no-wait");
        until("the manual roll", || sealed() > before);
    };
    roll();

    // Nothing is lost when a follower dies, a metad member is paused and the routers restart.
    let writable = replicas(&cluster, "events", &["open", "ready"]);
    let is_follower = |id: &&u64| writable.iter().all(|replicas| replicas[0] != **id);
    let follower = writable.iter().flatten().find(is_follower);
    let follower = format!("segd-{}", follower.expect("at most two primaries"));
    let killed = cluster.json(&format!("dev kill {follower}"));
    assert!(number(&killed["began_unix_us"]) <= number(&killed["ended_unix_us"]));
    assert_eq!(status(&cluster, &follower)["state"], "crashed");
    assert!(status(&cluster, &follower)["pid"].is_null());
    cluster.seam("dev pause metad-2");
    assert_eq!(status(&cluster, "metad-2")["state"], "paused");
    cluster.feed("produce events", &lines(3_000..4_000));
    cluster.seam("dev resume metad-2");
    cluster.seam(&format!("dev restart {follower}"));
    cluster.seam("dev kill router-1");
    let live = status(&cluster, "router-2");
    let hint = format!("Kafka clients connect to {}", text(&live["kafka"]));
    assert_contains(&cluster.seam("dev status"), &[&hint]);
    cluster.seam("dev restart router");
    cluster.assert_all(ProcessState::Running);
    assert!(cluster.seam("consume events --from earliest") == lines(0..4_000));

    // A stopped cluster keeps its size and its records.
    roll();
    cluster.seam("dev down");
    cluster.assert_all(ProcessState::Stopped);
    cluster.refuses("status --check", &["cluster is stopped", "dev up"]);
    assert_contains(&cluster.seam("dev status"), &["no router runs"]);
    cluster.refuses("dev up --segd 9", &["--segd 4"]);
    cluster.seam("dev up");
    let printed = cluster.seam("consume events --from earliest --follow --count 4000");
    assert!(printed == lines(0..4_000));

    assert!(number(&status(&cluster, "relay")["pid"]) > 0);
    cluster.seam("dev down --wipe");
    assert!(!cluster.lab.root().exists());
    assert_eq!(cluster.footprint.all(), Vec::<String>::new());
}

#[test]
fn a_cluster_says_why_it_leaves_kafkas_usual_port() {
    let cluster = Cluster::not_started();
    // A cluster that starts claims the UDP port first. If another test has the TCP port, it may
    // release it at any time, so this test then keeps the claim.
    let mut claim = None;
    until("the claim", || {
        claim = UdpSocket::bind("127.0.0.1:9092").ok();
        claim.is_some()
    });
    let listener = TcpListener::bind("127.0.0.1:9092");
    let _claim = claim.filter(|_| listener.is_err());
    let said = cluster.run(&format!("dev up {SMALL}"), "").stderr;
    let addr = cluster.json("dev status")["kafka"].take();
    let expected = ["another process has 127.0.0.1:9092", text(&addr)];
    assert_contains(&String::from_utf8_lossy(&said), &expected);
}

#[test]
fn a_cluster_grows_and_shrinks_under_load() {
    let cluster = Cluster::up(SMALL);
    cluster.seam("topic create events --segment-bytes 64KiB");
    cluster.feed("produce events", &lines(0..2_000));

    cluster.seam("dev scale segd=5 router=2");
    let nodes = || array(&cluster.json("nodes")).to_vec().into_iter();
    until("five live nodes", || {
        nodes().filter(|node| node["state"] == "live").count() == 5
    });
    cluster.feed("produce events", &lines(2_000..6_000));
    until("a replica on a new node", || {
        // On a busy machine the lines arrive in so few batches that they place no new segment.
        cluster.seam("roll events");
        let used = replicas(&cluster, "events", &["ready", "open", "sealed"]);
        used.concat().iter().any(|id| *id > 3)
    });

    cluster.refuses("dev scale segd=2", &["3 replicas"]);
    cluster.seam("dev scale segd=4 router=1");
    assert!(status(&cluster, "segd-5").is_null() && status(&cluster, "router-2").is_null());
    assert!(cluster.seam("consume events --from earliest") == lines(0..6_000));
    assert_eq!(nodes().count(), 4);
    cluster.seam("status --wait 60s");
}

#[test]
fn commands_handle_closed_pipes_long_lines_and_interrupts() {
    let cluster = Cluster::up(SMALL);
    a_reader_that_has_enough_ends_the_command_quietly(&cluster);
    a_line_that_is_too_long_is_named(&cluster);
    an_interrupted_producer_finishes_and_says_so(&cluster);
    a_roll_is_awaited_and_explained(&cluster);
    a_producer_without_acks_ends_at_the_second_interrupt(&cluster);
}

/// Starts `seam` with three pipes and writes `input`. Returns its standard input, which stays open
/// as a terminal would.
pub fn start_piped(cluster: &Cluster, line: &str, input: &[u8]) -> (Background, ChildStdin) {
    let mut command = cluster.command(line);
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = Background::start(command.stdin(Stdio::piped()));
    let mut stdin = child.0.stdin.take().expect("a pipe");
    stdin.write_all(input).expect("written");
    (child, stdin)
}

/// Returns a function that waits for the next line on standard error that has the given text.
pub fn listen(child: &mut Background) -> impl FnMut(&str) + use<> {
    let stderr = BufReader::new(child.0.stderr.take().expect("a pipe"));
    let (sender, lines) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        stderr
            .lines()
            .map_while(Result::ok)
            .for_each(|line| drop(sender.send(line)))
    });
    move |text| until(text, || lines.try_iter().any(|line| line.contains(text)))
}

fn a_reader_that_has_enough_ends_the_command_quietly(cluster: &Cluster) {
    cluster.seam("topic create events");
    cluster.feed("produce events", &lines(0..5_000));
    let (mut consumer, _stdin) = start_piped(cluster, "consume events --from earliest", b"");
    drop(consumer.0.stdout.take());
    let stderr = io::read_to_string(consumer.0.stderr.take().expect("a pipe")).expect("text");
    assert!(
        consumer.exit_code() == Some(0) && !stderr.contains("seam:"),
        "{stderr}"
    );
}

fn a_line_that_is_too_long_is_named(cluster: &Cluster) {
    cluster.seam("topic create long");
    let input = |bytes| format!("first\n{}\nthird\n", "x".repeat(bytes));
    // The first line exceeds the record limit, the second this producer's batch limit.
    for (bytes, flags, remedy) in [
        (1 << 20, "", "at most 1048565 bytes; split it"),
        (3 << 10, "--max-batch-bytes 2KiB", "raise max_batch_bytes"),
    ] {
        let output = cluster.run(&format!("produce long {flags}"), &input(bytes));
        assert!(!output.status.success());
        let expected = [remedy, "stopped at line 2: nothing after it was sent"];
        assert_contains(&String::from_utf8_lossy(&output.stderr), &expected);
    }
    // The help promises this length.
    cluster.feed("produce long", &input(1_048_565));
    let printed = cluster.seam("consume long --from earliest");
    assert_eq!(printed.lines().count(), 1 + 1 + 3);
}

fn an_interrupted_producer_finishes_and_says_so(cluster: &Cluster) {
    cluster.seam("topic create typed");
    let (mut producer, _stdin) = start_piped(cluster, "produce typed", b"one\n");
    // The producer installs its signal handlers before it reads.
    until("the record", || cluster.seam("consume typed") == "one\n");
    producer.signal(Signal::INT);
    assert_eq!(producer.exit_code(), Some(130));
    let stdout = io::read_to_string(producer.0.stdout.take().expect("a pipe"));
    assert_contains(&stdout.expect("text"), &["1 record to range 0"]);
}

/// `seam roll` returns only when `seam roll explain` can show the roll.
fn a_roll_is_awaited_and_explained(cluster: &Cluster) {
    let rolled = &cluster.json("roll typed")["rolled"][0];
    let explained = &cluster.json("roll explain typed")[0];
    assert_contains(
        &cluster.seam("roll explain typed"),
        &["Legend", "stores the seal entry"],
    );
    assert_eq!(rolled["offset"], 1);
    assert_eq!(rolled["segment"], explained["segment"]);
    assert_eq!(cluster.seam("consume typed --from -1"), "one\n");
    until("good health", || cluster.json("status")["healthy"] == true);
}

/// With both followers paused no ack comes. The first Ctrl-C reports that, and the second quits.
fn a_producer_without_acks_ends_at_the_second_interrupt(cluster: &Cluster) {
    cluster.seam("topic create stuck");
    let heads = || replicas(cluster, "stuck", &["open"]);
    until("an open head", || !heads().is_empty());
    for follower in &heads()[0][1..] {
        cluster.seam(&format!("dev pause segd-{follower}"));
    }
    let (mut producer, _stdin) = start_piped(cluster, "produce stuck", b"one\ntwo\n");
    let mut says = listen(&mut producer);
    says("waiting for 2 acks");
    for expected in [
        "waiting for 2 acks; again to quit",
        "2 records without an ack",
    ] {
        producer.signal(Signal::INT);
        says(expected);
    }
    assert_eq!(producer.exit_code(), Some(130));
    cluster.seam("dev resume segd");
}
