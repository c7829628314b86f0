//! Estimates how fast a segment or a node is written.

use seam_wire::Tick;

/// Rates are averaged over windows of this length.
pub const WINDOW_US: u64 = 100_000;
/// After this many windows, an old average no longer matters. Bounds the work after a long pause.
const FORGOTTEN_WINDOWS: u64 = 64;

/// An estimate of bytes or records per second. It is the higher of a quick and a slow moving
/// average, so it follows a rise at once and a fall slowly.
#[derive(Clone, Copy, Debug, Default)]
pub struct Rate {
    window_start: Tick,
    /// The amount added since `window_start`.
    in_window: u64,
    /// Jumps to a higher window's rate, and falls halfway to a lower one; after a pause of several
    /// windows, all the way.
    quick_per_s: u64,
    /// Moves an eighth of the way to each window's rate.
    slow_per_s: u64,
}

impl Rate {
    pub fn seeded(now: Tick, per_s: u64) -> Self {
        Rate {
            window_start: now,
            in_window: 0,
            quick_per_s: per_s,
            slow_per_s: per_s,
        }
    }

    pub fn add(&mut self, now: Tick, amount: u64) {
        self.roll_window(now);
        self.in_window += amount;
    }

    /// If a full window has passed, folds its amount into the averages and starts a new window.
    fn roll_window(&mut self, now: Tick) {
        let elapsed = now.since(self.window_start);
        let windows = elapsed / WINDOW_US;
        if windows == 0 {
            return;
        }
        let per_s = self.in_window.saturating_mul(1_000_000) / elapsed;
        let settled = if windows == 1 {
            (self.quick_per_s + per_s) / 2
        } else {
            per_s
        };
        self.quick_per_s = settled.max(per_s);
        for _ in 0..windows.min(FORGOTTEN_WINDOWS) {
            self.slow_per_s = (self.slow_per_s * 7 + per_s) / 8;
        }
        self.window_start = now;
        self.in_window = 0;
    }

    pub fn per_s(&self) -> u64 {
        self.quick_per_s.max(self.slow_per_s)
    }

    /// Returns the rate including the time that has passed since the last append.
    pub fn per_s_at(mut self, now: Tick) -> u64 {
        self.roll_window(now);
        self.per_s()
    }

    /// Returns the amount that is expected to arrive within `duration_us`.
    pub fn amount_in(&self, duration_us: u64) -> u64 {
        let amount = u128::from(self.per_s()) * u128::from(duration_us) / 1_000_000;
        u64::try_from(amount).unwrap_or(u64::MAX)
    }
}
