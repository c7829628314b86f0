//! Estimates how fast a segment or a node is written.

use seamlog_wire::Tick;

/// Rates are averaged over windows of this length.
pub const WINDOW_US: u64 = 100_000;
/// After this many windows, an old average no longer matters. Bounds the work after a long pause.
const FORGOTTEN_WINDOWS: u64 = 64;

/// An estimate of bytes or records per second. It is the higher of a quick and a slow moving
/// average, so it follows a rise at once and a fall slowly. The averages are amounts per 1,000
/// seconds, so that less than one record a second does not count as none.
#[derive(Clone, Copy, Debug, Default)]
pub struct Rate {
    window_start: Tick,
    /// The amount added since `window_start`.
    in_window: u64,
    /// Jumps to a higher window's rate, and falls halfway to a lower one; after a pause of several
    /// windows, all the way.
    quick: u64,
    /// Moves an eighth of the way to each window's rate.
    slow: u64,
}

impl Rate {
    pub fn seeded(now: Tick, per_s: u64) -> Self {
        Rate {
            window_start: now,
            in_window: 0,
            quick: per_s.saturating_mul(1000),
            slow: per_s.saturating_mul(1000),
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
        let latest = self.in_window.saturating_mul(1_000_000_000) / elapsed;
        let settled = if windows == 1 {
            self.quick.midpoint(latest)
        } else {
            latest
        };
        self.quick = settled.max(latest);
        for _ in 0..windows.min(FORGOTTEN_WINDOWS) {
            self.slow = self.slow.saturating_mul(7).saturating_add(latest) / 8;
        }
        self.window_start = now;
        self.in_window = 0;
    }

    pub fn per_s(&self) -> u64 {
        self.quick.max(self.slow) / 1000
    }

    /// Returns the rate including the time that has passed since the last append.
    pub fn per_s_at(mut self, now: Tick) -> u64 {
        self.roll_window(now);
        self.per_s()
    }

    /// Returns the amount that is expected to arrive within `duration_us`.
    pub fn amount_in(&self, duration_us: u64) -> u64 {
        let amount =
            u128::from(self.quick.max(self.slow)) * u128::from(duration_us) / 1_000_000_000;
        u64::try_from(amount).unwrap_or(u64::MAX)
    }
}
