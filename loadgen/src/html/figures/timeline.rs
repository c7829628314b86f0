//! Draws append latency over time, with one plot for each mode and a mark at each roll.

use super::Plot;
use crate::html::scale::Scale;
use crate::html::svg::{Svg, WIDTH, at};
use crate::report::roll::{Mode, Run, Series};

const PLOT_HEIGHT: f64 = 132.0;
const TITLE_HEIGHT: f64 = 26.0;
const HEIGHT: f64 = 3.0 * (PLOT_HEIGHT + TITLE_HEIGHT) + 34.0;

fn all_series(run: &Run) -> [&Series; 3] {
    Mode::ALL.map(|mode| &run.modes.get(mode).series)
}

/// Returns one scale that shows the append latencies of all runs.
pub fn scale(runs: &[Run]) -> Scale {
    let series = runs.iter().flat_map(all_series);
    Scale::around(series.flat_map(|s| s.append_max_us.iter().chain(&s.append_p50_us).copied()))
}

/// Draws the three modes below each other. `y` is the latency scale.
pub fn draw(run: &Run, y: Scale) -> String {
    let mut svg = Svg::new(HEIGHT, "Append latency over time in three modes");
    let lengths_ms = all_series(run).map(|s| s.append_max_us.len() as u64 * s.bucket_ms);
    let x = Scale::linear(0.0, lengths_ms.into_iter().fold(1_000, u64::max) as f64);
    for (index, mode) in Mode::ALL.into_iter().enumerate() {
        let series = &run.modes.get(mode).series;
        let colour = mode.key();
        let top = index as f64 * (PLOT_HEIGHT + TITLE_HEIGHT) + TITLE_HEIGHT;
        let plot = Plot::new(64.0..WIDTH - 8.0, top..top + PLOT_HEIGHT, x);
        plot.latency_grid(&mut svg, y, true);
        plot.rules(&mut svg, "seam", &series.block_at_ms);
        plot.rules(&mut svg, "roll", &series.roll_at_ms);
        for ms in &series.roll_at_ms {
            svg.rect("roll-flag", at(plot.x(*ms) - 2.0, top - 5.0), 4.0, 5.0, "");
        }
        let [max, p50] = [&series.append_max_us, &series.append_p50_us]
            .map(|values_us| plot.buckets(y, values_us, 0.0, series.bucket_ms as f64));
        svg.band(&format!("band {colour}"), &max, &p50);
        svg.line(&format!("trace {colour}"), &max);
        let is_lowest = mode == Mode::Anticipatory;
        let ticks = if is_lowest { x.ticks() } else { Vec::new() };
        plot.x_axis(&mut svg, &ticks, |ms| (ms / 1e3).to_string());
        plot.title(&mut svg, colour, mode.label());
        let rolls = format!("{} rolls", series.roll_at_ms.len());
        svg.text("aside end", at(plot.right, top - 10.0), &rolls);
    }
    let corner = at(WIDTH - 8.0, HEIGHT - 2.0);
    svg.text("axis-name", corner, "seconds of measured load");
    svg.finish()
}
