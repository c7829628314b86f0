//! Tests two processes with one node id: a running process keeps its id, and a restart is not
//! delayed for long.

use crate::rig::Rig;
use Admission::*;
use metad_core::Answer;
use seamlog_wire::identity::Admission::{Admitted, Outdated};
use seamlog_wire::meta::NodeState;

/// The incarnation of a second process that was started from a copied configuration.
const COPY: u64 = 99;

/// The leader's answer to a registration.
#[derive(Debug, PartialEq)]
enum Admission {
    Accepted,
    RetryLater,
    Refused,
}

fn try_register(rig: &mut Rig, node: u32, incarnation: u64) -> Admission {
    let reply = rig.ask_to_register(node, incarnation);
    rig.settle();
    match rig.answer(reply) {
        Answer::Registration(Admitted { .. }) => Accepted,
        Answer::Registration(Outdated { .. }) => Refused,
        Answer::Failed(error) if error.retryable => RetryLater,
        Answer::Failed(_) => Refused,
        other => panic!("unexpected answer to a registration: {other:?}"),
    }
}

#[test]
fn a_copy_of_a_running_node_is_refused_without_a_log_entry() {
    let mut rig = Rig::with_topic(5);
    rig.advance(1000);
    let before = rig.log.len();
    // The registered process may have ended a moment ago.
    assert_eq!(try_register(&mut rig, 3, COPY), RetryLater);
    rig.advance(2500);
    // The registered process has kept sending heartbeats.
    assert_eq!(try_register(&mut rig, 3, COPY), Refused);
    assert!(rig.heartbeat(3) && rig.node_state(3) == NodeState::Live);
    assert_eq!(rig.log.len(), before);
}

#[test]
fn a_replaced_process_is_refused_without_a_log_entry() {
    let mut rig = Rig::with_topic(5);
    rig.advance(1000);
    rig.restart(3);
    rig.settle();
    let before = rig.log.len();
    assert_eq!(try_register(&mut rig, 3, 1), Refused);
    assert_eq!(rig.log.len(), before);
    assert!(rig.heartbeat(3));
}

#[test]
fn a_restart_after_a_crash_is_accepted_immediately() {
    let mut rig = Rig::with_topic(5);
    rig.advance(1000);
    rig.kill(3);
    assert_eq!(try_register(&mut rig, 3, 2), Accepted, "within the grace");
    rig.kill(4);
    rig.run_until(1000, |rig| rig.node_state(4) == NodeState::Dead);
    assert_eq!(try_register(&mut rig, 4, 2), Accepted);
}

#[test]
fn a_restart_after_a_power_loss_waits_less_than_the_heartbeat_timeout() {
    let mut rig = Rig::with_topic(5);
    rig.advance(1000);
    rig.stop(3);
    assert_eq!(try_register(&mut rig, 3, 2), RetryLater);
    rig.advance(2000);
    assert_eq!(rig.node_state(3), NodeState::Live, "not yet taken for dead");
    assert_eq!(try_register(&mut rig, 3, 2), Accepted);
}

#[test]
fn a_leader_pause_does_not_prove_that_the_old_process_runs() {
    let mut rig = Rig::with_topic(5);
    rig.advance(1000);
    rig.stop(3);
    assert_eq!(try_register(&mut rig, 3, 2), RetryLater);
    rig.pause_leader(60_000);
    // The refusal is still only temporary.
    assert_eq!(try_register(&mut rig, 3, 2), RetryLater);
    rig.advance(2000);
    assert_eq!(try_register(&mut rig, 3, 2), Accepted);
}

#[test]
fn a_new_leader_gives_running_nodes_time_to_connect_before_it_admits_rivals() {
    let mut rig = Rig::with_topic(5);
    rig.advance(1000);
    rig.new_leader();
    rig.stop(4);
    // Node 3 has had no time to open a session with the new leader.
    assert_eq!(try_register(&mut rig, 3, COPY), RetryLater);
    assert_eq!(try_register(&mut rig, 4, 2), RetryLater);
    rig.advance(2000);
    // The registered process of node 4 never connected.
    assert_eq!(try_register(&mut rig, 4, 2), Accepted);
    // The registered process of node 3 has connected.
    assert_eq!(try_register(&mut rig, 3, COPY), RetryLater);
    rig.advance(2500);
    assert_eq!(try_register(&mut rig, 3, COPY), Refused);
}

#[test]
fn a_leader_without_heartbeats_still_accepts_restarts() {
    let mut rig = Rig::with_topic(5);
    rig.advance(1000);
    rig.running.clear();
    rig.advance(20_000);
    assert_eq!(
        rig.node_state(3),
        NodeState::Live,
        "nobody is taken for dead"
    );
    assert_eq!(try_register(&mut rig, 3, 2), Accepted);
}
