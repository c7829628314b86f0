//! The token bucket that enforces each rate of a quota (ADR 73).
//!
//! The bucket may go into debt. An amount of any size therefore passes, and the next one waits.

use crate::Tick;

const MICROS_PER_S: u128 = 1_000_000;

/// Counts what somebody uses of a rate, in any unit.
#[derive(Clone, Copy, Debug)]
pub struct TokenBucket {
    /// The tokens that the bucket gains in a second; at least 1.
    per_s: u64,
    /// A full bucket holds the tokens of this time.
    burst_us: u64,
    /// What the bucket lacked to be full at `counted_at`, in millionths of a token.
    missing: u128,
    counted_at: Tick,
}

impl TokenBucket {
    /// Creates a full bucket, which holds what `per_s` adds in `burst_us`. A rate of 0 counts as 1.
    pub fn new(per_s: u64, burst_us: u64) -> Self {
        TokenBucket {
            per_s: per_s.max(1),
            burst_us,
            missing: 0,
            counted_at: Tick(0),
        }
    }

    /// Changes the rate from `now` on. A higher rate shortens the present wait, and a lower one
    /// does not lengthen it.
    pub fn set_rate(&mut self, now: Tick, per_s: u64) {
        self.take(now, 0);
        let per_s = per_s.max(1);
        if per_s < self.per_s {
            self.missing = self.missing / u128::from(self.per_s) * u128::from(per_s);
        }
        self.per_s = per_s;
    }

    /// Takes `amount`, whether or not the bucket has it.
    pub fn take(&mut self, now: Tick, amount: u64) {
        let taken = u128::from(amount) * MICROS_PER_S;
        self.missing = self.missing_at(now).saturating_add(taken);
        self.counted_at = self.counted_at.max(now);
    }

    /// Returns how long the bucket stays in debt, or 0 if the next amount may pass.
    pub fn wait_us(&self, now: Tick) -> u64 {
        let until_full_us = self.missing_at(now).div_ceil(u128::from(self.per_s));
        let until_full_us = u64::try_from(until_full_us).unwrap_or(u64::MAX);
        until_full_us.saturating_sub(self.burst_us)
    }

    /// Returns whether a new bucket could replace this one.
    pub fn is_full(&self, now: Tick) -> bool {
        self.missing_at(now) == 0
    }

    fn missing_at(&self, now: Tick) -> u128 {
        let gained = u128::from(now.since(self.counted_at)) * u128::from(self.per_s);
        self.missing.saturating_sub(gained)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_pause_earns_one_burst_and_then_the_rate_holds() {
        let mut bucket = TokenBucket::new(3_000, 100_000);
        let start = Tick(3_600_000_000);
        let mut now = start;
        for _ in 0..3_000 {
            bucket.take(now, 7);
            now = now.after_us(bucket.wait_us(now));
        }
        assert_eq!(now.since(start), 6_900_000);
        assert!(!bucket.is_full(now) && bucket.is_full(now.after_ms(100)));
    }

    #[test]
    fn a_new_rate_never_lengthens_a_wait() {
        let mut bucket = TokenBucket::new(10, 0);
        let now = Tick(5);
        bucket.take(now, 100);
        bucket.set_rate(now, 100);
        assert_eq!(bucket.wait_us(now), 1_000_000);
        bucket.set_rate(now, 1);
        assert_eq!(bucket.wait_us(now), 1_000_000);
    }

    #[test]
    fn extreme_values_do_not_overflow() {
        let mut bucket = TokenBucket::new(0, 0);
        bucket.take(Tick(0), u64::MAX);
        assert_eq!(bucket.wait_us(Tick(0)), u64::MAX);
        bucket.set_rate(Tick(0), u64::MAX);
        assert!(bucket.is_full(Tick(u64::MAX)));
    }
}
