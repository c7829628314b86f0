//! Closed and corrupt copies, and orders to delete them.

use crate::rig::*;
use seamlog_wire::copies::{CopyOrder, CopyState, Digest};
use segd_core::io::{ClosedCopy, StoredCopy};
use std::assert_matches;

const DECISION: Decision = Decision {
    end: END,
    next: NEW,
};
const CLOSED: CopyState = CopyState::Closed(Digest(9));
const SOUND: StoredCopy = StoredCopy {
    closed: Some(ClosedCopy {
        range: RangeId(1),
        start: START,
        decision: DECISION,
        digest: Digest(9),
    }),
    corrupt: false,
};
const LOST: StoredCopy = StoredCopy {
    closed: None,
    corrupt: true,
};

fn with_copy(copy: StoredCopy) -> Rig {
    let mut rig = Rig::new(Vec::new());
    rig.node.set_copies([(OLD, copy)].into(), SegmentId(0));
    rig
}

/// Returns a view of the sealed [`OLD`], which the node under test never had a replica of.
fn held_by(holders: [u32; 3], holders_version: u32) -> SegmentView {
    let holders = holders.map(NodeId).into();
    SegmentView {
        holders,
        holders_version,
        ..old([1, 3, 4], sealed(START, END, NEW))
    }
}

fn changed(copy: StoredCopy) -> Input {
    Input::CopyChanged { segment: OLD, copy }
}

fn footer() -> Input {
    Input::FooterRead {
        segment: OLD,
        table: Some(Default::default()),
        bytes: 0,
    }
}

impl Effects {
    /// Returns what the next inventory says about [`OLD`], if anything.
    fn listed(&self) -> Option<CopyState> {
        self.0.iter().rev().find_map(|effect| match effect {
            Effect::CopyState {
                segment: OLD,
                state,
            } => Some(*state),
            _ => None,
        })
    }

    fn closes(&self) -> bool {
        self.0
            .iter()
            .any(|effect| matches!(effect, Effect::Close { .. }))
    }

    fn deletes(&self) -> bool {
        self.0
            .iter()
            .any(|effect| matches!(effect, Effect::Forget { .. }))
    }

    fn serves(&self) -> bool {
        self.0
            .iter()
            .any(|effect| matches!(effect, Effect::Publish { serves: true, .. }))
    }
}

#[test]
fn only_a_complete_replica_is_closed_and_only_on_metads_word() {
    let view = || [old(AS_FOLLOWER, sealed(START, END, NEW))];
    assert!(
        !Rig::new(vec![on_disk(Offset(13), None)])
            .see(view())
            .closes()
    );

    let mut rig = Rig::new(vec![on_disk(END, None)]);
    rig.see([old(AS_FOLLOWER, open(START))]);
    assert!(
        !rig.receive(1, OLD, Peer::Decided { decision: DECISION })
            .closes()
    );
    assert!(rig.see(view()).closes());
    assert!(!rig.see(view()).closes());
    assert_eq!(rig.node.copy_state(OLD), CopyState::Open);
    assert_eq!(rig.input(changed(SOUND)).listed(), Some(CLOSED));
    assert!(rig.node.replica(OLD).is_none());
}

#[test]
fn the_old_primary_gives_up_on_a_silent_follower_and_closes_its_copy() {
    let mut rig = Rig::writing(|_| ());
    let open_on = [4, 5, 6].map(NodeId).to_vec();
    rig.see([new([4, 5, 6], SegmentState::Ready { open_on })]);
    rig.receive(4, NEW, Peer::Pong { nonce: OLD.0 });
    rig.append(0, SEGMENT_BYTES);
    rig.sync();
    rig.receive(
        1,
        OLD,
        Peer::Stored {
            epoch: Epoch::PRIMARY,
            durable_end: Offset(1),
            sealed: true,
        },
    );
    rig.see([old(AS_PRIMARY, sealed(Offset(0), Offset(1), NEW))]);
    assert!(!rig.wait_seconds(4).closes());
    assert!(rig.wait_seconds(2).closes());
    assert!(rig.node.primary(OLD).is_none());
    assert_eq!(rig.wait_seconds(20).sent_to(3), []);
}

#[test]
fn a_closed_copy_answers_table_requests_and_late_agents() {
    let mut rig = with_copy(SOUND);
    assert!(rig.see([held_by([1, 2, 3], 1)]).serves());
    assert_eq!(
        rig.receive(1, OLD, FENCE).sent_to(1),
        [Peer::Decided { decision: DECISION }]
    );
    let out = rig.receive(4, NEW, Peer::TableRequest { prior: OLD });
    assert_matches!(out.0[..], [Effect::ReadFooter { segment: OLD }]);
    let answers = rig.input(footer()).sent_to(4);
    assert_matches!(
        answers[..],
        [Peer::Table {
            prior: OLD,
            end: END,
            ..
        }]
    );
}

#[test]
fn a_closed_copy_counts_when_an_older_metad_recovers_its_segment() {
    let mut rig = with_copy(SOUND);
    assert!(
        rig.see([old(AS_FOLLOWER, open(START))])
            .writes(OLD)
            .is_empty()
    );
    rig.receive(
        1,
        OLD,
        Peer::Fence {
            epoch: EPOCH,
            loss_accepted: true,
        },
    );
    rig.input(footer());
    let answers = rig.sync().sent_to(1);
    assert_matches!(answers[..], [Peer::Promised { tail, .. }] if tail.durable_end == END);

    let state = sealed(START, END, RECOVERY_CANDIDATE);
    assert!(
        rig.see([SegmentView {
            state,
            ..recovering(true)
        }])
        .serves()
    );
    assert_eq!(rig.node.copy_state(OLD), CLOSED);
}

#[test]
fn a_closed_copy_with_other_bounds_than_metads_serves_nobody() {
    let out = with_copy(SOUND).see([old(AS_FOLLOWER, sealed(START, Offset(20), NEW))]);
    assert!(!out.serves() && !out.deletes());
    assert_eq!(out.listed(), Some(CopyState::Corrupt));
}

#[test]
fn no_recovery_hears_empty_from_a_deleted_or_corrupt_file() {
    let mut deleted = Rig::new(Vec::new());
    deleted.node.set_copies(Default::default(), NEW);
    let mut running = Rig::new(vec![on_disk(END, None)]);
    assert_eq!(
        running.input(changed(LOST)).listed(),
        Some(CopyState::Corrupt)
    );
    let epoch = EPOCH;
    let tail = running.replica(OLD).tail();
    for (mut rig, answer) in [
        (deleted, Peer::CannotAnswer { epoch }),
        (with_copy(LOST), Peer::CannotAnswer { epoch }),
        (running, Peer::Testified { epoch, tail }),
    ] {
        rig.see([
            old(AS_FOLLOWER, open(START)),
            new(AS_FOLLOWER, SegmentState::Planned),
        ]);
        rig.receive(1, OLD, FENCE);
        rig.sync();
        assert_eq!(rig.receive(1, OLD, FENCE).sent_to(1), [answer]);
        assert_eq!(rig.node.copy_state(NEW), CopyState::Open);

        assert!(
            !rig.see([old(AS_FOLLOWER, sealed(START, END, NEW))])
                .closes()
        );
        let repaired = rig.input(changed(SOUND));
        assert!(repaired.serves() && repaired.listed() == Some(CLOSED));
    }
}

#[test]
fn a_node_that_slept_over_a_delete_order_keeps_its_copy() {
    let order = CopyOrder::DeleteSpare {
        segment: OLD,
        holders_version: 2,
    };
    for (view, age_us, obeys) in [
        (held_by([1, 3, 4], 2), 1_000, true),
        (held_by([1, 3, 4], 2), 2_000_000, false),
        (held_by([1, 3, 4], 4), 1_000, false),
        (held_by([1, 2, 3], 2), 1_000, false),
    ] {
        let mut rig = with_copy(SOUND);
        let order = order.clone();
        rig.see([view]);
        let out = rig.input(Input::Delete { order, age_us });
        assert_eq!(out.deletes(), obeys);
        assert_eq!(
            out.listed(),
            Some(if obeys { CopyState::Absent } else { CLOSED })
        );
    }
}

#[test]
fn a_discarded_copy_is_deleted_unless_the_view_retains_it() {
    let delete = Input::Delete {
        order: CopyOrder::DeleteDiscarded { segment: OLD },
        age_us: 0,
    };
    assert!(with_copy(LOST).input(delete.clone()).deletes());
    let mut rig = with_copy(SOUND);
    rig.see([held_by([1, 2, 3], 1)]);
    assert_eq!(rig.input(delete).listed(), Some(CLOSED));
}

#[test]
fn a_holder_that_was_no_replica_deletes_and_confirms() {
    let trimmed = SegmentState::Trimmed {
        start: START,
        end: END,
        next: NEW,
        log_start: END,
    };
    let mut rig = with_copy(SOUND);
    let out = rig.see([SegmentView {
        state: trimmed,
        ..held_by([1, 2, 3], 1)
    }]);
    assert!(out.deletes() && out.listed() == Some(CopyState::Absent));
    assert_eq!(
        out.reports(),
        [Report::Reclaimed {
            segment: OLD,
            node: ME
        }]
    );
    assert!(
        rig.input(changed(SOUND)).deletes(),
        "a repair that ends late is undone"
    );
}

#[test]
fn a_copy_with_a_wrong_digest_serves_nobody_until_it_is_replaced() {
    let serves = |out: Effects| {
        out.position(|it| matches!(it, Effect::Publish { serves: true, .. }))
            .is_some()
    };
    let mut rig = with_copy(SOUND);
    let mut repaired = SOUND;
    assert!(serves(rig.see([held_by([1, 2, 3], 1)])));
    let out = rig.input(Input::WrongDigest {
        segment: OLD,
        found: Digest(9),
    });
    assert_matches!(out.0[..], [Effect::Publish { serves: false, .. }]);
    assert!(!serves(rig.see([held_by([1, 2, 4], 2)])));
    repaired.closed.as_mut().unwrap().digest = Digest(10);
    assert!(serves(rig.input(changed(repaired))));
}
