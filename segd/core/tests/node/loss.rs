//! Accepted losses: the agent decides without a quorum, the successor starts with a gap entry, and
//! metad overrules what cut-off nodes had decided.

use crate::rig::*;
use seamlog_wire::batch::{self, LOSS_GAP};
use seamlog_wire::identity::Lineage;
use seamlog_wire::meta::{NodeState, NodeView};
use seamlog_wire::msg::SealEntry;
use segd_core::table::ProducerTable;
use std::assert_matches;

const CANNOT_ANSWER: Peer = Peer::CannotAnswer { epoch: EPOCH };
const BY_LOSS: BeginRight = BeginRight::Loss(EPOCH);
const BY_RECOVERY: BeginRight = BeginRight::Recovery(EPOCH);

/// Returns the view of [`OLD`] after an accepted loss has sealed it at `end`.
fn sealed_by_loss(end: Offset) -> SegmentView {
    SegmentView {
        state: sealed(START, end, RECOVERY_CANDIDATE),
        ..recovering(true)
    }
}

/// Returns the primary of `id`, a ready candidate that follows `prior`.
fn ready_after(prior: SegmentView, id: SegmentId, begin_right: BeginRight) -> Rig {
    let mut rig = Rig::new(Vec::new());
    rig.see([candidate(id, prior.spec.id, begin_right), prior]);
    rig.receive(3, id, Peer::Opened);
    rig
}

/// Returns the first offset and the length of each gap entry written to `segment`. Panics if
/// ordinary records were written.
fn gaps(effects: Effects, segment: SegmentId) -> Vec<(Offset, u64)> {
    let mut gaps = Vec::new();
    for write in effects.writes(segment).concat() {
        if let Write::Records { payload, .. } = write {
            let headers = batch::headers(&payload).map(Result::unwrap);
            for header in headers {
                assert_eq!(header.kind, batch::EntryKind::Gap);
                gaps.push((header.base_offset, header.span));
            }
        }
    }
    gaps
}

#[test]
fn an_agent_reports_when_too_few_replicas_can_answer() {
    let mut rig = Rig::new(vec![on_disk(END, None)]);
    assert_eq!(rig.see([recovering(false)]).reports(), []);
    assert_eq!(rig.receive(1, OLD, CANNOT_ANSWER).reports(), []);
    let undecidable = Report::Undecidable {
        segment: OLD,
        epoch: EPOCH,
        corrupt: vec![NodeId(1), NodeId(3)],
    };
    assert_eq!(rig.receive(3, OLD, CANNOT_ANSWER).reports(), [undecidable]);
}

#[test]
fn after_an_accepted_loss_the_agent_decides_without_a_quorum() {
    let mut rig = Rig::new(vec![on_disk(END, None)]);
    let sent = rig.see([recovering(true)]).sent_to(3);
    assert_matches!(sent[..], [Peer::Fence { loss_accepted, .. }] if loss_accepted);
    rig.receive(1, OLD, CANNOT_ANSWER);
    let reports = rig.receive(3, OLD, CANNOT_ANSWER).reports();
    let [Report::Recovered { end, next, .. }] = reports[..] else {
        panic!("{reports:?}")
    };
    assert_eq!(
        (reports[0].segment(), end, next),
        (OLD, END, RECOVERY_CANDIDATE)
    );
}

#[test]
fn the_successor_of_an_accepted_loss_begins_with_a_gap_entry() {
    let id = RECOVERY_CANDIDATE;
    let mut rig = ready_after(recovering(true), id, BY_LOSS);
    rig.receive(3, id, begin(OLD, BY_RECOVERY, END));
    assert_eq!(rig.primary(id).start(), None, "R13: not entitled");

    let first = rig.receive(3, id, begin(OLD, BY_LOSS, END));
    assert_eq!(gaps(first, id), [(END, LOSS_GAP)]);
    assert_eq!(rig.primary(id).assigned(), END.plus(LOSS_GAP));
    let repeated = rig.receive(3, id, begin(OLD, BY_LOSS, END));
    assert_eq!(gaps(repeated, id), []);
}

/// The successor of a loss starts at [`END`], fails too, and is recovered to `end`. Returns the gap
/// entries of the segment after it.
fn gaps_after_second_failure(begin_right: BeginRight, end: Offset) -> Vec<(Offset, u64)> {
    let mut failed = candidate(RECOVERY_CANDIDATE, OLD, BY_LOSS);
    failed.spec.replicas[0] = NodeId(4);
    failed.state = open(END);
    let id = SegmentId(4);
    let begin = begin(RECOVERY_CANDIDATE, begin_right, end);
    gaps(
        ready_after(failed, id, begin_right).receive(3, id, begin),
        id,
    )
}

#[test]
fn a_gap_entry_that_was_lost_with_its_segment_is_written_by_the_next() {
    let if_lost = gaps_after_second_failure(BY_RECOVERY, END);
    assert_eq!(if_lost, [(END, LOSS_GAP)]);
    let if_kept = gaps_after_second_failure(BY_RECOVERY, END.plus(LOSS_GAP));
    assert_eq!(if_kept, []);
}

/// Readers had seen records after the first gap. When those were lost too, their offsets were
/// reused.
#[test]
fn a_second_loss_also_skips_the_offsets_after_the_first_gap() {
    let gaps = gaps_after_second_failure(BY_LOSS, END);
    assert_eq!(gaps, [(END, 2 * LOSS_GAP)]);
}

#[test]
fn a_successor_begins_without_a_table_when_nobody_has_one() {
    let id = RECOVERY_CANDIDATE;
    let mut rig = ready_after(recovering(true), id, BY_LOSS);
    let sent = rig.see([sealed_by_loss(START)]).sent_to(1);
    assert!(sent.contains(&Peer::TableRequest { prior: OLD }));
    assert_eq!(rig.primary(id).start(), None, "a replica may still answer");
    assert_eq!(gaps(rig.wait_seconds(5), id), [(START, LOSS_GAP)]);
    assert_eq!(rig.primary(id).start(), Some(START));
}

#[test]
fn nodes_that_were_cut_off_are_overruled_when_they_come_back() {
    // While cut off from metad, the node saw two segments decided.
    let reclaimed = new(AS_FOLLOWER, SegmentState::Reclaiming);
    let mut successor = on_disk(END.plus(5), Some(SegmentId(9)));
    successor.spec = reclaimed.spec.clone();
    successor.state.start = Some(END);
    let mut rig = Rig::new(vec![on_disk(END, Some(NEW)), successor]);
    let decision = rig.replica(OLD).decision().unwrap();

    // metad has sealed the first one earlier, and reclaims the second.
    let end = Offset(END.0 - 1);
    let next = RECOVERY_CANDIDATE;
    rig.see([sealed_by_loss(end), reclaimed]);
    assert_eq!(rig.replica(OLD).decision(), Some(Decision { end, next }));
    assert_eq!(rig.replica(OLD).complete(), Some((START, end)));
    assert!(rig.node.replica(NEW).is_none());

    // The old primary is still cut off and repeats its own decision.
    rig.receive(1, OLD, Peer::Decided { decision });
    assert_eq!(rig.replica(OLD).decision(), Some(Decision { end, next }));
}

#[test]
fn an_accepted_loss_closes_a_primary_whose_gate_was_open() {
    let mut rig = ready_after(old(AS_FOLLOWER, open(START)), NEW, BeginRight::Primary);
    rig.receive(1, NEW, begin(OLD, BeginRight::Primary, END));
    let seal = SealEntry {
        end: END,
        next: NEW,
        table_hash: ProducerTable::default().stable_hash(),
    };
    for voter in [1, 3] {
        rig.receive(voter, OLD, Peer::SealHeld { seal });
    }
    assert!(rig.primary(NEW).gate().is_open());
    rig.see([sealed_by_loss(START)]);
    assert!(rig.primary(NEW).is_closed());
}

const SECOND: Lineage = Lineage { number: 1, tag: 0 };

#[test]
fn a_new_lineage_ends_a_head_where_it_was_decided_but_with_its_own_successor() {
    let mut rig = Rig::new(vec![on_disk(END, Some(NEW))]);
    let mut view = recovering(true);
    let epoch = Epoch(SECOND.first_id());
    view.recovery.as_mut().unwrap().epoch = epoch;
    rig.see([view]);
    // The old primary has more records, whose offsets the old successor gave to others.
    let mut tail = rig.replica(OLD).tail();
    (tail.durable_end, tail.seal) = (END.plus(3), None);
    assert_eq!(
        rig.receive(1, OLD, Peer::Promised { epoch, tail })
            .reports(),
        []
    );
    let reports = rig.receive(3, OLD, Peer::CannotAnswer { epoch }).reports();
    assert_matches!(
        reports[..],
        [Report::Recovered {
            end: END,
            next: RECOVERY_CANDIDATE,
            ..
        }]
    );
}

#[test]
fn a_new_lineage_skips_the_offsets_of_losses_that_it_does_not_know() {
    let id = SegmentId(SECOND.first_id());
    let begun = ready_after(recovering(true), id, BY_LOSS).receive(3, id, begin(OLD, BY_LOSS, END));
    assert!(gaps(begun, id)[0].1 > 1000 * LOSS_GAP);
}

#[test]
fn a_new_lineage_gives_up_a_quorum_of_silent_replicas_only_if_they_are_dead() {
    let mut rig = Rig::new(vec![on_disk(END, None)]);
    let mut view = recovering(true);
    view.recovery.as_mut().unwrap().epoch = Epoch(SECOND.first_id());
    rig.see([view]);
    assert_eq!(rig.wait_seconds(10).reports(), []);
    let dead = |id| {
        MetaItem::Node(NodeView {
            id: NodeId(id),
            name: String::new(),
            addr: String::new(),
            zone: String::new(),
            incarnation: INCARNATION,
            state: NodeState::Dead,
        })
    };
    rig.update(false, vec![dead(1), dead(3)]);
    assert_matches!(
        rig.wait_seconds(10).reports()[0],
        Report::Recovered { end: END, .. }
    );
}
