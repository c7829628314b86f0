//! Tests the marks of single segments, and their spread among many.

use super::spread::LATE_SWITCH_US;
use super::*;
use crate::rate::WINDOW_US;
use seamlog_wire::gauges::GaugeUnit;
use seamlog_wire::report::{MarkBasis, RollCause};

fn config(anticipation: Anticipation) -> TopicConfig {
    TopicConfig {
        segment_bytes: 1_000_000,
        anticipation,
        ..TopicConfig::default()
    }
}
fn pace(rate: u64, latency: u64) -> RollPace {
    RollPace {
        rate_bytes_per_s: rate,
        rate_records_per_s: 0,
        roll_latency_us: latency,
        spread_period_us: 0,
    }
}

#[test]
fn the_gauge_shows_the_nearest_limit() {
    let mut config = config(Anticipation::Soft);
    (config.segment_records, config.max_age_ms) = (10, 1_000);
    let mut marks = Marks::new(&config, Tick(0), pace(1, 1));
    let read = |marks: &Marks, now| {
        let gauge = marks.gauge(Tick(now), SegmentId(1));
        (gauge.unit, gauge.used, gauge.soft_mark)
    };
    assert_eq!(read(&marks, 0), (GaugeUnit::Bytes, 0, 900_000));
    marks.appended(Tick(100_000), 100, 5);
    assert_eq!(read(&marks, 100_000), (GaugeUnit::Records, 5, 9));
    assert_eq!(read(&marks, 700_000), (GaugeUnit::Millis, 600, 900));
}

#[test]
fn the_soft_mark_follows_rate_and_latency() {
    let soft_mark = |pace| Marks::new(&config(Anticipation::Soft), Tick(0), pace).soft_bytes();
    assert_eq!(soft_mark(pace(100_000, 100_000)), 900_000, "the least lead");
    assert_eq!(soft_mark(pace(1_000_000, 100_000)), 700_000);
    assert_eq!(soft_mark(pace(10_000_000, 1_000_000)), 0);
}

#[test]
fn anticipation_modes_differ_only_in_their_thresholds() {
    let mut off = Marks::new(&config(Anticipation::Off), Tick(0), pace(1, 1));
    let mut at_open = Marks::new(&config(Anticipation::AtOpen), Tick(0), pace(1, 1));
    assert_eq!(at_open.urgency(Tick(1)), RollUrgency::Announce);
    off.appended(Tick(1), 999_999, 1);
    assert_eq!(off.urgency(Tick(1)), RollUrgency::NotDue);
    off.appended(Tick(1), 1, 1);
    assert_eq!(off.urgency(Tick(1)), RollUrgency::Ceiling);
    at_open.appended(Tick(1), 1_000_000, 1);
    assert_eq!(at_open.urgency(Tick(1)), RollUrgency::HardCap);
    at_open.appended(Tick(1), CEILING_BYTES, 1);
    assert_eq!(at_open.urgency(Tick(1)), RollUrgency::Ceiling);
}

#[test]
fn an_announcement_explains_its_cause_and_its_soft_mark() {
    let announce = |anticipation, pace, bytes| {
        let mut marks = Marks::new(&config(anticipation), Tick(0), pace);
        marks.appended(Tick(1), bytes, 1);
        marks.announcement(Tick(1))
    };
    let floor = announce(Anticipation::Soft, pace(100_000, 100_000), 900_000);
    assert_eq!(
        (floor.cause, floor.basis),
        (RollCause::Bytes, MarkBasis::Floor)
    );
    assert_eq!(
        (floor.hard, floor.mark, floor.fill, floor.lead),
        (1_000_000, 900_000, 900_000, 30_000)
    );
    let lead = announce(Anticipation::Soft, pace(1_000_000, 100_000), 700_000);
    assert_eq!(
        (lead.basis, lead.mark, lead.lead),
        (MarkBasis::Lead, 700_000, 300_000)
    );
    assert_eq!(
        (lead.rate_per_s, lead.roll_latency_us, lead.safety),
        (1_000_000, 100_000, 3)
    );
    let unmeasured = announce(Anticipation::Soft, pace(1, 0), 900_000);
    assert_eq!(
        (unmeasured.basis, unmeasured.mark),
        (MarkBasis::Unmeasured, 900_000)
    );
    assert_eq!(
        announce(Anticipation::AtOpen, pace(1, 1), 0).basis,
        MarkBasis::AtOpen
    );
    assert_eq!(
        announce(Anticipation::Off, pace(1, 1), 1_000_000).basis,
        MarkBasis::Off
    );
}

#[test]
fn age_records_and_requests_are_reported_as_causes() {
    let limits = TopicConfig {
        max_age_ms: 10_000,
        segment_records: 10,
        ..config(Anticipation::Soft)
    };
    let mut marks = Marks::new(&limits, Tick(0), pace(0, 100_000));
    marks.appended(Tick(0), 10, 1);
    let aged = marks.announcement(Tick(9_000_000));
    assert_eq!(
        (aged.cause, aged.hard, aged.mark, aged.fill),
        (RollCause::Age, 10_000, 9_000, 9_000)
    );
    marks.requested = Some(RollReason::Drain);
    let drain = RollCause::Asked(RollReason::Drain);
    assert_eq!(marks.announcement(Tick(2)).cause, drain);
    assert_eq!(marks.switch_cause(Tick(2)), drain);
    marks.appended(Tick(2), 10, 8);
    let full = marks.announcement(Tick(2));
    assert_eq!(
        (full.cause, full.hard, full.mark, full.fill),
        (RollCause::Records, 10, 9, 9)
    );
    marks.appended(Tick(3), 10, 1);
    assert_eq!(marks.switch_cause(Tick(3)), RollCause::Records);
}

#[test]
fn the_rate_follows_a_sudden_rise_within_two_windows() {
    let mut marks = Marks::new(&config(Anticipation::Soft), Tick(0), pace(100_000, 100_000));
    for step in 1..=3u64 {
        marks.appended(Tick(step * WINDOW_US), 100_000, 100);
    }
    assert!(marks.pace(Tick(3 * WINDOW_US)).rate_bytes_per_s >= 900_000);
}

#[test]
fn an_idle_segment_has_no_rate() {
    let mut marks = Marks::new(&config(Anticipation::Soft), Tick(0), pace(0, 100_000));
    for step in 1..=20u64 {
        marks.appended(Tick(step * WINDOW_US), 100_000, 100);
    }
    assert!(marks.pace(Tick(21 * WINDOW_US)).rate_bytes_per_s > 500_000);
    assert!(marks.pace(Tick(60_000_000)).rate_bytes_per_s < 5_000);
}

#[test]
fn age_announces_then_switches_a_segment_with_records() {
    let config = TopicConfig {
        max_age_ms: 10_000,
        ..config(Anticipation::Soft)
    };
    let mut marks = Marks::new(&config, Tick(0), pace(0, 100_000));
    assert_eq!(
        marks.urgency(Tick(20_000_000)),
        RollUrgency::NotDue,
        "an empty segment does not age"
    );
    let first = Tick(30_000_000);
    marks.appended(first, 10, 1);
    let look = marks.next_age_deadline(first).expect("it ages");
    assert_eq!(look, Tick(32_000_000));
    assert_eq!(marks.next_age_deadline(look), Some(Tick(39_000_000)));
    assert_eq!(marks.urgency(Tick(39_000_000)), RollUrgency::Announce);
    assert_eq!(marks.urgency(Tick(40_000_000)), RollUrgency::Switch);
}

const AT_SWITCH: Tick = Tick(50_000_000);

/// Returns a segment in a crowd that begins at 0, with an age limit of 100 s and one record.
fn in_a_crowd(pace: RollPace, record_at_s: u64) -> Marks {
    let mut config = config(Anticipation::Soft);
    config.max_age_ms = 100_000;
    let mut marks = Marks::new(&config, Tick(0), pace);
    marks.spread_over(u64::MAX, SegmentId(1));
    marks.appended(Tick(record_at_s * 1_000_000), 10, 1);
    marks
}

fn switch_s(marks: &Marks) -> Option<u64> {
    (0..1000).find(|s| marks.urgency(Tick(s * 1_000_000)) == RollUrgency::Switch)
}

#[test]
fn only_the_first_segment_of_a_crowd_rolls_early() {
    let first = in_a_crowd(RollPace::default(), 0);
    assert!((25..90).contains(&switch_s(&first).expect("it ages")));
    let second = in_a_crowd(first.pace_for_successor(AT_SWITCH, 0), 30);
    assert_eq!(switch_s(&second), Some(100));
    let third = in_a_crowd(second.pace_for_successor(AT_SWITCH, 0), 0);
    assert_eq!(switch_s(&third), Some(100));
}

/// A bulk load left all ranges within seconds of each other, and they then aged together.
#[test]
fn a_spread_over_a_short_period_does_not_count_for_a_long_one() {
    let mut fast = in_a_crowd(RollPace::default(), 0);
    let early_s = switch_s(&fast);
    fast.appended(Tick(5_000_000), 499_990, 1);
    let pace = fast.pace_for_successor(Tick(5_000_000), 0);
    assert_eq!(pace.spread_period_us, 10_000_000);
    let mut next = in_a_crowd(pace, 0);
    assert_eq!(switch_s(&next), early_s);
    assert_eq!(next.switch_mark(&next.bytes), 1_000_000);
    next.appended(Tick(20_000_000), 1000, 1);
    assert_eq!(next.spread.period_us, 0);
}

#[test]
fn a_range_takes_a_new_place_after_a_late_or_requested_switch_or_a_long_pause() {
    let mut first = in_a_crowd(RollPace::default(), 0);
    let early_s = switch_s(&first).expect("it ages");
    let after_pause = in_a_crowd(first.pace_for_successor(AT_SWITCH, 0), 500);
    assert_eq!(switch_s(&after_pause), Some(500 + early_s));
    let after_late = in_a_crowd(first.pace_for_successor(AT_SWITCH, LATE_SWITCH_US), 0);
    assert_eq!(switch_s(&after_late), Some(early_s));
    first.requested = Some(RollReason::Drain);
    let after_drain = in_a_crowd(first.pace_for_successor(AT_SWITCH, 0), 0);
    assert_eq!(switch_s(&after_drain), Some(early_s));
}
