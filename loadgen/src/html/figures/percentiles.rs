//! Draws percentile curves on logarithmic axes: one row for appends and one for tails, with one
//! column for each metadata round trip.

use super::Plot;
use crate::html::scale::Scale;
use crate::html::svg::{Svg, WIDTH, at};
use crate::measure::sample::Side;
use crate::report::roll::{Mode, Run};

const LEFT_MARGIN: f64 = 64.0;
const COLUMN_GAP: f64 = 44.0;
const ROW_HEIGHT: f64 = 246.0;
const PLOT_HEIGHT: f64 = 176.0;

pub fn draw(runs: &[Run]) -> String {
    let mut svg = Svg::new(2.0 * ROW_HEIGHT + 4.0, "Latency percentiles in three modes");
    let column_width = (WIDTH - LEFT_MARGIN - 26.0 + COLUMN_GAP) / runs.len().max(1) as f64;
    for (side, top) in Side::BOTH.into_iter().zip([28.0, 28.0 + ROW_HEIGHT]) {
        let curve = |run: &Run, mode| {
            let report = run.modes.get(mode);
            side.choose(&report.append_curve, &report.tail_curve)
                .clone()
        };
        let curves = |run| Mode::ALL.map(|mode| curve(run, mode)).concat();
        let y = Scale::around(runs.iter().flat_map(curves).map(|(_, us)| us));
        let shares = runs.iter().flat_map(curves).map(|(share, _)| share);
        let rarest = shares.fold(0.1, f64::min);
        let x = Scale::logarithmic(1.0, rarest);
        for (column, run) in runs.iter().enumerate() {
            let left = LEFT_MARGIN + column as f64 * column_width;
            let right = left + column_width - COLUMN_GAP;
            let plot = Plot::new(left..right, top..top + PLOT_HEIGHT, x);
            plot.latency_grid(&mut svg, y, column == 0);
            plot.percentile_axis(&mut svg, rarest);
            // The first line is broad, so that it stays visible where the last line covers it.
            for (mode, weight) in Mode::ALL.into_iter().zip(["broad", "bold", "bold"]) {
                let point = |(share, us)| at(plot.x(share), plot.y(y, us as f64));
                let points = Vec::from_iter(curve(run, mode).into_iter().map(point));
                svg.line(&format!("trace {weight} {}", mode.key()), &points);
            }
            let title = format!("{}, metadata {} ms", side.name(), run.metad_rtt_ms);
            plot.title(&mut svg, "", &title);
        }
    }
    svg.finish()
}
