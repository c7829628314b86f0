//! A small SVG writer. Elements carry CSS classes, and `style.css` sets their colours and their
//! text alignment.

/// The width of every picture, in SVG user units.
pub const WIDTH: f64 = 1080.0;

/// Escapes `text` for use in HTML elements and attributes.
pub fn escape(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
}

/// A position in a picture, measured from its top left corner.
#[derive(Clone, Copy)]
pub struct Point {
    x: f64,
    y: f64,
}

/// Creates a [`Point`].
pub fn at(x: f64, y: f64) -> Point {
    Point { x, y }
}

/// A picture being drawn. Holds its markup so far.
pub struct Svg(String);

impl Svg {
    /// Starts a picture. `label` describes it for screen readers.
    pub fn new(height: f64, label: &str) -> Self {
        let label = escape(label);
        Svg(format!(
            r#"<svg viewBox="0 0 {WIDTH} {height:.0}" role="img" aria-label="{label}">"#
        ))
    }

    /// Draws a vertical line.
    pub fn vertical(&mut self, class: &str, x: f64, top: f64, bottom: f64) {
        self.line(class, &[at(x, top), at(x, bottom)]);
    }

    /// Draws a rectangle from its top left corner. `tooltip` may be empty.
    pub fn rect(&mut self, class: &str, corner: Point, width: f64, height: f64, tooltip: &str) {
        let (Point { x, y }, width) = (corner, width.max(0.0));
        let place = format!(r#"x="{x:.1}" y="{y:.1}" width="{width:.1}" height="{height:.1}""#);
        self.0 += &format!(r#"<rect class="{class}" {place}>{}</rect>"#, title(tooltip));
    }

    /// Draws a small circle around a point.
    pub fn dot(&mut self, class: &str, Point { x, y }: Point, tooltip: &str) {
        let place = format!(r#"cx="{x:.1}" cy="{y:.1}""#);
        let title = title(tooltip);
        self.0 += &format!(r#"<circle class="{class}" {place} r="3.2">{title}</circle>"#);
    }

    pub fn text(&mut self, class: &str, Point { x, y }: Point, text: &str) {
        let text = escape(text);
        self.0 += &format!(r#"<text class="{class}" x="{x:.1}" y="{y:.1}">{text}</text>"#);
    }

    /// Draws a line through `points`, or nothing if there are fewer than two.
    pub fn line(&mut self, class: &str, points: &[Point]) {
        if points.len() > 1 {
            self.0 += &format!(r#"<path class="{class}" d="M{}"/>"#, path(points.iter()));
        }
    }

    /// Fills the area between two lines that both run from left to right. Draws nothing if `upper`
    /// has fewer than two points.
    pub fn band(&mut self, class: &str, upper: &[Point], lower: &[Point]) {
        if upper.len() > 1 {
            let outline = path(upper.iter().chain(lower.iter().rev()));
            self.0 += &format!(r#"<path class="{class}" d="M{outline}Z"/>"#);
        }
    }

    /// Returns the complete `<svg>` element.
    pub fn finish(self) -> String {
        self.0 + "</svg>"
    }
}

fn title(tooltip: &str) -> String {
    format!("<title>{}</title>", escape(tooltip))
}

fn path<'a>(points: impl Iterator<Item = &'a Point>) -> String {
    Vec::from_iter(points.map(|Point { x, y }| format!("{x:.1},{y:.1}"))).join("L")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_escaped() {
        let mut svg = Svg::new(10.0, "a \"b\"");
        svg.text("t", at(0.0, 0.0), "p < 0.05 & more");
        let text = svg.finish();
        assert!(text.contains("p &lt; 0.05 &amp; more") && text.contains("a &quot;b&quot;"));
    }

    #[test]
    fn a_band_closes() {
        let mut svg = Svg::new(10.0, "");
        let [upper, lower] = [1.0, 5.0].map(|y| [at(0.0, y), at(1.0, y)]);
        svg.band("b", &upper, &lower);
        assert!(svg.0.contains("d=\"M0.0,1.0L1.0,1.0L1.0,5.0L0.0,5.0Z\""));
    }
}
