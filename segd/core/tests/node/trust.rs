//! A node that cannot trust its disk, or metad's view.

use crate::rig::*;
use seamlog_wire::copies::{CopyOrder, CopyState};
use std::assert_matches;

#[test]
fn an_old_image_answers_no_recovery_before_or_after_its_verdict() {
    let mut rig = Rig::start(NodeSettings::default(), None, vec![on_disk(END, None)]);
    rig.see([old(AS_FOLLOWER, open(START))]);
    assert!(rig.receive(1, OLD, FENCE).0.is_empty());
    rig.admit(NEW, NEW);
    assert_eq!(
        rig.receive(1, OLD, FENCE).sent_to(1),
        [Peer::CannotAnswer { epoch: EPOCH }]
    );
    assert_eq!(rig.node.copy_state(OLD), CopyState::Corrupt);
}

#[test]
fn a_former_disk_answers_for_its_open_replicas() {
    let mut rig = Rig::start(NodeSettings::default(), None, vec![on_disk(END, None)]);
    rig.admit(NEW, OLD);
    rig.receive(1, OLD, FENCE);
    let answers = rig.sync().sent_to(1);
    assert_matches!(answers[..], [Peer::Promised { tail, .. }] if tail.durable_end == END);
}

#[test]
fn a_complete_segment_is_served_before_the_verdict_and_survives_it() {
    let mut rig = Rig::start(NodeSettings::default(), None, vec![on_disk(END, Some(NEW))]);
    let out = rig.see([old(AS_FOLLOWER, sealed(START, END, NEW))]);
    assert_matches!(out.0[..], [Effect::Publish { serves: true, .. }]);
    rig.admit(NEW, NEW);
    assert_eq!(rig.replica(OLD).complete(), Some((START, END)));
}

#[test]
fn a_node_keeps_and_reports_a_decided_segment_that_metad_wants_back() {
    let mut rig = Rig::new(vec![on_disk(END, Some(NEW))]);
    let segment = OLD;
    let reclaiming = old(AS_FOLLOWER, SegmentState::Reclaiming);
    assert_eq!(
        rig.see([reclaiming.clone()]).reports(),
        [Report::Disputed { segment }]
    );
    assert_eq!(rig.see([reclaiming]).reports(), []);
    rig.see([old(AS_FOLLOWER, SegmentState::Reclaimed)]);
    let order = CopyOrder::DeleteDiscarded { segment };
    rig.input(Input::Delete { order, age_us: 0 });
    assert_eq!(rig.replica(OLD).complete(), Some((START, END)));
}

#[test]
fn a_replica_is_not_taken_for_another_segment_with_its_id() {
    let mut other_range = old(AS_FOLLOWER, open(START));
    other_range.spec.range = RangeId(9);
    let other_end = old(AS_FOLLOWER, sealed(START, END.plus(1), NEW));
    for view in [other_range, other_end, old(AS_FOLLOWER, open(END))] {
        let mut rig = Rig::new(vec![on_disk(END, Some(NEW))]);
        assert_eq!(
            rig.see([view]).reports(),
            [Report::Disputed { segment: OLD }]
        );
        assert_eq!(rig.node.copy_state(OLD), CopyState::Corrupt);
    }
}

#[test]
fn a_replica_raises_the_alarm_if_its_segment_ends_below_committed_records() {
    let segment = OLD;
    let committed = START.plus(2);
    for (end, is_short) in [(committed, false), (START.plus(1), true)] {
        let mut replica = on_disk(END, None);
        replica.committed = committed;
        let mut rig = Rig::new(vec![replica]);
        let reports = rig
            .see([old(AS_FOLLOWER, sealed(START, end, NEW))])
            .reports();
        assert_eq!(
            reports,
            Vec::from_iter(is_short.then_some(Report::Shortened { segment, committed }))
        );
        assert_eq!(rig.node.disputes(OLD), is_short);
    }
}

#[test]
fn a_primary_raises_that_alarm_for_its_last_acknowledged_record() {
    let mut rig = Rig::writing(|_| ());
    rig.append(0, 100);
    rig.sync();
    rig.receive(1, OLD, stored(1));
    let out = rig.see([old(AS_PRIMARY, sealed(Offset(0), Offset(0), NEW))]);
    assert_eq!(
        out.reports(),
        [Report::Shortened {
            segment: OLD,
            committed: Offset(1)
        }]
    );
}
