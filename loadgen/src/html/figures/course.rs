//! Draws the rate, the latency and the backlog of `loadgen bench` over time, and marks rolls,
//! recoveries and new nodes.

use super::{Plot, file};
use crate::html::scale::{Scale, tick_label};
use crate::html::svg::{Svg, WIDTH, at};
use crate::measure::timeline::{Point, Timeline};
use crate::report::bench::{Bench, Marks, table::failures};
use crate::report::text::duration;

const TITLE_HEIGHT: f64 = 50.0;
const HEADING_HEIGHT: f64 = 44.0;
const PLOT_HEIGHT: f64 = 150.0;
const LEFT: f64 = 104.0;
const MIB: f64 = (1 << 20) as f64;

/// One plot. Its first line is bold, and a second one is thin.
struct Panel {
    name: &'static str,
    /// The CSS class of its colour.
    colour: &'static str,
    caption: String,
    lines: Vec<Vec<Option<f64>>>,
    is_latency: bool,
    label: fn(f64) -> String,
}

fn panels(bench: &Bench) -> Vec<Panel> {
    let points = &bench.timeline.points;
    let fifth = points.len().div_ceil(5);
    let ends = [&points[..fifth], &points[points.len() - fifth..]].map(Point::spanning);
    let line = |value: &dyn Fn(&Point) -> Option<f64>| Vec::from_iter(points.iter().map(value));
    let mib_per_s = |point: &Point| point.per_s(point.acked_bytes) / MIB;
    let [first_rate, last_rate] = ends.each_ref().map(mib_per_s);
    let [first_acks, last_acks] = ends.each_ref().map(|it| it.per_s(it.acked));
    let [first_p50, last_p50] = ends.map(|it| duration(it.append.summary().p50_us));
    let acks = Vec::from_iter(points.iter().map(|point| point.append.summary()));
    let nonzero = |us: u64| (us > 0).then_some(us as f64);
    let mut panels = vec![
        Panel {
            name: "write rate",
            colour: "rate",
            caption: format!(
                "It goes from {first_rate:.1} to {last_rate:.1} MiB/s, or from {first_acks:.0} to \
                 {last_acks:.0} records/s."
            ),
            lines: vec![line(&|point| Some(mib_per_s(point)))],
            is_latency: false,
            label: |mib| format!("{} MiB/s", (mib * 1e4).round() / 1e4),
        },
        Panel {
            name: "ack latency",
            colour: "latency",
            caption: failures(bench).unwrap_or_else(|| {
                format!("The median goes from {first_p50} to {last_p50}. The thin line is the p99.")
            }),
            lines: vec![
                acks.iter().map(|it| nonzero(it.p50_us)).collect(),
                acks.iter().map(|it| nonzero(it.p99_us)).collect(),
            ],
            is_latency: true,
            label: tick_label,
        },
    ];
    if bench.workload.readers() > 0 {
        panels.push(Panel {
            name: "backlog",
            colour: "backlog",
            caption: "Consumers and groups have yet to read these acked records.".to_owned(),
            lines: vec![line(&|point| Some(point.backlog as f64))],
            is_latency: false,
            label: |records| format!("{records:.0}"),
        });
    }
    panels
}

/// Returns the picture as an element of the page.
pub fn draw(bench: &Bench) -> String {
    picture(bench, false)
}

/// Returns the picture as a whole SVG file, with the workload's name as its title.
pub fn draw_file(bench: &Bench) -> String {
    file::from_element(&picture(bench, true))
}

fn picture(bench: &Bench, is_file: bool) -> String {
    let panels = panels(bench);
    let height = TITLE_HEIGHT + panels.len() as f64 * (HEADING_HEIGHT + PLOT_HEIGHT) + 36.0;
    let mut svg = Svg::new(height, &bench.workload.name);
    if is_file {
        svg.rect("card", at(0.5, 0.5), WIDTH - 1.0, height - 1.0, "");
        svg.text("title", at(24.0, 38.0), &bench.workload.name);
    }
    draw_legend(&mut svg, &bench.marks);
    let x = Scale::linear(0.0, bench.timeline.seconds().max(1) as f64);
    let mut top = TITLE_HEIGHT + HEADING_HEIGHT;
    for (index, panel) in panels.iter().enumerate() {
        let plot = Plot::new(LEFT..WIDTH - 28.0, top..top + PLOT_HEIGHT, x);
        let is_lowest = index + 1 == panels.len();
        let ticks = if is_lowest { x.ticks() } else { Vec::new() };
        plot.x_axis(&mut svg, &ticks, |s| format!("{s:.1} s").replace(".0", ""));
        draw_panel(&mut svg, &plot, panel, &bench.timeline);
        draw_marks(&mut svg, &plot, &bench.marks);
        top += HEADING_HEIGHT + PLOT_HEIGHT;
    }
    svg.finish()
}

fn draw_panel(svg: &mut Svg, plot: &Plot, panel: &Panel, timeline: &Timeline) {
    let values = panel.lines.iter().flatten().flatten().copied();
    let y = if panel.is_latency {
        Scale::around(values.map(|us| us as u64))
    } else {
        // An empty backlog still gets an axis with whole numbers.
        let least = if panel.colour == "backlog" { 6.0 } else { 0.01 };
        Scale::linear(0.0, values.fold(least, f64::max) * 1.1)
    };
    plot.grid(svg, y, Some(panel.label));
    plot.title(svg, panel.colour, panel.name);
    svg.text("aside end", at(plot.right, plot.top - 10.0), &panel.caption);
    for (line, weight) in panel.lines.iter().zip(["bold", "thin"]) {
        let steps = (0..).zip(&timeline.points).zip(line);
        let points = steps.map(|((index, point), value)| {
            let middle_s = (index * timeline.step_s) as f64 + point.seconds as f64 / 2.0;
            Some(at(plot.x(middle_s), plot.y(y, (*value)?)))
        });
        let class = format!("trace {weight} {}", panel.colour);
        for part in Vec::from_iter(points).split(Option::is_none) {
            svg.line(&class, &Vec::from_iter(part.iter().flatten().copied()));
        }
    }
}

/// Draws a tick on the axis for each roll, and a line across the plot for the rarer events.
fn draw_marks(svg: &mut Svg, plot: &Plot, marks: &Marks) {
    let mut last_tick = f64::MIN;
    for roll in &marks.rolls {
        let x = plot.x(roll.at_s);
        if roll.is_recovery() {
            plot.rules(svg, "recovery", &[roll.at_s]);
        } else if x >= last_tick + 1.0 {
            svg.vertical("move", x, plot.bottom - 10.0, plot.bottom);
            last_tick = x;
        }
    }
    for node in &marks.new_nodes {
        plot.rules(svg, "join", &[node.at_s]);
    }
}

fn draw_legend(svg: &mut Svg, marks: &Marks) {
    let has = |is_recovery| marks.rolls.iter().any(|it| it.is_recovery() == is_recovery);
    let keys = [
        (!marks.new_nodes.is_empty(), "join", "new node"),
        (has(true), "recovery", "recovery"),
        (has(false), "move", "roll"),
    ];
    let mut x = WIDTH;
    for (_, class, name) in keys.into_iter().filter(|(is_shown, ..)| *is_shown) {
        x -= 44.0 + 8.0 * name.len() as f64;
        svg.vertical(class, x, 24.0, 42.0);
        svg.text("", at(x + 8.0, 38.0), name);
    }
}
