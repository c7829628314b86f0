//! Tests of a node that is about to stop.

use crate::rig::Rig;
use seamlog_wire::NodeId;
use seamlog_wire::meta::{NodeState, RollReason};

fn must_wait(rig: &Rig, node: u32) -> bool {
    rig.planner
        .is_handing_over(rig.now, &rig.meta, NodeId(node))
}

#[test]
fn a_stopping_primary_loses_its_head_in_one_roll_even_if_it_must_stay_a_follower() {
    let mut rig = Rig::with_topic(3);
    let old = rig.primary(1);
    rig.stopping.insert(old);
    rig.run_until(1000, |rig| rig.view(1).roll_requested == 1);
    assert_eq!(rig.view(1).roll_reason, Some(RollReason::Drain));
    rig.prepare_successor(1);
    assert!(must_wait(&rig, old));
    assert!(rig.seal(1, 0..9, 2));
    assert_ne!(rig.primary(2), old);
    assert!(!must_wait(&rig, old));
    rig.advance(3000);
    assert_eq!(rig.view(2).roll_requested, 0);
    assert_eq!(rig.node_state(old), NodeState::Live);
}

#[test]
fn nodes_that_all_stop_do_not_wait_for_each_other() {
    let mut rig = Rig::with_topic(3);
    rig.stopping.extend(1..=3);
    rig.advance(500);
    assert!((1..=3).all(|node| !must_wait(&rig, node)));
}
