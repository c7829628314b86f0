//! The soft mark adapts: when the rate rises tenfold and metad moves from 20 to 200 ms away, rolls
//! soon begin early enough again.

use crate::harness::{Cluster, eventually, rolls};
use crate::load::{Load, RECORD_BYTES};
use seamlog::{RollRecord, TopicConfig};

const TOPIC: &str = "adapting";
const SLOW_PER_S: u64 = 100;
const FAST_PER_S: u64 = 10 * SLOW_PER_S;
/// What fills in 2.2 s at the high rate: a roll takes about a second with metad 200 ms away, and
/// none can begin before the segment does.
const SEGMENT_BYTES: u64 = 22 * FAST_PER_S * RECORD_BYTES / 10;
/// So many rolls in a row must find their successor ready.
const JUDGED: usize = 6;
/// Rolls after the change in which they must have come. A stall of the machine may spoil some; with
/// a mark that does not adapt, none is ever ready in time.
const WITHIN: usize = 30;
/// A successor takes more round trips than this, to metad and among its members.
const TRIPS: u64 = 3;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn soft_mark_adapts() {
    let cluster = Cluster::up(&["--metad-rtt", "20ms"]);
    let client = cluster.client();
    let config = TopicConfig {
        segment_bytes: SEGMENT_BYTES,
        ..TopicConfig::default()
    };
    client
        .admin()
        .create_topic(TOPIC, config)
        .await
        .expect("created");
    let load = Load::start(&client, TOPIC, SLOW_PER_S).await;
    eventually("rolls at the low rate", async || {
        load.check();
        !rolls(&client, TOPIC).await.is_empty()
    })
    .await;

    // In mid-segment: its soft mark was set for the slow load.
    load.progress(SEGMENT_BYTES / RECORD_BYTES / 4).await;
    cluster.seam(["dev", "rtt", "200ms"]);
    load.set_rate(FAST_PER_S);
    let before = rolls(&client, TOPIC).await.len();
    let mut all = Vec::new();
    let is_ahead = |roll: &RollRecord| {
        !roll.stats.not_ready && roll.stats.appends_waited == 0 && !roll.by_recovery
    };
    let judged = loop {
        let seen = all.len().max(before);
        eventually("a roll after the change", async || {
            load.check();
            all = rolls(&client, TOPIC).await;
            all.len() > seen
        })
        .await;
        // Not the segment in which the change came.
        let after = &all[before + 1..];
        if let Some(run) = after.windows(JUDGED).find(|run| run.iter().all(is_ahead)) {
            break run.to_vec();
        }
        assert!(
            after.len() < WITHIN,
            "the mark does not adapt:\n{}",
            told(&all)
        );
    };
    cluster.seam(["dev", "rtt", "0"]);
    load.finish().await;

    let told = told(&all);
    println!("{before} rolls before the change\n{told}");
    // It adapted because it had to: the mark went down as rate and latency went up.
    let fast = judged
        .iter()
        .max_by_key(|roll| roll.stats.rate_bytes_per_s)
        .expect("some");
    assert!(
        fast.stats.rate_bytes_per_s > 4 * SLOW_PER_S * RECORD_BYTES,
        "{told}"
    );
    assert!(fast.stats.announce_to_ready_us > TRIPS * 200_000, "{told}");
    assert!(
        fast.stats.soft_mark_bytes < all[before - 1].stats.soft_mark_bytes,
        "{told}"
    );
}

fn told(rolls: &[RollRecord]) -> String {
    rolls.iter().map(brief).collect::<Vec<_>>().join("\n")
}

fn brief(roll: &RollRecord) -> String {
    let segment = roll.segment.0;
    let seam_wire::roll::RollStats {
        not_ready,
        appends_waited,
        overrun_bytes,
        soft_mark_bytes,
        bytes,
        ..
    } = roll.stats;
    let (rate, took, slack) = (
        roll.stats.rate_bytes_per_s,
        roll.stats.announce_to_ready_us,
        roll.stats.ready_to_switch_us,
    );
    format!(
        "segment {segment}: not_ready {not_ready}, waited {appends_waited}, overrun {overrun_bytes}, mark {soft_mark_bytes} \
         of {bytes} at {rate} bytes/s, ready in {took} us, slack {slack} us"
    )
}
