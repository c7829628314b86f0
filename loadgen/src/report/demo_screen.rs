//! Formats a `demo` report for the terminal. With the lines that `deploy/demo` adds, it fits on a
//! screen of 24 lines.

use crate::measure::sample::Side;
use crate::report::contract::RunReport;
use crate::report::demo_verdict::{DemoVerdict, file_identical, totals};
use crate::report::roll::{Mode, Run};
use crate::report::text::{difference, duration};
use seamlog::unstable::Anticipation;
use std::path::Path;

/// Returns the table, what was verified, and the verdict. `input` is the file that was sent.
/// Returns an empty text for the report of another command.
pub fn render(report: &RunReport, input: &Path) -> String {
    let ([run], Some(file)) = (&report.runs[..], &report.replay) else {
        return String::new();
    };
    let (records, errors) = totals(run, file);
    let verdict = match DemoVerdict::of(&report.claims) {
        DemoVerdict::Passed => "PASSED: all records are right, and clients do not notice a roll.\n\
             A pause counts as noticed if it is significantly longer, and twice as long"
            .into(),
        DemoVerdict::TooBusy(why) => format!(
            "NOT JUDGED: all records are right, but the machine was too busy to judge \
             pauses:\n{why}"
        ),
        DemoVerdict::Failed(why) => format!("FAILED:\n{why}"),
    };
    format!(
        "\n{}\n\
         {} records: {} lost, {} doubled, {} reordered, {errors} client errors.\n\
         {}: {}.\n\n{verdict}.\n\n",
        table(report, run),
        records.records_acked,
        records.lost,
        records.duplicated,
        records.out_of_order,
        input.file_name().unwrap_or_default().display(),
        file_identical(file).evidence,
    )
}

fn table(report: &RunReport, run: &Run) -> String {
    let row = |[label, roll, placebo, excess, interval]: [&str; 5]| {
        format!("{label:<29}{roll:>9}{placebo:>9}{excess:>11}  {interval}\n")
    };
    let mut out = format!(
        "The median pause that clients see ({} records/s, metad {} ms away, on {}):\n",
        report.config.rate_per_s, run.metad_rtt_ms, report.environment.file_system
    );
    out += &row(["", "at a roll", "placebo", "difference", "95 % interval"]);
    let is_off = report.config.anticipation == Anticipation::Off.to_string();
    let judged = if is_off {
        "anticipation OFF"
    } else {
        "anticipatory"
    };
    for (mode, name) in [(Mode::Reactive, "reactive"), (Mode::Anticipatory, judged)] {
        for side in Side::BOTH {
            let label = format!("{name}, {}", side.choose("acks", "deliveries"));
            let silence = run.modes.get(mode).silence(side);
            let (low, high) = silence.median_diff_ci95_us;
            out += &match silence.p_value {
                None => row([&label, "–", "–", "–", "not measured"]),
                Some(_) => row([
                    &label,
                    &duration(silence.boundary.p50_us),
                    &duration(silence.placebo.p50_us),
                    &difference(silence.median_diff_us),
                    &format!("{} to {}", difference(low), difference(high)),
                ]),
            };
        }
    }
    out += match is_off {
        true => "This run is meant to fail.",
        false => "Seamlog's rolls are anticipatory.",
    };
    out + " The placebo is the same load between rolls.\n"
}
