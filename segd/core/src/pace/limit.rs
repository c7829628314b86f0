//! Sets the rate of a node's background work from how long its appends wait (ADR 64).
//!
//! The node measures its *peak*, the rate of unlimited background work, and its *calm wait*, the
//! wait of appends without it. The limit is a share of the peak. The share falls while
//! appends wait longer than the calm wait allows, and rises otherwise.

use super::{Class, MAX_PAUSE_US};
use seamlog_wire::Tick;

/// The node judges the appends, and sets the limit, after each window of at least this length.
const WINDOW_US: u64 = 100_000;
/// The node measures the peak and the calm wait once in each cycle, and remembers two cycles.
const CYCLE_US: u64 = 15_000_000;
/// How long background work rests in each cycle. Its queues empty during the first window.
const REST_US: u64 = MAX_PAUSE_US;

/// Appends are slow if their mean wait exceeds this percentage of the calm wait.
const SLOW_PERCENT: u64 = 150;
/// Slow appends lower the share to this percentage. It exceeds half, because appends have already
/// lowered the measured peak.
const FLOOR_PERCENT: u64 = 60;
/// Appends suffer if their mean wait exceeds this percentage of the calm wait. The ack latency
/// rises by much less, because the wait is only a part of it, and the calm wait is that of the best
/// window.
const SUFFERING_PERCENT: u64 = 1_000;
/// Appends that suffer lower the share to this percentage.
const LEAST_PERCENT: u64 = 12;
/// The share rises by this much in each window that does not lower it.
const RISE_PERCENT: u64 = 2;

/// The limit never falls below this, so that no work starves.
const MIN_BYTES_PER_S: u64 = 8 << 20;
/// A shorter calm wait counts as this long, because waking a thread can take as much.
const MIN_CALM_WAIT_US: u64 = 250;
/// The node ignores fewer appends a second, such as a reader's commits, unless they wait long.
const MIN_APPENDS_PER_S: u64 = 100;

/// What has happened since `began`.
#[derive(Debug, Default)]
struct Window {
    began: Tick,
    background_bytes: u64,
    appends: u64,
    appended_bytes: u64,
    waited_us: u64,
}

/// The highest background rate and the shortest wait of one cycle, and its work on copies.
#[derive(Clone, Copy, Debug, Default)]
struct Cycle {
    began: Tick,
    peak_bytes_per_s: u64,
    calm_wait_us: Option<u64>,
    copied_bytes: u64,
}

/// The parts of a cycle, in their order.
#[derive(Clone, Copy, Debug)]
enum Phase {
    /// Work is unlimited until it has shown its peak beside appends. Light work stays here.
    Probe,
    /// Work stops, so that appends show their calm wait.
    Rest { until: Tick },
    /// Work has the share that the appends' waits allow.
    Steady,
}

#[derive(Debug)]
pub(super) struct Limit {
    window: Window,
    /// The current cycle, and the one before.
    cycles: [Cycle; 2],
    phase: Phase,
    /// The share of the peak. At 100 the work is unlimited.
    percent: u64,
    /// The rate of background work in the last window.
    background_bytes_per_s: u64,
    /// The rate of appends in the last window.
    pub appended_bytes_per_s: u64,
}

impl Limit {
    pub fn new() -> Self {
        Limit {
            window: Window::default(),
            cycles: Default::default(),
            phase: Phase::Probe,
            percent: 100,
            background_bytes_per_s: 0,
            appended_bytes_per_s: 0,
        }
    }

    pub fn count_append(&mut self, bytes: u64, waited_us: u64) {
        self.window.appends += 1;
        self.window.appended_bytes += bytes;
        self.window.waited_us += waited_us;
    }

    pub fn count_background(&mut self, class: Class, bytes: u64) {
        self.window.background_bytes += bytes;
        if class == Class::Upkeep {
            self.cycles[0].copied_bytes += bytes;
        }
    }

    /// Returns the limit for all background work together, or `None` while there is none.
    pub fn bytes_per_s(&self) -> Option<u64> {
        match self.phase {
            Phase::Probe => None,
            Phase::Rest { .. } | Phase::Steady => (self.percent < 100).then(|| self.share()),
        }
    }

    /// Returns for how much longer all work must stop.
    pub fn rest_us(&self, now: Tick) -> u64 {
        match self.phase {
            Phase::Rest { until } => until.since(now).min(REST_US),
            Phase::Probe | Phase::Steady => 0,
        }
    }

    /// Returns the peak, or the lowest limit if that is higher.
    pub fn peak_bytes_per_s(&self) -> u64 {
        let [current, last] = self.cycles.map(|cycle| cycle.peak_bytes_per_s);
        current.max(last).max(MIN_BYTES_PER_S)
    }

    /// Ends the window and the cycle if they are due. The oldest append has waited `waiting_us`.
    pub fn advance(&mut self, now: Tick, waiting_us: u64) {
        let length_us = now.since(self.window.began);
        if length_us < WINDOW_US {
            return;
        }
        let ended = std::mem::take(&mut self.window);
        self.window.began = now;
        let per_s = |count: u64| count.saturating_mul(1_000_000) / length_us;
        let is_busy = per_s(ended.appends) >= MIN_APPENDS_PER_S || ended.waited_us >= length_us / 4;
        let wait_us = is_busy.then(|| (ended.waited_us / ended.appends).max(MIN_CALM_WAIT_US));
        let rate = per_s(ended.background_bytes);

        self.appended_bytes_per_s = per_s(ended.appended_bytes);
        let stall_us = (waiting_us >= WINDOW_US).then_some(waiting_us);
        self.percent = self.next_percent(wait_us.or(stall_us), length_us);
        self.phase = match self.phase {
            Phase::Probe if is_busy && self.shows_peak(rate) => Phase::Rest {
                until: now.after_us(REST_US),
            },
            Phase::Rest { until } if now >= until => Phase::Steady,
            Phase::Probe | Phase::Rest { .. } | Phase::Steady => self.phase,
        };
        self.background_bytes_per_s = rate;

        let [current, last] = &mut self.cycles;
        current.peak_bytes_per_s = current.peak_bytes_per_s.max(rate);
        current.calm_wait_us = current.calm_wait_us.into_iter().chain(wait_us).min();
        if now.since(current.began) >= CYCLE_US {
            *last = std::mem::take(current);
            current.began = now;
            // The other node of a repair has a limit too. If each took that for its new peak, the
            // two would slow each other down in every cycle.
            if last.copied_bytes > MIN_BYTES_PER_S * CYCLE_US / 1_000_000 {
                current.peak_bytes_per_s = last.peak_bytes_per_s;
            }
            self.phase = Phase::Probe;
        }
    }

    /// Returns the share after a window with this mean wait; `None` stands for too few appends.
    fn next_percent(&self, wait_us: Option<u64>, length_us: u64) -> u64 {
        let calm_us = self.cycles.iter().filter_map(|it| it.calm_wait_us).min();
        let target = match wait_us.zip(calm_us).map(|(wait, calm)| wait * 100 / calm) {
            Some(percent) if percent > SUFFERING_PERCENT => LEAST_PERCENT,
            Some(percent) if percent > SLOW_PERCENT => FLOOR_PERCENT,
            Some(_) | None => 100,
        };
        let rise = RISE_PERCENT * (length_us / WINDOW_US);
        target.clamp(self.percent * 3 / 4, self.percent + rise)
    }

    /// Returns whether unlimited work at `rate` has stopped growing, and has come near its share
    /// for two windows. A burst or a stall would give too low a peak.
    fn shows_peak(&self, rate: u64) -> bool {
        rate <= self.peak_bytes_per_s() * 5 / 4
            && rate.min(self.background_bytes_per_s) >= self.share() * 3 / 4
    }

    /// Returns the share in bytes a second.
    fn share(&self) -> u64 {
        MIN_BYTES_PER_S.max(self.peak_bytes_per_s() * self.percent / 100)
    }
}
