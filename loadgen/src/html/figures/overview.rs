//! Draws the demo's picture: a few seconds of append latency with reactive and with anticipatory
//! rolls, on one linear scale.
//!
//! The picture is a whole file with short lines, so that a repository can hold it. It brings its
//! own background, because an image cannot know the colour of the page around it.

use super::Plot;
use crate::html::scale::Scale;
use crate::html::svg::{Svg, WIDTH, at};
use crate::report::roll::{Mode, Run};
use crate::report::text::duration;

const HEIGHT: f64 = 400.0;
const PLOT_WIDTH: f64 = 456.0;
/// The picture shows this much of the start of each mode's measured load.
const SHOWN_MS: u64 = 6_000;
const COLUMNS_MAX: usize = 100;
const STYLE: &str = "<style>
text { font: 15px system-ui, Helvetica, Arial, sans-serif; fill: #57606a; }
path { fill: none; }
.card { fill: #fff; stroke: #d0d7de; }
.title { font-size: 21px; font-weight: 600; fill: #1d2229; }
.name { font-size: 19px; font-weight: 600; fill: currentColor; }
.reactive { color: #c2480f; }
.anticipatory { color: #1769b5; }
.trace { stroke: currentColor; stroke-width: 2.5; stroke-linejoin: round; }
.grid { stroke: #e8eaed; }
.axis { stroke: #8c959f; }
.roll { stroke: #8c959f; stroke-dasharray: 3 5; }
.end { text-anchor: end; }
.middle { text-anchor: middle; }
</style>";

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
    let picture = svg.finish().replace("><", ">\n<");
    let (opening, content) = picture.split_once('>').expect("an element");
    let file = format!("{opening} xmlns=\"http://www.w3.org/2000/svg\">\n{STYLE}{content}");
    file.lines().map(wrap).collect()
}

/// Breaks a line of markup where white space changes nothing: after a space, or within a path.
fn wrap(line: &str) -> String {
    let separator = if line.starts_with("<path") { 'L' } else { ' ' };
    let mut out = String::new();
    let mut columns = 0;
    for piece in line.split_inclusive(separator) {
        if columns + piece.len() > COLUMNS_MAX {
            out = format!("{}\n ", out.trim_end());
            columns = 1;
        }
        out += piece;
        columns += piece.len();
    }
    out + "\n"
}
