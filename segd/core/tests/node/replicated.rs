//! The two proofs that let a range with `ack = replicated` go on after crashes.

use crate::rig::*;
use seamlog_wire::topic::AckMode::{self, Durable, Replicated};
use segd_core::io::Durability::{self, Received, Synced};

fn view(ack: AckMode, state: SegmentState) -> SegmentView {
    let mut view = old(AS_PRIMARY, state);
    view.spec.config.ack = ack;
    view
}

fn writing(ack: AckMode) -> Rig {
    let mut rig = Rig::new(Vec::new());
    rig.start_head(view(ack, SegmentState::Planned));
    rig
}

fn restarted(tail_known: bool) -> Rig {
    let mut replica = on_disk(START, None);
    (replica.spec.config.ack, replica.state.tail_known) = (Replicated, tail_known);
    Rig::new(vec![replica])
}

/// Counts the idle marks of the next `seconds`.
fn marks(rig: &mut Rig, seconds: u64) -> usize {
    let is_marked = |_: &u64| {
        rig.wait_seconds(1);
        rig.input(Input::CheckIdle).writes(OLD) == [[Write::IDLE_MARK]]
    };
    (0..seconds).filter(is_marked).count()
}

fn durabilities(effects: &Effects) -> Vec<Durability> {
    effects.pick(|effect| match effect {
        Effect::Persist { durability, .. } => Some(*durability),
        _ => None,
    })
}

#[test]
fn only_the_first_append_behind_an_idle_mark_waits_for_a_sync() {
    let mut rig = writing(Replicated);
    for seq in 0..5 {
        assert_eq!(durabilities(&rig.append(seq, 1)), [Received]);
        assert_eq!(marks(&mut rig, 2), 0);
    }
    for seq in [5, 7] {
        assert_eq!(marks(&mut rig, 20), 1);
        assert_eq!(durabilities(&rig.append(seq, 1)), [Synced]);
        assert_eq!(durabilities(&rig.append(seq + 1, 1)), [Received]);
    }
    assert_eq!(marks(&mut writing(Durable), 20), 0);
}

#[test]
fn a_restarted_replica_keeps_an_old_mark_and_makes_none_while_in_doubt() {
    use seamlog_wire::batch::{BatchBuilder, Compression, stamped};
    assert_eq!(marks(&mut restarted(false), 20), 0);
    assert_eq!(marks(&mut restarted(true), 20), 1);
    let mut batch = BatchBuilder::new(Compression::None, None);
    batch.push(1, None, Some(b"value"), &[]).unwrap();
    let records = stamped(batch.build().unwrap(), START).unwrap();
    let replicate = Peer::Replicate {
        epoch: Epoch::PRIMARY,
        start: START,
        base: START,
        next: START.plus(1),
        committed: START,
        seal: None,
        table: None,
    };
    let effects = restarted(true).receive_with(1, OLD, replicate, records);
    assert_eq!(durabilities(&effects), [Synced]);
}

#[test]
fn only_the_process_that_wrote_a_segment_ends_it_without_a_quorum() {
    for (ack, writer, replies, ends) in [
        (Replicated, INCARNATION, &[1, 3][..], true),
        (Replicated, INCARNATION, &[1], false),
        (Replicated, Incarnation(1), &[1, 3], false),
        (Durable, INCARNATION, &[1, 3], false),
    ] {
        let mut rig = writing(ack);
        rig.append(0, 1);
        let mut head = view(ack, open(Offset(0)));
        (head.recovery, head.primary_incarnation) = (recovering(false).recovery, Some(writer));
        head.recovery.as_mut().unwrap().start = Offset(0);
        let mut reports = rig.see([head]).reports();
        for &node in replies {
            let unable = Peer::CannotAnswer { epoch: EPOCH };
            reports.extend(rig.receive(node, OLD, unable).reports());
        }
        reports.extend(rig.wait_seconds(2).reports());
        let end = reports.iter().find_map(|report| match report {
            Report::Recovered { end, .. } => Some(end.0),
            _ => None,
        });
        assert_eq!(end, ends.then_some(1), "{ack:?} {writer:?} {replies:?}");
    }
}
