//! Tests the queue and the throttle of fills.

use seam_wire::copies::{FailedFill, Fill, Inventory};
use seam_wire::{SegmentId, Tick};
use segd_core::fill::{FillQueue, Throttle};

/// Returns the steps of `bytes` each in one second, after a long idle time. Timers fire on whole
/// milliseconds.
fn steps_per_second(rate: u64, bytes: u64) -> u64 {
    let (mut throttle, mut steps) = (Throttle::new(rate), 0);
    for ms in 60_000..61_000 {
        while throttle.begin_step(Tick(ms * 1_000)).is_ok() {
            throttle.end_step(bytes);
            steps += 1;
        }
    }
    steps
}

#[test]
fn the_rate_holds_for_any_size_of_step() {
    for (rate, bytes, expected) in [
        (32 << 20, 256 << 10, 128),
        (32 << 20, 8 << 20, 4),
        (32 << 20, 100, 256),
        (2 << 30, 1 << 20, 2048),
    ] {
        let steps = steps_per_second(rate, bytes);
        assert!(
            steps.abs_diff(expected) <= 1 + expected / 100,
            "{steps}, not {expected}"
        );
    }
}

#[test]
fn a_fill_is_listed_until_it_ends_and_none_begins_without_a_leader() {
    let mut queue = FillQueue::default();
    for segment in [3, 1, 3, 2].map(SegmentId) {
        queue.push(
            Tick(0),
            Fill {
                segment,
                sources: Vec::new(),
                digest: None,
                holes: Vec::new(),
            },
        );
    }
    let begun = [(); 3].map(|()| queue.begin(2).map(|(fill, _)| fill.segment.0));
    assert_eq!(begun, [Some(3), Some(1), None]);
    let fail = |queue: &mut FillQueue, segment| {
        let mut inventory = Inventory::default();
        queue.end(
            segment,
            Some(FailedFill {
                segment,
                holes: Vec::new(),
                patched: None,
            }),
        );
        queue.report(&mut inventory);
        (inventory.failed.len(), inventory.filling)
    };
    assert_eq!(
        fail(&mut queue, SegmentId(3)),
        (1, vec![SegmentId(1), SegmentId(2)])
    );
    queue.on_session_ended();
    assert_eq!(fail(&mut queue, SegmentId(1)), (0, Vec::new()));
    assert_eq!(queue.begin(2), None);
}
