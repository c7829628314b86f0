//! Tests a tail's changes between live and catch-up mode. The random histories of `tail` have them
//! too, and check that each record arrives once.

use crate::tail_model::World;
use router_core::tail::{Input, RelaySettings};
use seamlog_wire::msg::TailMode::{self, CatchUp, Live};

impl World {
    fn modes(&self) -> Vec<TailMode> {
        self.streams.values().map(|stream| stream.mode).collect()
    }

    /// The replica suggests `mode` between two messages of records, and the relay reads all three.
    fn hear_suggestion(&mut self, mode: TailMode) {
        let stream = self.nth(0);
        self.serve(stream, 3);
        self.suggest(stream, mode);
        self.serve(stream, 3);
        (0..4).for_each(|_| self.hear(stream));
    }
}

fn head_with_a_candidate() -> World {
    let mut world = World::new(0, None);
    world.append(40);
    world.prepare();
    world.publish();
    world
}

#[test]
fn only_a_live_tail_holds_a_stream_on_the_candidate() {
    let mut world = head_with_a_candidate();
    assert_eq!(world.modes(), [Live, Live]);
    world.hear_suggestion(CatchUp);
    assert_eq!(world.modes(), [CatchUp]);
    world.hear_suggestion(Live);
    assert_eq!(world.modes(), [Live, Live]);
    world.heal(40);
    assert_eq!(world.check(0), 40);
    assert_eq!(
        (
            world.tail.counters().mode_changes,
            world.tail.counters().breaks
        ),
        (2, 0)
    );
}

#[test]
fn a_tail_catches_up_across_segments() {
    let mut world = head_with_a_candidate();
    world.hear_suggestion(CatchUp);
    world.switch();
    world.append(3);
    world.heal(43);
    assert_eq!((world.check(0), world.modes()), (43, vec![CatchUp]));
}

#[test]
fn a_tail_whose_bulk_stream_breaks_stays_live_for_a_while() {
    let mut world = head_with_a_candidate();
    world.hear_suggestion(CatchUp);
    world.break_one(world.nth(0));
    world.hear_suggestion(CatchUp);
    assert_eq!(world.modes(), [Live, Live]);
    world.now += RelaySettings::default().min_live_us;
    world.hear_suggestion(CatchUp);
    assert_eq!(world.modes(), [CatchUp]);
}

/// Regression: the new stream counted as one of an open segment, on which silence is normal.
#[test]
fn a_tail_that_changes_its_mode_in_a_deleted_segment_leaves_a_silent_replica() {
    let mut world = head_with_a_candidate();
    world.switch();
    world.publish();
    let stream = world.nth(0);
    world.hear(stream);
    world.suggest(stream, CatchUp);
    world.trim();
    world.publish();
    world.publish();
    world.hear(stream);
    assert_eq!(world.modes(), [CatchUp]);
    world.tick(RelaySettings::default().stall_us);
    assert_eq!(world.missed, [(0, 40)]);
}

#[test]
fn a_node_without_a_bulk_connection_keeps_the_tail() {
    let mut world = head_with_a_candidate();
    world.switch();
    world.publish();
    world.hear_suggestion(CatchUp);
    let stream = world.nth(0);
    let node = world.streams[&stream].node;
    world.feed(Input::NoBulk { stream });
    assert_eq!(world.modes(), [Live]);
    assert_eq!(world.streams[&world.nth(0)].node, node);
    assert_eq!(world.tail.counters().breaks, 0);
}
