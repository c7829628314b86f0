//! Renders a `roll` report as one self-contained HTML page with inline SVG pictures. The page
//! depends only on the JSON report, so it can be rendered again later. Also draws the SVG files of
//! `compare` and `demo`.

mod figures;
mod page;
mod scale;
mod svg;

pub use figures::overview::draw as overview;
pub use page::render;

const STYLE: &str = include_str!("style.css");

/// Returns the picture of a `compare` report as a whole SVG file.
pub fn comparison(report: &crate::report::contract::RunReport) -> String {
    let style = format!("<style>{STYLE}:root {{ background: var(--panel); }}</style>");
    let picture = figures::compare::draw(report).replace("><", ">\n<");
    let (opening, content) = picture.split_once('>').expect("an element");
    format!("{opening}\n xmlns=\"http://www.w3.org/2000/svg\">{style}{content}\n")
}
