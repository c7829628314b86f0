//! `seam group reset --as-of` makes a group repeat its later work, and skip nothing.

use crate::rig::{Cluster, SMALL, assert_contains, until};
use seamlog_transport::clock::unix_ms;
use serde_json::json;

/// A batch's arrival time is up to 1.1 s late.
const ARRIVAL_STEP_MS: u64 = 1_200;

#[test]
fn a_group_goes_back_to_its_own_commits_whatever_the_age_of_its_input() {
    let cluster = Cluster::up(SMALL);
    let consume = |line: &str| cluster.seam(&format!("consume {line}")).replace('\n', "");
    for topic in ["orders", "refunds"] {
        cluster.seam(&format!("topic create {topic}"));
        cluster.feed(&format!("produce {topic}"), "1\n2\n3\n4\n5\n");
    }
    for line in [
        "orders -g backlog",
        "orders -g busy",
        "refunds -g busy",
        "orders -g lowered",
    ] {
        assert_eq!(consume(&format!("{line} --count 2")), "12");
    }
    let then = unix_ms() + ARRIVAL_STEP_MS;
    until("that time", || unix_ms() > then);
    for line in ["orders -g busy", "refunds -g busy", "orders -g young"] {
        consume(line);
    }
    cluster.seam("group reset lowered --topic orders --to 1");

    let rewind = |line: &str| format!("group reset {line} --as-of {then}ms");
    cluster.seam("access issue few --consume orders --group busy");
    let with_few_rights = format!("--config few/client.toml {}", rewind("busy"));
    cluster.refuses(&with_few_rights, &["refunds"]);
    for group in ["backlog", "lowered"] {
        assert_contains(&cluster.seam(&rewind(group)), &["nothing has changed"]);
    }
    assert_eq!(
        cluster.json(&rewind("busy --topic refunds"))["topics"],
        json!([{ "topic": "refunds", "committed": { "0": 2 }, "before": { "0": 5 } }])
    );
    for group in ["busy", "young"] {
        assert_contains(&cluster.seam(&rewind(group)), &["orders"]);
    }
    for (line, expected) in [
        ("orders -g backlog", "345"),
        ("orders -g busy", "345"),
        ("refunds -g busy", "345"),
        ("orders -g young", "12345"),
        ("orders -g lowered", "2345"),
    ] {
        assert_eq!(consume(line), expected, "{line}");
    }
    cluster.refuses(&rewind("busy --topic absent"), &["absent"]);
    cluster.refuses("group reset busy --as-of 2099-01-01T00:00:00Z", &["future"]);
    cluster.refuses("group reset busy --as-of earliest", &["write a timestamp"]);
}
