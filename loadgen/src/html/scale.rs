//! Linear and logarithmic axes: where a value lies on them, and where their ticks go.

/// The values that an axis shows. `first` is at its left or bottom end, and may exceed `last`.
#[derive(Clone, Copy)]
pub struct Scale {
    logarithmic: bool,
    first: f64,
    last: f64,
}

impl Scale {
    pub fn linear(first: f64, last: f64) -> Self {
        Scale {
            logarithmic: false,
            first,
            last,
        }
    }

    /// Both values must be above 0.
    pub fn logarithmic(first: f64, last: f64) -> Self {
        Scale {
            logarithmic: true,
            first,
            last,
        }
    }

    /// Returns a logarithmic scale that shows all nonzero durations with a margin, and spans a
    /// factor of at least 30. Without such a duration it shows 100 µs to 100 ms.
    pub fn around(values_us: impl IntoIterator<Item = u64>) -> Self {
        let values_us = Vec::from_iter(values_us.into_iter().filter(|us| *us > 0));
        let (Some(low), Some(high)) = (values_us.iter().min(), values_us.iter().max()) else {
            return Scale::logarithmic(100.0, 100_000.0);
        };
        let low = *low as f64 / 1.3;
        let high = *high as f64 * 1.3;
        // Widen a narrow scale, so that nearly equal values do not look far apart.
        if high / low < 30.0 {
            return Scale::logarithmic(low / 2.0, low * 30.0);
        }
        Scale::logarithmic(low, high)
    }

    /// Returns the position of `value`, from 0 at `first` to 1 at `last`. Clamps other values.
    pub fn fraction(&self, value: f64) -> f64 {
        let map = |value: f64| if self.logarithmic { value.ln() } else { value };
        ((map(value) - map(self.first)) / (map(self.last) - map(self.first))).clamp(0.0, 1.0)
    }

    /// Returns round values along the axis, ascending. A logarithmic axis has powers of ten, and
    /// their triples if it is short. A linear axis has steps of 1, 2 or 5 times a power of ten.
    pub fn ticks(&self) -> Vec<f64> {
        let low = self.first.min(self.last);
        let high = self.first.max(self.last);
        if self.logarithmic {
            let decades = (high / low).log10();
            let within: &[f64] = if decades > 3.2 { &[1.0] } else { &[1.0, 3.0] };
            let powers = low.log10().floor() as i32..=high.log10().ceil() as i32;
            let all = powers.flat_map(|power| within.iter().map(move |m| m * 10f64.powi(power)));
            return all
                .filter(|t| (low * 0.999..=high * 1.001).contains(t))
                .collect();
        }
        let rough = (high - low) / 6.0;
        let power = 10f64.powf(rough.log10().floor());
        let mut steps = [1.0, 2.0, 5.0].into_iter().map(|factor| factor * power);
        let step = steps.find(|step| *step >= rough).unwrap_or(power * 10.0);
        let first = (low / step).ceil() as i64;
        (first..)
            .map(|i| i as f64 * step)
            .take_while(|t| *t <= high + step * 1e-6)
            .collect()
    }
}

/// Formats a tick of a duration axis, such as `3 ms`.
pub fn tick_label(us: f64) -> String {
    match us {
        us if us >= 999_500.0 => format!("{} s", trim(us / 1e6)),
        us if us >= 999.5 => format!("{} ms", trim(us / 1e3)),
        us => format!("{} µs", trim(us)),
    }
}

fn trim(value: f64) -> String {
    let text = format!("{value:.2}");
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions() {
        let log = Scale::logarithmic(100.0, 100_000.0);
        assert!((log.fraction(1_000.0) - 1.0 / 3.0).abs() < 1e-9);
        assert_eq!((log.fraction(1.0), log.fraction(0.0)), (0.0, 0.0));
        assert_eq!(Scale::linear(0.0, 60.0).fraction(15.0), 0.25);
    }

    #[test]
    fn ticks_are_round() {
        let linear = Scale::linear(0.0, 60.0).ticks();
        assert_eq!(linear, [0.0, 10.0, 20.0, 30.0, 40.0, 50.0, 60.0]);
        let log = Scale::logarithmic(200.0, 40_000.0).ticks();
        assert_eq!(log, [300.0, 1_000.0, 3_000.0, 10_000.0, 30_000.0]);
    }

    #[test]
    fn tick_labels() {
        assert_eq!(tick_label(300.0), "300 µs");
        assert_eq!(tick_label(1_000.0), "1 ms");
        assert_eq!(tick_label(1_000_000.0), "1 s");
    }

    #[test]
    fn a_scale_covers_its_values() {
        let Scale { first, last, .. } = Scale::around([900, 250_000]);
        assert!(first < 900.0 && last > 250_000.0);
        let Scale { first, last, .. } = Scale::around([1_000, 1_010]);
        assert!(first < 1_000.0 && last > 1_010.0 && last / first > 30.0);
        assert!(Scale::around([]).first > 0.0);
    }
}
