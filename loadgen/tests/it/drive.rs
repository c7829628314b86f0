//! Runs `roll`, its loops and `replay` against the synthetic target, in real time.

use crate::synthetic::{Defect, Synthetic, TopicHandle};
use crate::{fault_counts, parse};
use loadgen::commands::{replay, roll};
use loadgen::drive::topic::{LoadedTopic, OpenLoop};
use loadgen::measure::{sample::Side, window::WindowShape};
use loadgen::report::contract::{Environment, RunReport};
use loadgen::report::roll::Mode;
use loadgen::{clock::RunClock, target::Target};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn roll_compares_three_modes_at_two_round_trips() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("rtt");
    std::fs::write(&path, "7\n").expect("written");
    let mut target = Synthetic::default();
    target.rtt_file = Some(path.clone());
    // The synthetic log has no overhead for each record, so it rolls more slowly than planned.
    let mut args: roll::RollArgs = parse(
        "--rtt 0,25ms --rate 1000 --record-bytes 256 --segment-bytes 140800 --rolls 3 \
         --block 2s --settle 100ms --warm-up 600ms --producers 2 --allow-late",
    );
    args.shape = WindowShape {
        before_us: 10_000,
        after_us: 40_000,
        calm_us: 5_000,
        ..WindowShape::default()
    };
    let report = roll::run(&target, &args, Some(&path), Environment::default()).await;
    let report = report.expect("runs");
    let restored = std::fs::read_to_string(&path).expect("read");
    assert_eq!((restored.as_str(), report.runs.len()), ("7\n", 2));
    for run in &report.runs {
        for mode in Mode::ALL {
            let found = run.modes.get(mode);
            let all = found.integrity;
            assert!(all.is_clean() && all.records_acked > 1_000, "{all:?}");
            assert_eq!(all.records_acked, all.records_read);
            assert_eq!(found.errors_seen_by_application, 0, "{:?}", found.errors);
            assert_eq!(found.rolls_measured >= 3, mode != Mode::NoRolls, "{mode:?}");
            assert!(!found.placebo_append_us.is_empty() && !found.placebo_tail_us.is_empty());
        }
    }
    // A reactive roll stalls for four round trips. A pause of the machine can only lengthen a
    // stall, so the test compares the shortest ones.
    let [near, far] = [0, 1].map(|run| {
        let rolls = report.runs[run].modes.reactive.per_roll.iter();
        rolls.map(|roll| roll.first_append_us).min().expect("rolls")
    });
    assert!(far > near + 75_000, "{near} then {far}");
    let anticipatory = &report.runs[1].modes.anticipatory;
    let silences = anticipatory.roll_silences_us(Side::Append);
    assert!(silences.iter().any(|us| us * 3 < far), "{silences:?}");
    assert_eq!(report.environment.data_round_trip_us, 250);
}

#[tokio::test]
async fn roll_refuses_segments_that_leave_no_room_for_placebo_windows() {
    let args = parse("--rtt as-is --segment-bytes 16KiB");
    let result = roll::run(&Synthetic::default(), &args, None, Environment::default()).await;
    assert!(result.is_err_and(|error| error.to_string().contains("raise --segment-bytes")));
}

/// Runs a closed and an open loop, as the experiments do.
async fn load(target: Synthetic) -> LoadedTopic<TopicHandle> {
    let created = target.create_topic("t", &Default::default()).await;
    created.expect("a new topic");
    let args = parse("--record-bytes 128");
    let topic = LoadedTopic::open(&target, "t", RunClock::start(), &args).await;
    let mut topic = topic.expect("opened");
    topic.closed_loop(8, 100_000).await;
    let open = OpenLoop {
        rate_per_s: 500,
        poisson_seed: Some(1),
        duration_us: 200_000,
        settle_us: 20_000,
    };
    let block = topic.open_loop(open).await;
    let appends = block.latencies(Side::Append).summary();
    assert!(appends.count > 50 && appends.p50_us >= 400, "{appends:?}");
    topic
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_loaded_topic_finds_each_defect() {
    // The counts are: lost, duplicated, out of order, gaps, corrupt; and then errors.
    for (defect, counts, errors) in [
        (Defect::Lose, [1, 0, 0, 1, 0], 0),
        (Defect::Duplicate, [0, 1, 0, 0, 0], 0),
        (Defect::Swap, [0, 0, 1, 0, 0], 0),
        (Defect::Corrupt, [1, 0, 0, 0, 1], 1),
        (Defect::Refuse, [0, 0, 0, 0, 0], 1),
    ] {
        let topic = load(Synthetic::with(defect, 20)).await;
        assert_eq!(fault_counts(topic.integrity()), counts, "{defect:?}");
        assert_eq!(topic.errors.count, errors, "{defect:?}");
    }
}

/// Replays a file of `bytes` bytes in records of 1,000 bytes, always to the same topic.
async fn replay(target: &Synthetic, bytes: usize, min_rolls: u64) -> RunReport {
    let file = tempfile::NamedTempFile::new().expect("a file");
    let content: Vec<u8> = (0..bytes).map(|i| (i * 31 + i / 977) as u8).collect();
    std::fs::write(&file, content).expect("written");
    let flags = "--topic r --segment-bytes 40000 --record-bytes 1000 --window 32";
    let line = format!("{} {flags} --min-rolls {min_rolls}", file.path().display());
    let report = replay::run(target, &parse(&line), Environment::default()).await;
    report.expect("runs")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replay_returns_the_file_from_a_new_and_from_an_existing_topic() {
    let target = Synthetic::default();
    for _ in 0..2 {
        let report = replay(&target, 512_345, 10).await;
        assert!(report.all_hold(), "{}", replay::render(&report));
        let found = report.replay.expect("a replay");
        assert!(found.identical && found.rolls >= 10);
        assert_eq!((found.records, found.output_bytes), (513, 512_345));
        assert_eq!(found.input_crc32c, found.output_crc32c);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replay_names_the_first_byte_that_differs() {
    let report = replay(&Synthetic::with(Defect::Corrupt, 7), 100_000, 0).await;
    assert!(!report.all_hold());
    let found = report.replay.expect("a replay");
    assert!(!found.identical);
    assert_eq!(found.first_difference, Some(7_999));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replay_accepts_an_empty_file_and_names_a_missing_one() {
    let target = Synthetic::default();
    let report = replay(&target, 0, 0).await;
    assert!(report.replay.is_some_and(|r| r.identical && r.records == 0));
    let result = replay::run(&target, &parse("/no/such/file"), Environment::default()).await;
    assert!(result.is_err_and(|error| error.to_string().contains("/no/such/file")));
}
