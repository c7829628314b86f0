//! Draws the systems of `loadgen compare`: throughput and durability at the left, and percentile
//! curves at the right.

use super::Plot;
use crate::html::scale::Scale;
use crate::html::svg::{Svg, WIDTH, at};
use crate::report::contract::RunReport;

const TOP: f64 = 44.0;
const ROW_HEIGHT: f64 = 72.0;
const BAR_WIDTH: f64 = 400.0;

pub fn draw(report: &RunReport) -> String {
    let systems = &report.systems;
    let bottom = TOP + ROW_HEIGHT * systems.len().max(3) as f64;
    let mut svg = Svg::new(bottom + 36.0, "Throughput and latency of each system");
    let points = || systems.iter().flat_map(|system| &system.append_curve);
    let y = Scale::around(points().map(|(_, us)| *us));
    let rarest = points().map(|(share, _)| *share).fold(0.1, f64::min);
    let curves = Plot::new(
        660.0..WIDTH - 30.0,
        TOP..bottom,
        Scale::logarithmic(1.0, rarest),
    );
    curves.latency_grid(&mut svg, y, true);
    curves.percentile_axis(&mut svg, rarest);
    let title = format!("Ack latency at {} records/s", report.config.rate_per_s);
    curves.title(&mut svg, "", &title);

    let fastest = systems
        .iter()
        .map(|it| it.throughput()[2])
        .fold(1, u64::max);
    let rates = Scale::linear(0.0, fastest as f64);
    let bars = Plot::new(20.0..20.0 + BAR_WIDTH, TOP..bottom, rates);
    bars.title(
        &mut svg,
        "",
        "Records a second: median and spread of the turns",
    );
    for (index, system) in systems.iter().enumerate() {
        let (colour, top) = (
            format!("system-{}", index % 5),
            TOP + ROW_HEIGHT * index as f64,
        );
        let [low, median, high] = system.throughput();
        let [low_x, median_x, high_x] = [low, median, high].map(|rate| bars.x(rate as f64));
        svg.text(
            &format!("panel-name {colour}"),
            at(bars.left, top + 16.0),
            &system.name,
        );
        let corner = at(bars.left, top + 23.0);
        svg.rect(
            &format!("fill {colour}"),
            corner,
            median_x - bars.left,
            16.0,
            "",
        );
        svg.line("median", &[at(low_x, top + 31.0), at(high_x, top + 31.0)]);
        svg.text(
            &format!("value {colour}"),
            at(high_x + 8.0, top + 36.0),
            &median.to_string(),
        );
        svg.text("aside", at(bars.left, top + 55.0), &system.durability);
        let point = |(share, us): &(f64, u64)| at(curves.x(*share), curves.y(y, *us as f64));
        let curve = Vec::from_iter(system.append_curve.iter().map(point));
        svg.line(&format!("trace bold {colour}"), &curve);
    }
    svg.finish()
}
