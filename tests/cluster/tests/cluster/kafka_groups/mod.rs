//! Groups of Kafka clients: their coordinator dies or is cut off, and they meet native members and
//! operators.

mod member;

use crate::rig::{Background, Cluster, SMALL, array, assert_contains, number, until};
use bytes::Buf;
use member::Member;
use serde_json::json;
use std::net::SocketAddr;
use std::process::Stdio;

const INCONSISTENT_GROUP_PROTOCOL: i16 = 23;
const UNKNOWN_MEMBER_ID: i16 = 25;
const REBALANCE_IN_PROGRESS: i16 = 27;
const POLICY_VIOLATION: i16 = 44;
const GROUP_ID_NOT_FOUND: i16 = 69;
const TWO_ROUTERS: &str = "--metad 1 --segd 3 --router 2";

/// Starts a cluster whose topic `events` holds the records 0 to 9.
fn with_events(flags: &str) -> Cluster {
    let cluster = Cluster::up(flags);
    cluster.seam("topic create events");
    cluster.feed("produce events", "0\n1\n2\n3\n4\n5\n6\n7\n8\n9\n");
    cluster
}

fn routers(cluster: &Cluster) -> Vec<SocketAddr> {
    cluster.lab.topology().expect("a cluster").kafka_addrs()
}

/// Joins `group` once both routers agree on its coordinator. Returns the member, the coordinator's
/// process name, and the other router.
fn join_one_of_two(cluster: &Cluster, group: &'static str) -> (Member, String, SocketAddr) {
    let routers = routers(cluster);
    let named_by = |index: usize| Member::new(routers[index], group).coordinator_port();
    until("one coordinator", || named_by(0) == named_by(1));
    let index = usize::from(named_by(0) == routers[1].port());
    let mut member = Member::new(routers[index], group);
    assert_eq!(member.join(), 0);
    (member, format!("router-{}", index + 1), routers[1 - index])
}

#[test]
fn a_coordinator_dies_without_a_rebalance_or_a_lost_commit() {
    let cluster = with_events(TWO_ROUTERS);
    let (mut member, coordinator, other) = join_one_of_two(&cluster, "billing");
    // These commits exceed the log's retention, so only snapshots still have the round.
    let metadata = "m".repeat(4096);
    for offset in 1..=2_600 {
        assert_eq!(member.commit(offset, &metadata), 0);
    }
    let log = || cluster.json("topic describe seam.group.billing");
    until("a trim", || number(&log()["ranges"][0]["start"]) > 0);
    let rewind = "group reset billing --as-of 1d --force";
    cluster.refuses(rewind, &["no longer reaches back"]);

    let _unanswered = member.send_commit(2_601, &metadata);
    cluster.kill(&coordinator);
    member.router = other;
    assert_eq!(member.heartbeat(), 0);
    let (offset, kept) = member.committed();
    assert!(matches!(offset, 2_600 | 2_601), "{offset}");
    assert_eq!(kept, metadata);

    cluster.pause("metad");
    assert_eq!(member.commit(3, "back"), 0);
    assert_eq!(member.committed(), (3, "back".to_owned()));
    cluster.resume("metad");
}

#[test]
fn a_coordinator_that_was_cut_off_confirms_nothing_from_its_old_state() {
    let cluster = with_events(TWO_ROUTERS);
    let (at_old, coordinator, other) = join_one_of_two(&cluster, "billing");
    assert_eq!(at_old.commit(1, ""), 0);

    cluster.pause(&coordinator);
    let mut at_new = at_old.clone();
    at_new.router = other;
    assert_eq!((at_new.commit(7, ""), at_new.leave()), (0, 0));
    assert_eq!(at_new.join(), 0);
    let mut late = at_old.send_commit(2, "");
    cluster.resume(&coordinator);
    assert_ne!(late.commit_code(), 0);
    assert_eq!(at_old.committed().0, 7);
    assert_eq!(at_old.heartbeat(), UNKNOWN_MEMBER_ID);
    at_new.router = at_old.router;
    assert_eq!(at_new.heartbeat(), 0);
}

#[test]
fn a_heartbeat_and_a_leave_wait_behind_a_join_only_on_its_connection() {
    let cluster = with_events(SMALL);
    let mut member = Member::new(routers(&cluster)[0], "billing");
    assert_eq!(member.join(), 0);
    let mut waiting = member.send_behind_a_join();
    until("a rebalance", || {
        member.heartbeat() == REBALANCE_IN_PROGRESS
    });
    assert_eq!((member.commit(1, ""), member.leave()), (0, 0));
    for code in [0, UNKNOWN_MEMBER_ID, UNKNOWN_MEMBER_ID] {
        assert_eq!(waiting.answer().get_i16(), code);
    }
}

#[test]
fn kafka_groups_meet_operators_and_native_members() {
    let cluster = with_events(SMALL);
    let router = routers(&cluster)[0];
    an_operator_sees_and_resets_a_group(&cluster, router);
    the_kinds_take_turns(&cluster, router);
    a_group_may_have_a_name_that_no_topic_may_have(&cluster, router);
    a_group_starts_at_the_beginning_of_an_added_range(&cluster, router);
    a_read_of_an_idle_group_writes_only_without_metad(&cluster, router);
    a_reached_quota_is_an_error_that_clients_show(&cluster, router);
}

fn a_group_starts_at_the_beginning_of_an_added_range(cluster: &Cluster, router: SocketAddr) {
    let [mut idle, alone, mut late] = ["idle", "alone", "late"].map(|it| Member::new(router, it));
    assert_eq!((idle.join(), alone.commit(3, "")), (0, 0));
    cluster.seam("topic add-ranges events --total 2 --yes");
    until("the added range", || alone.committed_in(1).0 == 0);
    assert_eq!(
        (
            idle.join_as(&idle.id.clone()),
            alone.commit(4, ""),
            late.join()
        ),
        (0, 0, 0)
    );
    let commits = [idle, alone, late].map(|it| [0, 1].map(|index| it.committed_in(index).0));
    assert_eq!(commits, [[-1, 0], [4, 0], [-1, -1]]);
}

fn an_operator_sees_and_resets_a_group(cluster: &Cluster, router: SocketAddr) {
    let mut member = Member::new(router, "billing");
    assert_eq!(member.join(), 0);
    let group = cluster.json("group describe billing");
    assert_eq!(group["kafka_protocol_type"], "consumer");
    assert_eq!(group["topics"][0]["ranges"][0]["owner"], member.id);
    assert_eq!(member.commit(4, "note"), 0);
    assert_eq!(
        cluster.json("top --interval 0 --count 1")["groups"],
        json!([{ "group": "billing", "topic": "events", "members": 1, "lag": 6 }])
    );

    let reset = "group reset billing --topic events --to 2";
    cluster.refuses(reset, &["in use by tester@"]);
    cluster.refuses("group delete billing --yes", &["in use by tester@"]);
    cluster.seam(&format!("{reset} --force"));
    assert_ne!(member.commit(5, ""), 0);
    assert_eq!(member.join(), 0);
    assert_eq!(member.committed(), (2, String::new()));
}

fn the_kinds_take_turns(cluster: &Cluster, router: SocketAddr) {
    let members = || array(&cluster.json("group describe mixed")["members"]).len();
    let mut member = Member::new(router, "mixed");
    assert_eq!((member.join(), member.commit(8, "")), (0, 0));
    cluster.refuses("consume events -g mixed", &["Kafka clients"]);
    assert_eq!(member.leave(), 0);
    until("an empty group", || members() == 0);
    assert_eq!(cluster.seam("consume events -g mixed"), "8\n9\n");

    let mut follow = cluster.command("consume events -g mixed -f --session-timeout 5s");
    let native = Background::start(follow.stdout(Stdio::null()));
    until("a native member", || members() == 1);
    assert_eq!(member.committed().0, 10);
    assert_eq!(member.join(), INCONSISTENT_GROUP_PROTOCOL);
    drop(native);
    until("the killed member's eviction", || member.join() == 0);
}

fn a_group_may_have_a_name_that_no_topic_may_have(cluster: &Cluster, router: SocketAddr) {
    let client = Member::new(router, "team/a:1");
    assert_eq!(client.committed().0, -1);
    assert_eq!(client.delete_group(), GROUP_ID_NOT_FOUND);
    assert_eq!(client.commit(3, ""), 0);
    assert_contains(&cluster.seam("group list"), &["team/a:1"]);
    let group = cluster.json("group describe team/a:1");
    assert_eq!(group["topics"][0]["ranges"][0]["lag"], 7);
    cluster.seam("group delete team/a:1 --yes");
    until("the deletion", || client.committed().0 == -1);
}

fn a_read_of_an_idle_group_writes_only_without_metad(cluster: &Cluster, router: SocketAddr) {
    let client = Member::new(router, "watched");
    assert_eq!(client.commit(3, ""), 0);
    let log = || cluster.seam("consume seam.group.watched --json");
    until("a read that lets the group expire", || {
        let before = log();
        client.committed().0 == 3 && log() == before
    });
    let before = log();
    cluster.pause("metad");
    assert_eq!(client.committed().0, 3);
    cluster.resume("metad");
    assert_ne!(log(), before);
}

fn a_reached_quota_is_an_error_that_clients_show(cluster: &Cluster, router: SocketAddr) {
    cluster.seam("quota set User:ANONYMOUS --ranges 1");
    let mut member = Member::new(router, "one-too-many");
    assert_eq!(member.commit(1, ""), POLICY_VIOLATION);
    assert_eq!(member.join(), POLICY_VIOLATION);
    cluster.seam("quota set User:ANONYMOUS --ranges 100");
    assert_eq!(member.commit(1, ""), 0);
}
