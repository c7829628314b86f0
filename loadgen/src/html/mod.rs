//! Renders a `roll` report as one self-contained HTML page with inline SVG pictures. The page
//! depends only on the JSON report, so it can be rendered again later. Also draws the SVG file of
//! `demo`.

mod figures;
mod page;
mod scale;
mod svg;

pub use figures::overview::draw as overview;
pub use page::render;
