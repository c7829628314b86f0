//! Tests the queue and the ceiling of repairs.

use seamlog_wire::bucket::OBJECT_SOURCE;
use seamlog_wire::copies::{FailedRepair, Inventory, Repair};
use seamlog_wire::{NodeId, SegmentId, Tick};
use segd_core::pace::{Ceilings, Lane, Pace};
use segd_core::repair::{RepairQueue, step_cost};

fn with_ceiling(repairs: u64) -> Pace {
    Pace::new(Ceilings {
        reads: u64::MAX,
        repairs,
        verifications: 2 * repairs,
    })
}

/// Returns how many steps of `bytes` each of the `repairs` takes in ten seconds, after a long idle
/// time. Timers fire on whole milliseconds.
fn count_steps(rate: u64, bytes: usize, repairs: usize) -> Vec<u64> {
    let mut pace = with_ceiling(rate);
    let mut tasks = vec![(Tick(0), 0); repairs];
    for now in (60_000..70_000).map(|ms| Tick(ms * 1_000)) {
        for (ready_at, steps) in &mut tasks {
            while *ready_at <= now {
                let cost = step_cost(rate, bytes) as u64;
                assert_eq!(pace.pause_us(now, Lane::Repairs, cost), 0);
                *ready_at = now.after_us(pace.ceiling_wait_us(now, Lane::Repairs));
                *steps += 1;
            }
        }
    }
    tasks.into_iter().map(|(_, steps)| steps).collect()
}

#[test]
fn repairs_share_the_ceiling_evenly_for_any_size_of_step() {
    for (rate, bytes, per_s) in [
        (32 << 20, 256 << 10, 128),
        (32 << 20, 8 << 20, 4),
        (32 << 20, 100, 256),
        (2 << 30, 1 << 20, 2048),
    ] {
        for repairs in [1, 4, 40] {
            let expected = 10 * per_s / repairs as u64;
            let steps = count_steps(rate, bytes, repairs);
            let is_near = |steps: &u64| steps.abs_diff(expected) <= 2 + expected / 10;
            assert!(steps.iter().all(is_near), "{steps:?}, not {expected}");
            let sum: u64 = steps.iter().sum();
            assert!(sum.abs_diff(10 * per_s) <= repairs as u64 + per_s / 10);
        }
    }
}

#[test]
fn a_large_batch_delays_only_its_own_lane_and_is_paid_in_full() {
    let lanes = [
        Lane::Repairs,
        Lane::Serves,
        Lane::Verifications,
        Lane::Scans,
    ];
    for (busy, seconds) in lanes.into_iter().zip([64, 64, 32, 0]) {
        let mut pace = with_ceiling(16 << 10);
        assert_eq!(pace.pause_us(Tick(0), busy, 1 << 20), 0);
        for lane in lanes {
            let wait_s = pace.ceiling_wait_us(Tick(0), lane).div_ceil(1_000_000);
            assert_eq!(wait_s, if lane == busy { seconds } else { 0 }, "{lane:?}");
        }
    }
}

#[test]
fn a_repair_is_listed_until_it_ends_and_none_begins_without_a_leader() {
    let mut queue = RepairQueue::default();
    for segment in [3, 1, 3, 2].map(SegmentId) {
        queue.push(
            Tick(0),
            Repair {
                segment,
                sources: Vec::new(),
                digest: None,
                holes: Vec::new(),
            },
        );
    }
    let begun = [(); 3].map(|()| queue.begin(2).map(|(repair, _)| repair.segment.0));
    assert_eq!(begun, [Some(3), Some(1), None]);
    let fail = |queue: &mut RepairQueue, segment| {
        let mut inventory = Inventory::default();
        queue.end(
            segment,
            Some(FailedRepair {
                segment,
                holes: Vec::new(),
                patched: None,
            }),
        );
        queue.report(&mut inventory);
        (inventory.failed.len(), inventory.repairing)
    };
    assert_eq!(
        fail(&mut queue, SegmentId(3)),
        (1, vec![SegmentId(1), SegmentId(2)])
    );
    queue.on_session_ended();
    assert_eq!(fail(&mut queue, SegmentId(1)), (0, Vec::new()));
    assert_eq!(queue.begin(2), None);
}

#[test]
fn downloads_from_a_hanging_bucket_leave_a_place_for_a_repair() {
    let mut queue = RepairQueue::default();
    let order = |segment, source| Repair {
        segment: SegmentId(segment),
        sources: vec![source],
        digest: None,
        holes: Vec::new(),
    };
    let begin = |queue: &mut RepairQueue| queue.begin(3).map(|(repair, _)| repair.segment.0);
    (1..=8).for_each(|segment| queue.push(Tick(0), order(segment, OBJECT_SOURCE)));
    assert_eq!(
        [(); 3].map(|()| begin(&mut queue)),
        [Some(1), Some(2), None]
    );
    queue.push(Tick(0), order(9, NodeId(1)));
    assert_eq!(begin(&mut queue), Some(9));
    queue.end(SegmentId(1), None);
    assert_eq!(begin(&mut queue), Some(3));
}
