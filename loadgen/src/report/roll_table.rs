//! Formats a `roll` report for the terminal: the three modes side by side at each round trip.

use crate::measure::{latency::Summary, sample::Side};
use crate::report::roll::{Mode, Run, Silence};
use crate::report::text::{difference, duration, p_value};
use crate::report::{claim, contract::RunReport, roll_claims::SIGNIFICANCE};

/// Returns the tables and the claims.
pub fn render(report: &RunReport) -> String {
    let mut out = String::new();
    for run in &report.runs {
        let ms = run.metad_rtt_ms;
        let call = duration(run.metadata_call_p50_us);
        out += &format!("Metadata round trip {ms} ms (a committing metadata call took {call})\n");
        let columns = Mode::ALL.map(|mode| column(report, run, mode));
        for (index, (label, _)) in columns[0].iter().enumerate() {
            out += &row(label, 22, columns.iter().map(|all| all[index].1.clone()));
        }
        out += "\n";
    }
    if report.runs.len() > 1 {
        out += "Silence at a roll as the metadata round trip grows (medians)\n";
        let runs = || report.runs.iter();
        out += &row("", 12, runs().map(|run| format!("{} ms", run.metad_rtt_ms)));
        for mode in Mode::ROLLING {
            let silences = runs().map(|run| duration(run.modes.get(mode).ack_silence_us()));
            out += &row(mode.label(), 12, silences);
        }
        out += "\n";
    }
    out + &claim::render(&report.claims)
}

fn row(label: &str, width: usize, cells: impl Iterator<Item = String>) -> String {
    let cells: String = cells.map(|cell| format!("{cell:>width$}")).collect();
    format!("  {label:<36}{cells}\n")
}

/// Returns one mode's column from top to bottom, as pairs of row label and cell.
fn column(report: &RunReport, run: &Run, mode: Mode) -> Vec<(String, String)> {
    let found = run.modes.get(mode);
    let mut cells = Vec::new();
    let mut add = |label: &str, cell: String| cells.push((label.to_owned(), cell));
    let at_rolls = |cell| mode.if_rolling(cell);
    let pair = |of: Summary| format!("{} / {}", duration(of.p50_us), duration(of.p99_us));
    add("", mode.label().to_owned());
    add("rolls measured", found.rolls_measured.to_string());
    for side in Side::BOTH {
        let label = format!("{} p50 / p99", side.name());
        let split = found.latency(side);
        add(&format!("{label}, steady"), pair(split.steady));
        add(&(label + ", at rolls"), at_rolls(pair(split.boundary)));
    }
    let first = duration(found.first_append.p50_us);
    add("first append to a new segment, p50", at_rolls(first));
    for side in Side::BOTH {
        let silence = found.silence(side);
        let label = format!("longest {} silence, at rolls", side.event());
        add(&label, at_rolls(duration(silence.boundary.p50_us)));
        add("  in placebo windows", duration(silence.placebo.p50_us));
        let (low, high) = silence.median_diff_ci95_us;
        let interval = format!("{} to {}", difference(low), difference(high));
        add("  difference, 95 % interval", at_rolls(interval));
        add("  Mann-Whitney test", at_rolls(p_value(silence.p_value)));
        let name = format!("{}_roll_not_felt", side.name());
        let mut open = report.claims.iter().filter(|claim| claim.inconclusive);
        let open = open.any(|c| c.name == name && c.metad_rtt_ms == Some(run.metad_rtt_ms));
        let verdict = if open && mode == Mode::Anticipatory {
            "inconclusive"
        } else {
            verdict(silence)
        };
        add("  so a roll is", at_rolls(verdict.to_owned()));
    }
    let counts = |counts: &[u64]| Vec::from_iter(counts.iter().map(u64::to_string)).join(" / ");
    let waits = counts(&[found.rolls_not_ready, found.appends_waited_for_roll]);
    add("successor not ready / appends waited", at_rolls(waits));
    let all = found.integrity;
    let acked = found.integrity.records_acked;
    let records = counts(&[acked, all.lost, all.duplicated, all.out_of_order, all.gaps]);
    add("acked / lost / dup / disorder / gaps", records);
    cells
}

/// Says how the silences at rolls compare with those away from rolls: `not measured`, `like
/// placebo`, `quieter than placebo`, or `felt` for any significant excess, however small.
pub fn verdict(silence: &Silence) -> &'static str {
    match silence.p_value {
        None => "not measured",
        Some(p) if p > SIGNIFICANCE => "like placebo",
        Some(_) if silence.median_diff_us < 0 => "quieter than placebo",
        Some(_) => "felt",
    }
}

/// Returns the result at the longest metadata round trip in one line; `None` if there is no run.
pub fn headline(report: &RunReport) -> Option<String> {
    let run = report.runs.iter().max_by_key(|run| run.metad_rtt_ms)?;
    Some(format!(
        "At {} ms to metad, silence at a roll: reactive {}, anticipatory {}, no roll {}.",
        run.metad_rtt_ms,
        duration(run.modes.reactive.ack_silence_us()),
        duration(run.modes.anticipatory.ack_silence_us()),
        duration(run.modes.anticipatory.placebo_ack_silence_us())
    ))
}
