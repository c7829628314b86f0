//! Tests the pace of background work against a model of a disk.

use seamlog_wire::Tick;
use segd_core::io::Token;
use segd_core::pace::{Ceilings, Lane, MAX_PAUSE_US, Pace};
use std::ops::Range;

/// The disk serves this many requests in a millisecond. An append takes one of them.
const SLOTS: u64 = 8;

struct Disk {
    pace: Pace,
    now_ms: u64,
    bytes_per_s: u64,
    /// The size of the append in each millisecond; 0 for no appends.
    append_bytes: u64,
    /// How long an append waits without background work.
    calm_us: u64,
    /// Each background request adds this percentage to the wait of that millisecond's append.
    harm_percent: u64,
    /// Tasks that always have work, each with the end of its pause.
    tasks: Vec<(Tick, Lane)>,
}

/// The lanes' percentages of the whole disk, and the mean wait as a percentage of the calm one.
#[derive(Default)]
struct Outcome {
    reads: u64,
    copies: u64,
    wait: u64,
}

impl Disk {
    fn with_a_reader(harm_percent: u64) -> Disk {
        Disk {
            pace: with_read_ceiling(u64::MAX),
            now_ms: 1_000,
            bytes_per_s: 200 << 20,
            append_bytes: 1024,
            calm_us: 1_000,
            harm_percent,
            tasks: vec![(Tick(0), Lane::Reads)],
        }
    }

    fn run(&mut self, seconds: u64) -> Outcome {
        let mut sum = Outcome::default();
        let length_ms = seconds * 1_000;
        for _ in 0..length_ms {
            self.step(&mut sum);
        }
        Outcome {
            reads: sum.reads / SLOTS / length_ms,
            copies: sum.copies / SLOTS / length_ms,
            wait: sum.wait / length_ms,
        }
    }

    fn step(&mut self, sum: &mut Outcome) {
        self.now_ms += 1;
        let now = Tick(self.now_ms * 1_000);
        let bytes = self.bytes_per_s / 1_000 / SLOTS;
        let mut wait = 100;
        for _ in u64::from(self.append_bytes > 0)..SLOTS {
            let ready = self.tasks.iter_mut().filter(|task| task.0 <= now);
            let Some((ready_at, lane)) = ready.min_by_key(|task| task.0) else {
                break;
            };
            *ready_at = now.after_us(self.pace.pause_us(now, *lane, bytes));
            wait += self.harm_percent;
            match lane {
                Lane::Reads => sum.reads += 100,
                Lane::Repairs
                | Lane::Serves
                | Lane::Verifications
                | Lane::Scans
                | Lane::Transfers
                | Lane::RoutineTransfers => sum.copies += 100,
            }
        }
        sum.wait += wait;
        if self.append_bytes > 0 {
            let began = Tick(now.0 - self.calm_us * wait / 100);
            let token = Token(self.now_ms);
            self.pace.on_append(began, token, self.append_bytes);
            self.pace.on_persisted(now, token);
        }
    }

    /// Runs the appends alone for `seconds`.
    fn run_appends(&mut self, seconds: u64) {
        let tasks = std::mem::take(&mut self.tasks);
        self.run(seconds);
        self.tasks = tasks;
    }
}

fn with_read_ceiling(reads: u64) -> Pace {
    Pace::new(Ceilings {
        reads,
        repairs: u64::MAX,
        verifications: u64::MAX,
    })
}

#[track_caller]
fn assert_within(percent: u64, range: Range<u64>) {
    assert!(range.contains(&percent), "{percent} is not in {range:?}");
}

#[test]
fn harmless_work_takes_all_that_appends_leave() {
    assert_within(Disk::with_a_reader(2).run(40).reads, 85..88);
}

#[test]
fn harmful_work_keeps_half_of_any_disk_and_does_not_drift() {
    for (mib_per_s, calm_us) in [(50, 8_000), (200, 1_000), (8_000, 300)] {
        let mut disk = Disk::with_a_reader(40);
        (disk.bytes_per_s, disk.calm_us) = (mib_per_s << 20, calm_us);
        for _ in 0..3 {
            assert_within(disk.run(30).reads, 50..60);
        }
    }
}

#[test]
fn a_new_reader_has_its_half_at_once_and_the_whole_disk_after_the_appends() {
    let mut disk = Disk::with_a_reader(40);
    disk.run_appends(35);
    assert_within(disk.run(3).reads, 50..60);
    disk.append_bytes = 0;
    disk.run(3);
    assert_eq!(disk.run(20).reads, 100);
}

#[test]
fn work_gives_up_its_half_while_appends_suffer_but_never_stops() {
    let [bad, hopeless] = [400, 5_000].map(|harm_percent| {
        let mut disk = Disk::with_a_reader(harm_percent);
        // By then the node knows the calm wait only from the rests.
        disk.run(41);
        disk.run(30)
    });
    assert_within(bad.wait, 750..1_125);
    assert_within(hopeless.reads, 10..15);
}

#[test]
fn work_recovers_when_appends_are_slow_for_another_reason() {
    let mut disk = Disk::with_a_reader(0);
    disk.run(5);
    disk.calm_us *= 20;
    disk.run(35);
    assert_within(disk.run(20).reads, 85..88);
}

#[test]
fn the_share_follows_a_disk_that_changes_its_speed() {
    let mut disk = Disk::with_a_reader(40);
    for mib_per_s in [100, 1_000, 100] {
        disk.bytes_per_s = mib_per_s << 20;
        disk.run(35);
        assert_within(disk.run(15).reads, 50..60);
    }
}

#[test]
fn a_crowd_of_readers_leaves_a_repair_half_of_the_share() {
    let mut disk = Disk::with_a_reader(40);
    disk.tasks = vec![(Tick(0), Lane::Reads); 10];
    disk.tasks.push((Tick(0), Lane::Repairs));
    let outcome = disk.run(30);
    assert_within(outcome.reads, 24..30);
    assert_within(outcome.copies, 24..30);
}

#[test]
fn all_work_on_copies_leaves_a_reader_half_of_the_share() {
    let mut disk = Disk::with_a_reader(40);
    let lanes = [
        Lane::Repairs,
        Lane::Serves,
        Lane::Verifications,
        Lane::Scans,
    ];
    disk.tasks.extend(lanes.map(|lane| (Tick(0), lane)));
    let outcome = disk.run(30);
    assert_within(outcome.reads, 24..30);
    assert_within(outcome.copies, 24..30);
}

#[test]
fn a_reader_gains_on_writers_that_suffer() {
    let mut disk = Disk::with_a_reader(5_000);
    disk.append_bytes = disk.bytes_per_s / 1_000 / SLOTS;
    disk.run_appends(1);
    assert_within(disk.run(25).reads, 24..30);
}

#[test]
fn a_ceiling_holds_reads_without_appends_and_spares_copies() {
    let mut disk = Disk::with_a_reader(0);
    (disk.pace, disk.append_bytes) = (with_read_ceiling(disk.bytes_per_s / 10), 0);
    disk.tasks.push((Tick(0), Lane::Repairs));
    let outcome = disk.run(5);
    assert_within(outcome.reads, 9..11);
    assert_within(outcome.copies, 89..91);
}

/// Regression: a node without appends read a new object back at full speed, on the writers' disk.
#[test]
fn routine_transfers_are_spread_over_time_and_still_outrun_the_writers() {
    let wait_s_after_a_gib = |lane, append_bytes| {
        let mut disk = Disk::with_a_reader(0);
        disk.append_bytes = append_bytes;
        disk.run_appends(1);
        let now = Tick(disk.now_ms * 1_000);
        disk.pace.pause_us(now, lane, 1 << 30);
        disk.pace.ceiling_wait_us(now, lane).div_ceil(1_000_000)
    };
    assert_eq!(wait_s_after_a_gib(Lane::Transfers, 0), 0);
    assert_eq!(wait_s_after_a_gib(Lane::RoutineTransfers, 0), 16);
    // These writers fill a GiB in ten seconds.
    assert_eq!(wait_s_after_a_gib(Lane::RoutineTransfers, 107_374), 4);
}

/// Regression: the reader went at full speed just when the writers were stalled.
#[test]
fn a_stall_of_the_writers_does_not_lift_the_limit() {
    let mut disk = Disk::with_a_reader(40);
    disk.run(5);
    disk.append_bytes = 0;
    assert_within(disk.run(1).reads, 50..65);
}

#[test]
fn no_reader_of_a_crowd_pauses_until_its_router_leaves() {
    let mut pace = with_read_ceiling(1 << 20);
    let pauses = (0..10_000).map(|_| pace.pause_us(Tick(0), Lane::Reads, 128 << 10));
    assert_eq!(pauses.max(), Some(MAX_PAUSE_US));
}

#[test]
fn a_repair_yields_to_heavy_writers_that_suffer() {
    let mut disk = Disk::with_a_reader(5_000);
    disk.tasks = vec![(Tick(0), Lane::Repairs)];
    disk.append_bytes = disk.bytes_per_s / 1_000;
    disk.run_appends(1);
    assert_within(disk.run(25).copies, 10..16);
}

#[test]
fn a_sync_that_hangs_lowers_the_limit() {
    let mut disk = Disk::with_a_reader(40);
    disk.run(5);
    let now = Tick(disk.now_ms * 1_000);
    disk.pace.on_append(now, Token(u64::MAX), 1024);
    disk.append_bytes = 0;
    disk.run(1);
    assert_within(disk.run(2).reads, 9..13);
}

#[test]
fn an_idle_time_lifts_the_limit() {
    let mut disk = Disk::with_a_reader(40);
    disk.run(5);
    disk.append_bytes = 0;
    disk.run_appends(3);
    assert_eq!(disk.run(1).reads, 100);
}

/// Regression: a long repair kept only a quarter of its rate.
#[test]
fn a_repair_does_not_take_the_limit_of_its_source_for_the_peak() {
    let mut disk = Disk::with_a_reader(40);
    disk.tasks = vec![(Tick(0), Lane::Repairs)];
    disk.run(5);
    disk.bytes_per_s = disk.bytes_per_s * 6 / 10;
    disk.run(45);
    assert_within(disk.run(30).copies, 80..88);
}
