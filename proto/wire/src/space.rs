//! How much room a disk has, and when it will be full (ADR 30).

use crate::{Tick, TopicId};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// Operators are warned of a disk that fills within this many seconds: three days.
pub const WARN_WITHIN_S: u64 = 3 * 24 * 3600;

/// The number of intervals into which a [`SpaceGauge`] divides its `trend_ms`.
const TREND_STEPS: usize = 30;

/// What the free space of a disk allows, from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SpaceLevel {
    #[default]
    Ok,
    /// The node gets new segments only if no other node can take them.
    Low,
    /// The node also takes no appends. It still serves reads, rolls, trims and deletes.
    Full,
}

/// A disk as its own process judges it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskSpace {
    pub level: SpaceLevel,
    /// The size of the file system; 0 if unknown.
    pub total_bytes: u64,
    /// Seconds until the disk is full at the present rate, whoever writes to it. `None` if it is
    /// not filling, is full already, or was not watched for long enough.
    pub full_in_s: Option<u64>,
}

impl DiskSpace {
    /// Returns whether the disk is low or full, or fills within three days.
    pub fn needs_attention(&self) -> bool {
        self.level != SpaceLevel::Ok || self.full_in_s.is_some_and(|s| s <= WARN_WITHIN_S)
    }
}

/// What a node's heartbeat says about its disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpaceReport {
    pub disk: DiskSpace,
    /// The topics with the most bytes on the node, largest first. The node counts them only while
    /// its disk needs attention.
    pub largest: [Option<(TopicId, u64)>; 3],
}

/// The size of a topic's files on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicBytes {
    pub topic: String,
    pub bytes: u64,
}

/// Returns a remark such as ` (largest topics: a 3 GiB, b 1 GiB)`; empty if there are no `topics`.
pub fn largest_text(topics: &[TopicBytes]) -> String {
    let text = |it: &TopicBytes| format!("{} {}", it.topic, crate::units::bytes_rough(it.bytes));
    match Vec::from_iter(topics.iter().map(text)).join(", ") {
        list if list.is_empty() => list,
        list => format!(" (largest topics: {list})"),
    }
}

/// Turns readings of a disk's free space into a level and a forecast.
#[derive(Clone, Debug, Default)]
pub struct SpaceGauge {
    low_bytes: u64,
    full_bytes: u64,
    /// The time between two of `samples`.
    step_ms: u64,
    level: SpaceLevel,
    /// Earlier readings of the free bytes, oldest first.
    samples: VecDeque<(Tick, u64)>,
    /// When the next sample is due; `None` before the first reading.
    sample_at: Option<Tick>,
}

impl SpaceGauge {
    /// The disk is low below `low_bytes` or a tenth of its size, and full below `full_bytes` or a
    /// twentieth, whichever is less. The forecast uses the average rate of the last `trend_ms`.
    pub fn new(low_bytes: u64, full_bytes: u64, trend_ms: u64) -> Self {
        SpaceGauge {
            low_bytes,
            full_bytes,
            step_ms: trend_ms / TREND_STEPS as u64,
            ..SpaceGauge::default()
        }
    }

    /// Records a measurement. The disk leaves a level only when its free space is a quarter above
    /// that level's threshold, so that the level does not flap.
    pub fn read(&mut self, now: Tick, free_bytes: u64, total_bytes: u64) -> DiskSpace {
        let full = self.full_bytes.min(total_bytes / 20);
        let low = self.low_bytes.min(total_bytes / 10);
        let is_reached = |&(level, mark): &(SpaceLevel, u64)| {
            free_bytes <= mark + if self.level >= level { mark / 4 } else { 0 }
        };
        let marks = [(SpaceLevel::Full, full), (SpaceLevel::Low, low)];
        let reached = marks.into_iter().find(is_reached);
        self.level = reached.map_or(SpaceLevel::Ok, |(level, _)| level);
        // The first step has no sample, because a new process creates its journal then.
        let next = now.after_ms(self.step_ms);
        if now >= *self.sample_at.get_or_insert(next) {
            self.sample_at = Some(next);
            if self.samples.len() > TREND_STEPS {
                self.samples.pop_front();
            }
            self.samples.push_back((now, free_bytes));
        }
        DiskSpace {
            level: self.level,
            total_bytes,
            full_in_s: self.forecast(now, free_bytes, full),
        }
    }

    /// Returns the seconds until `free_bytes` fall to `mark`. Needs the readings of a whole
    /// `trend_ms`, because the first minutes of a process say little about the next days.
    fn forecast(&self, now: Tick, free_bytes: u64, mark: u64) -> Option<u64> {
        if self.samples.len() <= TREND_STEPS || self.level == SpaceLevel::Full {
            return None;
        }
        let (then, free_then) = self.samples[0];
        let used = u128::from(free_then.checked_sub(free_bytes)?);
        let left_us =
            (u128::from(free_bytes - mark) * u128::from(now.since(then))).checked_div(used);
        u64::try_from(left_us? / 1_000_000).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use SpaceLevel::{Full, Low, Ok};

    #[test]
    fn the_marks_shrink_with_the_disk_and_a_level_does_not_flap() {
        let mut gauge = SpaceGauge::new(4000, 400, 30_000);
        let mut levels =
            |total, free: [u64; 6]| free.map(|it| gauge.read(Tick(0), it, total).level);
        let expected = [Ok, Low, Full, Full, Low, Ok];
        assert_eq!(levels(1 << 40, [4001, 401, 400, 500, 5000, 5001]), expected);
        assert_eq!(levels(1000, [101, 51, 50, 62, 63, 126]), expected);
    }

    #[test]
    fn the_forecast_follows_the_present_rate_and_warns_three_days_ahead() {
        let mut gauge = SpaceGauge::new(0, 100, 30_000);
        let mut read = |second: u64, free| gauge.read(Tick(second * 1_000_000), free, 1 << 40);
        read(0, 1 << 39); // What the start uses does not count.
        for second in 1..100 {
            let left_s = WARN_WITHIN_S + 50 - second;
            let space = read(second, 100 + 7 * left_s);
            assert_eq!(space.full_in_s, (second > 30).then_some(left_s));
            assert_eq!(space.needs_attention(), second >= 50);
        }
        let steady = Vec::from_iter((100..132).map(|second| read(second, 5000).full_in_s));
        assert!(steady[0].is_some() && steady[31].is_none());
    }
}
