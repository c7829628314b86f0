//! Recoveries that need corrupt replicas for their quorum.

use crate::rig::*;
use seamlog_wire::batch;
use seamlog_wire::msg::ReplicaTail;
use segd_core::node::RestoredReplica;
use std::assert_matches;

const TAIL: ReplicaTail = ReplicaTail {
    start: Some(START),
    durable_end: END,
    seal: None,
};
const TESTIFIED: Peer = Peer::Testified {
    epoch: EPOCH,
    tail: TAIL,
};
const FETCH: Peer = Peer::RecoveryFetch {
    epoch: EPOCH,
    from: START,
};

fn corrupt() -> RestoredReplica {
    let mut replica = on_disk(START, None);
    (replica.state.tail_known, replica.state.testimony) = (false, Some(TAIL));
    replica
}

fn data(next: Offset) -> Peer {
    Peer::RecoveryData {
        epoch: EPOCH,
        base: START,
        next,
        table: None,
        start: START,
    }
}

/// Returns an agent with an empty replica. The others are corrupt, and node 1 has failed to read.
fn fetching_from_node_3() -> Rig {
    let mut rig = Rig::new(vec![on_disk(START, None)]);
    rig.see([recovering(false)]);
    assert_eq!(rig.receive(1, OLD, TESTIFIED).sent_to(1), []);
    assert_eq!(rig.receive(3, OLD, TESTIFIED).sent_to(1), [FETCH]);
    assert_eq!(rig.receive(1, OLD, data(START)).sent_to(3), [FETCH]);
    rig
}

#[test]
fn a_corrupt_agent_ends_the_segment_with_one_sound_replica() {
    let mut rig = Rig::new(vec![corrupt()]);
    rig.see([recovering(false)]);
    assert_eq!(rig.receive(3, OLD, TESTIFIED).reports(), []);
    let epoch = EPOCH;
    let tail = TAIL;
    let reports = rig
        .receive(1, OLD, Peer::Promised { epoch, tail })
        .reports();
    assert_matches!(reports[..], [Report::Recovered { end: END, .. }]);
}

#[test]
fn records_that_only_corrupt_replicas_have_are_copied_before_the_report() {
    let mut rig = fetching_from_node_3();
    let payload = batch::gap(START, START.until(END)).unwrap();
    assert_eq!(rig.receive_with(3, OLD, data(END), payload).reports(), []);
    let reports = rig.sync().reports();
    assert_matches!(reports[..], [Report::Recovered { end: END, .. }]);
    assert_eq!(rig.replica(OLD).durable_end(), END);
}

#[test]
fn a_batch_that_nobody_can_read_leaves_the_range_stuck() {
    let mut rig = fetching_from_node_3();
    assert_eq!(rig.receive(3, OLD, data(START)).reports(), []);
    let reports = rig.wait_seconds(1).reports();
    assert_matches!(reports[..], [Report::Undecidable { .. }, ..]);
}

#[test]
fn a_testimony_needs_a_durable_promise_and_a_disk_that_metad_trusts() {
    let mut rig = Rig::new(vec![corrupt()]);
    assert_eq!(rig.receive(1, OLD, FENCE).sent_to(1), []);
    assert_eq!(rig.sync().sent_to(1), [TESTIFIED]);

    let mut old_image = Rig::start(NodeSettings::default(), None, vec![corrupt()]);
    old_image.admit(NEW, NEW);
    let answers = old_image.receive(1, OLD, FENCE).sent_to(1);
    assert_eq!(answers, [Peer::CannotAnswer { epoch: EPOCH }]);
}

#[test]
fn beside_a_silent_replica_the_agent_names_only_those_that_do_not_know_their_end() {
    for own in [on_disk(END, None), corrupt()] {
        let mut rig = Rig::new(vec![own]);
        rig.see([recovering(false)]);
        let unable = Peer::CannotAnswer { epoch: EPOCH };
        assert_eq!(rig.receive(3, OLD, unable).reports(), []);
        let undecidable = Report::Undecidable {
            segment: OLD,
            epoch: EPOCH,
            corrupt: vec![NodeId(3)],
        };
        assert_eq!(rig.wait_seconds(1).reports().first(), Some(&undecidable));

        let epoch = EPOCH;
        let tail = TAIL;
        let reports = rig
            .receive(1, OLD, Peer::Promised { epoch, tail })
            .reports();
        assert_matches!(reports[..], [Report::Recovered { end: END, .. }]);
    }
}
