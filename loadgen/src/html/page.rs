//! The text and the tables of the page, around its pictures. Each function returns HTML.

use super::figures::{close_up, growth, percentiles, silence, timeline};
use super::svg::escape;
use crate::measure::sample::Side;
use crate::report::claim::{JudgedClaim, UNDECIDED, exit_status, tally};
use crate::report::roll::{Mode, Run};
use crate::report::text::{difference, duration, p_value, signed};
use crate::report::{contract::RunReport, roll_claims::SIGNIFICANCE};
use seamlog_wire::units::bytes_rough;

const STYLE: &str = include_str!("style.css");

/// Returns the whole page for a `roll` or `demo` report.
pub fn render(report: &RunReport) -> String {
    let sections = [header, pictures, tables, claims, method, environment];
    let body = sections.map(|section| section(report)).concat();
    document("is a roll felt?", &body, report)
}

/// Returns a whole page around `body`.
pub fn document(title: &str, body: &str, report: &RunReport) -> String {
    let title = escape(title);
    format!(
        "<!doctype html><html lang='en'><head><meta charset='utf-8'>\
         <meta name='viewport' content='width=device-width, initial-scale=1'>\
         <title>Seamlog: {title}</title><style>{STYLE}</style></head><body><main>{body}\
         <footer>Made by <code>loadgen {}</code>.</footer></main></body></html>\n",
        escape(&report.command)
    )
}

fn header(report: &RunReport) -> String {
    let felt = |c: &JudgedClaim| !c.holds && !c.inconclusive && c.name.ends_with("not_felt");
    let title = if report.runs.is_empty() || report.claims.is_empty() {
        "Nothing was judged"
    } else if report.all_hold() {
        "A roll is not felt"
    } else if report.claims.iter().any(felt) {
        "A roll is felt"
    } else if exit_status(&report.claims) == UNDECIDED {
        "This run cannot tell whether a roll is felt"
    } else {
        "Some claims do not hold"
    };
    format!(
        "<p class='over'>Seamlog load report</p><h1>{title}</h1>\
         <p class='lead'>One cluster took {} records of {} a second in three modes: \
         <b class='no_rolls'>without rolls</b>; with <b class='reactive'>reactive</b> rolls, which \
         prepare the next segment only when the old one is full; and with \
         <b class='anticipatory'>anticipatory</b> rolls, which prepare it early.</p>\
         <p class='{}'>{}.</p><div class='cards'>{}</div>",
        report.config.rate_per_s,
        bytes_rough(report.config.record_bytes),
        if report.all_hold() { "holds" } else { "fails" },
        tally(&report.claims),
        String::from_iter(report.runs.iter().map(card)),
    )
}

/// Returns the box with the main figures of one round trip.
fn card(run: &Run) -> String {
    let silence = &run.modes.anticipatory.silence.append;
    let excess = difference(silence.median_diff_us);
    let finding = match silence.p_value {
        None => "was not measured",
        Some(p) if p > SIGNIFICANCE => "cannot be told from placebo",
        Some(_) => &format!("differs from placebo by {excess}"),
    };
    format!(
        "<div class='card'><div class='rtt'>metadata round trip {} ms<br>\
         longest silence between acks, median</div>\
         <div class='big reactive'><span>reactive roll</span><strong>{}</strong></div>\
         <div class='big anticipatory'><span>anticipatory roll</span><strong>{}</strong></div>\
         <div class='big no_rolls'><span>away from rolls (placebo)</span><strong>{}</strong></div>\
         <div class='chance'>An anticipatory roll {finding} ({}).</div></div>",
        run.metad_rtt_ms,
        duration(run.modes.reactive.ack_silence_us()),
        duration(silence.boundary.p50_us),
        duration(silence.placebo.p50_us),
        escape(&p_value(silence.p_value)),
    )
}

pub fn figure(svg: String, caption: &str) -> String {
    format!("<figure>{svg}<figcaption>{caption}</figcaption></figure>")
}

fn pictures(report: &RunReport) -> String {
    let runs = &report.runs;
    let for_each_run = |draw: &dyn Fn(&Run) -> String| -> String {
        let heading = |run: &Run| format!("<h3>metadata round trip {} ms</h3>", run.metad_rtt_ms);
        runs.iter().map(|run| heading(run) + &draw(run)).collect()
    };
    let latencies = timeline::scale(runs);
    let silences = silence::scale(runs);
    let caption = "Append latency, from the moment a record was due to its ack.";
    let timelines = for_each_run(&|run| figure(timeline::draw(run, latencies), caption));
    let close_ups = for_each_run(&|run| {
        let caption = format!(
            "The first record of the new segment took {} in reactive and {} in anticipatory \
             rolls. A record away from rolls took {}. All three are medians.",
            duration(run.modes.reactive.first_append.p50_us),
            duration(run.modes.anticipatory.first_append.p50_us),
            duration(run.modes.anticipatory.append.steady.p50_us),
        );
        figure(close_up::draw(run, latencies), &caption)
    });
    let caption = "p is the chance of samples at least this different if a roll had no effect \
                   (Mann-Whitney U, two-sided). Above 0.05 the two cannot be told apart.";
    let silences = for_each_run(&|run| figure(silence::draw(run, silences), caption));
    let growth = figure(growth::draw(runs), "Medians at each metadata round trip.");
    let key = |mode: Mode| format!("<span class='{}'>{}</span>", mode.key(), mode.label());
    let legend = Mode::ALL.map(key).concat();
    let curves = figure(percentiles::draw(runs), "Latency at each percentile.");
    format!(
        "<h2>Latency over time</h2><p class='note'>Each point is the slowest record due in 40 ms, \
         and the shade reaches down to the median. A flag marks each roll. The modes took turns \
         under load, and a dotted line marks the end of each turn.</p>{timelines}\
         <h2>A roll in close-up</h2><p class='note'>All rolls are overlaid, with the first record \
         of the new segment at 0. The bold line is the median append latency, the dashed line the \
         90th percentile, and the shade reaches up to the slowest record.</p>{close_ups}\
         <h2>Silence at rolls beside placebo</h2><p class='note'>Each dot is the longest time \
         without an ack, or without a delivery, around one roll. Rings show the same for equally \
         long windows at random times away from rolls. The bar is the median.</p>{silences}\
         <h2>What a slow metadata tier costs</h2><p class='note'>A reactive roll waits for all \
         these phases, and most of them take a metadata round trip. An anticipatory roll does \
         that work before the segment is full.</p>{growth}\
         <h2>Percentiles</h2><p class='note'>The curves cover all measured records, at rolls and \
         away from them.</p><div class='legend'>{legend}</div>{curves}"
    )
}

fn tables(report: &RunReport) -> String {
    let [appends, tails] = Side::BOTH.map(|side| {
        let rows = |run| Mode::ALL.map(|mode| table_row(run, mode, side));
        let rows: String = report.runs.iter().flat_map(rows).collect();
        format!(
            "<div class='scroll'><table><tr><th>round trip</th><th>mode</th>\
             <th class='n'>rolls</th><th class='n'>p50</th><th class='n'>p99</th>\
             <th class='n'>p99 at rolls</th><th class='n'>silence at rolls</th>\
             <th class='n'>placebo</th><th class='n'>difference</th><th class='n'>p-value</th>\
             </tr>{rows}</table></div>"
        )
    });
    format!(
        "<h2>The figures</h2><p class='note'>Differences come with their 95 % bootstrap interval.\
         </p><h3>append, from due to ack</h3>{appends}<h3>tail, from due to delivery</h3>{tails}"
    )
}

fn table_row(run: &Run, mode: Mode, side: Side) -> String {
    let report = run.modes.get(mode);
    let latency = report.latency(side);
    let silence = report.silence(side);
    let (low, high) = silence.median_diff_ci95_us;
    let excess = difference(silence.median_diff_us);
    let cells = [
        report.rolls_measured.to_string(),
        duration(latency.steady.p50_us),
        duration(latency.steady.p99_us),
        mode.if_rolling(duration(latency.boundary.p99_us)),
        mode.if_rolling(duration(silence.boundary.p50_us)),
        duration(silence.placebo.p50_us),
        mode.if_rolling(format!("{excess} ({} to {})", signed(low), signed(high))),
        mode.if_rolling(escape(&p_value(silence.p_value))),
    ];
    let cells = String::from_iter(cells.map(|cell| format!("<td class='n'>{cell}</td>")));
    let ms = run.metad_rtt_ms;
    let colour = mode.key();
    let mode = mode.label();
    format!("<tr><td>{ms} ms</td><td><b class='{colour}'>{mode}</b></td>{cells}</tr>")
}

fn claims(report: &RunReport) -> String {
    let mut html = format!(
        "<h2>The claims</h2><p class='note'>Each claim is judged on this run alone.</p>{}",
        claim_table(&report.claims, !report.all_hold())
    );
    if !report.strict_claims.is_empty() {
        html += &format!(
            "<p class='note'>The demo calls a roll felt if its silence is significantly longer \
             than the placebo's, and twice as long. <code>loadgen roll</code> makes the stricter \
             claims below. They need a quiet machine, and do not decide the demo.</p>{}",
            claim_table(&report.strict_claims, false)
        );
    }
    html
}

pub fn claim_table(claims: &[JudgedClaim], open: bool) -> String {
    let row = |claim: &JudgedClaim| {
        format!(
            "<tr><td class='{}'>{}</td><td>{}</td><td>{}</td><td>{}</td></tr>",
            if claim.holds { "holds" } else { "fails" },
            claim.status(),
            claim
                .metad_rtt_ms
                .map_or("all".into(), |ms| format!("{ms} ms")),
            escape(&claim.name.replace('_', " ")),
            escape(&claim.evidence)
        )
    };
    format!(
        "<details{}><summary>{}</summary><div class='scroll'><table><tr><th></th>\
         <th>round trip</th><th>claim</th><th>evidence</th></tr>{}</table></div></details>",
        if open { " open" } else { "" },
        tally(claims),
        String::from_iter(claims.iter().map(row)),
    )
}

fn method(report: &RunReport) -> String {
    format!(
        "<h2>How the figures were taken</h2><p class='note'>The load is an open loop: records are \
         due on a schedule that never waits for the cluster. Latency runs from the due time, so a \
         stall counts against every record that it delays.</p>\
         <p class='note'>Each mode has its own topic. The topics take turns in rotating order, so \
         that other work on the machine affects them alike. The window of a roll starts 50 ms \
         before the new segment's first record is due. It ends 200 ms after that time, or later \
         when the roll's backlog has drained. Placebo windows are equally long and lie at random \
         in the same turns, away from rolls. Latencies have three significant digits, and \
         silences are exact. Every acked record is compared with what was delivered. The strict \
         claims allow the generator to submit 1 % of the records over 1 ms late. No claim uses \
         a maximum.</p><p class='note'>The protocol allows a roll to cost one round trip between \
         router and segd ({} on this cluster). A smaller difference of medians counts as none.</p>",
        duration(report.environment.data_round_trip_us),
    )
}

fn environment(report: &RunReport) -> String {
    let (config, machine) = (&report.config, &report.environment);
    let [sync_p50, sync_p99] = [machine.fdatasync_p50_us, machine.fdatasync_p99_us].map(duration);
    let cpu = &machine.cpu;
    let cores = machine.cores;
    let size = bytes_rough(config.segment_bytes);
    let placement = &config.placement;
    let (producers, tails) = (config.producers, config.consumers);
    let (rate, mib) = (report.throughput.records_per_s, report.throughput.mib_per_s);
    let (seconds, seed) = (config.duration_s, config.seed);
    let late = machine.generator_late_share * 100.0;
    let rows: [(&str, &str); 13] = [
        ("durability", &machine.durability),
        ("file system of the data", &machine.file_system),
        ("4 KiB sync", &format!("{sync_p50} median, {sync_p99} p99")),
        ("processor", &format!("{cpu}, {cores} cores")),
        ("kernel", &machine.kernel),
        ("segments", &format!("{size}, placement {placement}")),
        ("clients", &format!("{producers} producers, {tails} tails")),
        ("arrivals", &config.arrivals),
        ("throughput", &format!("{rate:.0}/s, {mib:.2} MiB/s")),
        ("whole run", &format!("{seconds:.0} s, seed {seed}")),
        ("generator priority", machine.generator_priority.name()),
        ("records submitted late", &format!("{late:.2} %")),
        ("version", &machine.version),
    ];
    let rows = rows.map(|(name, value)| format!("<dt>{name}</dt><dd>{}</dd>", escape(value)));
    format!("<h2>Where they were taken</h2><dl>{}</dl>", rows.concat())
}
