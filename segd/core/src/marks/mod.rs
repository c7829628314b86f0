//! Tracks an open segment's size, age and append rate, and derives when to announce a roll, when to
//! switch, and when to hold appends back.
//!
//! `soft mark = hard cap - max(hard cap / 10, rate × roll latency × 3)`. The roll latency is the
//! time from an announcement to a ready candidate. Each primary passes it on to its successor.
//!
//! On a node with many rolls, each segment's `spread` makes its switch and its soft mark come
//! earlier, so that the rolls do not coincide.

mod explain;
mod spread;
#[cfg(test)]
mod tests;

pub use spread::{BEAT_US, SLOW_BEAT_US};

use crate::rate::Rate;
use seamlog_wire::meta::RollReason;
use seamlog_wire::msg::RollPace;
use seamlog_wire::topic::{Anticipation, TopicConfig};
use seamlog_wire::{SegmentId, Tick};
use spread::Spread;

/// A younger segment does not batch the steps of its roll with those of other rolls.
const UNHURRIED_AGE_US: u64 = 2_000_000;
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
    /// The segment is too old, `spread` has it switch early, or a roll was requested: switch,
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
    spread: Spread,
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
            spread: Spread::inherited(pace.spread_period_us),
            requested: None,
        }
    }

    /// Resets the age, and takes over the old segment's rates and roll latency. Keeps the size and
    /// any request. Called when the segment begins.
    pub fn restart(&mut self, now: Tick, pace: RollPace) {
        self.opened = now;
        self.bytes.rate = Rate::seeded(now, pace.rate_bytes_per_s);
        self.records.rate = Rate::seeded(now, pace.rate_records_per_s);
        self.roll_latency_us = pace.roll_latency_us;
        self.spread.period_us = pace.spread_period_us;
    }

    /// Adds one batch to the size and the rates.
    ///
    /// The age counts from the first batch. Otherwise idle ranges that get a record at the same
    /// time would all roll at once. A range that is out of step with the others counts from the
    /// segment's begin instead, unless the first batch comes after the soft mark of that age.
    pub fn appended(&mut self, now: Tick, bytes: u64, records: u64) {
        let age_us = now.since(self.opened);
        let is_late = self.records.used == 0 && self.max_age_us > 0 && age_us >= self.soft_age_us();
        if !self.spread.holds_for(age_us) || is_late {
            self.spread.period_us = 0;
        }
        if self.records.used == 0 && !self.spread.holds_for(self.max_age_us) {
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

    /// Moves the switch to a point that `segment` picks in the last `window_us` before the hard cap
    /// or the age limit. Moves nothing without anticipation, or if the range is spread already.
    pub fn spread_over(&mut self, window_us: u64, segment: SegmentId) {
        if self.anticipation != Anticipation::Off {
            self.spread.widen(window_us, segment);
        }
    }

    /// Returns the size at which the switch is due.
    fn switch_mark(&self, size: &Size) -> u64 {
        let growth_in = |us| size.rate.amount_in(us);
        self.spread.switch_size(size.hard_cap, growth_in)
    }

    fn is_past_switch_mark(&self, size: &Size) -> bool {
        size.used >= self.switch_mark(size)
    }

    fn switch_age_us(&self) -> u64 {
        self.spread.switch_age_us(self.max_age_us)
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

    /// Returns whether the segment rolls among many, and neither fills fast nor was asked to roll.
    pub fn is_unhurried(&self, now: Tick) -> bool {
        self.spread.is_among_many()
            && self.requested.is_none()
            && now.since(self.opened) >= UNHURRIED_AGE_US
    }

    /// Returns whether an unhurried segment will reach its soft mark of bytes or records within
    /// `SLOW_BEAT_US`, or with one more record.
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
        // Wake at a fifth of the age too: the node may have more rolls by then, and a roll may then
        // be due from a quarter on.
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

    /// Returns the successor's rates and roll latency, after a switch that waited `switch_wait_us`.
    /// A requested or late switch may be one of many, so the successor then takes a new place.
    pub fn pace_for_successor(&self, now: Tick, switch_wait_us: u64) -> RollPace {
        let mut pace = self.pace(now);
        if self.requested.is_none() && self.spread.survives(switch_wait_us) {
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

    /// Returns how many bytes the segment is past its hard cap, or 0.
    pub fn over_hard_bytes(&self) -> u64 {
        self.bytes.used.saturating_sub(self.bytes.hard_cap)
    }
}

/// Returns the mark that lies `lead` below `limit`, or a tenth of `limit` below it if that is more.
/// Never below 0.
fn ahead_of(limit: u64, lead: u64) -> u64 {
    limit.saturating_sub(lead.max(limit / FLOOR_DIVISOR))
}
