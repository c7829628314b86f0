//! Checks which finding stands under which, and that the page has every code.

use super::probe::Probe;
use super::*;
use seamlog::unstable::NodeStatus::{self, Dead, Live};
use seamlog::unstable::{ClusterHealth, HealthState, NodeInfo, RangeHealth, Wait};

/// Returns three nodes whose disks fill, and a range that lacks a copy on the last.
fn cluster(last: NodeStatus) -> ClusterHealth {
    let mut health = ClusterHealth::default();
    health.copies.state = HealthState::Healing;
    for (id, state) in (1..).zip([Live, Live, last]) {
        let mut node = NodeInfo::default();
        (node.id, node.name, node.state) = (id, format!("segd-{id}"), state);
        node.space.full_in_s = Some(10_000);
        health.nodes.push(node);
    }
    health.ranges.push(RangeHealth {
        topic: "scratch".into(),
        under_replicated: 2,
        missing: vec!["segd-3".into()],
        ..RangeHealth::default()
    });
    health
}

fn survey(health: ClusterHealth) -> Survey {
    let mut survey = Survey {
        disks: space::disk_warnings([], &health.nodes),
        ..Survey::default()
    };
    survey.note_health(health);
    survey.concluded()
}

fn outline(survey: &Survey) -> Vec<String> {
    Vec::from_iter(survey.findings.iter().map(|cause| {
        let codes = cause.with_consequences().map(|it| format!(" {}", it.code));
        format!("{}{}", cause.severity, String::from_iter(codes))
    }))
}

#[test]
fn a_router_that_is_cut_off_gets_one_finding_and_needs_an_operator() {
    use seamlog::unstable::{CutFrom, RouterCut};
    let mut health = cluster(Live);
    for from in [CutFrom::Metad, CutFrom::Node("segd-1".into())] {
        let router = "router-2".into();
        health.router_cuts.push(RouterCut { router, from });
    }
    let found = survey(health);
    assert_eq!(found.state, HealthState::NeedsOperator);
    assert_eq!(
        found.findings[0].summary,
        "router-2 does not reach metad, segd-1"
    );
}

#[test]
fn closed_tcp_ports_share_one_finding_and_leave_the_cluster_healthy() {
    use seamlog::unstable::{CutFrom, RouterCut};
    let mut health = ClusterHealth::default();
    health.copies.state = HealthState::Healthy;
    health.nodes = cluster(Live).nodes;
    health
        .nodes
        .iter_mut()
        .for_each(|it| it.space.full_in_s = None);
    for (router, node) in [
        ("router-1", "segd-2"),
        ("router-2", "segd-1"),
        ("router-2", "segd-2"),
    ] {
        let from = CutFrom::Node(node.into());
        health.bulk_cuts.push(RouterCut {
            router: router.into(),
            from,
        });
    }
    let found = survey(health);
    assert_eq!(found.state, HealthState::Healthy);
    assert_eq!(outline(&found), ["warning bulk-unreachable"]);
    assert_eq!(found.findings[0].subjects, ["segd-1", "segd-2"]);
}

#[test]
fn a_dead_node_stands_first_with_its_consequences_and_their_severity() {
    let mut health = cluster(Dead);
    health.waits.push(Wait {
        why: "scratch range 0: too few: add one".into(),
        code: "too-few-nodes".into(),
        remedy: "add one".into(),
        nodes: vec!["segd-3".into()],
        ..Wait::default()
    });
    let found = survey(health.clone());
    let first = "warning node-dead too-few-nodes under-replicated";
    assert_eq!(outline(&found), [first, "warning disk-filling"]);
    assert_eq!(found.reasons()[0], "segd-3 (dead)");
    assert_eq!(
        serde_json::json!(found)["findings"][0]["consequences"][0],
        serde_json::json!({
            "code": "too-few-nodes", "severity": "warning", "subjects": ["segd-3"],
            "summary": "scratch range 0: too few", "remedy": "add one", "consequences": [],
        })
    );
    health.ranges[0].stuck = Some("no end; bring them back".into());
    assert!(outline(&survey(health))[0].starts_with("critical node-dead range-stuck"));
}

#[test]
fn neither_a_repair_nor_another_node_explains_unreadable_records() {
    let mut health = cluster(Live);
    (health.nodes[0].state, health.nodes[2].copies.to_repair) = (Dead, 2);
    health.ranges[0].unreadable = 1;
    health.waits.push(Wait::default());
    let expected = [
        "critical segments-unreadable",
        "warning node-dead",
        "warning node-filling under-replicated",
        "warning disk-filling",
        "warning waiting",
    ];
    assert_eq!(outline(&survey(health)), expected);
}

#[test]
fn the_members_that_are_down_stand_above_the_missing_leader() {
    use PeerState::{NoAnswer, NoLeader};
    let members = [("a", NoLeader), ("b", NoAnswer), ("c", NoAnswer)].map(|(name, state)| {
        let name = name.to_owned();
        let addr = String::new();
        Probe::new(&seamlog::Peer { name, addr }, state, None).row
    });
    let survey = Survey {
        metad: members.into(),
        unknown: Some("no answer".into()),
        ..Survey::default()
    };
    let second = "critical member-down no-leader member-behind";
    assert_eq!(
        outline(&survey.concluded()),
        ["critical member-down", second]
    );
}

#[test]
fn a_removal_names_the_topic_in_its_way() {
    let mut health = cluster(Dead);
    assert!(obstacle(health.clone(), &[3]).is_none());
    health.copies.blocked = 1;
    let blocked = obstacle(health.clone(), &[3]).expect("an obstacle");
    assert_eq!(blocked.code, FindingCode::RepairBlocked);
    health.ranges[0].unreadable = 1;
    let said = obstacle(health, &[3]).expect("an obstacle").sentence();
    assert!(said.contains("scratch") && said.contains("topic delete"));
}

#[test]
fn a_failing_bucket_is_its_own_cause_and_holds_up_only_uploads() {
    let mut health = cluster(Live);
    (health.copies.state, health.ranges) = (HealthState::Healthy, Vec::new());
    assert!(bucket_obstacle(health.clone()).is_none());
    health.waits.push(Wait {
        why: "segd-1, segd-2 cannot list it: start the store".into(),
        code: "bucket-failing".into(),
        remedy: "start the store".into(),
        nodes: vec!["segd-1".into(), "segd-2".into()],
        ..Wait::default()
    });
    assert!(survey(health.clone()).healthy);
    assert!(obstacle(health.clone(), &[1]).is_none());
    let cause = bucket_obstacle(health.clone()).expect("an obstacle");
    assert_eq!(cause.remedy, "start the store");
    health.nodes[0].disk_failed = true;
    let causes = ["warning disk-failed", "warning bucket-failing"];
    assert_eq!(outline(&survey(health))[..2], causes);
}

#[test]
fn the_page_has_each_code_with_its_severity() {
    let page = include_str!("../../../../docs/reference/findings.md");
    let rows = page.lines().filter(|line| line.starts_with("| `"));
    assert_eq!(rows.count(), FindingCode::ALL.len());
    for code in FindingCode::ALL {
        let row = format!("| `{code}` | {} |", code.severity());
        assert!(page.contains(&row), "the page lacks {row}");
    }
}
