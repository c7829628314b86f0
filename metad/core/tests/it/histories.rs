//! Tests how the state tells clusters and histories apart, and how a cluster is bootstrapped again.

use crate::common::*;
use crate::rig::{Rig, recovered_report};
use metad_core::{Answer, Command, HistoryMismatch, Meta};
use seamlog_wire::identity::Lineage;
use seamlog_wire::report::Report;
use seamlog_wire::{NodeId, SegmentId};
use std::assert_matches;

const SECOND: Lineage = Lineage { number: 1, tag: 77 };

fn after_terms(mut meta: Meta, tags: &[u64]) -> Meta {
    for &tag in tags {
        meta.accepts_twice(Command::BeginTerm { tag });
    }
    meta
}

/// Checks `state` against a node that has watched `seen`.
fn check(state: &Meta, seen: &Meta) -> Result<(), HistoryMismatch> {
    state.check_history(&seen.history_point().unwrap())
}

fn bootstrapped_again(old: &Meta, lineage: Lineage) -> Meta {
    let mut meta = old.clone();
    meta.bootstrap_again(lineage).unwrap();
    Meta::restore(&meta.snapshot()).unwrap()
}

/// Bootstraps the rig's cluster again, and restarts all nodes except `absent`.
fn bootstrap_again(rig: &mut Rig, absent: &[NodeId]) {
    rig.meta = bootstrapped_again(&after_terms(rig.meta.clone(), &[1]), SECOND);
    rig.running.clear();
    rig.new_leader();
    (1..=5)
        .filter(|id| !absent.contains(&NodeId(*id)))
        .for_each(|id| rig.restart(id));
}

#[test]
fn blank_members_refuse_the_nodes_and_name_both_clusters() {
    let old = after_terms(one_range(), &[0xaa]);
    assert!(check(&Meta::default(), &old).is_err());
    let why = check(&after_terms(Meta::default(), &[0xbb]), &old)
        .unwrap_err()
        .to_string();
    assert!(why.contains("00aa") && why.contains("00bb"), "{why}");
}

#[test]
fn a_restored_state_is_noticed_even_after_it_has_passed_the_seen_version() {
    let backup = after_terms(one_range(), &[1]);
    let mut lost = backup.clone();
    lost.accepts(prepare(1, 1, &[1, 2, 3]));
    assert_matches!(check(&backup, &lost), Err(HistoryMismatch::Behind { .. }));
    let restored = after_terms(backup.clone(), &[2, 3]);
    assert_matches!(
        check(&restored, &lost),
        Err(HistoryMismatch::Diverged { .. })
    );
    assert_eq!(check(&restored, &backup), Ok(()));
    assert_eq!(check(&after_terms(lost.clone(), &[2, 3]), &lost), Ok(()));
}

#[test]
fn only_a_higher_lineage_replaces_the_one_that_a_node_knows() {
    let old = after_terms(one_range(), &[1]);
    let mut new = bootstrapped_again(&old, SECOND);
    assert_matches!(
        check(&new, &old),
        Err(HistoryMismatch::BootstrappedAgain(_))
    );
    for other in [bootstrapped_again(&old, Lineage { tag: 5, ..SECOND }), old] {
        assert_matches!(check(&other, &new), Err(HistoryMismatch::Lineage { .. }));
    }
    assert!(new.bootstrap_again(SECOND).is_err());
}

#[test]
fn bootstrapping_again_ends_the_head_with_new_ids_and_deletes_nothing_newer() {
    let mut rig = Rig::with_topic(5);
    rig.prepare_successor(1);
    bootstrap_again(&mut rig, &[]);
    let recovery = rig.await_recovery(2000, SECOND.first_id());
    assert!(recovery.loss_accepted && recovery.candidate.0 >= SECOND.first_id());
    rig.report(recovery.agent.0, recovered_report(1, &recovery, 9));
    rig.run_until(1000, |rig| rig.head() == Some(recovery.candidate));
    // Segment 2 was a candidate in the snapshot, and segment 3 may have followed it.
    for id in [2, 3].map(SegmentId) {
        assert!(rig.meta.is_orphan(id) && !rig.meta.was_removed(id));
        assert_eq!(rig.meta.segment(id), None);
    }
    let created = rig.create("new", Default::default());
    assert_matches!(created, Answer::Topic(id) if id.0 >= SECOND.first_id());
}

#[test]
fn a_range_that_had_no_head_yet_does_not_begin_at_offset_zero_again() {
    let mut rig = Rig::with_timing(5, Default::default());
    rig.create("t", Default::default());
    assert_eq!(rig.head(), None);
    bootstrap_again(&mut rig, &[]);
    assert!(rig.await_recovery(2000, 1).loss_accepted);
}

#[test]
fn an_inherited_head_waits_for_all_replicas_and_then_for_a_quorum() {
    for absent in [1, 2] {
        let mut rig = Rig::with_topic(5);
        let replicas = rig.view(1).spec.replicas;
        bootstrap_again(&mut rig, &replicas[..absent]);
        rig.advance(20_000);
        assert_eq!(rig.recovery(), None);
        rig.advance(20_000);
        assert_eq!(rig.recovery().is_some(), absent == 1);
        assert_eq!(
            rig.planner.stuck(rig.now, &rig.meta, RANGE).is_some(),
            absent == 2
        );
    }
}

#[test]
fn a_segment_that_a_node_refuses_to_delete_becomes_an_orphan() {
    let mut rig = Rig::with_topic(5);
    rig.prepare_successor(1);
    let segment = SegmentId(2);
    let node = rig.primary(2);
    assert!(rig.is_handled(node, Report::Disputed { segment }));
    assert!(!rig.meta.is_orphan(segment), "it is still in use");
    rig.meta.accepts(ask_release(2));
    rig.meta.accepts(released(2, rig.primary(1), 1));
    assert!(rig.is_handled(node, Report::Disputed { segment }));
    rig.run_until(1000, |rig| rig.meta.segment(segment).is_none());
    assert!(rig.meta.is_orphan(segment) && !rig.meta.was_removed(segment));
}
