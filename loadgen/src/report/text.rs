//! Formats durations and p-values for people.

/// Formats a duration with three significant digits, such as `1.23 ms`.
pub fn duration(us: u64) -> String {
    signed(us as i64)
}

/// Like [`duration`], with a minus sign if the value is negative.
pub fn signed(us: i64) -> String {
    let magnitude = us.unsigned_abs() as f64;
    let sign = if us < 0 { "−" } else { "" };
    if magnitude >= 1e6 {
        format!("{sign}{} s", digits(magnitude / 1e6))
    } else if magnitude >= 1e3 {
        format!("{sign}{} ms", digits(magnitude / 1e3))
    } else {
        format!("{sign}{magnitude:.0} µs")
    }
}

/// Like [`duration`], with a plus or minus sign unless the value is 0.
pub fn difference(us: i64) -> String {
    format!("{}{}", if us > 0 { "+" } else { "" }, signed(us))
}

fn digits(value: f64) -> String {
    if value >= 100.0 {
        format!("{value:.0}")
    } else if value >= 10.0 {
        format!("{value:.1}")
    } else {
        format!("{value:.2}")
    }
}

/// Formats a p-value, such as `p = 0.41`. `None` becomes a dash.
pub fn p_value(p: Option<f64>) -> String {
    match p {
        None => "–".to_owned(),
        Some(p) if p < 0.0001 => "p < 0.0001".to_owned(),
        Some(p) if p < 0.01 => format!("p = {p:.4}"),
        Some(p) => format!("p = {p:.2}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_suit_the_size() {
        assert_eq!(duration(0), "0 µs");
        assert_eq!(duration(999), "999 µs");
        assert_eq!(duration(1_234), "1.23 ms");
        assert_eq!(duration(251_400), "251 ms");
        assert_eq!(duration(12_340_000), "12.3 s");
        assert_eq!(difference(-1_500), "−1.50 ms");
        assert_eq!(difference(40), "+40 µs");
    }

    #[test]
    fn p_values_are_short() {
        assert_eq!(p_value(Some(0.4142)), "p = 0.41");
        assert_eq!(p_value(Some(1e-12)), "p < 0.0001");
        assert_eq!(p_value(None), "–");
    }
}
