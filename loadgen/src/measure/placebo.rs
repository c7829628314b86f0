//! Places placebo windows, the control group for the windows around rolls.
//!
//! They are as long as the boundary windows and lie at random times of the same run, overlapping
//! neither a roll nor each other. A roll that is not felt looks like a placebo window.

use crate::measure::window::Window;
use rand::RngExt;
use rand::rngs::StdRng;

/// Places one window for each length, within `spans` and outside `taken`. Each position is drawn
/// uniformly from those still free. A length that no longer fits is skipped.
pub fn place(
    rng: &mut StdRng,
    spans: &[Window],
    taken: &[Window],
    lengths_us: &[u64],
) -> Vec<Window> {
    let mut free = subtract(spans, taken);
    let mut placed = Vec::with_capacity(lengths_us.len());
    for &len_us in lengths_us {
        if let Some(window) = draw(rng, &free, len_us) {
            free = subtract(&free, &[window]);
            placed.push(window);
        }
    }
    placed
}

/// Draws uniformly from all positions at which a window of `len_us` fits.
fn draw(rng: &mut StdRng, free: &[Window], len_us: u64) -> Option<Window> {
    let room = |w: &Window| (w.len_us() + 1).saturating_sub(len_us);
    let positions: u64 = free.iter().map(room).sum();
    if positions == 0 || len_us == 0 {
        return None;
    }
    let mut at = rng.random_range(0..positions);
    for gap in free {
        let room = room(gap);
        if at < room {
            let start_us = gap.start_us + at;
            return Some(Window::new(start_us, start_us + len_us));
        }
        at -= room;
    }
    None
}

/// Returns the parts of `spans` that `taken` does not cover, in order.
fn subtract(spans: &[Window], taken: &[Window]) -> Vec<Window> {
    let mut taken = taken.to_vec();
    taken.sort_by_key(|w| w.start_us);
    let mut free = Vec::new();
    for span in spans {
        let mut from = span.start_us;
        for hole in taken.iter().filter(|hole| hole.overlaps(span)) {
            if hole.start_us > from {
                free.push(Window::new(from, hole.start_us));
            }
            from = from.max(hole.end_us);
        }
        if from < span.end_us {
            free.push(Window::new(from, span.end_us));
        }
    }
    free
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng;

    fn window(start_us: u64, end_us: u64) -> Window {
        Window { start_us, end_us }
    }

    #[test]
    fn subtract_leaves_the_rest() {
        let free = subtract(
            &[window(0, 100), window(200, 300)],
            &[window(50, 60), window(0, 10), window(90, 250)],
        );
        assert_eq!(free, [window(10, 50), window(60, 90), window(250, 300)]);
    }

    #[test]
    fn placebos_stay_within_the_spans_and_overlap_nothing() {
        let spans = [window(0, 10_000), window(20_000, 30_000)];
        let taken = [
            window(1_000, 1_250),
            window(5_000, 5_400),
            window(21_000, 21_250),
        ];
        for seed in 0..200 {
            let mut rng = StdRng::seed_from_u64(seed);
            let placed = place(&mut rng, &spans, &taken, &[250; 20]);
            assert_eq!(placed.len(), 20);
            for (i, w) in placed.iter().enumerate() {
                assert_eq!(w.len_us(), 250);
                assert!(spans.iter().any(|span| span.covers(w)), "{w:?}");
                assert!(!taken.iter().any(|roll| roll.overlaps(w)), "{w:?}");
                assert!(!placed[..i].iter().any(|other| other.overlaps(w)), "{w:?}");
            }
        }
    }

    #[test]
    fn positions_are_uniform_over_the_free_time() {
        let mut rng = StdRng::seed_from_u64(1);
        let spans = [window(0, 1_100), window(5_000, 8_100)];
        let first = (0..4_000).filter(|_| place(&mut rng, &spans, &[], &[100])[0].start_us < 5_000);
        // 1,001 of 4,002 positions.
        assert!((900..1_100).contains(&first.count()));
    }

    #[test]
    fn a_window_that_does_not_fit_is_skipped() {
        let mut rng = StdRng::seed_from_u64(1);
        let placed = place(&mut rng, &[window(0, 100)], &[window(40, 60)], &[41, 40]);
        assert_eq!(placed.len(), 1);
    }
}
