//! Draws the longest silence of each window as a dot, rolls above placebo, with a bar at each
//! median. If a mode's two rows of dots look alike, its rolls are not felt.

use super::Plot;
use crate::html::scale::{Scale, tick_label};
use crate::html::svg::{Svg, WIDTH, at};
use crate::measure::{sample::Side, stats};
use crate::report::roll::{Mode, Run};
use crate::report::{roll_table::verdict, text};

const ROW_HEIGHT: f64 = 30.0;
const PLOT_HEIGHT: f64 = ROWS.len() as f64 * ROW_HEIGHT;
/// The rows of a plot: label, mode, and whether the row shows placebo windows instead of rolls.
const ROWS: [(&str, Mode, bool); 5] = [
    ("reactive, at rolls", Mode::Reactive, false),
    ("placebo", Mode::Reactive, true),
    ("anticipatory, at rolls", Mode::Anticipatory, false),
    ("placebo", Mode::Anticipatory, true),
    ("no rolls, placebo", Mode::NoRolls, true),
];

/// Returns the silences of each of the [`ROWS`].
fn silences_us(run: &Run, side: Side) -> [Vec<u64>; 5] {
    ROWS.map(|(_, mode, placebo)| match (placebo, side) {
        (true, Side::Append) => run.modes.get(mode).placebo_append_us.clone(),
        (true, Side::Tail) => run.modes.get(mode).placebo_tail_us.clone(),
        (false, _) => run.modes.get(mode).roll_silences_us(side),
    })
}

/// Returns one scale that shows the silences of all runs.
pub fn scale(runs: &[Run]) -> Scale {
    let silences = |run| Side::BOTH.map(|side| silences_us(run, side).concat());
    Scale::around(runs.iter().flat_map(silences).flatten())
}

/// Draws one plot for acks and one for deliveries. `x` is the scale of the silences.
pub fn draw(run: &Run, x: Scale) -> String {
    let mut svg = Svg::new(2.0 * PLOT_HEIGHT + 110.0, "Silence at rolls beside placebo");
    for (side, top) in Side::BOTH.into_iter().zip([30.0, PLOT_HEIGHT + 72.0]) {
        let plot = Plot::new(190.0..WIDTH - 218.0, top..top + PLOT_HEIGHT, x);
        plot.title(&mut svg, "", &format!("longest {} silence", side.event()));
        plot.rules(&mut svg, "grid", &x.ticks());
        for (index, values_us) in silences_us(run, side).into_iter().enumerate() {
            let (label, mode, placebo) = ROWS[index];
            let y = top + (index as f64 + 0.5) * ROW_HEIGHT;
            svg.text("lane", at(plot.left - 12.0, y + 4.0), label);
            let class = format!("dot {} {}", mode.key(), if placebo { "hollow" } else { "" });
            dots(&mut svg, &plot, y, &class, values_us);
            if !placebo {
                let silence = run.modes.get(mode).silence(side);
                let excess = text::difference(silence.median_diff_us);
                let figures = format!("{}, medians {excess}", text::p_value(silence.p_value));
                svg.text("verdict", at(plot.right + 16.0, y + 12.0), verdict(silence));
                svg.text("aside", at(plot.right + 16.0, y + 28.0), &figures);
            }
        }
        plot.x_axis(&mut svg, &side.choose(Vec::new(), x.ticks()), tick_label);
    }
    svg.finish()
}

/// Draws one row of dots around the height `y`, and their median.
fn dots(svg: &mut Svg, plot: &Plot, y: f64, class: &str, values_us: Vec<u64>) {
    for (index, us) in values_us.iter().enumerate() {
        let centre = at(plot.x(*us as f64), y + jitter(index));
        svg.dot(class, centre, &text::duration(*us));
    }
    if !values_us.is_empty() {
        let x = plot.x(stats::median(&stats::sorted(values_us)));
        svg.vertical("median", x, y - ROW_HEIGHT * 0.42, y + ROW_HEIGHT * 0.42);
    }
}

/// Returns a dot's vertical offset in its row. A golden-ratio sequence spreads the dots evenly.
fn jitter(index: usize) -> f64 {
    ((index as f64 * 0.618_034).fract() - 0.5) * ROW_HEIGHT * 0.6
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jitter_stays_in_its_row() {
        assert!((0..1_000).all(|i| jitter(i).abs() <= ROW_HEIGHT * 0.3));
        assert_ne!(jitter(1), jitter(2));
    }
}
