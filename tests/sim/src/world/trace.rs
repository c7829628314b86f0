//! The text trace of a run. It is off by default, because formatting costs more than simulating.

use seamlog_wire::mix::Fnv;
use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TraceMode {
    Off,
    /// Hashes the lines without printing them.
    Hash,
    /// Prints the lines to standard output and hashes them.
    Print,
}

pub struct Trace {
    mode: TraceMode,
    /// The hash of all lines so far.
    hash: Fnv,
}

impl Trace {
    pub fn new(mode: TraceMode) -> Self {
        let hash = Fnv::default();
        Trace { mode, hash }
    }

    pub fn on(&self) -> bool {
        self.mode != TraceMode::Off
    }

    /// Adds a line with the simulated time `now`, which is in microseconds.
    pub fn say(&mut self, now: u64, what: fmt::Arguments<'_>) {
        let line = format!("{:>9}.{:03} {what}\n", now / 1000, now % 1000);
        self.hash.write(line.as_bytes());
        if self.mode == TraceMode::Print {
            print!("{}", without_payloads(&line));
        }
    }

    /// Returns the hash of all lines, or 0 if the trace is off.
    pub fn hash(&self) -> u64 {
        if self.on() { self.hash.finish() } else { 0 }
    }
}

/// Replaces the byte strings in a line of `Debug` output by `..`.
fn without_payloads(line: &str) -> String {
    let unescaped = line.replace("\\\\", "").replace("\\\"", "");
    let mut parts = unescaped.split(": b\"");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |line, part| {
        line + ": .." + part.split_once('"').unwrap_or_default().1
    })
}

/// Adds a line to the world's trace. Formats nothing if the trace is off.
macro_rules! trace {
    ($world:expr, $($arg:tt)*) => {
        if $world.trace.on() {
            let now = $crate::host::now_us();
            $world.trace.say(now, format_args!($($arg)*));
        }
    };
}
pub(crate) use trace;
