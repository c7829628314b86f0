//! Tells the user what a run is doing and how long it will take. The output is plain lines on
//! stderr, so a terminal and a log file show the same.

use seam_ops::activity;
pub use seam_ops::activity::say;

/// Prints the elapsed time, `text`, and the estimated time left in the whole run if known. A long
/// activity is repeated. Does nothing before [`activity::enable`], so tests stay quiet.
pub fn announce(text: &str, left_us: Option<u64>) {
    let left = left_us.map(|us| format!(" (about {} s left)", us.div_ceil(1_000_000)));
    say(&format!("{text}{}", left.unwrap_or_default()));
    activity::repeat(format!("still: {text}"));
}
