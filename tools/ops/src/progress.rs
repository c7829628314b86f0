//! Shows the progress of a long operation on standard error.

use crate::activity;
use crate::health::{Finding, FindingCode};
use parking_lot::Mutex;
use std::io::{IsTerminal, Write, stderr};
use std::{mem, time::Instant};

/// A status line with the elapsed time. A terminal gets one line that is rewritten, and erased on
/// drop; a file or pipe gets a new line whenever the text changes. [`activity`] repeats a text that
/// stays.
pub struct Progress {
    /// When the operation began. `None` turns all output off.
    began: Option<Instant>,
    /// The text shown last; empty if none is showing.
    shown: Mutex<String>,
    /// The code of the obstacle that was named last.
    explained: Mutex<Option<FindingCode>>,
}

impl Progress {
    /// Starts the clock. Prints nothing yet.
    pub fn on_stderr() -> Self {
        Progress {
            began: Some(Instant::now()),
            shown: Mutex::default(),
            explained: Mutex::default(),
        }
    }

    /// Returns a `Progress` that never prints.
    pub fn silent() -> Self {
        Progress {
            began: None,
            shown: Mutex::default(),
            explained: Mutex::default(),
        }
    }

    /// Sets the status line to `text`. Ignores write errors.
    pub fn show(&self, text: &str) {
        let Some(began) = self.began else { return };
        let line = format!("{:5.1} s  {text}", began.elapsed().as_secs_f64());
        let has_changed = mem::replace(&mut *self.shown.lock(), text.to_owned()) != text;
        if stderr().is_terminal() {
            activity::repeat(text);
            let _ = write!(stderr(), "\r\x1b[K{line}");
        } else if has_changed {
            activity::repeat(text);
            let _ = writeln!(stderr(), "{line}");
        }
    }

    /// Says what the operation waits for, in a line that stays. Skips an obstacle of the same kind
    /// as the last one.
    pub(crate) fn explain(&self, obstacle: Option<Finding>) {
        if let Some((began, obstacle)) = self.began.zip(obstacle)
            && self.explained.lock().replace(obstacle.code) != Some(obstacle.code)
        {
            self.clear();
            let seconds = began.elapsed().as_secs_f64();
            let why = obstacle.sentence();
            let _ = writeln!(stderr(), "{seconds:5.1} s  waiting: {why}");
        }
    }

    /// Erases the status line from a terminal.
    pub fn clear(&self) {
        if !mem::take(&mut *self.shown.lock()).is_empty() && stderr().is_terminal() {
            let _ = write!(stderr(), "\r\x1b[K");
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.clear();
    }
}
