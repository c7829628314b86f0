//! Finds the longest silence in a window: the longest time without an ack, or without a delivery.
//! An application notices a silence as a pause.

use crate::measure::window::Window;

/// Returns the length in microseconds of the longest part of `window` that contains none of the
/// sorted times `done_us`. A silence is cut off at the window's edges.
pub fn longest(done_us: &[u64], window: Window) -> u64 {
    let from = done_us.partition_point(|t| *t < window.start_us);
    let mut last = window.start_us;
    let mut longest = 0;
    for &done in done_us[from..].iter().take_while(|t| **t < window.end_us) {
        longest = longest.max(done - last);
        last = done;
    }
    longest.max(window.end_us.saturating_sub(last))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silence_ends_at_a_completion_or_at_the_edge_of_the_window() {
        let within = |done_us: &[u64]| longest(done_us, Window::new(100, 200));
        assert_eq!(within(&[100, 110, 150, 160, 199]), 40);
        assert_eq!(within(&[0, 130, 180, 900]), 50);
        assert_eq!(within(&[0, 190, 900]), 90, "cut off at the start");
        assert_eq!(within(&[99, 110]), 90, "cut off at the end");
        assert_eq!(within(&[0, 500]), 100);
        assert_eq!(within(&[]), 100);
    }
}
