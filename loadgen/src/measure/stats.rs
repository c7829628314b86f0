//! Compares two samples: the Mann-Whitney U test, and differences with bootstrap intervals.
//!
//! Silences are skewed, so the rank test of Mann and Whitney (1947) suits them better than a
//! t-test. It uses the normal approximation with corrections for ties and continuity, which is good
//! from about eight values in each sample.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// Resamples of a bootstrap.
const RESAMPLES: usize = 4_000;

/// Collects `values` in ascending order.
pub fn sorted(values: impl IntoIterator<Item = u64>) -> Vec<u64> {
    let mut values = Vec::from_iter(values);
    values.sort_unstable();
    values
}

/// Returns the quantile `q` (0 to 1): the value of rank `ceil(q * len)`, counted from 1 and at
/// least 1. Returns 0 for an empty slice.
pub fn nearest_rank(sorted: &[u64], q: f64) -> u64 {
    let rank = (q * sorted.len() as f64 - 1e-9).ceil().max(1.0) as usize;
    sorted.get(rank - 1).copied().unwrap_or(0)
}

/// Returns the middle value, the mean of the two middle values, or 0 if there is no value.
pub fn median(sorted: &[u64]) -> f64 {
    let n = sorted.len();
    match (n, n % 2) {
        (0, _) => 0.0,
        (_, 1) => sorted[n / 2] as f64,
        _ => (sorted[n / 2 - 1] as f64 + sorted[n / 2] as f64) / 2.0,
    }
}

/// Two-sided p-value of the Mann-Whitney U test: the chance of samples at least this different if
/// both came from one distribution. `None` when either sample is empty.
pub fn mann_whitney(a: &[u64], b: &[u64]) -> Option<f64> {
    if a.is_empty() || b.is_empty() {
        return None;
    }
    let mut all: Vec<(u64, bool)> = a.iter().map(|v| (*v, true)).collect();
    all.extend(b.iter().map(|v| (*v, false)));
    all.sort_unstable();
    let (mut rank_sum_a, mut ties, mut ranked) = (0.0, 0.0, 0usize);
    for group in all.chunk_by(|x, y| x.0 == y.0) {
        let size = group.len() as f64;
        let mean_rank = ranked as f64 + (size + 1.0) / 2.0;
        rank_sum_a += mean_rank * group.iter().filter(|x| x.1).count() as f64;
        ties += size.powi(3) - size;
        ranked += group.len();
    }
    let n_a = a.len() as f64;
    let n_b = b.len() as f64;
    let n = all.len() as f64;
    let u = rank_sum_a - n_a * (n_a + 1.0) / 2.0;
    let variance = n_a * n_b / 12.0 * ((n + 1.0) - ties / (n * (n - 1.0)));
    if variance <= 0.0 {
        return Some(1.0);
    }
    let distance = ((u - n_a * n_b / 2.0).abs() - 0.5).max(0.0);
    Some(erfc(distance / variance.sqrt() / std::f64::consts::SQRT_2))
}

/// The difference of a statistic between two samples, with its bootstrap distribution.
#[derive(Debug, Default, PartialEq)]
pub struct Difference {
    /// The difference between the samples themselves.
    observed: f64,
    /// The difference in each resample. Empty if a sample was empty.
    resampled: Vec<f64>,
}

impl Difference {
    /// Computes `statistic(a) - statistic(b)`, for the samples and for resamples drawn with `seed`.
    /// `statistic` is given sorted values. If a sample is empty, the value and the interval are 0.
    pub fn new(a: &[u64], b: &[u64], statistic: fn(&[u64]) -> f64, seed: u64) -> Self {
        if a.is_empty() || b.is_empty() {
            return Difference::default();
        }
        let a = sorted(a.to_vec());
        let b = sorted(b.to_vec());
        let mut rng = StdRng::seed_from_u64(seed);
        let mut draw = |values: &[u64]| {
            let drawn = (0..values.len()).map(|_| values[rng.random_range(0..values.len())]);
            statistic(&sorted(drawn))
        };
        Difference {
            observed: statistic(&a) - statistic(&b),
            resampled: (0..RESAMPLES).map(|_| draw(&a) - draw(&b)).collect(),
        }
    }

    /// Subtracts `other`, resample by resample. It must have another seed, so that the resamples
    /// are independent. `None` if any of the four samples was empty.
    pub fn minus(&self, other: &Difference) -> Option<Difference> {
        let pairs = self.resampled.iter().zip(&other.resampled);
        (pairs.len() > 0).then(|| Difference {
            observed: self.observed - other.observed,
            resampled: pairs.map(|(own, other)| own - other).collect(),
        })
    }

    /// Returns the observed difference, rounded.
    pub fn value(&self) -> i64 {
        self.observed.round() as i64
    }

    /// Returns the lower and the upper bound of the 95 % percentile interval, rounded.
    pub fn interval(&self) -> (i64, i64) {
        let mut draws: Vec<i64> = self.resampled.iter().map(|d| d.round() as i64).collect();
        draws.sort_unstable();
        let at = |q: f64| draws.get(((RESAMPLES - 1) as f64 * q).round() as usize);
        (*at(0.025).unwrap_or(&0), *at(0.975).unwrap_or(&0))
    }
}

/// The complementary error function for `x >= 0`, to about ten digits. It uses a series near 0 and
/// a continued fraction beyond (Abramowitz and Stegun, 7.1.6 and 7.1.14).
fn erfc(x: f64) -> f64 {
    let scale = (-x * x).exp() / std::f64::consts::PI.sqrt();
    if x < 2.0 {
        let mut term = x;
        let mut sum = x;
        let mut k = 0.0;
        while term > sum * 1e-16 {
            k += 1.0;
            term *= 2.0 * x * x / (2.0 * k + 1.0);
            sum += term;
        }
        1.0 - 2.0 * scale * sum
    } else {
        let tail = (1..=60)
            .rev()
            .fold(0.0, |tail, k| f64::from(k) / 2.0 / (x + tail));
        scale / (x + tail)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn normal(rng: &mut StdRng) -> f64 {
        let (u, v): (f64, f64) = (rng.random_range(f64::MIN_POSITIVE..1.0), rng.random());
        (-2.0 * u.ln()).sqrt() * (std::f64::consts::TAU * v).cos()
    }

    /// Log-normal silences around 2 ms, moved by `shift_us`.
    fn silences(rng: &mut StdRng, n: usize, shift_us: f64) -> Vec<u64> {
        (0..n)
            .map(|_| (2_000.0 * (0.4 * normal(rng)).exp() + shift_us) as u64)
            .collect()
    }

    #[test]
    fn erfc_matches_the_tables() {
        for (x, want) in [
            (0.0, 1.0),
            (0.5, 0.479_500_122),
            (1.0, 0.157_299_207),
            (2.0, 0.004_677_735),
            (3.0, 2.209e-5),
        ] {
            assert!((erfc(x) - want).abs() < 1e-8, "erfc({x}) = {}", erfc(x));
        }
        assert!(
            (erfc(1.999_999) - erfc(2.000_001)).abs() < 1e-7,
            "the two branches meet"
        );
    }

    #[test]
    fn mann_whitney_textbook_example() {
        // U = 4 of n = 5 and 5: z = (12.5 - 4 - 0.5) / sqrt(22.9167) = 1.6711, two-sided p =
        // 0.0947.
        let p = mann_whitney(&[1, 2, 3, 5, 8], &[4, 6, 7, 9, 10]).expect("both sides have values");
        assert!((p - 0.0947).abs() < 2e-4, "{p}");
    }

    #[test]
    fn symmetric_and_all_tied() {
        let a = [3, 9, 4, 4, 7];
        let b = [4, 5, 11, 12, 4, 6];
        assert_eq!(mann_whitney(&a, &b), mann_whitney(&b, &a));
        assert_eq!(mann_whitney(&[5; 10], &[5; 20]), Some(1.0));
        assert_eq!(mann_whitney(&[], &[1]), None);
    }

    #[test]
    fn equal_distributions_raise_few_false_alarms() {
        let mut rng = StdRng::seed_from_u64(42);
        let alarms = (0..1_000).filter(|_| {
            let (a, b) = (silences(&mut rng, 30, 0.0), silences(&mut rng, 60, 0.0));
            mann_whitney(&a, &b).is_some_and(|p| p <= 0.05)
        });
        // 50 expected of a level-0.05 test, standard deviation 7.
        let alarms = alarms.count();
        assert!((25..=75).contains(&alarms), "{alarms}");
    }

    #[test]
    fn a_shift_is_detected() {
        let mut rng = StdRng::seed_from_u64(43);
        let found = (0..200).filter(|_| {
            let (a, b) = (silences(&mut rng, 30, 1_000.0), silences(&mut rng, 60, 0.0));
            mann_whitney(&a, &b).is_some_and(|p| p < 0.05)
        });
        assert!(found.count() >= 190);
        let stalled = silences(&mut rng, 30, 80_000.0);
        assert!(mann_whitney(&stalled, &silences(&mut rng, 60, 0.0)).is_some_and(|p| p < 1e-10));
    }

    #[test]
    fn interval_covers_the_true_difference() {
        let mut rng = StdRng::seed_from_u64(44);
        let covered = (0..100).filter(|round| {
            let (a, b) = (silences(&mut rng, 40, 500.0), silences(&mut rng, 80, 0.0));
            let difference = Difference::new(&a, &b, median, *round);
            let (low, high) = difference.interval();
            assert!((low..=high).contains(&difference.value()));
            (low..=high).contains(&500)
        });
        let covered = covered.count();
        assert!(covered >= 85, "{covered} of about 95");
    }

    #[test]
    fn a_difference_of_differences_cancels_a_shift_of_both_samples() {
        let mut rng = StdRng::seed_from_u64(45);
        let mut found = |shift_us, noise_us| {
            let boundary = silences(&mut rng, 40, noise_us + shift_us);
            let placebo = silences(&mut rng, 80, noise_us);
            let before = (silences(&mut rng, 40, 0.0), silences(&mut rng, 80, 0.0));
            let now = Difference::new(&boundary, &placebo, median, 1);
            let growth = now.minus(&Difference::new(&before.0, &before.1, median, !1));
            growth.expect("no sample is empty").interval()
        };
        let (low, high) = found(0.0, 8_000.0);
        assert!(low < 0 && high > 0, "both grew: {low} to {high}");
        let (low, high) = found(20_000.0, 8_000.0);
        assert!(low > 18_000 && high < 22_000, "{low} to {high}");
    }

    #[test]
    fn same_seed_same_interval() {
        let (a, b) = ([5, 9, 1, 7, 4, 4], [2, 8, 3, 9, 5, 6]);
        let from_a = |b: &[u64]| Difference::new(&a, b, median, 3);
        assert_eq!(from_a(&b), from_a(&b));
        assert_eq!((from_a(&[]).value(), from_a(&[]).interval()), (0, (0, 0)));
    }

    #[test]
    fn ranks() {
        let values: Vec<u64> = (1..=100).collect();
        assert_eq!(nearest_rank(&values, 0.99), 99);
        assert_eq!(nearest_rank(&values, 0.5), 50);
        assert_eq!(nearest_rank(&values, 1.0), 100);
        assert_eq!(nearest_rank(&[7], 0.5), 7);
        assert_eq!(median(&[1, 2]), 1.5);
    }
}
