//! Tests the verdict on the disk from which a node registers.

use crate::common::registration;
use crate::rig::Rig;
use metad_core::Answer;
use seamlog_wire::Incarnation;
use seamlog_wire::identity::Admission;

/// The node under test. It starts as incarnation 1, before segment 1 is planned.
const NODE: u32 = 3;
/// The verdict that trusts everything, as `(create_from, lost_below)`.
const TRUSTED: (u64, u64) = (1, 1);

fn ask(rig: &mut Rig, incarnation: u64, earlier: &[u64], journal_end: u64) -> Admission {
    let mut node = registration(NODE, incarnation);
    node.disk.earlier = earlier.iter().copied().map(Incarnation).collect();
    node.disk.journal_end = journal_end;
    match rig.register(node) {
        Answer::Registration(admission) => admission,
        other => panic!("{other:?}"),
    }
}

/// Replaces the node's process, and returns the verdict as `(create_from, lost_below)`.
fn start(rig: &mut Rig, incarnation: u64, earlier: &[u64], journal_end: u64) -> (u64, u64) {
    rig.kill(NODE);
    match ask(rig, incarnation, earlier, journal_end) {
        Admission::Admitted { verdict, .. } => (verdict.create_from.0, verdict.lost_below.0),
        other => panic!("{other:?}"),
    }
}

/// Plans one more segment, and returns the next unused id.
fn move_on(rig: &mut Rig) -> u64 {
    let before = rig.meta.next_segment();
    rig.create(&format!("t{}", before.0), Default::default());
    assert!(rig.meta.next_segment() > before);
    rig.meta.next_segment().0
}

/// Returns a cluster in which the node has reported journal entry 50, and just now entry 70.
fn running() -> Rig {
    let mut rig = Rig::with_topic(5);
    rig.journal_ends.insert(NODE, 50);
    rig.advance(3000);
    rig.journal_ends.insert(NODE, 70);
    assert!(rig.heartbeat(NODE));
    rig
}

#[test]
fn a_restart_keeps_all_replicas_whichever_of_its_starts_had_registered() {
    let mut rig = running();
    assert_eq!(start(&mut rig, 3, &[1, 2], 70), TRUSTED);
    assert_eq!(start(&mut rig, 5, &[1, 2, 3, 4], 70), TRUSTED);
    assert_eq!(start(&mut rig, 5, &[1, 2, 3, 4], 70), TRUSTED, "repeated");
}

#[test]
fn an_image_from_before_the_last_restart_has_lost_its_replicas() {
    let mut rig = running();
    start(&mut rig, 2, &[1], 70);
    let next = move_on(&mut rig);
    assert_eq!(start(&mut rig, 3, &[1], 70), (next, next));
    // The verdict survives a crash before the answer, and covers no later segments.
    move_on(&mut rig);
    assert_eq!(start(&mut rig, 4, &[1, 3], 70), (next, next));
}

#[test]
fn an_image_from_the_same_run_shows_by_its_shorter_journal() {
    let mut rig = running();
    let next = move_on(&mut rig);
    assert_eq!(start(&mut rig, 2, &[1], 69), (next, next));
    move_on(&mut rig);
    assert_eq!(start(&mut rig, 3, &[2], 69), (next, next), "judged once");
}

#[test]
fn a_new_leader_knows_where_the_journal_of_a_stopped_node_ended() {
    let mut rig = running();
    rig.kill(NODE);
    rig.advance(2000);
    rig.new_leader();
    rig.advance(2000);
    let next = move_on(&mut rig);
    assert_eq!(start(&mut rig, 2, &[1], 69), (next, next));
}

#[test]
fn a_process_that_wakes_from_a_snapshot_must_start_again() {
    let mut rig = running();
    rig.journal_ends.insert(NODE, 60);
    assert!(!rig.heartbeat(NODE));
    assert_eq!(
        ask(&mut rig, 1, &[], 60),
        Admission::RolledBack { synced: 70 }
    );
}

#[test]
fn a_clone_goes_on_and_its_original_is_not_trusted_afterwards() {
    let mut rig = running();
    assert_eq!(start(&mut rig, 2, &[1], 70), TRUSTED);
    let next = move_on(&mut rig);
    assert_eq!(start(&mut rig, 3, &[1], 70), (next, next));
    let next = move_on(&mut rig);
    assert_eq!(start(&mut rig, 4, &[2], 90), (next, 1), "the clone again");
}

#[test]
fn a_disk_that_was_not_mounted_counts_again_after_many_blank_ones() {
    let mut rig = running();
    for blank in 2..20 {
        let next = move_on(&mut rig);
        assert_eq!(start(&mut rig, blank, &[], 0), (next, next));
    }
    let next = move_on(&mut rig);
    assert_eq!(start(&mut rig, 20, &[1], 70), (next, 1));
}

#[test]
fn a_node_whose_clock_is_behind_learns_the_incarnation_to_pass() {
    let mut rig = running();
    start(&mut rig, 1000, &[1], 70);
    let current = Incarnation(1000);
    assert_eq!(ask(&mut rig, 5, &[], 0), Admission::Outdated { current });
}
