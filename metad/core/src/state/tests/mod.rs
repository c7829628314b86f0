//! Runs the real planner for years of simulated time, on ranges that write 1 MiB an hour to a
//! bucket. `deploy/bench years` starts real processes from the states that these tests leave.
//!
//! The tests lie inside the crate, because `widen` copies the state's records.
#![allow(clippy::unwrap_used)]

mod cluster;
mod widen;

use crate::PlannerTiming;
use cluster::{Cluster, HOUR_BYTES, HOUR_RECORDS};
use seamlog_wire::bucket::FetchedBackup;
use seamlog_wire::codec::{self, LEVEL_OF_0_3, LEVEL_OF_0_4};
use seamlog_wire::{Offset, backup};

/// The cluster that the runs stand for has this many ranges.
const RANGES: u64 = 1000;
const WEEK_HOURS: u64 = 7 * 24;

fn number(variable: &str, default: u64) -> u64 {
    std::env::var(variable).map_or(default, |it| it.parse().unwrap())
}

/// Starts a cluster with these of the [`RANGES`], and with their share of the limit on segments.
fn part_of_cluster(ranges: u64, level: u32, merge_factor: u64) -> Cluster {
    let mut timing = PlannerTiming::default();
    timing.max_segments = timing.max_segments * ranges / RANGES;
    timing.bucket.merge_factor = merge_factor;
    Cluster::new(ranges, level, timing)
}

/// Writes the state for all [`RANGES`] to `SEAM_BACKUP`, as `segd --fetch-backup` would.
fn save_if_asked(mut cluster: Cluster, ranges: u64) {
    let Ok(path) = std::env::var("SEAM_BACKUP") else {
        return;
    };
    cluster.come_to_rest();
    let meta = widen::widen(cluster.meta.clone(), RANGES / ranges);
    let name = cluster.backup_name(meta.version());
    let backup = backup::encode(meta.version(), &meta.snapshot());
    let (count, bytes) = (meta.segment_count(), backup.len());
    println!("the backup has {count} segments in {bytes} bytes");
    let fetched = FetchedBackup {
        name,
        newest: name,
        backup: backup.into(),
    };
    std::fs::write(path, codec::store(&fetched)).unwrap();
}

/// Returns the findings of health, except a forecast that is due. The ranges of `deploy/bench
/// years` begin over three weeks, so the cluster does grow fast. Health may say so until its three
/// weekly counts are from after the last range began.
fn unexpected(cluster: &Cluster) -> Vec<String> {
    let age = cluster.hours_of_last_range();
    let has_grown = cluster.hours - age > WEEK_HOURS && age < 3 * WEEK_HOURS;
    let mut waits = cluster.waits();
    waits.retain(|why| !(has_grown && why.contains("which it will have in")));
    waits
}

/// `SEAM_DAYS=1825 SEAM_RANGES=1000` is the whole promise. Ranges share only the queue of merges.
#[test]
fn merges_keep_few_segments_for_years() {
    let (days, ranges) = (number("SEAM_DAYS", 40), number("SEAM_RANGES", 4));
    let factor = PlannerTiming::default().bucket.merge_factor;
    let mut cluster = part_of_cluster(ranges, LEVEL_OF_0_4, factor);
    let mut most = 0;
    while cluster.hours_of_last_range() < days * 24 {
        cluster.run_hour();
        most = most.max(cluster.meta.segment_count());
        if cluster.hours.is_multiple_of(24) {
            assert_eq!(unexpected(&cluster), [""; 0], "in hour {}", cluster.hours);
        }
    }
    let mut written_hours = 0;
    for (&id, range) in &cluster.meta.ranges {
        let hours = cluster.hours_of(id);
        let head = cluster.meta.record(range.head.unwrap());
        assert_eq!(head.state.start(), Some(Offset(hours * HOUR_RECORDS)));
        assert_eq!(range.start, Offset(0));
        assert_eq!(range.sealed_bytes, hours * HOUR_BYTES);
        written_hours += hours;
    }
    cluster.meta.assert_invariants();
    let copies = cluster.merged_bytes as f64 / (written_hours * HOUR_BYTES) as f64;
    let (each, merges) = (most / ranges, cluster.merges);
    println!("{written_hours} rolls and {merges} merges, which copied each byte {copies:.2} times");
    println!("a range had at most {each} segments");
    assert!(copies <= 3.0, "merges copied each byte {copies} times");
    // About 85 segments have each of the three small sizes, and all older ones have 512 MiB.
    let bound = 260 + cluster.hours / 512;
    assert!(each <= bound, "a range has {each} segments, not {bound}");
    save_if_asked(cluster, ranges);
}

#[test]
fn nothing_merges_before_the_upgrade_is_finished() {
    let (days, ranges) = (number("SEAM_DAYS", 5), number("SEAM_RANGES", 4));
    let mut cluster = part_of_cluster(ranges, LEVEL_OF_0_3, 2);
    (0..days * 24).for_each(|_| cluster.run_hour());
    assert_eq!(cluster.merges, 0);
    let sealed = cluster.meta.bucket_use([cluster.topic].into_iter());
    assert!(sealed.offloaded.segments >= (days * 24 - 3) * ranges);
    save_if_asked(cluster, ranges);
}

#[test]
fn health_warns_months_before_the_segments_reach_their_limit() {
    let mut timing = PlannerTiming::default();
    (timing.max_segments, timing.bucket.merge_factor) = (200 * 24, 0);
    let mut cluster = Cluster::new(1, LEVEL_OF_0_4, timing);
    while cluster.waits().is_empty() && cluster.hours < 30 * 24 {
        (0..24).for_each(|_| cluster.run_hour());
    }
    assert!((20..=21).contains(&(cluster.hours / 24)));
    let why = cluster.waits().concat();
    for part in [
        "memory for 4800",
        "in about 179 days",
        "bucket.merge_factor",
    ] {
        assert!(why.contains(part), "{why}");
    }
}
