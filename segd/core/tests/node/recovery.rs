//! The node as a recovery agent, and as the primary of a recovery's candidate.

use crate::rig::*;
use seamlog_wire::batch::{BatchBuilder, Compression, stamped};
use seamlog_wire::msg::ReplicaTail;
use std::assert_matches;

/// While fetched records waited for the agent's disk, every message made it fetch them again.
#[test]
fn an_agent_does_not_fetch_records_again_that_it_is_still_writing() {
    let mut rig = Rig::new(vec![on_disk(START, None)]);
    rig.see([recovering(false)]);

    // Node 3 has more records than the agent, so the agent fetches them.
    let tail = ReplicaTail {
        start: Some(START),
        durable_end: END,
        seal: None,
    };
    let promised = || Peer::Promised { epoch: EPOCH, tail };
    let sent = rig.receive(3, OLD, promised()).sent_to(3);
    assert_matches!(sent[..], [Peer::RecoveryFetch { .. }]);

    let mut batch = BatchBuilder::new(Compression::None, None);
    for _ in START.0..END.0 {
        batch.push(1, None, Some(b"value"), &[]).unwrap();
    }
    let records = stamped(batch.build().unwrap(), START).unwrap();
    let data = Peer::RecoveryData {
        epoch: EPOCH,
        base: START,
        next: END,
        table: None,
        start: START,
    };
    assert_eq!(rig.receive_with(3, OLD, data, records).sent_to(3), []);

    // Neither repeated promises nor the completed write cause another fetch.
    for _ in 0..5 {
        assert_eq!(rig.receive(3, OLD, promised()).sent_to(3), []);
    }
    assert_eq!(rig.sync().sent_to(3), []);
    assert_eq!(rig.replica(OLD).durable_end(), END);
}

/// A candidate that was still opening dropped the agent's `Begin`, which cost a 250 ms retry.
#[test]
fn an_early_begin_is_handled_when_the_segment_becomes_ready() {
    let mut rig = Rig::new(Vec::new());
    let by_agent = BeginRight::Recovery(EPOCH);
    let views = [old([1, 3, 4], open(START)), candidate(NEW, OLD, by_agent)];
    rig.update(true, views.map(MetaItem::from).into());
    assert_eq!(
        rig.receive(4, NEW, begin(OLD, by_agent, END)).sent_to(4),
        []
    );
    assert_eq!(rig.sync().sent_to(4), [], "one replica is not enough");
    let answers = rig.receive(3, NEW, Peer::Opened).sent_to(4);
    assert_eq!(answers, [Peer::Begun { start: END }]);
    assert_eq!(rig.primary(NEW).start(), Some(END));
}

/// Two disks that had gone back formed a quorum, although the third node had all records.
#[test]
fn after_a_restart_of_the_primary_the_longest_live_replica_sets_the_end() {
    for third_answers in [true, false] {
        let mut rig = Rig::new(vec![on_disk(START, None)]);
        let primary = seamlog_wire::meta::NodeView {
            id: NodeId(1),
            name: String::new(),
            addr: String::new(),
            zone: String::new(),
            incarnation: Incarnation(INCARNATION.0 + 1),
            state: seamlog_wire::meta::NodeState::Live,
        };
        rig.update(false, vec![MetaItem::Node(primary)]);
        rig.see([recovering(false)]);
        let promised = |durable_end| Peer::Promised {
            epoch: EPOCH,
            tail: ReplicaTail {
                start: Some(START),
                durable_end,
                seal: None,
            },
        };
        assert_eq!(rig.receive(1, OLD, promised(START)).reports(), []);
        if third_answers {
            let sent = rig.receive(3, OLD, promised(END)).sent_to(3);
            assert_matches!(sent[..], [Peer::RecoveryFetch { .. }]);
        } else {
            assert_matches!(
                rig.wait_seconds(1).reports()[0],
                Report::Recovered { end: START, .. }
            );
        }
    }
}

#[test]
fn a_follower_stands_for_its_head_only_until_a_fence() {
    let mut rig = Rig::new(vec![on_disk(END, None)]);
    rig.see([old(AS_FOLLOWER, open(START))]);
    assert!(rig.node.is_unfenced(OLD) && !rig.node.is_unfenced(NEW));
    rig.receive(3, OLD, FENCE);
    assert!(!rig.node.is_unfenced(OLD));
}
