//! Time windows, and the boundary window of a roll.
//!
//! A boundary window starts 50 ms before the new segment's first record is due. It ends 200 ms
//! after that time, or later when the backlog that the roll caused has drained.

use crate::measure::sample::Sample;
use crate::measure::stats;

/// A period on the run's clock. It includes `start_us` and excludes `end_us`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Window {
    pub start_us: u64,
    pub end_us: u64,
}

impl Window {
    pub fn new(start_us: u64, end_us: u64) -> Self {
        Window { start_us, end_us }
    }

    pub fn overlaps(&self, other: &Window) -> bool {
        self.start_us < other.end_us && other.start_us < self.end_us
    }

    /// Returns 0 if the end lies before the start.
    pub fn len_us(&self) -> u64 {
        self.end_us.saturating_sub(self.start_us)
    }

    pub fn contains(&self, t_us: u64) -> bool {
        (self.start_us..self.end_us).contains(&t_us)
    }

    /// Returns whether `inner` lies wholly within this window.
    pub fn covers(&self, inner: &Window) -> bool {
        self.start_us <= inner.start_us && inner.end_us <= self.end_us
    }

    /// Returns the smallest window that covers both.
    pub fn union(&self, other: &Window) -> Window {
        Window {
            start_us: self.start_us.min(other.start_us),
            end_us: self.end_us.max(other.end_us),
        }
    }
}

/// The extent of a boundary window around the due time of the new segment's first record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WindowShape {
    pub before_us: u64,
    /// The minimum; a backlog can extend the window.
    pub after_us: u64,
    /// A backlog extends the window no further than this.
    pub after_max_us: u64,
    /// The backlog counts as drained when all records due in a period of this length have an
    /// ordinary latency: at most three times the median, or at most 1 ms above it.
    pub calm_us: u64,
}

impl WindowShape {
    /// Returns the length of a window that no backlog extends.
    pub fn len_us(&self) -> u64 {
        self.before_us + self.after_us
    }
}

impl Default for WindowShape {
    fn default() -> Self {
        WindowShape {
            before_us: 50_000,
            after_us: 200_000,
            after_max_us: u64::MAX,
            calm_us: 10_000,
        }
    }
}

/// The boundary window of one roll, in the acks or in the deliveries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Boundary {
    pub window: Window,
    /// The due time of the new segment's first record.
    pub first_due_us: u64,
    /// The latency of the new segment's first record.
    pub first_latency_us: u64,
    /// Whether the block of load ended before the backlog had drained. The window then reaches at
    /// least to the block's last due time, unless its shape limits it.
    pub undrained: bool,
}

/// Returns the highest latency that is no sign of a backlog: three times the median, and at least a
/// millisecond above it. Stalls do not move the median while they hit under half of the records.
fn ordinary_us(samples: &[Sample]) -> u64 {
    let median = stats::sorted(samples.iter().map(Sample::latency_us))[samples.len() / 2];
    (median * 3).max(median + 1_000)
}

/// Finds the boundary window of the roll whose new segment starts at offset `successor_start`.
/// `samples` are those of one block, sorted by due time. Returns `None` if all are below that
/// offset.
pub fn boundary(samples: &[Sample], successor_start: u64, shape: WindowShape) -> Option<Boundary> {
    let first = samples.iter().position(|s| s.offset >= successor_start)?;
    let first_due_us = samples[first].due_us;
    let drained_us = drained(&samples[first..], ordinary_us(samples), shape.calm_us);
    let block_end_us = samples.last().map_or(0, |s| s.due_us);
    let nominal_end_us = first_due_us + shape.after_us;
    let latest_end_us = first_due_us.saturating_add(shape.after_max_us);
    Some(Boundary {
        window: Window {
            start_us: first_due_us.saturating_sub(shape.before_us),
            end_us: drained_us
                .unwrap_or(block_end_us)
                .min(latest_end_us)
                .max(nominal_end_us),
        },
        first_due_us,
        first_latency_us: samples[first].latency_us(),
        undrained: drained_us.is_none(),
    })
}

/// Returns the completion time of the record that starts the first `calm_us` of ordinary latencies.
fn drained(samples: &[Sample], ordinary_us: u64, calm_us: u64) -> Option<u64> {
    let mut calm_since: Option<&Sample> = None;
    for sample in samples {
        if sample.latency_us() > ordinary_us {
            calm_since = None;
            continue;
        }
        let since = *calm_since.get_or_insert(sample);
        if sample.due_us - since.due_us >= calm_us {
            return Some(since.done_us);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000;

    /// Returns a second of records, 2 ms apart. Each takes 1 ms, plus the rest of `stall` (in ms).
    fn block(stall: std::ops::Range<u64>) -> Vec<Sample> {
        let held_until = |due: u64| {
            if stall.contains(&(due / MS)) {
                stall.end * MS
            } else {
                due
            }
        };
        let sample = |offset| Sample {
            due_us: offset * 2 * MS,
            done_us: held_until(offset * 2 * MS) + MS,
            offset,
        };
        (0..500).map(sample).collect()
    }

    fn roll_at(offset: u64, samples: &[Sample]) -> Boundary {
        boundary(samples, offset, WindowShape::default()).expect("the roll is in the block")
    }

    #[test]
    fn no_stall_a_short_stall_and_an_unrelated_stall_give_the_nominal_window() {
        for stall in [0..0, 400..450, 590..640] {
            let found = roll_at(200, &block(stall));
            assert_eq!(found.first_due_us, 400 * MS);
            assert_eq!(found.window, Window::new(350 * MS, 600 * MS));
            assert!(!found.undrained);
        }
    }

    #[test]
    fn a_backlog_extends_the_window_until_it_has_drained() {
        let found = roll_at(200, &block(400..700));
        assert_eq!(found.window, Window::new(350 * MS, 701 * MS));
    }

    #[test]
    fn a_backlog_that_never_drains_is_reported() {
        let found = roll_at(300, &block(600..2_000));
        assert!(found.undrained);
        assert_eq!(found.window.end_us, 998 * MS);
    }

    #[test]
    fn a_failed_append_is_skipped_and_a_roll_after_the_block_has_no_window() {
        let mut samples = block(0..0);
        samples.remove(200);
        assert_eq!(roll_at(200, &samples).first_due_us, 402 * MS);
        assert_eq!(boundary(&samples, 500, WindowShape::default()), None);
    }
}
