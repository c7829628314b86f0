//! Tests the limits on the ranges and the rolls of one principal.

use crate::common::*;
use crate::rig::*;
use metad_core::{Answer, Command, Input, InventoryPage, PlannerTiming, ReplyId};
use seamlog_wire::admin::AdminChange;
use seamlog_wire::copies::Inventory;
use seamlog_wire::load::LoadReport;
use seamlog_wire::policy::{EVERYBODY, PolicyChange, Quota};
use seamlog_wire::{Incarnation, NodeId};
use std::assert_matches;

/// Returns a cluster in which each principal may have 20 ranges and one roll a second.
fn limited() -> Rig {
    let mut rig = Rig::with_timing(4, PlannerTiming::default());
    let quota = Quota {
        ranges: Some(20),
        rolls_per_s: Some(1),
        ..Quota::default()
    };
    let principal = EVERYBODY.to_owned();
    rig.commit(
        None,
        Command::ChangePolicy(vec![PolicyChange::SetQuota { principal, quota }]),
    );
    rig
}

fn create(rig: &mut Rig, tenant: &str, name: &str, ranges: u32) -> ReplyId {
    let name = name.to_owned();
    let config = config_with(|it| it.ranges = ranges);
    rig.admin_as(Some(tenant), AdminChange::create_topic(name, config))
}

fn is_over_quota(answer: Answer) -> bool {
    matches!(answer, Answer::Failed(error) if error.detail.contains("seam quota set 'User:a'"))
}

#[test]
fn ranges_count_against_their_creator_from_the_proposal_to_the_deletion() {
    let mut rig = limited();
    create(&mut rig, "User:a", "first", 15);
    let racing = create(&mut rig, "User:a", "second", 6);
    let other = create(&mut rig, "User:b", "other", 20);
    rig.settle();
    assert!(is_over_quota(rig.answer(racing)));
    assert_matches!(rig.answer(other), Answer::Topic(_));

    let name = || "first".to_owned();
    let grow = |total| AdminChange::AddRanges {
        name: name(),
        total,
    };
    assert!(is_over_quota(rig.call(grow(21))));
    assert_matches!(rig.call(grow(20)), Answer::Topic(_));
    rig.call(AdminChange::DeleteTopic {
        name: name(),
        id: None,
    });
    let again = create(&mut rig, "User:a", "second", 20);
    rig.settle();
    assert_matches!(rig.answer(again), Answer::Topic(_));
}

/// Returns a cluster in which the heads 1 to 20 of one principal have asked to roll, and then the
/// head 21 of another.
fn with_a_backlog() -> Rig {
    let mut rig = limited();
    create(&mut rig, "User:a", "busy", 20);
    create(&mut rig, "User:b", "calm", 1);
    rig.run_until(1000, |rig| rig.meta.counters().used == 21);
    for head in 1..=21 {
        assert!(rig.is_handled(rig.primary(head), soft_mark_report(head, 1)));
    }
    rig
}

#[test]
fn rolls_above_a_quota_wait_and_let_those_of_others_pass() {
    let mut rig = with_a_backlog();
    rig.run_until(500, |rig| rig.ready_successor(21).is_some());
    rig.advance(5_000);
    assert!(rig.ready_successor(14).is_some() && rig.ready_successor(17).is_none());
    rig.run_until(6_000, |rig| {
        (1..=20).all(|head| rig.ready_successor(head).is_some())
    });
}

#[test]
fn a_drain_waits_for_no_quota() {
    let mut rig = with_a_backlog();
    let node = NodeId(rig.primary(20));
    rig.call(AdminChange::DrainNode { node, drain: true });
    rig.run_until(3_000, |rig| rig.ready_successor(20).is_some());
}

#[test]
fn a_head_counts_once_against_the_stored_bytes_of_its_creator() {
    let mut rig = Rig::with_timing(4, PlannerTiming::default());
    let quota = Quota {
        stored_bytes: Some(1 << 30),
        ..Quota::default()
    };
    let principal = EVERYBODY.to_owned();
    let change = PolicyChange::SetQuota { principal, quota };
    rig.commit(None, Command::ChangePolicy(vec![change]));
    create(&mut rig, "User:a", "first", 1);
    rig.run_until(1000, |rig| rig.meta.counters().used == 1);
    let head = rig.view(1);
    let report = |rig: &mut Rig, node: NodeId, number: u64| {
        let load = Some(LoadReport {
            head_sizes: vec![(head.spec.id, 1 << 30)],
            ..LoadReport::default()
        });
        let page = InventoryPage {
            node,
            incarnation: Incarnation(1),
            session: rig.sessions[&node.0],
            number,
            inventory: Inventory {
                load,
                ..Inventory::default()
            },
        };
        let reply = rig.reply();
        rig.input(Input::Inventory(page, reply));
        rig.advance(2_000);
        rig.planner.storage().full_topics().to_vec()
    };
    assert_eq!(report(&mut rig, head.spec.replicas[1], 0), []);
    assert_eq!(report(&mut rig, head.spec.primary(), 0), [head.spec.topic]);
    // Regression: each new topic took appends until the next count.
    let escape = create(&mut rig, "User:a", "second", 1);
    rig.settle();
    assert!(is_over_quota(rig.answer(escape)));

    // The seal tells the true size, which is small, and the late report counts no more.
    rig.prepare_successor(1);
    let next = rig.ready_successor(1).expect("prepared");
    assert!(rig.seal(1, 0..10, next));
    assert_eq!(report(&mut rig, head.spec.primary(), 1), []);
    let stored = rig.planner.storage().uses()["User:a"].bytes;
    assert_eq!(stored, SEGMENT_BYTES);
    let second = create(&mut rig, "User:a", "second", 1);
    rig.settle();
    assert_matches!(rig.answer(second), Answer::Topic(_));
    rig.advance(2_000);
    let used = &rig.planner.storage().uses()["User:a"];
    let largest = (&*used.largest_topic, used.largest_topic_bytes);
    assert_eq!(largest, ("first", SEGMENT_BYTES));
}
