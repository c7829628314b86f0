//! Under load, a cluster restarts process by process, is upgraded, goes back, is upgraded again,
//! and finishes the upgrade. Clients of both builds use it all along, also after the finish.
//!
//! The suite `upgrade` names the folder of the last release in `SEAM_EARLIER`. Without that, the
//! test takes only the last two steps, from this build's programs in another folder.
//! The benchmark `upgrade` has the goal for the longest ack.

use crate::rig::{Background, Cluster, assert_contains, text, until};
use rustix::process::Signal;
use seamlog_wire::codec::NEWEST_LEVEL;
use std::path::{Path, PathBuf};
use std::{env, fs};

const RATE_PER_S: u64 = 200;

fn same_programs_elsewhere(cluster: &Cluster, programs: &Path) -> PathBuf {
    let dir = cluster.scratch().join("earlier");
    fs::create_dir(&dir).expect("created");
    for name in ["seam", "metad", "segd", "router"] {
        let [from, to] = [programs, &dir].map(|folder| folder.join(name));
        if fs::hard_link(&from, &to).is_err() {
            fs::copy(from, to).expect("copied");
        }
    }
    dir
}

/// Runs the `seam` in the folder `programs`, which must succeed, and returns its output.
fn seam(cluster: &Cluster, programs: &Path, line: &str, input: &str) -> String {
    let path = cluster.scratch().join("input");
    fs::write(&path, input).expect("written");
    let mut command = cluster.program(programs.join("seam"), line);
    let output = command
        .stdin(fs::File::open(path).expect("readable"))
        .output()
        .expect("it runs");
    assert!(output.status.success(), "{programs:?} {line}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

/// Asserts that all services run from `programs`, and that `seam status` has their version.
fn assert_all_run(cluster: &Cluster, programs: &Path) -> String {
    let version = seam(cluster, programs, "--version", "")
        .replace("seam", "")
        .trim()
        .to_owned();
    for process in cluster.lab.select("all").expect("a cluster") {
        let pid = process.pid().expect("readable").expect("running");
        let program = fs::read_link(format!("/proc/{pid}/exe")).expect("running");
        assert_eq!(program.parent(), Some(programs));
        let is_shown = || text(&cluster.json("status")["releases"][&process.name]) == version;
        until("the release in the status", is_shown);
    }
    version
}

/// The group `billing` has read all of `notes`, with one member of the release in `old`.
fn a_new_member_takes_the_group_over(cluster: &Cluster, old: &Path, mut old_member: Background) {
    let [printed, said] = ["taken", "said"].map(|name| cluster.scratch().join(name));
    let read = |file| fs::read_to_string(file).expect("readable");
    let mut join = cluster.command("consume notes --follow --group billing");
    join.stdout(fs::File::create(&printed).expect("created"));
    let mut member = Background::start(join.stderr(fs::File::create(&said).expect("created")));
    until("the new member to wait", || read(&said).contains("0.3.0"));
    let has_no_lag = || {
        let group = cluster.json("group describe billing");
        group["topics"][0]["ranges"][0]["lag"] == 0
    };
    cluster.feed("produce notes", "for the old member\n");
    until("the old member's commit", has_no_lag);
    old_member.signal(Signal::TERM);
    assert_eq!(old_member.exit_code(), Some(0));
    cluster.feed("produce notes", "for the new member\n");
    until("the new member's commit", has_no_lag);
    assert_eq!(read(&printed), "for the new member\n");
    member.signal(Signal::TERM);
    assert_eq!(member.exit_code(), Some(0));

    let mut late = cluster.program(old.join("seam"), "consume notes --group billing");
    let late = late.output().expect("it runs");
    assert!(!late.status.success(), "{late:?}");
    let said = String::from_utf8_lossy(&late.stderr);
    println!("A late member of the earlier release says: {said}");
    assert_contains(&said, &["format 5", "update it"]);
    seam(cluster, old, "group describe billing", "");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_lose_nothing_in_an_upgrade_or_on_the_way_back() {
    let cluster = Cluster::not_started();
    let new = &seam_lab::program_dir().expect("the test has a path");
    let release = env::var_os("SEAM_EARLIER").map(|dir| fs::canonicalize(dir).expect("a folder"));
    let old = &release
        .clone()
        .unwrap_or_else(|| same_programs_elsewhere(&cluster, new));
    seam(&cluster, old, "dev up --segd 3", "");
    seam(&cluster, old, "topic create notes", "");
    seam(&cluster, old, "topic create state --cleanup compact", "");
    seam(&cluster, old, "produce state --key k", "old\nnew\n");
    let level = || cluster.json("status")["format_level"].to_string();
    let first_level = level();
    let seen = cluster.scratch().join("seen");
    let mut follow = cluster.program(old.join("seam"), "consume notes --follow");
    let _old_tail = Background::start(follow.stdout(fs::File::create(&seen).expect("created")));
    let billed = cluster.scratch().join("billed");
    let mut join = cluster.program(old.join("seam"), "consume notes --follow --group billing");
    let old_member = Background::start(join.stdout(fs::File::create(&billed).expect("created")));
    seam(&cluster, old, "consume notes --group both", "");
    let (topic, load) = cluster.load(RATE_PER_S, 2.0).await;
    load.progress(RATE_PER_S).await;
    load.take_longest_ack_ms();

    let all = [
        ("restart", old),
        ("upgrade", new),
        ("back", old),
        ("upgrade", new),
        ("finish", new),
    ];
    let steps = if release.is_some() {
        &all[..]
    } else {
        &all[3..]
    };
    let mut table = "step     release       level   acked  longest ack\n".to_owned();
    let mut notes = String::new();
    for &(step, programs) in steps {
        let acked_before = load.acked();
        let lab = cluster.lab.with_programs(programs).expect("the programs");
        if step == "finish" {
            let said = cluster.seam("cluster finish-upgrade --yes");
            assert_contains(&said, &["format level"]);
        } else {
            // The way back has the same order, so each tier is once ahead and once behind.
            for process in lab.select("all").expect("a cluster") {
                lab.restart(&process.name).await.expect("restarted");
                if release.is_some() {
                    seam(&cluster, programs, "status --wait 1m", "");
                }
                load.progress(RATE_PER_S).await;
            }
        }
        // Each build reads what the other wrote, and sees the commits of the earlier one.
        for (writer, reader) in [(old, new), (new, old)] {
            let note = format!("{step} {}\n", notes.len());
            seam(&cluster, writer, "produce notes", &note);
            let peeked = seam(&cluster, reader, "consume notes --group both --peek", "");
            assert_eq!(peeked, note);
            assert_eq!(seam(&cluster, old, "consume notes --group both", ""), note);
            seam(&cluster, reader, "status --wait 1m", "");
            notes += &note;
        }
        if level() != NEWEST_LEVEL.to_string() {
            cluster.refuses("consume notes --group early", &["finish-upgrade"]);
        }
        load.progress(RATE_PER_S).await;
        let version = assert_all_run(&cluster, programs);
        let expected = match step {
            "finish" => NEWEST_LEVEL.to_string(),
            _ => first_level.clone(),
        };
        let level = level();
        assert_eq!(level, expected, "after the step {step}");
        let acked = load.acked() - acked_before;
        let ms = load.take_longest_ack_ms();
        table += &format!("{step:<8} {version:<13} {level:>5} {acked:>7} {ms:>9} ms\n");
    }
    let sent = load.finish().await;
    topic.assert_continuous().await;
    until("the earlier client's tail and member", || {
        let has_all = |file| fs::read_to_string(file).is_ok_and(|all| all == notes);
        has_all(&seen) && has_all(&billed)
    });
    if release.is_some() {
        a_new_member_takes_the_group_over(&cluster, old, old_member);
    }
    println!(
        "\n{table}{sent} records were acked, and read once and in order; no client saw an error"
    );
    cluster.seam("topic compact state");
    for programs in [old, new] {
        assert_eq!(seam(&cluster, programs, "consume state", ""), "new\n");
    }
    for line in [
        "topic describe state",
        "topic create late",
        "topic list",
        "topic describe late",
        "group list",
    ] {
        seam(&cluster, old, line, "");
    }
}
