//! Draws a timeline as text, with one line and one bar for each phase.

use crate::output::Out;
use anyhow::Result;
use seam_ops::roll::timeline::{STANDBY, Timeline, TimelinePhase};
use seam_ops::roll::why::as_millis;

/// The width of the whole timeline, in characters.
const WIDTH: u64 = 48;
/// The width in characters of a long standby phase, in which a ready successor awaits the switch.
const SHRUNK_WIDTH: u64 = 8;

/// Prints the table of phases.
pub fn draw(line: &Timeline, out: &mut Out) -> Result<()> {
    let rows = line.phases.iter().map(|phase| {
        let name = format!("  {}", phase.phase);
        let process = phase.process.clone();
        let [start, end, took] = [phase.start_us, phase.end_us, phase.took_us].map(as_millis);
        [name, process, start, end, took, bar(line, phase)]
    });
    let legend = "# APPENDS WAIT, . NOBODY WAITS";
    out.table(&["  PHASE", "WHERE", "START", "END", "TOOK", legend], rows)
}

/// Explains the columns, the marks, and each phase that occurs in `lines`.
pub fn legend(lines: impl Iterator<Item = Timeline>, out: &mut Out) -> Result<()> {
    let mut rows = vec![
        [
            "pause",
            "the longest time from an append's arrival at a router to its answer",
        ],
        [
            "",
            "among the appends that met the roll; it includes an ordinary ack's time",
        ],
        ["#", "an append that comes during this phase waits for it"],
        [
            ".",
            "nobody waits for this phase; a long standby is drawn shorter",
        ],
        ["WHERE", "the process whose clock measured the phase"],
        [
            "START, END",
            "the time since the announcement, or the failed primary's last heartbeat",
        ],
        [
            "soft mark",
            "the size at which a segment asks for a successor",
        ],
        ["hard cap", "the size at which writes move to the successor"],
    ];
    for phase in lines.flat_map(|line| line.phases) {
        if !rows.contains(&[phase.phase, phase.about]) {
            rows.push([phase.phase, phase.about]);
        }
    }
    out.line("\nLegend")?;
    rows.iter()
        .try_for_each(|[word, meaning]| out.line(format!("  {word:<16}{meaning}")))
}

fn symbol(phase: &TimelinePhase) -> &'static str {
    if phase.holds_appends { "#" } else { "." }
}

/// Returns the column of the time `at_us`. A standby that fills more than half of the timeline is
/// shrunk, so that the other phases stay visible.
fn column(line: &Timeline, at_us: u64) -> u64 {
    let end_us = line.phases.iter().fold(1, |end, it| end.max(it.end_us));
    let is_long_standby =
        |phase: &&TimelinePhase| phase.phase == STANDBY && phase.took_us > end_us / 2;
    let Some(standby) = line.phases.iter().find(is_long_standby) else {
        return at_us * WIDTH / end_us;
    };
    let shrunk_us = at_us.saturating_sub(standby.start_us).min(standby.took_us);
    (at_us - shrunk_us) * (WIDTH - SHRUNK_WIDTH) / (end_us - standby.took_us).max(1)
        + shrunk_us * SHRUNK_WIDTH / standby.took_us
}

fn bar(line: &Timeline, phase: &TimelinePhase) -> String {
    let [from, to] = [phase.start_us, phase.end_us].map(|us| column(line, us) as usize);
    " ".repeat(from) + &symbol(phase).repeat((to - from).max(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the bars of consecutive phases, each given by name and duration.
    fn bars(phases: &[(&'static str, u64)]) -> Vec<String> {
        let mut line = Timeline::default();
        for &(phase, took_us) in phases {
            line.phases.push(TimelinePhase {
                phase,
                process: String::new(),
                start_us: line.total_us,
                end_us: line.total_us + took_us,
                took_us,
                critical: true,
                holds_appends: phase == "gate",
                about: "",
            });
            line.total_us += took_us;
        }
        line.phases.iter().map(|phase| bar(&line, phase)).collect()
    }

    #[test]
    fn a_long_standby_is_shrunk() {
        let bars = bars(&[("open", 100), (STANDBY, 1_000_000), ("gate", 100)]);
        assert_eq!(bars[0], ".".repeat(20));
        assert_eq!(bars[1], " ".repeat(20) + &".".repeat(8));
        assert_eq!(bars[2], " ".repeat(28) + &"#".repeat(20));
    }

    #[test]
    fn an_empty_phase_is_visible() {
        let bars = bars(&[("open", 100), ("gate", 0)]);
        assert_eq!((bars[0].len(), bars[1].trim()), (WIDTH as usize, "#"));
    }
}
