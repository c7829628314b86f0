//! Draws the demo's picture: a few seconds of append latency with reactive and with anticipatory
//! rolls, on one linear scale.

use super::{Plot, file};
use crate::html::scale::Scale;
use crate::html::svg::{Svg, WIDTH, at};
use crate::report::roll::{Mode, Run};
use crate::report::text::duration;

const HEIGHT: f64 = 400.0;
const PLOT_WIDTH: f64 = 456.0;
/// The picture shows this much of the start of each mode's measured load.
const SHOWN_MS: u64 = 6_000;

/// Returns the picture of `run` as a whole SVG file.
pub fn draw(run: &Run) -> String {
    let shown_us = |mode| {
        let series = &run.modes.get(mode).series;
        let buckets = (SHOWN_MS / series.bucket_ms.max(1)) as usize;
        &series.append_max_us[..buckets.min(series.append_max_us.len())]
    };
    let highest_us = Mode::ROLLING
        .map(shown_us)
        .concat()
        .into_iter()
        .fold(1_000, u64::max);
    let y = Scale::linear(0.0, highest_us as f64 * 1.1);
    let x = Scale::linear(0.0, SHOWN_MS as f64);

    let mut svg = Svg::new(HEIGHT, "Append latency at reactive and anticipatory rolls");
    svg.rect("card", at(0.5, 0.5), WIDTH - 1.0, HEIGHT - 1.0, "");
    let title = format!(
        "How long an append takes, with metad {} ms away",
        run.metad_rtt_ms
    );
    svg.text("title", at(24.0, 38.0), &title);
    svg.text("end", at(WIDTH - 28.0, 38.0), "Each dashed line is a roll.");
    for (mode, left) in Mode::ROLLING.into_iter().zip([92.0, 596.0]) {
        let found = run.modes.get(mode);
        let colour = mode.key();
        let plot = Plot::new(left..left + PLOT_WIDTH, 118.0..HEIGHT - 38.0, x);
        svg.text(&format!("name {colour}"), at(left, 80.0), mode.label());
        let [roll, placebo] =
            [found.ack_silence_us(), found.placebo_ack_silence_us()].map(duration);
        let pauses = format!("Acks pause {roll} at a roll, {placebo} between rolls.");
        svg.text("", at(left, 103.0), &pauses);
        plot.latency_grid(&mut svg, y, mode == Mode::Reactive);
        let rolls_ms = &found.series.roll_at_ms;
        let shown = rolls_ms.partition_point(|ms| *ms < SHOWN_MS as f64);
        plot.rules(&mut svg, "roll", &rolls_ms[..shown]);
        plot.x_axis(&mut svg, &x.ticks(), |ms| format!("{} s", ms / 1e3));
        let points = plot.buckets(y, shown_us(mode), 0.0, found.series.bucket_ms as f64);
        svg.line(&format!("trace {colour}"), &points);
    }
    file::from_element(&svg.finish())
}
