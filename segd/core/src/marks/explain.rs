//! Describes a segment's roll thresholds for operators: how full it is, and why a roll was
//! announced or due. Nothing here decides a roll.

use super::{FLOOR_DIVISOR, Marks, SAFETY, Size};
use seamlog_wire::gauges::{GaugeUnit, HeadGauge};
use seamlog_wire::report::{Announcement, MarkBasis, RollCause};
use seamlog_wire::topic::Anticipation;
use seamlog_wire::{SegmentId, Tick};

impl Marks {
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

    /// Returns why the switch is due: it tests bytes, records, age and a request in that order.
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
