//! Tests that an operator can give up unreadable sealed records, and no others.

use super::fleet::*;
use metad_core::Answer;
use seamlog_wire::admin::AdminChange;
use seamlog_wire::loss::{LossConsent, SealedLoss};
use seamlog_wire::{NodeId, Offset};

impl Fleet {
    /// Returns a cluster whose only copies of its `sealed` segments are on the dead node 3.
    fn with_absent_copies(sealed: u64) -> Fleet {
        let mut fleet = Fleet::new(3, 3, sealed);
        fleet.rig.kill(3);
        fleet.start_blank(1);
        fleet.start_blank(2);
        fleet
    }

    fn loss(&self) -> SealedLoss {
        self.rig
            .planner
            .sealed_loss(self.rig.now, &self.rig.meta, "t", 0)
            .unwrap()
    }

    #[track_caller]
    fn assert_refused(&self, answer: Answer, why: &str) {
        assert!(
            matches!(&answer, Answer::Failed(error) if error.detail.contains(why)),
            "{answer:?}"
        );
        assert_eq!(self.rig.meta.holes(FIRST), []);
    }
}

fn accept(code: u64, also_absent: &[String]) -> AdminChange {
    let consent = LossConsent {
        code,
        also_absent: also_absent.to_vec(),
    };
    AdminChange::AcceptSealedLoss {
        name: "t".into(),
        range_index: 0,
        consent,
    }
}

#[test]
fn the_list_waits_for_every_holder_and_spares_what_one_of_them_has() {
    let mut fleet = Fleet::with_absent_copies(1);
    fleet.disk(2).salvages = 2;
    fleet.disk(2).repairs_hang = true;
    fleet.run(3000);
    assert!(fleet.loss().segments.is_empty() && fleet.loss().searching > 0);
    fleet.disk(2).repairs_hang = false;
    fleet.run(3000);
    assert_eq!(fleet.health().seconds_left, None);
    let loss = fleet.loss();
    for (request, why) in [
        (accept(loss.code, &[]), "--also-absent segd-3"),
        (accept(loss.code ^ 1, &loss.absent), "list them again"),
    ] {
        let answer = fleet.rig.call(request);
        fleet.assert_refused(answer, why);
    }
    assert_eq!(
        fleet.rig.call(accept(loss.code, &loss.absent)),
        Answer::Recorded
    );
    assert_eq!(fleet.rig.meta.holes(FIRST), [Offset(2)..Offset(3)]);
}

#[test]
fn a_holder_that_returns_just_before_the_command_saves_the_records() {
    let mut fleet = Fleet::with_absent_copies(1);
    fleet.run(3000);
    let loss = fleet.loss();
    fleet.rig.restart(3); // The log has not applied the registration yet.
    let answer = fleet.rig.call(accept(loss.code, &loss.absent));
    fleet.assert_refused(answer, "has just returned");
    fleet.until(10_000, |fleet| fleet.copies(FIRST) == [1, 2, 3]);
}

#[test]
fn a_copy_that_returns_after_the_command_is_neither_counted_nor_deleted() {
    let mut fleet = Fleet::with_absent_copies(20);
    fleet.run(8000);
    let loss = fleet.loss();
    assert!(loss.segments.len() >= 20, "{loss:?}");
    assert_eq!(
        fleet.rig.call(accept(loss.code, &loss.absent)),
        Answer::Recorded
    );
    fleet.start_blank(4);
    fleet.until(10_000, |fleet| fleet.copies(FIRST) == [1, 2, 4]);
    fleet.rig.restart(3);
    fleet.disk(3).repairs_hang = true;
    fleet.run(2 * SPARE_MS);
    assert_eq!(
        fleet.rig.view(1).holders[..3].iter().max(),
        Some(&NodeId(4))
    );
    assert_eq!(fleet.disk(3).copies[&FIRST], GOOD);
}

#[test]
fn a_segment_without_any_live_holder_is_given_up_whole_and_moves() {
    let mut fleet = Fleet::new(2, 1, 1);
    let holder = fleet.rig.primary(1);
    fleet.rig.kill(holder);
    fleet.run(3000);
    let loss = fleet.loss();
    assert_eq!(
        fleet.rig.call(accept(loss.code, &loss.absent)),
        Answer::Recorded
    );
    assert_eq!(fleet.rig.meta.holes(FIRST), [Offset(0)..Offset(3)]);
    fleet.until(3000, |fleet| fleet.copies(FIRST) == [3 - holder]);
}

#[test]
fn a_holder_that_has_registered_but_not_listed_its_copies_saves_the_records() {
    let mut fleet = Fleet::with_absent_copies(1);
    fleet.run(3000);
    let loss = fleet.loss();
    fleet.rig.restart(3);
    fleet.rig.settle();
    let answer = fleet.rig.call(accept(loss.code, &loss.absent));
    fleet.assert_refused(answer, "segd-3 has not listed");
    fleet.until(10_000, |fleet| fleet.copies(FIRST) == [1, 2, 3]);
}

#[test]
fn a_node_that_joins_after_the_list_was_made_stops_the_loss() {
    let mut fleet = Fleet::with_absent_copies(1);
    fleet.run(6000);
    let loss = fleet.loss();
    let reply = fleet.rig.admin(accept(loss.code, &loss.absent));
    fleet.start_beside(4, 1);
    fleet.rig.settle();
    fleet.assert_refused(fleet.rig.answer(reply), "segd-4");
}

#[test]
fn orphans_and_shortened_segments_are_shown_until_an_operator_acknowledges_them() {
    use seamlog_wire::report::Report;
    let mut fleet = Fleet::new(3, 3, 1);
    let losses = |fleet: &Fleet| fleet.rig.planner.losses(&fleet.rig.meta);
    let end = fleet.rig.view(1).state.decision().unwrap().end;
    for (committed, expected) in [(end, 0), (end.plus(1), 1)] {
        fleet.rig.is_handled(
            2,
            Report::Shortened {
                segment: FIRST,
                committed,
            },
        );
        assert_eq!(losses(&fleet).len(), expected);
    }
    fleet
        .rig
        .commit(None, metad_core::Command::BeginTerm { tag: 1 });
    let newer = fleet.rig.meta.next_segment();
    fleet
        .rig
        .meta
        .bootstrap_again(seamlog_wire::identity::Lineage { number: 1, tag: 1 })
        .unwrap();
    fleet.rig.new_leader();
    fleet.disk(1).copies.insert(newer, GOOD);
    fleet.rig.restart(1);
    fleet.rig.settle();
    fleet.exchange(1);
    assert!(losses(&fleet)[1].starts_with("1 of the segments"));
    fleet.rig.call(AdminChange::AcknowledgeLosses);
    assert!(losses(&fleet).is_empty() && fleet.rig.meta.is_orphan(newer));
}
