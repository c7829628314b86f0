//! Tests when the leader declares a node dead, and when it must not.

use crate::rig::Rig;
use seamlog_wire::meta::NodeState;

#[test]
fn a_node_whose_session_breaks_is_dead_unless_it_reconnects_in_the_grace_period() {
    let mut rig = Rig::with_topic(5);
    rig.advance(1000);
    let primary = rig.primary(1);
    rig.break_session(primary);
    rig.advance(100);
    assert!(rig.heartbeat(primary), "back within the grace");
    rig.advance(1000);
    assert!(rig.recovery().is_none() && rig.node_state(primary) == NodeState::Live);

    rig.kill(primary);
    rig.advance(100);
    // The grace period is still running.
    assert!(rig.recovery().is_none());
    rig.advance(100);
    assert!(rig.recovery().is_some() && rig.node_state(primary) == NodeState::Dead);
}

#[test]
fn a_session_from_before_a_pause_or_an_election_may_break_without_effect() {
    let mut rig = Rig::with_topic(5);
    rig.advance(1000);
    rig.pause_leader(60_000);
    // All nodes have timed out on this leader and reconnect.
    (1..=5).for_each(|node| rig.break_session(node));
    rig.advance(400);
    // The leader does not blame the nodes for its own pause.
    assert!(rig.dead_nodes().is_empty());
    rig.new_leader();
    (1..=5).for_each(|node| rig.break_session(node));
    rig.advance(400);
    // Sessions with an earlier leader say nothing about the nodes.
    assert!(rig.dead_nodes().is_empty());
    rig.advance(1000);
    rig.kill(3);
    rig.advance(400);
    // A session with this leader counts.
    assert_eq!(rig.node_state(3), NodeState::Dead);
}

#[test]
fn an_isolated_leader_declares_no_node_dead() {
    let mut rig = Rig::with_topic(5);
    rig.new_leader();
    let running = std::mem::take(&mut rig.running);
    rig.advance(20_000);
    // The leader assumes that it is isolated itself.
    assert!(rig.dead_nodes().is_empty());
    rig.running = running;
    rig.stop(4);
    rig.advance(2500);
    // The timeouts restarted when heartbeats arrived again.
    assert!(rig.dead_nodes().is_empty());
    rig.run_until(2000, |rig| rig.node_state(4) == NodeState::Dead);
    assert_eq!(rig.dead_nodes(), [4]);
}

#[test]
fn a_silent_node_is_dead_only_after_a_full_timeout_without_a_leader_pause() {
    let mut rig = Rig::with_topic(5);
    rig.stop(4);
    rig.advance(2900);
    assert_eq!(rig.node_state(4), NodeState::Live);
    rig.run_until(1000, |rig| rig.node_state(4) == NodeState::Dead);

    rig.restart(4);
    rig.run_until(1000, |rig| rig.node_state(4) == NodeState::Live);
    rig.pause_leader(60_000);
    rig.settle();
    rig.advance(2000);
    // The leader does not blame the nodes for its own pause.
    assert!(rig.dead_nodes().is_empty());
    rig.stop(4);
    rig.run_until(4000, |rig| rig.node_state(4) == NodeState::Dead);
}

#[test]
fn a_new_leader_restarts_the_timeouts() {
    let mut rig = Rig::with_topic(5);
    rig.stop(4);
    rig.advance(2500);
    rig.new_leader();
    rig.advance(2500);
    // Silence under the earlier leader does not count.
    assert_eq!(rig.node_state(4), NodeState::Live);
    rig.run_until(1500, |rig| rig.node_state(4) == NodeState::Dead);
}

#[test]
fn a_node_marked_dead_must_register_again() {
    let mut rig = Rig::with_topic(5);
    rig.stop(4);
    rig.run_until(5000, |rig| rig.node_state(4) == NodeState::Dead);
    assert!(!rig.heartbeat(4));
    rig.restart(4);
    rig.run_until(1000, |rig| rig.node_state(4) == NodeState::Live);
    assert!(rig.heartbeat(4));
    rig.running.insert(4, 0);
    // The heartbeat comes from an outdated incarnation.
    assert!(!rig.heartbeat(4));
}

#[test]
fn when_all_nodes_are_silent_operators_see_their_ranges_as_unserved() {
    let mut rig = Rig::with_topic(3);
    rig.advance(1000);
    let silent = |rig: &Rig| {
        let nodes = rig.planner.nodes(rig.now, &rig.meta);
        nodes.iter().filter(|node| node.silent).count()
    };
    let unserved = |rig: &Rig| {
        rig.planner
            .unserved(rig.now, &rig.meta, crate::common::RANGE)
    };
    assert_eq!((silent(&rig), unserved(&rig)), (0, None));
    let running = std::mem::take(&mut rig.running);
    rig.advance(5000);
    // The leader declares no node dead.
    assert!(rig.dead_nodes().is_empty());
    assert_eq!(silent(&rig), 3);
    assert!(unserved(&rig).is_some_and(|why| why.contains("segd-2")));
    rig.running = running;
    rig.advance(1000);
    assert_eq!((silent(&rig), unserved(&rig)), (0, None));
}
