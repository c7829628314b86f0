//! Chooses the rates of a search for the highest one that keeps a p99.
//!
//! Short trials double the rate until one misses, and then bisect. A run of the full length must
//! confirm the result, because a short trial can be lucky. If it misses, the rate falls.

/// The bisection ends when the two bounds differ by less than this share.
const PRECISION: f64 = 0.05;
/// Below this rate, a trial has too few records for a p99.
const RATE_MIN: u64 = 20;
const CONFIRMATIONS_MAX: u32 = 4;

/// The next load of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trial {
    pub rate_per_s: u64,
    /// Whether it has the full length.
    pub confirms: bool,
}

pub struct Search {
    pub trial: Trial,
    /// The highest rate that has kept the p99 in a short trial, or 0.
    kept: u64,
    /// The lowest rate that has missed it.
    missed: Option<u64>,
    confirmations: u32,
}

impl Search {
    pub fn new(first_rate: u64) -> Self {
        Search {
            trial: Trial {
                rate_per_s: first_rate.max(RATE_MIN),
                confirms: false,
            },
            kept: 0,
            missed: None,
            confirmations: 0,
        }
    }

    /// Takes the outcome of the current trial. Returns whether another follows.
    pub fn proceed(&mut self, has_kept: bool) -> bool {
        let rate = self.trial.rate_per_s;
        if self.trial.confirms {
            self.confirmations += 1;
            // The rate falls by 10, 20 and 30 %.
            let lower = rate - rate * u64::from(self.confirmations) / 10;
            self.trial.rate_per_s = lower;
            return !has_kept && self.confirmations < CONFIRMATIONS_MAX && lower >= RATE_MIN;
        }
        if has_kept {
            self.kept = rate;
        } else {
            self.missed = Some(rate);
        }
        let is_narrow = |missed: u64| missed as f64 <= self.kept as f64 * (1.0 + PRECISION);
        let (rate_per_s, confirms) = match self.missed {
            None => (rate * 2, false),
            Some(missed) if is_narrow(missed) || missed == self.kept + 1 => (self.kept, true),
            Some(missed) => (self.kept.midpoint(missed), false),
        };
        self.trial = Trial {
            rate_per_s,
            confirms,
        };
        rate_per_s >= RATE_MIN
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Searches a cluster that keeps the p99 up to one rate in short trials, and up to another in
    /// long ones. Returns the confirmed rate.
    fn found(short_limit: u64, long_limit: u64) -> Option<u64> {
        let mut search = Search::new(1_000);
        for _ in 0..25 {
            let trial = search.trial;
            let limit = if trial.confirms {
                long_limit
            } else {
                short_limit
            };
            let has_kept = trial.rate_per_s <= limit;
            if !search.proceed(has_kept) {
                return (has_kept && trial.confirms).then_some(trial.rate_per_s);
            }
        }
        panic!("the search does not end");
    }

    #[test]
    fn it_finds_the_limit_from_above_and_from_below() {
        for limit in [35, 700, 1_000, 54_321, 3_000_000] {
            let rate = found(limit, limit).expect("a rate");
            assert!(rate <= limit && rate * 105 >= limit * 100, "{rate}");
        }
    }

    #[test]
    fn only_a_confirmed_rate_counts() {
        assert_eq!(found(8_000, 6_000), Some(5_760));
        assert_eq!(found(8_000, 1_000), None);
        assert_eq!(found(0, 0), None);
    }
}
