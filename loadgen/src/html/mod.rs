//! Renders a `bench` or `roll` report as one self-contained HTML page with inline SVG pictures. The
//! page depends only on the JSON report, so it can be rendered again later. Also draws the SVG
//! files of `bench` and `demo`.

mod bench_page;
mod figures;
mod page;
mod scale;
mod svg;

use crate::report::contract::RunReport;
pub use figures::{course::draw_file as course, overview::draw as overview};

/// Returns the whole page for a `bench`, `roll` or `demo` report.
pub fn render(report: &RunReport) -> String {
    match &report.bench {
        Some(bench) => bench_page::render(report, bench),
        None => page::render(report),
    }
}
