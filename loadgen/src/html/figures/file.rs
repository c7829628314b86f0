//! Turns a picture into a whole SVG file with short lines, so that a repository can hold it.
//!
//! Such a picture draws its own background, because an image cannot know the colour of the page
//! around it.

const COLUMNS_MAX: usize = 100;
const STYLE: &str = "<style>
text { font: 15px system-ui, Helvetica, Arial, sans-serif; fill: #57606a; }
path { fill: none; }
.card { fill: #fff; stroke: #d0d7de; }
.title { font-size: 21px; font-weight: 600; fill: #1d2229; }
.name, .panel-name { font-size: 19px; font-weight: 600; fill: currentColor; }
.reactive, .latency { color: #c2480f; }
.anticipatory, .rate { color: #1769b5; }
.backlog { color: #57606a; }
.trace { stroke: currentColor; stroke-width: 2.5; stroke-linejoin: round; }
.thin { stroke-width: 1; }
.move { stroke: #1d2229; }
.recovery { stroke: #b3261e; stroke-width: 1.5; }
.grid { stroke: #e8eaed; }
.axis { stroke: #8c959f; }
.roll, .join { stroke: #8c959f; stroke-dasharray: 3 5; }
.end { text-anchor: end; }
.middle { text-anchor: middle; }
</style>";

/// Returns the file for one `<svg>` element.
pub fn from_element(element: &str) -> String {
    let picture = element.replace("><", ">\n<");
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
