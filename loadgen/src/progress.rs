//! Tells the user what a run is doing and how long it will take. The output is plain lines on
//! stderr, so a terminal and a log file show the same.

use std::io::Write;
use std::sync::OnceLock;
use std::time::Instant;

/// The time at which [`enable`] was called.
static STARTED: OnceLock<Instant> = OnceLock::new();

/// Turns progress lines on. Tests and simulations leave them off.
pub fn enable() {
    STARTED.get_or_init(Instant::now);
}

/// Prints the elapsed time, the estimated time left in the whole run if known, and `activity`. Does
/// nothing before [`enable`].
pub fn announce(activity: &str, left_us: Option<u64>) {
    let Some(started) = STARTED.get() else { return };
    let left = left_us.map(|us| format!(", about {} s left", us.div_ceil(1_000_000)));
    let (elapsed, left) = (started.elapsed().as_secs(), left.unwrap_or_default());
    // A closed stderr must not end the run.
    let _ = writeln!(std::io::stderr(), "[{elapsed:>3} s{left}] {activity}");
}
