//! Writes a command's result to standard output, as text or as JSON.
//!
//! If the reader closes the pipe, as `head` does, the command ends quietly and with success.
//! Progress and warnings go to standard error and do not pass through here.

use anyhow::{Context, Result};
use serde::Serialize;
use std::io::{self, BufWriter, Stdout, Write};
use std::{cell::Cell, rc::Rc};

const BUFFER_BYTES: usize = 64 << 10;

/// Buffered standard output. Its methods fail if the output cannot be written.
pub struct Out {
    inner: BufWriter<Stdout>,
    /// Whether the user gave `--json`.
    json: bool,
    /// How many lines were written.
    lines: Rc<Cell<u64>>,
}

impl Out {
    pub fn new(json: bool) -> Self {
        let inner = BufWriter::with_capacity(BUFFER_BYTES, io::stdout());
        Out {
            inner,
            json,
            lines: Rc::default(),
        }
    }

    /// Returns a counter that follows the number of lines written.
    pub fn lines(&self) -> Rc<Cell<u64>> {
        self.lines.clone()
    }

    /// Whether the user asked for JSON.
    pub fn is_json(&self) -> bool {
        self.json
    }

    /// Writes `text` and a newline.
    pub fn line(&mut self, text: impl AsRef<str>) -> Result<()> {
        self.bytes_line(text.as_ref().as_bytes())
    }

    /// Writes `bytes` unchanged, and a newline. The first line stops the progress messages about a
    /// wait.
    pub fn bytes_line(&mut self, bytes: &[u8]) -> Result<()> {
        if self.lines.replace(self.lines.get() + 1) == 0 {
            seam_ops::activity::clear();
        }
        checked(self.inner.write_all(bytes))?;
        checked(self.inner.write_all(b"\n"))
    }

    /// Writes `value` as indented JSON.
    pub fn json(&mut self, value: &impl Serialize) -> Result<()> {
        self.line(serde_json::to_string_pretty(value)?)
    }

    /// Like [`Self::json`], but prints each count that was renamed after release 0.3.0 under both
    /// its old and its new key.
    pub fn json_with_new_keys(&mut self, value: &impl Serialize) -> Result<()> {
        self.line(with_new_keys(&serde_json::to_string_pretty(value)?))
    }

    /// Writes `value` as JSON on a single line.
    pub fn json_line(&mut self, value: &impl Serialize) -> Result<()> {
        self.line(serde_json::to_string(value)?)
    }

    /// Writes `value` if the user asked for JSON, and the line `text` otherwise.
    pub fn json_or_line(&mut self, value: &impl Serialize, text: impl AsRef<str>) -> Result<()> {
        if self.json {
            return self.json(value);
        }
        self.line(text)
    }

    /// Writes `rows` of cells as left-aligned columns under their `headings`. Panics if a row has
    /// more cells than there are headings.
    pub fn table(
        &mut self,
        headings: &[&str],
        rows: impl IntoIterator<Item: AsRef<[String]>>,
    ) -> Result<()> {
        columns(headings, rows)
            .iter()
            .try_for_each(|line| self.line(line))
    }

    pub fn flush(&mut self) -> Result<()> {
        checked(self.inner.flush())
    }
}

/// The reader of standard output closed the pipe. This type tells that apart from a broken network
/// connection, which has the same `io::ErrorKind`.
#[derive(Debug, thiserror::Error)]
#[error("standard output is closed")]
pub struct StdoutClosed;

fn checked(written: io::Result<()>) -> Result<()> {
    match written {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Err(StdoutClosed.into()),
        other => other.context("cannot write to standard output"),
    }
}

/// Returns the lines that [`Out::table`] writes.
pub fn columns(headings: &[&str], rows: impl IntoIterator<Item: AsRef<[String]>>) -> Vec<String> {
    let mut table = vec![Vec::from_iter(headings.iter().map(ToString::to_string))];
    table.extend(rows.into_iter().map(|row| row.as_ref().to_vec()));
    let mut widths = vec![0; headings.len()];
    for (column, cell) in table.iter().flat_map(|row| row.iter().enumerate()) {
        widths[column] = cell.chars().count().max(widths[column]);
    }
    // `format!` panics at a width above 65,535.
    let pad = |(cell, &width): (&String, &usize)| {
        printable(cell) + " ".repeat(width + 2 - cell.chars().count()).as_str()
    };
    let lines = table
        .iter()
        .map(|row| String::from_iter(row.iter().zip(&widths).map(pad)));
    lines.map(|line| line.trim_end().to_owned()).collect()
}

/// Replaces control characters, so that a name that a client chose cannot steer the terminal.
pub fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}

/// Writes each warning to standard error, so that it also shows with `--json`.
pub fn warn(warnings: &[String]) {
    for warning in warnings {
        seam_ops::activity::clear();
        eprintln!("warning: {warning}");
    }
}

/// Formats an optional table cell, with `-` for `None`.
pub fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

/// Formats `items` separated by spaces.
pub fn spaced(items: impl IntoIterator<Item: ToString>) -> String {
    Vec::from_iter(items.into_iter().map(|item| item.to_string())).join(" ")
}

/// Formats an error and its causes on one line. Skips a cause that the line already contains.
pub fn error_line(error: &anyhow::Error) -> String {
    let mut line = error.to_string();
    for cause in error.chain().map(ToString::to_string) {
        if !line.contains(&cause) {
            line = format!("{line}: {cause}");
        }
    }
    line
}

/// Returns whether `error` was caused by the reader of standard output closing the pipe.
pub fn is_closed_stdout(error: &anyhow::Error) -> bool {
    error.chain().any(|cause| cause.is::<StdoutClosed>())
}

/// Duplicates each count in indented JSON that has its key from release 0.3.0, under its new key.
/// It edits the text, because a `serde_json::Value` would sort the keys.
fn with_new_keys(json: &str) -> String {
    const RENAMED: [(&str, &str); 3] = [
        ("\"damaged\": ", "\"corrupt\": "),
        ("\"rules\": ", "\"acls\": "),
        ("\"to_fill\": ", "\"to_repair\": "),
    ];
    let mut lines = Vec::new();
    for line in json.lines() {
        for (old, new) in RENAMED {
            let value = line.trim_start().strip_prefix(old).unwrap_or_default();
            if value.starts_with(|it: char| it.is_ascii_digit()) {
                lines.push(line.replacen(old, new, 1).trim_end_matches(',').to_owned() + ",");
            }
        }
        lines.push(line.to_owned());
    }
    lines.join("\n")
}

#[cfg(test)]
#[test]
fn a_renamed_count_has_both_keys() {
    use serde_json::{Value, json};
    let old = json!({ "copies": { "damaged": 2 }, "rules": 7, "why": "\"rules\": 1" });
    let text = with_new_keys(&format!("{old:#}"));
    let mut both = old;
    both["copies"]["corrupt"] = 2.into();
    both["acls"] = 7.into();
    assert_eq!(serde_json::from_str::<Value>(&text).ok(), Some(both));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cell_may_be_very_wide_and_loses_its_control_characters() {
        let lines = columns(&["A", "B"], [["\x1b[2J".to_owned(), "t".repeat(70_000)]]);
        assert_eq!((&lines[0][..], &lines[1][..7]), ("A     B", " [2J  t"));
    }

    #[test]
    fn each_cause_appears_once() {
        let error = anyhow::anyhow!("disk full");
        assert_eq!(error_line(&error), "disk full");
        let error = error
            .context("cannot write: disk full")
            .context("no report");
        assert_eq!(error_line(&error), "no report: cannot write: disk full");
    }

    #[test]
    fn only_our_own_closed_pipe_counts() {
        let failed = |kind: io::ErrorKind| checked(Err(kind.into())).expect_err("an error");
        let closed = failed(io::ErrorKind::BrokenPipe).context("printing");
        let network = anyhow::Error::from(io::Error::from(io::ErrorKind::BrokenPipe));
        assert!(is_closed_stdout(&closed));
        assert!(!is_closed_stdout(&failed(io::ErrorKind::StorageFull)));
        assert!(!is_closed_stdout(&network.context("sending")));
    }
}
