//! Tracks an open segment's size, age and append rate, and derives when to announce a roll, when to
//! switch, and when to hold appends back.
//!
//! `soft mark = hard cap - max(hard cap / 10, rate × roll latency × 3)`. The roll latency is the
//! time from an announcement to a ready candidate. Each primary passes it on to its successor.
//!
//! Segments that fill together would also roll together. On a node with many of them, each moves
//! its switch and its soft mark ahead by another amount: see [`Marks::spread_over`]. Their
//! successors are then out of step, and fill up (ADR 97).

use crate::rate::Rate;
use seam_wire::gauges::{GaugeUnit, HeadGauge};
use seam_wire::meta::RollReason;
use seam_wire::msg::RollPace;
use seam_wire::report::{Announcement, MarkBasis, RollCause};
use seam_wire::topic::{Anticipation, TopicConfig};
use seam_wire::{SegmentId, Tick, mix::SplitMix64};

/// A node with many rolls does their unhurried steps together, on a *beat* with this period. The
/// steps then share packets, syncs and metad's commits (ADR 65).
pub const BEAT_US: u64 = 200_000;
/// Announcements and timings use each third beat, because no failover waits for them.
pub const SLOW_BEAT_US: u64 = 3 * BEAT_US;
/// A segment that fills in less time than this rolls without beats.
const UNHURRIED_AGE_US: u64 = 2_000_000;
/// If a switch waits longer than this, the successor rolls early again. Late switches tend to
/// happen together, as when metad returns, and that puts their ranges back in step.
const LATE_SWITCH_US: u64 = 2_000_000;
/// A roll is announced this many roll latencies before the hard cap is expected.
const SAFETY: u64 = 3;
/// The roll latency that is assumed until one has been measured.
const UNMEASURED_LATENCY_US: u64 = 500_000;
/// The soft mark is at least `hard cap / FLOOR_DIVISOR` below the hard cap.
const FLOOR_DIVISOR: u64 = 10;
/// No segment grows beyond this, which is twice the largest hard cap. It bounds the file's index.
const CEILING_BYTES: u64 = 128 << 30;

/// How full a segment is in one unit: bytes or records.
#[derive(Clone, Debug)]
struct Size {
    /// The amount appended so far.
    used: u64,
    /// The amount at which the switch is due. `u64::MAX` if the topic sets no limit in this unit.
    hard_cap: u64,
    rate: Rate,
}

impl Size {
    fn empty(hard_cap: u64, now: Tick, rate_per_s: u64) -> Self {
        Size {
            used: 0,
            hard_cap,
            rate: Rate::seeded(now, rate_per_s),
        }
    }

    fn is_full(&self) -> bool {
        self.used >= self.hard_cap
    }
}

/// How urgently a segment needs to roll, in rising order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RollUrgency {
    /// The segment is below all its soft marks.
    NotDue,
    /// The segment has reached a soft mark: ask metad for a candidate.
    Announce,
    /// The segment is too old, its turn among many rolls has come, or a roll was requested: switch,
    /// preferably to a candidate that is open on all its replicas.
    Switch,
    /// The segment has reached a hard cap: switch to any ready candidate.
    HardCap,
    /// The segment has reached its ceiling: also hold appends back until the switch.
    Ceiling,
}

/// The size and age of one segment, and the thresholds that they are compared with.
#[derive(Clone, Debug)]
pub struct Marks {
    bytes: Size,
    records: Size,
    /// The age at which a segment with records rolls, or 0 for no limit.
    max_age_us: u64,
    /// Where the soft marks lie: ahead of the hard caps (`Soft`), at an empty segment (`AtOpen`),
    /// or at the hard caps (`Off`).
    anticipation: Anticipation,
    /// The time from which the segment's age counts: see [`Marks::appended`].
    opened: Tick,
    /// The estimated time from an announcement to a ready candidate, or 0 if never measured.
    roll_latency_us: u64,
    /// The time over which the node spreads its rolls; 0 while it has few.
    spread_us: u64,
    /// This segment's place in that time, from 0 for its end to `u16::MAX` for its start.
    place: u16,
    /// The period for which an earlier segment has moved the range out of step, or 0.
    spread_period_us: u64,
    /// Why metad has requested a roll, if it has. Setting this makes the switch due.
    pub requested: Option<RollReason>,
}

impl Marks {
    /// Creates the marks of an empty segment. `pace` has the initial rates and roll latency.
    pub fn new(config: &TopicConfig, now: Tick, pace: RollPace) -> Self {
        let max_records = match config.segment_records {
            0 => u64::MAX,
            limit => limit,
        };
        Marks {
            bytes: Size::empty(config.segment_bytes, now, pace.rate_bytes_per_s),
            records: Size::empty(max_records, now, pace.rate_records_per_s),
            max_age_us: config.roll_age_ms().saturating_mul(1000),
            anticipation: config.anticipation,
            opened: now,
            roll_latency_us: pace.roll_latency_us,
            spread_us: 0,
            place: 0,
            spread_period_us: pace.spread_period_us,
            requested: None,
        }
    }

    /// Resets the age, and takes over the old segment's `pace`. Keeps the size and any request.
    /// Called when the segment begins.
    pub fn restart(&mut self, now: Tick, pace: RollPace) {
        self.opened = now;
        self.bytes.rate = Rate::seeded(now, pace.rate_bytes_per_s);
        self.records.rate = Rate::seeded(now, pace.rate_records_per_s);
        self.roll_latency_us = pace.roll_latency_us;
        self.spread_period_us = pace.spread_period_us;
    }

    /// Adds one batch to the size and the rates.
    ///
    /// The age counts from the first batch. Otherwise idle ranges that get a record at the same
    /// time would all roll at once. A range that is out of step with its crowd counts from the
    /// segment's begin instead, unless the first batch comes after the soft mark of that age.
    pub fn appended(&mut self, now: Tick, bytes: u64, records: u64) {
        let age_us = now.since(self.opened);
        let is_late = self.records.used == 0 && self.max_age_us > 0 && age_us >= self.soft_age_us();
        if !self.is_spread_for(age_us) || is_late {
            self.spread_period_us = 0;
        }
        if self.records.used == 0 && !self.is_spread_for(self.max_age_us) {
            self.opened = now;
        }
        for (size, amount) in [(&mut self.bytes, bytes), (&mut self.records, records)] {
            size.used += amount;
            size.rate.add(now, amount);
        }
    }

    /// Updates the roll latency. It rises to a higher sample at once, and falls by at most an
    /// eighth, never below 1.
    pub fn observe_roll_latency(&mut self, sample_us: u64) {
        let decayed = self.roll_latency_us - self.roll_latency_us / 8;
        self.roll_latency_us = decayed.max(sample_us).max(1);
    }

    /// Returns whether the segment is on its way to a roll: it is a quarter full, or it ages.
    pub fn is_filling(&self) -> bool {
        self.ages()
            || [&self.bytes, &self.records]
                .iter()
                .any(|it| it.used >= it.hard_cap.div_ceil(4))
    }

    /// Moves the switch to a point that `segment` picks in the last `spread_us` before the hard cap
    /// or the age limit, but not into the segment's first quarter. The spread never shrinks, or the
    /// last rolls of a crowd would bunch up. Moves nothing without anticipation, or if the range
    /// is spread already.
    pub fn spread_over(&mut self, spread_us: u64, segment: SegmentId) {
        if spread_us > self.spread_us && self.anticipation != Anticipation::Off {
            self.spread_us = spread_us;
            self.place = SplitMix64(segment.0).next_u64() as u16;
        }
    }

    /// Returns whether the range is out of step even if it now rolls every `period_us`. A spread
    /// over a much shorter period would leave its rolls bunched.
    fn is_spread_for(&self, period_us: u64) -> bool {
        period_us / 2 < self.spread_period_us
    }

    /// Returns this segment's point in the last `room` below `limit`.
    fn place_below(&self, limit: u64, room: u64) -> u64 {
        let room = room.min(limit - limit.div_ceil(4));
        limit - ((u128::from(room) * u128::from(self.place)) >> u16::BITS) as u64
    }

    /// Returns the size at which the switch is due.
    fn switch_mark(&self, size: &Size) -> u64 {
        if self.spread_us == 0 || self.spread_period_us > 0 {
            return size.hard_cap;
        }
        self.place_below(size.hard_cap, size.rate.amount_in(self.spread_us))
    }

    fn is_past_switch_mark(&self, size: &Size) -> bool {
        size.used >= self.switch_mark(size)
    }

    fn switch_age_us(&self) -> u64 {
        if self.is_spread_for(self.max_age_us) {
            return self.max_age_us;
        }
        self.place_below(self.max_age_us, self.spread_us)
    }

    /// Returns how long before the hard cap a roll should be announced.
    fn lead_us(&self) -> u64 {
        match self.roll_latency_us {
            0 => UNMEASURED_LATENCY_US * SAFETY,
            measured => measured.saturating_mul(SAFETY),
        }
    }

    fn soft_mark(&self, size: &Size) -> u64 {
        match self.anticipation {
            Anticipation::AtOpen => 0,
            Anticipation::Off => size.hard_cap,
            Anticipation::Soft => {
                ahead_of(self.switch_mark(size), size.rate.amount_in(self.lead_us()))
            }
        }
    }

    /// Returns the age at which the roll is announced.
    fn soft_age_us(&self) -> u64 {
        match self.anticipation {
            Anticipation::Off => self.max_age_us,
            Anticipation::AtOpen | Anticipation::Soft => {
                ahead_of(self.switch_age_us(), self.lead_us())
            }
        }
    }

    /// Returns the soft mark in bytes at the current rate. It is 0 with anticipation `AtOpen`, and
    /// the hard cap with `Off`.
    pub fn soft_bytes(&self) -> u64 {
        self.soft_mark(&self.bytes)
    }

    fn is_past_soft_mark(&self, size: &Size) -> bool {
        size.used >= self.soft_mark(size)
    }

    /// Returns whether the segment rolls in a crowd, and neither fills fast nor was asked to roll.
    pub fn is_unhurried(&self, now: Tick) -> bool {
        self.spread_us > 0 && self.requested.is_none() && now.since(self.opened) >= UNHURRIED_AGE_US
    }

    /// Returns whether an unhurried segment is a beat or one record before a soft mark of its size.
    pub fn nears_soft_mark(&self, now: Tick) -> bool {
        self.is_unhurried(now) && (self.nears(&self.bytes) || self.nears(&self.records))
    }

    fn nears(&self, size: &Size) -> bool {
        let record = size.used / self.records.used.max(1);
        let ahead = size.rate.amount_in(SLOW_BEAT_US).max(record);
        size.used.saturating_add(ahead) >= self.soft_mark(size)
    }

    /// The ceiling is [`CEILING_BYTES`], so appends go on however long metad is away (invariant
    /// R12). Without anticipation, it is the hard cap.
    fn is_at_ceiling(&self) -> bool {
        let (bytes, records) = (&self.bytes, &self.records);
        if self.anticipation == Anticipation::Off {
            return bytes.is_full() || records.is_full();
        }
        bytes.used >= CEILING_BYTES
    }

    /// Returns true if an age limit applies. An empty segment never rolls because of its age.
    fn ages(&self) -> bool {
        self.max_age_us != 0 && self.records.used > 0
    }

    /// Returns the highest urgency that bytes, records, age or a request call for.
    pub fn urgency(&self, now: Tick) -> RollUrgency {
        let has_age = |age_us| self.ages() && now.since(self.opened) >= age_us;
        if self.is_at_ceiling() {
            RollUrgency::Ceiling
        } else if self.bytes.is_full() || self.records.is_full() {
            RollUrgency::HardCap
        } else if self.requested.is_some()
            || has_age(self.switch_age_us())
            || self.is_past_switch_mark(&self.bytes)
            || self.is_past_switch_mark(&self.records)
        {
            RollUrgency::Switch
        } else if self.is_past_soft_mark(&self.bytes)
            || self.is_past_soft_mark(&self.records)
            || has_age(self.soft_age_us())
        {
            RollUrgency::Announce
        } else {
            RollUrgency::NotDue
        }
    }

    /// Returns the next time after `now` at which age alone may raise the urgency. `None` if the
    /// segment is empty, has no age limit, or has reached it.
    pub fn next_age_deadline(&self, now: Tick) -> Option<Tick> {
        // Wake at a fifth of the age too: the crowd may have grown, and a roll may then be due
        // from a quarter on.
        let ages_us = [
            self.max_age_us / 5,
            self.soft_age_us(),
            self.switch_age_us(),
        ];
        let deadlines = ages_us.map(|age_us| self.opened.after_us(age_us));
        deadlines
            .into_iter()
            .filter(|at| self.ages() && *at > now)
            .min()
    }

    /// Returns the current rates and roll latency.
    pub fn pace(&self, now: Tick) -> RollPace {
        RollPace {
            rate_bytes_per_s: self.bytes.rate.per_s_at(now),
            rate_records_per_s: self.records.rate.per_s_at(now),
            roll_latency_us: self.roll_latency_us,
            spread_period_us: 0,
        }
    }

    /// Returns the pace for the successor, after a switch that has waited for `switch_wait_us`.
    /// A requested or late switch may be one of many, so the successor then takes a new place.
    pub fn pace_for_successor(&self, now: Tick, switch_wait_us: u64) -> RollPace {
        let is_on_time = self.requested.is_none() && switch_wait_us < LATE_SWITCH_US;
        let mut pace = self.pace(now);
        if is_on_time && (self.spread_us > 0 || self.spread_period_us > 0) {
            pace.spread_period_us = self.period_us(now);
        }
        pace
    }

    /// Returns the age at which the segment would reach its first limit, at its mean rate so far.
    fn period_us(&self, now: Tick) -> u64 {
        let age_us = u128::from(now.since(self.opened));
        let until_full = [&self.bytes, &self.records].map(|size| {
            let full_us = (age_us * u128::from(size.hard_cap)).checked_div(size.used.into());
            full_us.and_then(|us| u64::try_from(us).ok())
        });
        let until_old = self.ages().then_some(self.max_age_us);
        until_full
            .into_iter()
            .chain([until_old])
            .flatten()
            .min()
            .unwrap_or(0)
    }

    /// Returns the total size of the batches appended so far.
    pub fn bytes(&self) -> u64 {
        self.bytes.used
    }

    /// Returns the size and the marks of the limit that `segment` has used the largest share of.
    pub fn gauge(&self, now: Tick, segment: SegmentId) -> HeadGauge {
        let of = |unit, size: &Size| HeadGauge {
            segment,
            unit,
            used: size.used,
            soft_mark: self.soft_mark(size),
            hard_cap: size.hard_cap,
        };
        let age = self.ages().then(|| HeadGauge {
            segment,
            unit: GaugeUnit::Millis,
            used: now.since(self.opened) / 1000,
            soft_mark: self.soft_age_us() / 1000,
            hard_cap: self.max_age_us / 1000,
        });
        let share = |it: &HeadGauge| it.used as f64 / it.hard_cap as f64;
        let mut fullest = of(GaugeUnit::Bytes, &self.bytes);
        for other in age
            .into_iter()
            .chain([of(GaugeUnit::Records, &self.records)])
        {
            if share(&other) > share(&fullest) {
                fullest = other;
            }
        }
        fullest
    }

    /// Returns how many bytes the segment is past its hard cap, or 0.
    pub fn over_hard_bytes(&self) -> u64 {
        self.bytes.used.saturating_sub(self.bytes.hard_cap)
    }

    /// Returns why the switch is due: the first that applies of bytes, records, age and a request.
    /// `Age` if none applies.
    pub fn switch_cause(&self, now: Tick) -> RollCause {
        self.cause(now, |size| self.is_past_switch_mark(size))
    }

    fn cause(&self, now: Tick, reached: impl Fn(&Size) -> bool) -> RollCause {
        let too_old = self.max_age_us != 0 && now.since(self.opened) >= self.max_age_us;
        match self.requested {
            _ if reached(&self.bytes) => RollCause::Bytes,
            _ if reached(&self.records) => RollCause::Records,
            Some(reason) if !too_old => RollCause::Asked(reason),
            _ => RollCause::Age,
        }
    }

    /// Explains an announcement made now: its cause, and how the soft mark was computed.
    pub fn announcement(&self, now: Tick) -> Announcement {
        let cause = self.cause(now, |size| {
            self.is_past_soft_mark(size) || self.is_unhurried(now) && self.nears(size)
        });
        // Age is a size in milliseconds that grows by 1000 per second.
        let mut age = Size::empty(self.max_age_us / 1000, now, 1000);
        age.used = now.since(self.opened) / 1000;
        let (size, mark) = match cause {
            RollCause::Bytes | RollCause::Asked(_) => (&self.bytes, self.soft_bytes()),
            RollCause::Records => (&self.records, self.soft_mark(&self.records)),
            RollCause::Age => (&age, self.soft_age_us() / 1000),
        };
        let lead = size.rate.amount_in(self.lead_us());
        let basis = match self.anticipation {
            Anticipation::AtOpen => MarkBasis::AtOpen,
            Anticipation::Off => MarkBasis::Off,
            Anticipation::Soft if self.roll_latency_us == 0 => MarkBasis::Unmeasured,
            Anticipation::Soft if lead >= size.hard_cap / FLOOR_DIVISOR => MarkBasis::Lead,
            Anticipation::Soft => MarkBasis::Floor,
        };
        Announcement {
            cause,
            basis,
            hard: self.switch_mark(size),
            mark,
            fill: size.used,
            lead,
            rate_per_s: size.rate.per_s(),
            roll_latency_us: self.lead_us() / SAFETY,
            safety: SAFETY,
        }
    }
}

/// Returns the mark that lies `lead` below `limit`, or a tenth of `limit` below it if that is more.
/// Never below 0.
fn ahead_of(limit: u64, lead: u64) -> u64 {
    limit.saturating_sub(lead.max(limit / FLOOR_DIVISOR))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rate::WINDOW_US;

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
        assert_eq!(next.spread_period_us, 0);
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
}
