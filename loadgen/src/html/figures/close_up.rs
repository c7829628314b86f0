//! Draws append latency around a roll, with all rolls of a mode overlaid.

use super::Plot;
use crate::html::scale::Scale;
use crate::html::svg::{Svg, at};
use crate::report::roll::{Mode, Run};

const HEIGHT: f64 = 268.0;
const PLOT_WIDTH: f64 = 468.0;

/// Draws the two rolling modes side by side. `y` is the latency scale.
pub fn draw(run: &Run, y: Scale) -> String {
    let mut svg = Svg::new(HEIGHT, "Append latency around a roll");
    for (mode, left) in Mode::ROLLING.into_iter().zip([64.0, 604.0]) {
        let series = &run.modes.get(mode).series;
        let colour = mode.key();
        let bins = &series.close_up;
        let from = bins.from_ms as f64;
        let width = bins.bin_ms as f64;
        let x = Scale::linear(from, from + (bins.p50_us.len() as f64 * width).max(1.0));
        let plot = Plot::new(left..left + PLOT_WIDTH, 28.0..HEIGHT - 38.0, x);
        plot.latency_grid(&mut svg, y, true);
        plot.rules(&mut svg, "roll strong", &[0.0]);
        let [max, p90, p50] = [&bins.max_us, &bins.p90_us, &bins.p50_us]
            .map(|values_us| plot.buckets(y, values_us, from, width));
        svg.band(&format!("band {colour}"), &max, &p50);
        svg.line(&format!("trace thin {colour}"), &p90);
        svg.line(&format!("trace bold {colour}"), &p50);
        plot.x_axis(&mut svg, &x.ticks(), |ms| format!("{ms:.0}"));
        let title = format!("{} {}, overlaid", series.roll_at_ms.len(), mode.label());
        plot.title(&mut svg, colour, &title);
        let name = "ms from the first record of the new segment";
        svg.text("axis-name", at(plot.right, plot.bottom + 34.0), name);
    }
    svg.finish()
}
