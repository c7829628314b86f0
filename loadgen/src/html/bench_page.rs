//! The page of `loadgen bench`: the run over time, its tables and its claims.

use super::figures::course;
use super::page::{claim_table, document, figure};
use super::svg::escape;
use crate::report::bench::Bench;
use crate::report::bench::table::{Table, describe, remarks, tables};
use crate::report::{claim::tally, contract::RunReport};

pub fn render(report: &RunReport, bench: &Bench) -> String {
    let caption = format!(
        "Each point covers {} s, and the picture includes the warm-ups. The captions compare the \
         first fifth of the run with the last. Latencies count from the time at which a record \
         was due.",
        bench.timeline.step_s
    );
    let remark = |text: &String| format!("<p class='note'>{}</p>", escape(text));
    let machine = &report.environment;
    let body = format!(
        "<p class='over'>Seamlog load report</p><h1>{}</h1>\
         <p class='lead'>{} Each record was {}.</p><p class='{}'>{}.</p>{}{}\
         <h2>The figures</h2>{}<h2>The claims</h2>{}\
         <p class='note'>loadgen {} ran on {}, {} cores.</p>",
        escape(&bench.workload.name),
        escape(&describe(report, bench)),
        escape(&machine.durability),
        if report.all_hold() { "holds" } else { "fails" },
        tally(&report.claims),
        figure(course::draw(bench), &caption),
        String::from_iter(remarks(bench).iter().map(remark)),
        String::from_iter(tables(bench).iter().map(table)),
        claim_table(&report.claims, true),
        escape(&machine.version),
        escape(&machine.cpu),
        machine.cores,
    );
    document(&bench.workload.name, &body, report)
}

fn table(table: &Table) -> String {
    let row = |(index, cells): (usize, &Vec<String>)| {
        let tag = if index == 0 { "th" } else { "td" };
        let classes = std::iter::once("").chain(std::iter::repeat("n"));
        let cell = |(text, class): (&String, &str)| {
            format!("<{tag} class='{class}'>{}</{tag}>", escape(text))
        };
        let cells = String::from_iter(cells.iter().zip(classes).map(cell));
        format!("<tr>{cells}</tr>")
    };
    let rows = String::from_iter(table.rows.iter().enumerate().map(row));
    let title = escape(&table.title);
    format!("<h3>{title}</h3><div class='scroll'><table>{rows}</table></div>")
}
