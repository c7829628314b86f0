//! Tests the tail relay with random histories and with chosen ones.

use crate::support::*;
use crate::tail_model::{World, relay};
use proptest::test_runner::FileFailurePersistence::WithSource;
use proptest::{collection::vec, prelude::*};
use router_core::tail::{Effect, Input, TailStream};
use seamlog_wire::meta::NodeState;
use seamlog_wire::{ErrorCode, Machine, Offset, WireError};

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 2_000,
        ..ProptestConfig::with_failure_persistence(WithSource("proptest-regressions"))
    })]

    #[test]
    fn a_following_tail_is_dense(from in 0u64..12, moves in vec(any::<(u8, u8, u8)>(), 1..250)) {
        let world = World::after(from, None, &moves);
        prop_assert_eq!((world.check(from), &world.result), (world.end, &None));
    }

    #[test]
    fn a_bounded_tail_ends_there(from in 0u64..12, moves in vec(any::<(u8, u8, u8)>(), 1..250)) {
        let world = World::after(from, Some(12), &moves);
        prop_assert_eq!((world.check(from), &world.result), (12, &Some(Ok(12))));
        prop_assert!(world.streams.is_empty());
    }
}

impl World {
    /// Starts with 12 records, plays `moves`, and lets the tail catch up.
    fn after(from: u64, until: Option<u64>, moves: &[(u8, u8, u8)]) -> World {
        let mut world = World::new(from, until);
        world.append(12);
        moves.iter().for_each(|&(op, a, b)| world.step(op, a, b));
        world.heal(until.unwrap_or(world.end));
        world
    }

    /// Returns a range whose first segment has three records and is known to be sealed.
    fn sealed() -> World {
        let mut world = World::new(0, None);
        world.append(3);
        world.prepare();
        world.switch();
        world.publish();
        world.publish();
        world
    }

    /// The replica sends its next true message, and the relay reads what it will of the stream.
    fn transfer(&mut self, stream: TailStream) {
        self.serve(stream, 2);
        self.hear(stream);
        self.hear(stream);
    }

    /// Applies `fault` to each stream until the tail fails, which must take under two minutes.
    fn fails_under(mut self, fault: fn(&mut World, TailStream)) -> WireError {
        while self.result.is_none() {
            let stream = self.nth(0);
            fault(&mut self, stream);
            self.tick(self.due_in().unwrap_or(1_000));
            assert!(self.now < 120_000_000, "the tail never gives up");
        }
        self.result.unwrap().unwrap_err()
    }
}

#[test]
fn a_handover_needs_no_new_stream() {
    let mut world = World::new(0, None);
    world.append(3);
    // The relay opens the candidate's stream as soon as the candidate is ready.
    world.prepare();
    world.publish();
    assert_eq!(world.streams.len(), 2);
    let (old, new) = (world.nth(0), world.nth(1));
    world.transfer(old);
    // The new segment's records wait until the old one has sent `End`.
    world.switch();
    world.append(2);
    world.transfer(new);
    assert!(!world.tail.reads(new));
    world.transfer(old);
    world.hear(new);
    assert_eq!((world.check(0), world.streams.len()), (5, 1));
    let count = world.tail.counters();
    assert_eq!(
        (count.handovers, count.warm_handovers, count.breaks),
        (1, 1, 0)
    );
}

#[test]
fn a_silent_replica_is_left() {
    let mut world = World::sealed();
    world.restart(relay(0, None, 2));
    assert_eq!(world.streams[&world.nth(0)].node, 2);
    world.hear(world.nth(0));
    world.tick(1_100_000);
    assert_eq!(world.tail.counters().stalls, 1);
    assert!(world.streams.values().map(|stream| stream.node).eq([0]));
}

#[test]
fn a_lost_tail_fails_within_its_patience() {
    let error = World::new(0, None).fails_under(World::break_one);
    assert!(error.retryable && error.code == ErrorCode::Unavailable);
}

/// Each `TailOpened` once restarted the timeout, so a reader waited for ever.
#[test]
fn replicas_that_open_and_bring_nothing_are_not_waited_for_for_ever() {
    let mut world = World::sealed();
    world.restart(relay(0, Some(3), 0));
    world.fails_under(World::hear);
}

#[test]
fn a_lost_segment_is_named_with_its_nodes() {
    let chains = chains([
        segment(4, None, sealed(0, 9, 5)),
        segment(5, Some(4), open(9)),
        node(40, NodeState::Dead),
        node(41, NodeState::Dead),
    ]);
    assert_eq!(chains.sealed_end(RANGE), Some(Offset(9)));
    let mut tail = relay(2, Some(9), 0);
    assert_eq!(step(&mut tail, 0, Input::ChainChanged, &chains), []);
    let due = tail.next_deadline().unwrap();
    let detail = "no replica serves offset 2: seg-4 (sealed) is on segd-40 (dead), \
                  segd-41 (dead), segd-42 (unknown)";
    let error = WireError::retry(ErrorCode::Unavailable, detail);
    let effects = step(&mut tail, due.0, Input::Tick, &chains);
    assert_eq!(effects, [Effect::Failed { error }]);
}

#[test]
fn an_offset_below_the_chain_is_trimmed() {
    let chains = chains([segment(1, None, open(100))]);
    let mut tail = relay(99, None, 0);
    let error = WireError::trimmed(Offset(99), Offset(100));
    let effects = step(&mut tail, 0, Input::ChainChanged, &chains);
    assert_eq!(effects, [Effect::Failed { error }]);
}

/// A searching relay once kept a broken candidate's past deadline, so its timer spun.
#[test]
fn a_searching_tail_is_not_woken_for_a_broken_successor() {
    let mut world = World::new(0, None);
    world.prepare();
    world.publish();
    // The tail's own stream breaks twice, and the candidate's retry falls into that backoff.
    let (own, successor) = (world.nth(0), world.nth(1));
    world.break_one(own);
    world.break_one(successor);
    world.break_one(world.nth(0));
    while world.streams.is_empty() {
        world.tick(world.due_in().unwrap());
        assert!(world.now <= 1_000_000);
    }
    world.append(2);
    world.heal(2);
    assert_eq!(world.check(0), 2);
}

#[test]
fn a_tail_at_the_end_of_a_trimmed_segment_goes_on() {
    let mut world = World::new(0, None);
    world.append(3);
    world.transfer(world.nth(0));
    assert_eq!(world.tail.next_offset(), Offset(3));
    world.prepare();
    world.switch();
    world.append(2);
    world.break_one(world.nth(0));
    world.trim();
    world.heal(5);
    assert_eq!((world.check(0), world.missed), (5, vec![]));
}

#[test]
fn a_tail_is_told_by_segd_before_the_chain_says_so() {
    let mut world = World::sealed();
    world.trim();
    world.transfer(world.nth(0));
    assert_eq!(world.missed, [(0, 3)]);
    world.append(1);
    world.heal(4);
    assert_eq!(world.check(0), 4);
}
