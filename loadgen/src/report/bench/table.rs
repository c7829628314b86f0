//! Arranges the figures of `loadgen bench` in tables, which the terminal and the page both show.

use super::{Bench, Loop, RollMark, SearchStep, claims::stolen};
use crate::measure::latency::Summary;
use crate::report::{claim, contract::RunReport, text::duration};
use seamlog_wire::units::{bytes_rough, count};

/// The tables list this many rolls.
const ROLLS_SHOWN: usize = 5;

/// A title, and rows of which the first names the columns. Figures follow the first column.
pub struct Table {
    pub title: String,
    pub rows: Vec<Vec<String>>,
}

fn table(title: String, head: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> Table {
    let head = Vec::from_iter(head.iter().map(ToString::to_string));
    let rows = std::iter::once(head).chain(rows).collect();
    Table { title, rows }
}

fn latencies(title: String, rows: &[(&str, Summary)]) -> Table {
    let rows = rows
        .iter()
        .filter(|(_, of)| of.count > 0)
        .map(|(name, of)| {
            let cells = [of.p50_us, of.p99_us, of.p999_us, of.max_us].map(duration);
            [&[name.to_string()], &cells[..]].concat()
        });
    table(title, &["", "p50", "p99", "p99.9", "max"], rows)
}

fn of_loop(load: &str, found: &Loop) -> Table {
    let Loop {
        records_per_s,
        mib_per_s,
        ..
    } = found;
    let title = format!("{load}: {records_per_s:.0} records/s, {mib_per_s:.2} MiB/s");
    let append = ("append, from due to ack", found.append.summary());
    let tail = ("tail, from due to delivery", found.tail.summary());
    latencies(title, &[append, tail])
}

fn step_row(step: &SearchStep) -> Vec<String> {
    let length = if step.confirms { ", full length" } else { "" };
    vec![
        format!("{} records/s{length}", step.rate_per_s),
        duration(step.append_p99_us),
        duration(step.tail_p99_us),
        if step.kept { "kept" } else { "missed" }.to_owned(),
    ]
}

fn roll_row(roll: &RollMark) -> Vec<String> {
    let figure = |us: Option<u64>| us.map_or("–".to_owned(), duration);
    vec![
        format!("{}, range {}", roll.topic, roll.range),
        format!("{:.1} s", roll.at_s),
        roll.reason.clone(),
        figure(roll.longest_ack_us),
        figure(roll.pause_us),
    ]
}

pub fn tables(bench: &Bench) -> Vec<Table> {
    let mut tables = Vec::new();
    if let Some(closed) = &bench.closed {
        let load = format!("Closed loop, {} in flight", bench.workload.window);
        tables.push(of_loop(&load, closed));
    }
    if !bench.search.is_empty() {
        let head = ["", "append p99", "tail p99", "bound"];
        let steps = bench.search.iter().map(step_row);
        tables.push(table("The search".into(), &head, steps));
    }
    if let Some(open) = &bench.open {
        tables.push(of_loop(
            &format!("Open loop at {}/s", open.rate_per_s),
            open,
        ));
        let steal = open.steal_share.map(|it| format!("; {}", stolen(it)));
        let title = format!("The machine by itself{}", steal.unwrap_or_default());
        let timer = ("a timer's delay, meanwhile", open.timer_delays.summary());
        let bare = (
            "bare syncs, afterwards",
            bench.bare_syncs.unwrap_or_default(),
        );
        tables.push(latencies(title, &[timer, bare]));
    }
    let marks = &bench.marks;
    if marks.roll_count > 0 {
        let title = format!("Rolls and recoveries: the worst of {}", marks.roll_count);
        let head = ["", "at", "reason", "longest ack", "pause"];
        let rolls = marks.worst_rolls(ROLLS_SHOWN).map(roll_row);
        tables.push(table(title, &head, rolls));
    }
    tables
}

/// Says in one sentence what the load was.
pub fn describe(report: &RunReport, bench: &Bench) -> String {
    let workload = &bench.workload;
    let subject = match bench.shares[..] {
        [] => "The load".to_owned(),
        [share] => format!("Share {share}"),
        ref shares => count(shares.len() as u64, "share"),
    };
    let consumers = count(workload.consumers.into(), "consumer");
    let groups = count(workload.groups.into(), "group");
    let readers = match (workload.groups, workload.consumers) {
        (0, _) => consumers,
        (_, 0) => groups,
        _ => format!("{groups} and {consumers}"),
    };
    format!(
        "{subject} wrote values of {} to {} in {}, each with {readers}.",
        bytes_rough(report.config.record_bytes),
        count(bench.ranges, "range"),
        count(bench.topics.len() as u64, "topic"),
    )
}

/// Says how many appends have failed in the whole run, if any have.
pub fn failures(bench: &Bench) -> Option<String> {
    let failed = bench.timeline.points.iter().map(|point| point.failed).sum();
    let loops = bench.closed.iter().chain(&bench.open);
    // The timeline lacks the run's last part of a second.
    let failed = loops.map(|it| it.failed).sum::<u64>().max(failed);
    let appends = count(failed, "append");
    (failed > 0).then(|| format!("{appends} failed, and count as latencies until their errors."))
}

/// Returns what else the reader must know: new nodes, missing marks, and errors.
pub fn remarks(bench: &Bench) -> Vec<String> {
    let mut remarks = Vec::new();
    let nodes = bench.marks.new_nodes.iter();
    let nodes = Vec::from_iter(nodes.map(|node| format!("{} at {:.1} s", node.name, node.at_s)));
    if !nodes.is_empty() {
        remarks.push(format!("New nodes: {}.", nodes.join(", ")));
    }
    if bench.redelivered > 0 {
        let records = count(bench.redelivered, "record");
        remarks.push(format!("Groups got {records} again after ranges moved."));
    }
    if let Some(open) = bench.open.as_ref().filter(|open| open.unsent > 0) {
        let records = count(open.unsent, "record");
        remarks.push(format!(
            "The open loop fell behind, and left out {records}."
        ));
    }
    remarks.extend(failures(bench));
    if bench.interrupted {
        remarks.push("An interruption has ended the load early.".to_owned());
    }
    remarks.extend(bench.marks.notes.iter().map(|note| format!("Note: {note}")));
    let mut errors = bench.errors.clone();
    errors.dedup();
    remarks.extend(errors.iter().map(|error| format!("Error: {error}")));
    remarks
}

/// Formats a `bench` report for the terminal. Returns an empty text for any other report.
pub fn render(report: &RunReport) -> String {
    let Some(bench) = &report.bench else {
        return String::new();
    };
    let mut lines = vec![describe(report, bench)];
    for Table { title, rows } in tables(bench) {
        let width = rows.iter().map(|row| row[0].len()).fold(28, usize::max);
        lines.push(title);
        lines.extend(rows.iter().map(|row| {
            let cells = String::from_iter(row[1..].iter().map(|cell| format!(" {cell:>12}")));
            format!("  {:<width$}{cells}", row[0])
        }));
    }
    lines.extend(remarks(bench));
    lines.join("\n") + "\n" + &claim::render(&report.claims)
}
