//! Draws two bars for each metadata round trip: the reactive stall, split into its traced phases,
//! and the silence at anticipatory rolls.

use super::Plot;
use crate::html::scale::Scale;
use crate::html::svg::{Svg, WIDTH, at};
use crate::report::{roll::Run, text::duration};

const BAR_HEIGHT: f64 = 26.0;
/// The height of the two bars of one round trip, with their margins.
const RUN_HEIGHT: f64 = 84.0;
const LEFT_MARGIN: f64 = 190.0;

/// Returns the phases that an append waits for in a reactive roll: name, CSS class, median in us.
fn phases(run: &Run) -> [(&'static str, &'static str, u64); 5] {
    let phases = &run.modes.reactive.roll_phases_us;
    [
        ("announce", "phase-1", phases.announce.p50_us),
        ("commit the plan", "phase-2", phases.commit.p50_us),
        ("open the replicas", "phase-3", phases.open.p50_us),
        ("commit ready", "phase-4", phases.ready.p50_us),
        ("gate", "phase-5", phases.gate.p50_us),
    ]
}

pub fn draw(runs: &[Run]) -> String {
    let height = runs.len() as f64 * RUN_HEIGHT + 86.0;
    let mut svg = Svg::new(height, "The reactive stall at each metadata round trip");
    legend(&mut svg);
    let lengths_us = runs.iter().flat_map(|run| {
        [
            phases(run).iter().map(|(_, _, us)| us).sum(),
            run.modes.reactive.ack_silence_us(),
            run.modes.anticipatory.ack_silence_us(),
        ]
    });
    let x = Scale::linear(0.0, lengths_us.fold(1_000, u64::max) as f64);
    let plot = Plot::new(LEFT_MARGIN..WIDTH - 96.0, 44.0..height - 36.0, x);
    plot.rules(&mut svg, "grid", &x.ticks());
    for (index, run) in runs.iter().enumerate() {
        let top = plot.top + 8.0 + index as f64 * RUN_HEIGHT;
        bars(&mut svg, &plot, top, run);
    }
    plot.x_axis(&mut svg, &x.ticks(), |us| format!("{} ms", us / 1e3));
    svg.finish()
}

fn legend(svg: &mut Svg) {
    let mut left = LEFT_MARGIN;
    for (name, class, _) in phases(&Run::default()) {
        svg.rect(class, at(left, 8.0), 14.0, 14.0, "");
        svg.text("tick", at(left + 20.0, 19.0), name);
        left += 46.0 + name.len() as f64 * 6.6;
    }
    svg.vertical("measured", left + 4.0, 6.0, 24.0);
    svg.text("tick", at(left + 14.0, 19.0), "measured ack silence");
}

fn bars(svg: &mut Svg, plot: &Plot, top: f64, run: &Run) {
    let x = |us: u64| plot.x(us as f64);
    let label = |svg: &mut Svg, mode: &str, top: f64, right: f64, us: u64| {
        let y = top + BAR_HEIGHT / 2.0 + 5.0;
        svg.text("lane", at(LEFT_MARGIN - 12.0, y), mode);
        svg.text(&format!("value {mode}"), at(right + 10.0, y), &duration(us));
    };
    let title = format!("{} ms", run.metad_rtt_ms);
    svg.text("group", at(14.0, top + BAR_HEIGHT + 6.0), &title);

    let mut traced_us = 0;
    for (name, class, us) in phases(run) {
        let corner = at(x(traced_us), top);
        let tooltip = format!("{name}: {}", duration(us));
        svg.rect(class, corner, x(us) - x(0), BAR_HEIGHT, &tooltip);
        traced_us += us;
    }
    let us = run.modes.reactive.ack_silence_us();
    svg.vertical("measured", x(us), top - 4.0, top + BAR_HEIGHT + 4.0);
    label(svg, "reactive", top, x(us.max(traced_us)), us);

    let us = run.modes.anticipatory.ack_silence_us();
    let top = top + BAR_HEIGHT + 8.0;
    let width = x(us) - x(0);
    svg.rect("fill anticipatory", at(x(0), top), width, BAR_HEIGHT, "");
    label(svg, "anticipatory", top, x(us), us);
}
