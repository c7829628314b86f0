//! Tests the forwarder with random histories and with chosen ones.

use crate::forwarder_model::World;
use proptest::{collection::vec, prelude::*};
use router_core::forwarder::{ClientStream, Input, Sequencing, UpstreamId};
use seamlog_wire::meta::NodeState;
use seamlog_wire::msg::FromSegd;
use seamlog_wire::table::REMEMBERED_ROUTER_BATCHES;
use seamlog_wire::{Certainty, ErrorCode, SegmentId};
use std::assert_matches;

const HOUR_US: u64 = 3_600_000_000;
/// The upstream to the first segment.
const OLD: UpstreamId = UpstreamId(0);
/// The upstream to the first candidate.
const NEW: UpstreamId = UpstreamId(1);

proptest! {
    #![proptest_config(ProptestConfig::with_cases(3_000))]

    #[test]
    fn every_append_is_answered_once_and_truly(moves in vec(any::<(u8, u8, u8)>(), 1..200)) {
        World::after(HOUR_US, &moves).check_idempotent_appends_succeed();
    }

    #[test]
    fn short_deadlines_keep_answers_true(moves in vec(any::<(u8, u8, u8)>(), 1..200)) {
        World::after(300_000, &moves);
    }
}

impl World {
    /// Plays `moves`, lets the cluster heal, and checks all answers.
    fn after(deadline_us: u64, moves: &[(u8, u8, u8)]) -> World {
        let mut world = World::new(deadline_us);
        moves.iter().for_each(|&(op, a, b)| world.step(op, a, b));
        world.finish();
        world
    }

    /// Sends one append for each entry of `clients`.
    fn with_appends(clients: &[u64]) -> World {
        let mut world = World::new(HOUR_US);
        for client in clients {
            world.append(*client);
        }
        world
    }

    /// The old primary accepts two appends and switches, and the router receives `Moved`.
    fn roll_after_two_appends(&mut self) {
        self.prepare();
        self.publish();
        assert_eq!(self.core.warm_streams(), 1);
        self.serve(OLD);
        self.serve(OLD);
        self.switch();
        self.hear_moved(OLD);
    }

    fn hear_moved(&mut self, up: UpstreamId) {
        assert_eq!(self.hear(up), Some(FromSegd::AppendOpened));
        assert_matches!(self.hear(up), Some(FromSegd::Moved { .. }));
    }

    /// The first primary commits `appends` appends, and the router receives their acks.
    fn ack(&mut self, appends: usize) {
        (0..appends).for_each(|_| self.serve(OLD));
        self.commit(appends);
        while self.hear(OLD).is_some() {}
    }

    /// Sends `sequence` of client 1's first producer. Returns true if it is refused as overloaded.
    fn refuses(&mut self, sequence: i32) -> bool {
        self.sessions[1] = (101, sequence);
        let seq = self.append(1);
        let answer = self.answers.get(&(1, seq)).cloned().map(Result::unwrap_err);
        answer
            .inspect(|error| assert!(error.code == ErrorCode::Overloaded && error.retryable))
            .is_some()
    }

    fn certainty(&self, client: u64, seq: u64) -> Certainty {
        self.answers[&(client, seq)].as_ref().unwrap_err().certainty
    }

    /// Ends a client's stream, and returns the number of batches that remain in flight.
    fn leave(&mut self, client: u64) -> usize {
        let client = ClientStream(client);
        self.feed(Input::ClientGone { client });
        self.core.inflight_batches()
    }
}

#[test]
fn a_planned_move_goes_on_at_once() {
    let mut world = World::with_appends(&[0, 0, 0]);
    world.roll_after_two_appends();
    // The third batch goes to the new segment without further input, and so does a fourth.
    assert_eq!(world.core.head(), Some(SegmentId(2)));
    assert_eq!(world.ups[&NEW].to.len(), 1);
    world.append(0);
    assert_eq!(world.ups[&NEW].to.len(), 2);
    world.finish();
    let count = world.core.counters();
    assert_eq!([count.moved, count.warm_moves, count.moved_batches], [1; 3]);
    assert_eq!((count.resends, count.failed), (0, 0));
}

#[test]
fn a_pause_is_the_longest_wait_among_the_appends_that_met_the_roll() {
    let mut world = World::with_appends(&[0]);
    world.tick(900_000);
    world.ack(1);
    world.append(0);
    world.tick(7_000);
    world.prepare();
    world.publish();
    world.switch();
    while world.hear(OLD).is_some() {}
    world.tick(2_000);
    world.append(0);
    world.tick(1_000);
    world.serve(NEW);
    world.serve(NEW);
    world.commit(2);
    world.commit(2);
    assert_eq!(world.pauses, []);
    while world.hear(NEW).is_some() {}
    assert_eq!(world.pauses, [(2, 10_000)]);

    world.append(0);
    world.tick(500_000);
    world.finish();
    assert_eq!(world.pauses, [(2, 10_000)], "a later append has not met it");
}

#[test]
fn a_recovery_that_outlasts_its_appends_has_their_wait_as_its_pause() {
    let mut world = World::new(3_000_000);
    world.append(0);
    world.tick(3_000_000);
    assert!(world.answers[&(0, 0)].is_err());
    world.recover(0, false, 0);
    world.publish();
    world.append(0);
    world.finish();
    assert_eq!(world.pauses, [(world.head, 3_000_000)]);
}

/// Appends waited until the router's watch had reconnected to metad.
#[test]
fn appends_follow_a_roll_that_metad_has_not_told_the_router_about() {
    let mut world = World::with_appends(&[0, 0]);
    world.prepare();
    world.serve(OLD);
    world.switch();
    world.hear_moved(OLD);
    assert_eq!(world.ups[&NEW].to.len(), 1);
    world.finish();
}

#[test]
fn a_break_after_the_move_resends_only_idempotent_batches() {
    let mut world = World::with_appends(&[0, 2]);
    world.roll_after_two_appends();
    world.break_one(OLD);
    let without_id = world.answers[&(2, 0)].clone().unwrap_err();
    assert_eq!(without_id.certainty, Certainty::Indeterminate);
    world.finish();
    assert_eq!(world.answers[&(0, 0)], Ok(0));
    assert_eq!(world.core.counters().resends, 1);
}

/// The router waited two more seconds for the acks of a primary that had fallen silent.
#[test]
fn a_recovery_that_confirms_a_move_ends_the_wait_for_the_old_primary() {
    let mut world = World::with_appends(&[0, 0]);
    world.roll_after_two_appends();
    world.recover(0, true, 1);
    world.publish();
    assert_eq!(world.ups[&NEW].to.len(), 2);
    world.finish();
    world.check_idempotent_appends_succeed();
}

#[test]
fn an_overruled_move_keeps_the_order_of_what_the_old_head_had_accepted() {
    let mut world = World::with_appends(&[0, 0]);
    world.roll_after_two_appends();
    // The client continues as another producer, so only the router can keep the order.
    world.sessions[0] = (500, 0);
    world.append(0);
    world.serve(NEW);
    // A recovery chooses another successor. The overruled one tells the router first.
    world.recover(0, false, 1);
    world.publish();
    world.hear_moved(NEW);
    assert!(world.ups.values().map(|up| up.segment).eq([world.head]));
    world.finish();
    world.check_idempotent_appends_succeed();
}

#[test]
fn a_full_range_refuses_in_order() {
    let mut world = World::with_appends(&[1; 12]);
    assert!(world.refuses(12));
    world.ack(1);
    // There is room again, but 12 must come first.
    assert!(world.refuses(13));
    assert!(!world.refuses(12));
}

/// A refused batch may expire at the client. The router once refused all batches after it until
/// they had expired too.
#[test]
fn behind_a_refused_batch_that_never_comes_again_segd_judges() {
    let mut world = World::with_appends(&[1; 12]);
    assert!(world.refuses(12));
    world.ack(3);
    assert!(world.refuses(13) && world.refuses(14));
    // The client resends, without 12.
    assert!(!world.refuses(13) && !world.refuses(14));
}

#[test]
fn a_client_that_left_leaves_nothing_waiting() {
    let mut world = World::with_appends(&[0, 1]);
    world.serve(OLD);
    world.break_one(OLD);
    assert_eq!(world.core.inflight_batches(), 2);
    assert_eq!([world.leave(0), world.leave(1)], [1, 0]);
}

#[test]
fn a_client_that_left_leaves_nothing_to_a_stream_that_breaks_afterwards() {
    let mut world = World::with_appends(&[0, 1]);
    assert_eq!(world.leave(0), 2, "sent batches stay in flight");
    world.break_one(OLD);
    assert_eq!(world.core.inflight_batches(), 1);
}

#[test]
fn numbered_batches_outlast_an_overloaded_primary_and_its_recovery() {
    let mut world = World::with_appends(&[3; 3]);
    world.serve(OLD);
    world.refuse(OLD, ErrorCode::Overloaded);
    world.serve(OLD);
    while world.hear(OLD).is_some() {}
    world.recover(1, false, 0);
    world.append(3);
    world.finish();
    assert_eq!(
        Vec::from_iter(world.answers.into_values()),
        [0, 1, 2, 3].map(Ok)
    );
}

#[test]
fn no_more_numbered_batches_are_sent_than_the_range_remembers() {
    let mut world = World::with_room(HOUR_US, 1_000);
    for _ in 0..REMEMBERED_ROUTER_BATCHES + 3 {
        world.append(3);
    }
    assert_eq!(world.ups[&OLD].to.len(), REMEMBERED_ROUTER_BATCHES);
    world.ack(2);
    assert_eq!(world.ups[&OLD].to.len(), REMEMBERED_ROUTER_BATCHES);
}

#[test]
fn a_router_whose_sequence_cannot_go_on_takes_a_new_id() {
    let mut world = World::with_appends(&[3, 3]);
    world.ack(1);
    for _ in 0..2 {
        world.refuse(OLD, ErrorCode::OutOfSequence);
        world.hear(OLD);
    }
    assert_eq!(world.certainty(3, 1), Certainty::Definite);
    world.append(3);
    world.ack(1);
    assert_eq!(world.answers[&(3, 2)], Ok(1));
}

/// Without metad, no router learns that the quorum is missing.
#[test]
fn a_primary_that_commits_nothing_stores_no_retry_of_an_expired_batch() {
    let mut world = World::new(1_000);
    for certainty in [Certainty::Indeterminate, Certainty::Definite] {
        let seq = world.append(3);
        world.serve(OLD);
        world.tick(1_000);
        assert_eq!(world.certainty(3, seq), certainty);
    }
    world.append(3);
    world.ack(1);
    world.ack(1);
    assert_eq!(world.answers[&(3, 2)], Ok(1));
}

#[test]
fn without_a_quorum_only_a_client_that_would_double_a_batch_waits() {
    let mut world = World::with_appends(&[0, 3]);
    world.set_followers(NodeState::Dead);
    assert_eq!(world.certainty(0, 0), Certainty::Indeterminate);
    for client in 1..4 {
        world.append(client);
    }
    assert_eq!(
        [1, 2].map(|it| world.certainty(it, 0)),
        [Certainty::Definite; 2]
    );
    assert_eq!(world.ups[&OLD].to.len(), 2);
    world.set_followers(NodeState::Live);
    world.finish();
    assert_eq!(world.answers[&(3, 1)], Ok(2));
    world.set_followers(NodeState::Dead);
    world.append(3);
    assert_eq!(world.certainty(3, 2), Certainty::Definite);
}

#[test]
fn a_forgotten_producer_resumes_only_if_its_listener_vouches_for_it() {
    let mut world = World::new(HOUR_US);
    world.sessions = [(100, 7), (101, 7)];
    world.append(0);
    world.sequencing = Sequencing::MayResume;
    world.append(1);
    world.finish();
    assert_eq!(world.answers[&(1, 0)], Ok(0));
    assert_eq!(world.certainty(0, 0), Certainty::Definite);
}
