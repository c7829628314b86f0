//! Commits and the switch at the old primary.

use crate::rig::*;
use seamlog_wire::TraceContext;
use segd_core::primary::Phase;
use std::assert_matches;

/// Makes [`NEW`] ready with node 4 as its primary. Returns the effects of that node's `Pong`.
fn prepare_successor(rig: &mut Rig) -> Effects {
    let open_on = [4, 5, 6].map(NodeId).to_vec();
    rig.see([new([4, 5, 6], SegmentState::Ready { open_on })]);
    rig.receive(4, NEW, Peer::Pong { nonce: OLD.0 })
}

fn before_a_roll() -> Rig {
    let mut rig = Rig::writing(|_| ());
    prepare_successor(&mut rig);
    rig
}

/// The seal entry needed a sync of its own on every replica, which delayed the successor's gate.
#[test]
fn a_seal_entry_shares_the_last_batchs_journal_write() {
    let mut rig = before_a_roll();
    let first = rig.append(0, 1000);
    assert_matches!(first.writes(OLD)[..], [[Write::Records { .. }]]);

    let last = rig.append(1, SEGMENT_BYTES);
    assert_matches!(
        last.writes(OLD)[..],
        [[Write::Records { .. }, Write::Seal(_)]]
    );
    for follower in [1, 3] {
        assert_eq!(last.replicated_to(follower), [(1..2, true)]);
    }
    let sent = last.sent_to(4);
    assert_matches!(sent[..], [Peer::Begin { end: Offset(2), .. }]);
}

/// A client that asked for the range's end right after an ack could get an end below its record.
#[test]
fn a_record_is_published_before_it_is_acked() {
    let mut rig = before_a_roll();
    rig.append(0, 1000);
    rig.sync();
    let out = rig.receive(1, OLD, stored(1));
    assert_matches!(out.0[0], Effect::Publish { committed, .. } if committed == Offset(1));
    assert_eq!(out.acked_streams(), [1]);
}

/// The successor can ack before the old primary knows that its end is decided. The old primary then
/// gave clients an end below an acknowledged record.
#[test]
fn the_old_primary_stops_answering_for_the_end_before_it_switches() {
    let mut rig = before_a_roll();
    let moving = |effect: &Effect| matches!(effect, Effect::Moving { segment: OLD });
    assert_eq!(rig.append(0, 1000).position(moving), None);
    assert_eq!(rig.append(1, SEGMENT_BYTES).position(moving), Some(0));
}

/// An append taken between the fence and its sync was missing from the producer table, so the
/// successor wrote its retry a second time. Found by simulator seed 4109774.
#[test]
fn a_primary_takes_no_appends_once_its_own_replica_is_fenced() {
    let mut rig = before_a_roll();
    assert_eq!(rig.append(0, 1000).writes(OLD).len(), 1);
    rig.receive(1, OLD, FENCE);
    let later = rig.append(1, 1000);
    assert!(later.0.is_empty(), "{later:?}");
}

#[test]
fn the_messages_of_a_switch_carry_the_rolls_trace() {
    let trace = Some(TraceContext {
        trace_id: 7,
        span_id: 8,
        flags: 1,
    });
    let mut rig = before_a_roll();
    let view = old(AS_PRIMARY, open(Offset(0)));
    rig.see([SegmentView { trace, ..view }]);
    let carried = |effect: &Effect| match effect {
        Effect::Send { trace, .. } | Effect::Reply { trace, .. } => Some(*trace),
        _ => None,
    };
    // An ordinary append is not part of the roll.
    assert_eq!(rig.append(0, 1000).pick(carried), [None; 2]);

    // `Begin`, the seal entries to both followers, and `Moved` are.
    let last = rig.append(1, SEGMENT_BYTES);
    assert_eq!(last.pick(carried), [trace; 4], "{last:?}");
    let spans = last.pick(|effect| match effect {
        Effect::Step(step) => Some(step.name),
        _ => None,
    });
    assert_eq!(spans, ["roll.switch"]);
}

/// The followers of an idle segment lost their disks. No append waited, so the primary reported no
/// stall, and the roll never finished.
#[test]
fn an_unconfirmed_seal_entry_is_reported_as_a_stall() {
    let mut rig = before_a_roll();
    let mut view = old(AS_PRIMARY, open(Offset(0)));
    view.roll_requested = 1;
    rig.see([view]);
    assert_matches!(rig.primary(OLD).phase(), Phase::Switched(_));
    let reports = rig.wait_seconds(10).reports();
    assert!(reports.contains(&Report::Stalled { segment: OLD }));
}

/// A primary was frozen after its switch, and a recovery sealed the segment at the same end. The
/// primary then waited forever for its fenced followers, and routers waited for their acks.
#[test]
fn a_switched_primary_acks_the_records_that_a_recovery_kept() {
    let mut rig = before_a_roll();
    rig.append(0, 1000);
    rig.append(1, SEGMENT_BYTES);
    assert_matches!(rig.primary(OLD).phase(), Phase::Switched(_));
    let view = old(AS_PRIMARY, sealed(Offset(0), Offset(2), NEW));
    let out = rig.update(false, vec![MetaItem::from(view)]);
    assert_eq!(out.acked_streams(), [1, 1]);
}

/// After an `Overloaded` answer, `Moved` counted the held appends before it as accepted. Routers
/// then waited for acks that never came.
#[test]
fn moved_does_not_count_held_appends_as_accepted() {
    let settings = NodeSettings {
        held_bytes: 3500,
        ..NodeSettings::default()
    };
    let mut rig = Rig::start(settings, Some(SegmentId(0)), Vec::new());
    let mut reactive = old(AS_PRIMARY, SegmentState::Planned);
    reactive.spec.config.anticipation = seamlog_wire::topic::Anticipation::Off;
    rig.start_head(reactive);
    // Fill the segment to its ceiling. Two appends are then held, and the third is refused.
    let first_held = (0..1000).find(|seq| rig.append(*seq, 1000).writes(OLD).is_empty());
    let first_held = first_held.unwrap();
    assert!(rig.append(first_held + 1, 1000).replies().is_empty());
    let third = rig.append(first_held + 2, 1000);
    assert_matches!(third.replies()[..], [FromSegd::AppendError { .. }]);

    let moved = FromSegd::Moved {
        next: NEW,
        start: Offset(first_held),
        accepted_through: Some(first_held - 1),
        primary: Some(NodeId(4)),
    };
    assert_eq!(prepare_successor(&mut rig).replies(), [&moved]);
}
