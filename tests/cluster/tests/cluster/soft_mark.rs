//! The soft mark adapts: after the rate rises tenfold and metad moves from 20 to 200 ms away,
//! successors are soon ready in time again.

use crate::rig::{Cluster, RECORD_BYTES};
use seamlog::unstable::RollRecord;
use std::time::Duration;

const SLOW_PER_S: u64 = 100;
const FAST_PER_S: u64 = 10 * SLOW_PER_S;
/// The time to fill a segment at the slow rate; 2.2 s at the fast one. That leaves room for a roll,
/// which takes about a second with metad 200 ms away.
const SEGMENT_S: u64 = 22;
/// The number of consecutive rolls that must find their successor ready.
const GOOD_STREAK: usize = 6;
/// The streak must come within this many rolls. A stall of the machine may spoil a few, but a mark
/// that does not adapt spoils all.
const ROLLS_MAX: usize = 30;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn soft_mark_adapts() {
    let cluster = Cluster::up("--metad-rtt 20ms");
    let (topic, load) = cluster.load(SLOW_PER_S, SEGMENT_S as f64).await;
    let mut rolls = topic.await_rolls(1).await;

    // Rate and distance change in the middle of a segment whose mark was set for the slow load.
    load.progress(SEGMENT_S * SLOW_PER_S / 4).await;
    let set_rtt = |ms| cluster.lab.set_rtt(Duration::from_millis(ms)).expect("set");
    set_rtt(200);
    load.set_rate(FAST_PER_S);
    let before = topic.rolls().await.len();
    let in_time = |roll: &RollRecord| {
        !roll.stats.not_ready && roll.stats.appends_waited == 0 && !roll.by_recovery
    };
    let streak = loop {
        rolls = topic.await_rolls(rolls.len().max(before) + 1).await;
        load.check();
        // Skip the segment in which the change came.
        let after = &rolls[before + 1..];
        let mut windows = after.windows(GOOD_STREAK);
        if let Some(streak) = windows.find(|window| window.iter().all(in_time)) {
            break streak;
        }
        assert!(after.len() < ROLLS_MAX, "no adaptation: {rolls:#?}");
    };
    set_rtt(0);
    load.finish().await;

    // The mark really had to move: rate and latency (over three round trips) rose, and it fell.
    let rate = |roll: &&RollRecord| roll.stats.rate_bytes_per_s;
    let fast = &streak.iter().max_by_key(rate).expect("a streak").stats;
    let slow = &rolls[before - 1].stats;
    assert!(
        fast.rate_bytes_per_s > 4 * SLOW_PER_S * RECORD_BYTES
            && fast.announce_to_ready_us > 3 * 200_000
            && fast.soft_mark_bytes < slow.soft_mark_bytes,
        "{slow:#?} {fast:#?}"
    );
}
