//! What people do with groups in scripts and over months.

use crate::rig::{Background, Cluster, SMALL, array, assert_contains, short_or_full, until};
use rustix::process::Signal;
use std::fs;
use std::os::fd::AsFd;
use std::process::{Command, Stdio};

fn lines(numbers: std::ops::Range<u32>) -> String {
    numbers.map(|n| format!("{n}\n")).collect()
}

/// Starts a member that follows `name` in the group `name`, and waits until it owns the range.
/// Nobody reads its output, so four of five records stay unread.
fn follower(cluster: &Cluster, name: &str, flags: &str) -> Background {
    cluster.seam(&format!("topic create {name}"));
    cluster.feed(&format!("produce {name}"), &lines(0..5));
    cluster.seam(&format!("consume {name} --group {name} --count 1"));
    let mut command = cluster.command(&format!("consume {name} --group {name} -f {flags}"));
    let member = Background::start(command.stdout(Stdio::piped()).stderr(Stdio::piped()));
    let describe = || cluster.json(&format!("group describe {name}"));
    until("an owner", || {
        describe()["topics"][0]["ranges"][0]["owner"].is_string()
    });
    member
}

#[test]
fn groups_in_scripts_lose_nothing_and_leave_nothing_behind() {
    let cluster = Cluster::up(SMALL);
    head_commits_what_it_has_shown(&cluster);
    a_follower_ends_with_its_reader_and_a_stalled_one_at_a_signal(&cluster);
    a_batch_run_names_a_live_owner_and_outwaits_a_dead_one(&cluster);
    a_member_ends_when_its_topic_is_made_again(&cluster);
    a_group_forgets_deleted_topics_and_is_as_safe_as_its_safest(&cluster);
    only_an_unused_group_expires(&cluster);
}

fn head_commits_what_it_has_shown(cluster: &Cluster) {
    cluster.seam("topic create head");
    cluster.feed("produce head", &lines(0..2_000));
    let head = |count: &str| {
        let mut seam = Background::start(
            cluster
                .command("consume head -g head")
                .stdout(Stdio::piped()),
        );
        let pipe = seam.0.stdout.take().expect("a pipe");
        let shown = Command::new("head").arg(count).stdin(pipe).output();
        assert_eq!(seam.exit_code(), Some(0));
        String::from_utf8(shown.expect("head runs").stdout).expect("text")
    };
    let full = fs::File::create("/dev/full").expect("a device");
    assert_eq!(
        Background::start(cluster.command("consume head -g head").stdout(full)).exit_code(),
        Some(1)
    );
    assert_eq!(head("-3"), lines(0..3));
    assert_eq!(head("-1500"), lines(3..1_503));
    assert!(
        cluster
            .seam("consume head -g head")
            .ends_with(&lines(1_503..2_000))
    );
}

fn a_follower_ends_with_its_reader_and_a_stalled_one_at_a_signal(cluster: &Cluster) {
    let head = |flags: &str, lines: u32| {
        let mut command = cluster.command(&format!("consume long {flags}"));
        let mut seam = Background::start(command.stdout(Stdio::piped()));
        let pipe = seam.0.stdout.take().expect("a pipe");
        let mut head = Command::new("head");
        head.arg(format!("-{lines}")).stdout(Stdio::null());
        head.stdin(pipe.as_fd().try_clone_to_owned().expect("cloned"));
        assert!(head.status().expect("head runs").success());
        (seam, pipe)
    };
    cluster.seam("topic create long");
    cluster.feed("produce long", &("x".repeat(1_000) + "\n").repeat(3_000));
    let (mut stalled, _unread) = head("-g long", 1_200);
    stalled.signal(Signal::TERM);
    assert_eq!(stalled.exit_code(), Some(143));

    cluster.refuses("consume long -g quiet --count 0", &["--count 0"]);
    cluster.seam("consume long -g quiet --count 1");
    cluster.seam("group reset quiet --topic long --to -1");
    for flags in ["--from -1 -f", "-g quiet -f"] {
        let (mut follower, _) = head(flags, 1);
        assert_eq!(follower.exit_code(), Some(0));
    }
}

fn a_batch_run_names_a_live_owner_and_outwaits_a_dead_one(cluster: &Cluster) {
    let member = follower(cluster, "jobs", "--session-timeout 5s");
    let said = cluster.run("consume jobs -g jobs", "").stderr;
    assert_contains(
        &String::from_utf8_lossy(&said),
        &["4 unread records", "running members"],
    );
    member.signal(Signal::KILL);
    assert_eq!(cluster.seam("consume jobs -g jobs"), lines(1..5));
}

fn a_member_ends_when_its_topic_is_made_again(cluster: &Cluster) {
    let mut member = follower(cluster, "again", "");
    member.signal(Signal::STOP);
    cluster.seam("topic delete again --yes");
    cluster.seam("topic create again --ranges 4");
    cluster.feed("produce again", &lines(100..200));
    assert_eq!(cluster.seam("consume again -g again").lines().count(), 100);
    member.signal(Signal::CONT);
    let pipe = member.0.stdout.take().expect("a pipe");
    let _reader = Background::start(Command::new("cat").stdin(pipe).stdout(Stdio::null()));
    assert_eq!(member.exit_code(), Some(1));
    let said = std::io::read_to_string(member.0.stderr.take().expect("a pipe"));
    assert_contains(&said.expect("text"), &["deleted"]);
}

fn a_group_forgets_deleted_topics_and_is_as_safe_as_its_safest(cluster: &Cluster) {
    let copies_of_log = |group| {
        cluster.json(&format!("topic describe seam.group.{group}"))["config"]["replicas"].take()
    };
    // A group once refused its 65th topic.
    for n in 0..short_or_full(3, 70) {
        let replicas = if n == 1 { 3 } else { 1 };
        cluster.seam(&format!("topic create t{n} --replicas {replicas}"));
        cluster.seam(&format!("consume t{n} -g ci"));
        cluster.seam(&format!("topic delete t{n} --yes"));
        assert_eq!(array(&cluster.json("group describe ci")["topics"]).len(), 1);
        assert_eq!(copies_of_log("ci"), if n == 0 { 1 } else { 3 });
    }
    cluster.seam("topic create single --replicas 1");
    cluster.seam("consume single -g moved");
    cluster.seam("group reset moved --topic head --to 10");
    assert_eq!(copies_of_log("moved"), 3);

    cluster.seam("topic create grows --replicas 1");
    cluster.seam("consume grows -g resting");
    cluster.seam("consume single -g unrelated");
    cluster.seam("topic alter grows --replicas 3");
    assert_eq!(copies_of_log("resting"), 3);
    assert_eq!(copies_of_log("unrelated"), 1);
}

fn only_an_unused_group_expires(cluster: &Cluster) {
    let _member = follower(cluster, "used", "--session-timeout 1s");
    for group in ["used", "ci"] {
        cluster.seam(&format!(
            "topic alter seam.group.{group} --expire-after 5s --yes"
        ));
    }
    until("the expiry", || !cluster.seam("group list").contains("ci"));
    assert_contains(&cluster.seam("group list"), &["used", "jobs"]);

    let alter = "topic alter seam.group.jobs --yes";
    cluster.refuses(&format!("{alter} --retention-bytes 1KiB"), &["commits"]);
    cluster.seam(&format!("{alter} --expire-after 100s"));
    cluster.seam("consume jobs -g jobs --session-timeout 120s");
    let config = cluster.json("topic describe seam.group.jobs")["config"].take();
    assert_eq!(
        config["expire_ms"], 120_000,
        "the group could expire under its member"
    );
}
