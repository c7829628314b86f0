//! The times at which records are due in an open loop.
//!
//! The schedule does not depend on the answers to earlier records. A stall of the cluster therefore
//! adds to the latency of every record that was due during the stall.

use crate::measure::window::Window;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// Returns the due times within `window`, ascending and in microseconds on the run's clock, for
/// `rate_per_s` records a second. A rate of 0 gives none.
///
/// Without a seed the times are evenly spaced, and the first is the window's start. With a seed
/// they form a Poisson process: each follows a random gap, and the rate holds only on average.
pub fn due_times(
    rate_per_s: u64,
    poisson_seed: Option<u64>,
    window: Window,
) -> impl Iterator<Item = u64> {
    let mut rng = poisson_seed.map(StdRng::seed_from_u64);
    // The sum of the random gaps. It keeps fractions of a microsecond, so the rate does not drift.
    let mut elapsed_us = 0.0;
    (0u64..).map_while(move |index| {
        let after_us = match &mut rng {
            // Computed from the start each time, so that rounding errors do not add up.
            None => (index * 1_000_000).checked_div(rate_per_s)?,
            Some(rng) => {
                let uniform: f64 = rng.random_range(f64::MIN_POSITIVE..1.0);
                elapsed_us += -uniform.ln() * 1e6 / rate_per_s as f64;
                elapsed_us as u64
            }
        };
        (after_us < window.len_us()).then(|| window.start_us + after_us)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fixed_never_drifts() {
        let due: Vec<u64> = due_times(3, None, Window::new(100, 10_000_100)).collect();
        assert_eq!(due.len(), 30);
        assert_eq!(due[3], 1_000_100);
        assert_eq!(due[27], 9_000_100);
    }

    #[test]
    fn poisson_has_its_rate_and_follows_its_seed() {
        let draw = |seed| Vec::from_iter(due_times(1_000, Some(seed), Window::new(0, 60_000_000)));
        let due = draw(7);
        // 60,000 expected, standard deviation 245.
        assert!((58_500..61_500).contains(&due.len()), "{}", due.len());
        assert!(due.is_sorted());
        assert_eq!(due, draw(7));
        assert_ne!(due, draw(8));
        let gaps: Vec<f64> = due.windows(2).map(|w| (w[1] - w[0]) as f64).collect();
        let mean = gaps.iter().sum::<f64>() / gaps.len() as f64;
        let deviation =
            (gaps.iter().map(|g| (g - mean).powi(2)).sum::<f64>() / gaps.len() as f64).sqrt();
        assert!(
            (0.95..1.05).contains(&(deviation / mean)),
            "an exponential's deviation equals its mean"
        );
    }

    #[test]
    fn no_rate_no_records() {
        assert_eq!(due_times(0, None, Window::new(0, 1_000_000)).count(), 0);
    }
}
