//! Tests that no precaution stops a range, and that the leader says what it waits for.

use super::fleet::*;
use crate::common::{RANGE, registration};
use crate::rig::Rig;
use metad_core::{Answer, HistoryMismatch, Input};
use seamlog_wire::admin::AdminChange;
use seamlog_wire::health::CheckFor::{self, QuickWipe, Stop};
use seamlog_wire::health::HealthState::{self, Healing, Healthy, NeedsOperator};
use seamlog_wire::space::SpaceLevel;
use seamlog_wire::{Incarnation, NodeId};
use std::assert_matches;

fn reserve(fleet: &mut Fleet, node: u32, purpose: CheckFor) {
    let node = NodeId(node);
    let reserve = true;
    fleet.rig.call(AdminChange::CheckNode {
        node,
        purpose,
        reserve,
    });
    assert!(fleet.rig.meta.reservation(node).is_some());
}

fn drain(fleet: &mut Fleet, node: u32, drain: bool) {
    let node = NodeId(node);
    fleet.rig.call(AdminChange::DrainNode { node, drain });
}

#[track_caller]
fn assert_says(fleet: &Fleet, state: HealthState, text: &str) {
    let waits = fleet.rig.planner.waits(fleet.rig.now, &fleet.rig.meta);
    assert!(waits.iter().any(|it| it.why.contains(text)), "{waits:?}");
    assert_eq!(fleet.health().state, state, "{waits:?}");
    let has_remedy = |it: &seamlog_wire::health::Wait| it.ends_by_itself || !it.remedy.is_empty();
    assert!(waits.iter().all(has_remedy), "{waits:?}");
}

#[track_caller]
fn assert_rests(fleet: &mut Fleet) {
    let next = fleet.rig.meta.next_segment();
    fleet.run(5000);
    assert_eq!(fleet.rig.meta.next_segment(), next);
}

#[test]
fn a_reserved_or_draining_node_helps_when_another_dies() {
    for purpose in [Some(Stop), Some(QuickWipe), None] {
        for dead in [1, 2] {
            let mut fleet = Fleet::new(3, 3, 0);
            match purpose {
                Some(purpose) => reserve(&mut fleet, 3, purpose),
                None => drain(&mut fleet, 3, true),
            }
            fleet.rig.kill(dead);
            fleet.run(1000);
            fleet.write(2);
            assert_rests(&mut fleet);
            assert_eq!(fleet.rig.primary(fleet.rig.head().unwrap().0), 3 - dead);
            if purpose.is_some() {
                assert_says(&fleet, NeedsOperator, "release segd-3");
            }
            let created = fleet.rig.create("new", Default::default());
            assert!(matches!(created, Answer::Topic(_)), "{created:?}");
        }
    }
}

#[test]
fn a_draining_node_helps_as_long_as_other_disks_are_full() {
    let mut fleet = Fleet::new(4, 3, 0);
    drain(&mut fleet, 4, true);
    for (level, helps) in [(SpaceLevel::Full, true), (SpaceLevel::Ok, false)] {
        for node in [2, 3] {
            fleet.rig.space.entry(node).or_default().disk.level = level;
        }
        fleet.run(3000);
        assert_rests(&mut fleet);
        let head = fleet.rig.view(fleet.rig.head().unwrap().0);
        assert_eq!(head.spec.replicas.contains(&NodeId(4)), helps);
    }
}

#[test]
fn no_single_copy_goes_to_a_node_that_may_be_wiped() {
    let mut fleet = Fleet::new(2, 1, 0);
    reserve(&mut fleet, 2, QuickWipe);
    reserve(&mut fleet, 2, Stop);
    fleet.rig.kill(1);
    fleet.run(1000);
    let config = fleet.rig.meta.topic_named("t").unwrap().config;
    let refused = fleet.rig.create("new", config);
    assert_matches!(refused, Answer::Failed(why) if why.detail.contains("nodes release"));
}

#[test]
fn a_dead_node_means_healing_only_if_another_can_replace_it() {
    let mut fleet = Fleet::new(3, 3, 0);
    fleet.rig.kill(3);
    assert!(fleet.rig.planner.nodes(fleet.rig.now, &fleet.rig.meta)[2].silent);
    fleet.run(1000);
    assert_says(&fleet, NeedsOperator, "bring back segd-3, or add a node");
    fleet.start_blank(4);
    fleet.run(3000);
    assert_says(&fleet, Healing, "left to return");
    fleet.heal(2 * AWAY_MS);
}

#[test]
fn a_drain_or_reservation_that_delays_a_repair_is_named() {
    let mut fleet = Fleet::new(4, 3, 0);
    reserve(&mut fleet, 4, Stop);
    drain(&mut fleet, 4, true);
    fleet.rig.kill(3);
    fleet.run(1000);
    assert_says(&fleet, NeedsOperator, "undrain segd-4");
    drain(&mut fleet, 4, false);
    assert_says(&fleet, Healing, "release segd-4");
    fleet.heal(RESERVATION_MS + AWAY_MS);
}

#[test]
fn a_broken_link_to_a_follower_needs_an_operator() {
    let mut fleet = Fleet::new(3, 3, 0);
    fleet.disk(1).links.lagging = vec![(FIRST, NodeId(3))];
    fleet.disk(1).links.silent_peers = vec![(NodeId(3), Incarnation(1))];
    fleet.step();
    assert_says(&fleet, NeedsOperator, "segd-3 does not answer segd-1");
}

#[test]
fn recoveries_that_keep_failing_are_named() {
    let mut rig = Rig::with_topic(5);
    rig.kill(rig.primary(1));
    rig.await_recovery(2000, 1);
    let unserved = |rig: &Rig| rig.planner.unserved(rig.now, &rig.meta, RANGE);
    assert_eq!(unserved(&rig), None);
    rig.run_until(60_000, |rig| unserved(rig).is_some());
    assert!(unserved(&rig).unwrap().contains("keep failing"));
}

#[test]
fn nodes_that_know_more_than_metad_are_no_reason_to_accept_a_loss() {
    let mut fleet = Fleet::new(3, 3, 0);
    let stuck = |rig: &Rig| rig.planner.stuck(rig.now, &rig.meta, RANGE);
    for node in [1, 2] {
        fleet.rig.kill(node);
        let why = HistoryMismatch::Diverged { version: 9 };
        fleet.rig.input(Input::Refused(registration(node, 2), why));
    }
    fleet.run(1000);
    assert_says(&fleet, NeedsOperator, "--force-new-cluster");
    assert_eq!(stuck(&fleet.rig), None);
    // The nodes no longer try, so they are really down.
    fleet.run(6000);
    assert!(
        stuck(&fleet.rig)
            .unwrap()
            .contains("add nodes until 2 work")
    );
}

#[test]
fn a_reading_that_holds_up_a_drop_is_named_and_becomes_overdue() {
    let mut fleet = Fleet::new(3, 3, 1);
    fleet.disk(2).links.verifying = true;
    fleet.set_replicas(2);
    fleet.run(3000);
    assert_says(&fleet, Healthy, "segd-2 must read");
    let rig = &fleet.rig;
    let later = rig.planner.waits(rig.now.after_ms(3_600_000), &rig.meta);
    let reading = later.iter().find(|it| it.why.contains("segd-2 must read"));
    assert!(!reading.unwrap().ends_by_itself);
    fleet.disk(2).links.verifying = false;
    fleet.heal(5000);
    assert!(
        fleet
            .rig
            .planner
            .waits(fleet.rig.now, &fleet.rig.meta)
            .is_empty()
    );
}
