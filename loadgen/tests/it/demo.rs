//! Tests the demo's verdict, screen and picture on made-up figures, and its file on the synthetic
//! target.

use crate::parse;
use crate::simulated::{Behaviour, mode_data};
use crate::synthetic::{Defect, Synthetic};
use loadgen::commands::demo;
use loadgen::measure::{analyse::analyse, latency::Summary, window::WindowShape};
use loadgen::report::contract::{ReplayFigures, RunReport};
use loadgen::report::demo_verdict::{DemoVerdict, claims};
use loadgen::report::roll::{Mode, ModeReport, Modes, RollRow, Run, Silence};
use loadgen::{html, report::demo_screen};

/// Returns the pauses of 20 rolls and 40 placebo windows. The interval reaches 0.5 ms to each side.
fn pauses(roll_us: u64, placebo_us: u64, p: f64) -> Silence {
    let excess_us = roll_us as i64 - placebo_us as i64;
    Silence {
        boundary: Summary::exact([roll_us; 20]),
        placebo: Summary::exact([placebo_us; 40]),
        p_value: Some(p),
        median_diff_us: excess_us,
        median_diff_ci95_us: (excess_us - 500, excess_us + 500),
        ..Silence::default()
    }
}

/// Returns the judged report of a good run on a quiet machine, after `change`.
fn report(change: impl FnOnce(&mut Modes, &mut ReplayFigures)) -> RunReport {
    let mut modes = Modes::from_fn(|mode| {
        let mut found = ModeReport::default();
        found.integrity.records_acked = 5_000;
        found.per_roll = vec![RollRow::default(); 20];
        found.silence.append = match mode {
            Mode::Reactive => pauses(260_000, 4_000, 0.0),
            Mode::NoRolls | Mode::Anticipatory => pauses(4_100, 4_000, 0.5),
        };
        found.silence.tail = found.silence.append.clone();
        found
    });
    let mut file = ReplayFigures {
        identical: true,
        input_bytes: 100_000,
        ..ReplayFigures::default()
    };
    change(&mut modes, &mut file);
    let run = Run {
        modes,
        ..Run::default()
    };
    RunReport {
        claims: claims(&run, &file),
        runs: vec![run],
        replay: Some(file),
        ..RunReport::default()
    }
}

fn verdict(change: impl FnOnce(&mut Modes, &mut ReplayFigures)) -> &'static str {
    match DemoVerdict::of(&report(change).claims) {
        DemoVerdict::Passed => "passed",
        DemoVerdict::TooBusy(_) => "busy",
        DemoVerdict::Failed(_) => "failed",
    }
}

#[test]
fn a_pause_fails_only_if_it_is_significant_and_twice_as_long() {
    for (roll_us, placebo_us, p, expected) in [
        (4_100, 4_000, 0.5, "passed"),
        (6_000, 4_000, 0.0, "passed"),
        (2_000, 4_000, 0.0, "passed"),
        (7_999, 4_000, 0.0, "busy"),
        (8_000, 4_000, 0.01, "failed"),
        (9_000, 4_000, 0.02, "busy"),
        (50_000, 50_000, 0.5, "busy"),
        (300_000, 50_000, 0.0, "failed"),
    ] {
        let found = pauses(roll_us, placebo_us, p);
        let acks = verdict(|modes, _| modes.anticipatory.silence.append = found.clone());
        let deliveries = verdict(|modes, _| modes.anticipatory.silence.tail = found.clone());
        assert_eq!([acks, deliveries], [expected; 2], "{found:?}");
    }
}

#[test]
fn a_wrong_record_or_an_error_fails_on_any_machine() {
    let defects: [fn(&mut Modes, &mut ReplayFigures); 6] = [
        |modes, _| modes.anticipatory.integrity.lost = 1,
        |modes, _| modes.reactive.integrity.duplicated = 1,
        |modes, _| modes.no_rolls.integrity.out_of_order = 1,
        |modes, _| modes.reactive.errors_seen_by_application = 1,
        |_, file| file.errors_seen_by_application = 1,
        |_, file| file.identical = false,
    ];
    for (index, defect) in defects.into_iter().enumerate() {
        let busy = verdict(|modes, file| {
            modes.anticipatory.silence.append = pauses(50_000, 50_000, 0.5);
            defect(modes, file);
        });
        assert_eq!([verdict(defect), busy], ["failed"; 2], "defect {index}");
    }
}

#[test]
fn a_run_that_could_not_see_a_stall_does_not_pass() {
    let few = verdict(|modes, _| modes.anticipatory.silence.tail.placebo.count = 7);
    let blind = verdict(|modes, _| modes.reactive.silence.tail.p_value = Some(0.3));
    assert_eq!([few, blind], ["busy"; 2]);
}

#[test]
fn noise_does_not_hide_that_appends_waited_at_most_rolls() {
    for (stalled, expected) in [(10, "busy"), (11, "failed")] {
        let found = verdict(|modes, _| {
            modes.anticipatory.silence.append = pauses(350_000, 200_000, 0.1);
            for row in &mut modes.anticipatory.per_roll[..stalled] {
                row.roll.appends_waited = 8;
            }
        });
        assert_eq!(found, expected);
    }
}

#[test]
fn every_verdict_fits_the_screen_and_shows_the_interval() {
    for (found, words) in [
        (
            pauses(6_000, 4_000, 0.0),
            ["PASSED", "+2.00 ms  +1.50 ms to +2.50 ms"],
        ),
        (
            pauses(50_000, 50_000, 0.5),
            ["too busy", "−500 µs to +500 µs"],
        ),
        (
            pauses(24_000, 4_000, 0.0),
            ["FAILED", "+19.5 ms to +20.5 ms"],
        ),
    ] {
        let report = report(|modes, _| modes.anticipatory.silence.append = found);
        let screen = demo_screen::render(&report, "Cargo.lock".as_ref());
        assert!(words.iter().all(|word| screen.contains(word)), "{screen}");
        // The paths, the next steps and the prompt take eight more lines.
        assert!(screen.lines().count() <= 16, "{screen}");
        assert!(
            screen.lines().all(|line| line.chars().count() <= 80),
            "{screen}"
        );
    }
}

/// Returns the figures of simulated rolls that each stall for 400 ms.
fn long_stalls(after_max_us: u64) -> ModeReport {
    let behaviour = Behaviour {
        seed: 1,
        anticipatory_stall_us: 400_000,
    };
    let shape = WindowShape {
        after_max_us,
        ..WindowShape::default()
    };
    analyse(&mode_data(Mode::Anticipatory, 60, behaviour), shape, 1)
}

#[test]
fn long_stalls_leave_room_for_placebo_windows() {
    let found = long_stalls(demo::WINDOW_AFTER_MAX_US);
    assert!(found.silence.append.placebo.count >= 30);
    assert!(long_stalls(u64::MAX).silence.append.placebo.count < 8);
    assert_eq!(verdict(|modes, _| modes.anticipatory = found), "failed");
}

#[test]
fn the_picture_is_a_small_file_with_short_lines() {
    let found = long_stalls(demo::WINDOW_AFTER_MAX_US);
    let svg = html::overview(&Run {
        modes: Modes::from_fn(|_| found.clone()),
        ..Run::default()
    });
    assert!(svg.contains("xmlns=") && svg.ends_with("</svg>\n"), "{svg}");
    assert_eq!(svg.matches("<path class=\"trace").count(), 2);
    assert!(svg.len() < 16 << 10 && !svg.contains("NaN"), "{svg}");
    assert!(svg.lines().all(|line| line.len() <= 100), "{svg}");
}

async fn send(target: Synthetic, bytes: u64) -> ReplayFigures {
    let file = tempfile::NamedTempFile::new().expect("a file");
    let content = Vec::from_iter((0..bytes).map(|i| (i * 31 + i / 977) as u8));
    std::fs::write(&file, content).expect("written");
    let args = parse(&format!("--input {}", file.path().display()));
    demo::send_file(&target, &args).await.expect("runs")
}

#[tokio::test]
async fn a_file_of_any_size_comes_back_over_as_many_rolls_as_fit() {
    for (bytes, rolls) in [(0, 0), (1, 0), (5, 4), (21, 20), (123_457, 20)] {
        let found = send(Synthetic::default(), bytes).await;
        assert!(found.identical && found.errors.is_empty(), "{found:?}");
        assert_eq!((found.output_bytes, found.rolls), (bytes, rolls));
    }
}

#[tokio::test]
async fn a_mishandled_record_of_the_file_fails_the_demo() {
    for defect in [Defect::Duplicate, Defect::Swap, Defect::Corrupt] {
        let found = send(Synthetic::with(defect, 7), 50).await;
        assert_eq!(verdict(|_, file| *file = found), "failed", "{defect:?}");
    }
}
