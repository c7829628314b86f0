//! The pictures, one in each file, and the plotting area that they share. Each `draw` function
//! returns one `<svg>` element. Lengths and positions are in SVG user units.

pub mod close_up;
pub mod course;
mod file;
pub mod growth;
pub mod overview;
pub mod percentiles;
pub mod silence;
pub mod timeline;

use super::scale::{Scale, tick_label};
use super::svg::{Point, Svg, at};
use std::ops::Range;

/// A rectangular plotting area within a picture, with the scale of its x axis.
struct Plot {
    left: f64,
    right: f64,
    top: f64,
    bottom: f64,
    x_scale: Scale,
}

impl Plot {
    fn new(horizontal: Range<f64>, vertical: Range<f64>, x_scale: Scale) -> Self {
        Plot {
            left: horizontal.start,
            right: horizontal.end,
            top: vertical.start,
            bottom: vertical.end,
            x_scale,
        }
    }

    /// Converts a value of the x axis to a position in the picture.
    fn x(&self, value: f64) -> f64 {
        self.left + self.x_scale.fraction(value) * (self.right - self.left)
    }

    /// Converts a value of the y axis `scale` to a position in the picture.
    fn y(&self, scale: Scale, value: f64) -> f64 {
        self.bottom - scale.fraction(value) * (self.bottom - self.top)
    }

    /// Returns a point at the middle of each nonzero bucket. On the x axis the buckets start at
    /// `from` and are `width` wide.
    fn buckets(&self, y: Scale, values_us: &[u64], from: f64, width: f64) -> Vec<Point> {
        let middles = (0..).map(|index| self.x(from + (f64::from(index) + 0.5) * width));
        let filled = middles.zip(values_us).filter(|(_, us)| **us > 0);
        filled.map(|(x, us)| at(x, self.y(y, *us as f64))).collect()
    }

    /// Draws a vertical line across the plot at each of the x `values`.
    fn rules(&self, svg: &mut Svg, class: &str, values: &[f64]) {
        for value in values {
            svg.vertical(class, self.x(*value), self.top, self.bottom);
        }
    }

    /// Draws horizontal grid lines, and if `labelled` their durations at the left.
    fn latency_grid(&self, svg: &mut Svg, scale: Scale, labelled: bool) {
        self.grid(svg, scale, labelled.then_some(tick_label));
    }

    /// Draws horizontal grid lines, and with `label` their values at the left.
    fn grid(&self, svg: &mut Svg, scale: Scale, label: Option<fn(f64) -> String>) {
        for tick in scale.ticks() {
            let y = self.y(scale, tick);
            svg.line("grid", &[at(self.left, y), at(self.right, y)]);
            if let Some(label) = label {
                svg.text("tick end", at(self.left - 8.0, y + 4.0), &label(tick));
            }
        }
    }

    /// Draws the x axis, with a label under each tick.
    fn x_axis(&self, svg: &mut Svg, ticks: &[f64], label: fn(f64) -> String) {
        let y = self.bottom;
        svg.line("axis", &[at(self.left, y), at(self.right, y)]);
        for &tick in ticks {
            svg.vertical("axis", self.x(tick), y, y + 4.0);
            svg.text("tick middle", at(self.x(tick), y + 17.0), &label(tick));
        }
    }

    /// Draws an x axis whose values are shares of slower records, from 1 down to `rarest`.
    fn percentile_axis(&self, svg: &mut Svg, rarest: f64) {
        const TICKS: [f64; 5] = [1.0, 0.1, 0.01, 0.001, 0.0001];
        let ticks = &TICKS[..TICKS.partition_point(|share| *share >= rarest * 0.99)];
        self.rules(svg, "grid", ticks);
        self.x_axis(svg, ticks, |share| format!("{} %", 100.0 - share * 100.0));
    }

    /// Writes a title above the plot. `colour` is the CSS class of a mode, or empty.
    fn title(&self, svg: &mut Svg, colour: &str, title: &str) {
        let class = format!("panel-name {colour}");
        svg.text(&class, at(self.left, self.top - 10.0), title);
    }
}
