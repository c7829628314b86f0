//! Checks the history of a finished `verify` run, and builds the report with its claims.

use super::faults::{FaultKind, FaultOutcome};
use super::{clients::ClientContext, outage::first_ack_us};
use crate::measure::latency::{Latencies, Summary};
use crate::report::contract::{Environment, RunConfig, RunReport};
use crate::report::verify::{CheckRow, FaultRow, FaultSummary, MetadCrash, RecoveryPhases, Verify};
use crate::{report::claim::JudgedClaim, rolls::Roll};
use loadgen_history::{Check, History, Violation};
use std::collections::BTreeMap;

/// Runs the ten checks on `history` and returns the whole report. A run that did not inject all its
/// planned faults fails. `machine` becomes the report's environment.
pub fn judge<T>(
    run: &ClientContext<T>,
    history: &History,
    faults: &[FaultOutcome],
    rolls: &[Roll],
    machine: Environment,
) -> RunReport {
    let settings = &run.settings;
    let errors = run.errors.lock();
    let mut required = settings.required;
    required.faults_min = settings.faults.len() as u64;
    let verdict = loadgen_history::check(history, &required);
    let findings = &verdict.findings;
    let kept = verdict.findings.kept();
    let count_kept = |is: fn(&&Violation) -> bool| kept.iter().filter(is).count() as u64;
    let faults = fault_rows(history, faults, rolls);
    let acked = history.appends().filter(|(_, a)| a.acked().is_some());
    let latencies_us = acked.map(|(_, append)| append.return_us.saturating_sub(append.invoke_us));
    let verify = Verify {
        topic: settings.topic.clone(),
        checks: Vec::from(Check::ALL.map(|check| CheckRow {
            check: check.number(),
            name: check.key().to_owned(),
            words: check.rule().to_owned(),
            violations: findings.count(check),
        })),
        violations: kept.to_vec(),
        violations_in_words: kept.iter().map(ToString::to_string).collect(),
        vacuous: verdict.vacuous,
        records_acked: verdict.figures.acked,
        records_read: verdict.figures.read,
        lost: findings.count(Check::Present),
        duplicated: count_kept(|v| matches!(v, Violation::Twice { .. })),
        out_of_order: findings.count(Check::Session) + findings.count(Check::RealTime),
        gaps: count_kept(|v| matches!(v, Violation::Missing { .. })),
        errors_seen_by_application: errors.count,
        errors: errors.messages.clone(),
        rolls: verdict.figures.rolls,
        figures: verdict.figures,
        rolls_by_recovery: rolls.iter().filter(|roll| roll.by_recovery).count() as u64,
        appends_waited_for_roll: rolls.iter().map(|roll| roll.appends_waited).sum(),
        overrun_bytes: rolls.iter().map(|roll| roll.overrun_bytes).sum(),
        questions_unanswered: *run.unanswered.lock(),
        append: Latencies::from_iter(latencies_us).summary(),
        by_fault: by_fault(&faults),
        recovery: recovery(&faults),
        metad_crash: metad_crash(&faults),
        faults,
    };
    let took_us = run.clock.now_us();
    let load = RunConfig {
        rate_per_s: settings.rate_per_s,
        record_bytes: settings.record_bytes,
        producers: settings.producers,
        consumers: settings.tails,
        arrivals: "fixed".to_owned(),
        duration_s: took_us as f64 / 1e6,
        seed: settings.seed,
        ..RunConfig::default()
    };
    let mut report = RunReport::new("verify", &settings.topic_config, load, machine);
    report.set_throughput(verify.records_acked, took_us);
    report.claims = claims(&verify, findings.total());
    report.verify = Some(verify);
    report
}

fn fault_rows(history: &History, faults: &[FaultOutcome], rolls: &[Roll]) -> Vec<FaultRow> {
    let mut rows = Vec::new();
    for fault in faults {
        let at_us = fault.time.started_us;
        let until_us = fault.healthy_us.unwrap_or(u64::MAX);
        let since = |us: Option<u64>| us.map(|us| us.saturating_sub(at_us));
        let next_ack_us = first_ack_us(&history.sessions, fault.time.effective_us..until_us);
        let offsets = end_at(history, at_us)..=end_at(history, until_us);
        let during = || rolls.iter().filter(|roll| offsets.contains(&roll.boundary));
        let roll = rolls.iter().find(|r| Some(r.segment) == fault.segment);
        rows.push(FaultRow {
            fault: fault.kind,
            round: of_kind(&rows, fault.kind).count() as u32 + 1,
            at_us,
            victims: fault.victims.clone(),
            segment: fault.segment,
            next_ack_us: since(next_ack_us),
            appointed_us: since(fault.appointed_us),
            decided_us: since(fault.decided_us),
            whole_us: since(fault.healthy_us),
            appends_waited_for_roll: during().map(|roll| roll.appends_waited).sum(),
            overrun_bytes: during().map(|roll| roll.overrun_bytes).sum(),
            recovery: roll.and_then(|roll| roll.recovery),
            notes: fault.notes.clone(),
            failures: fault.failures.clone(),
        });
    }
    rows
}

/// Returns the offset after the last record that the first tail had at the time `us`.
fn end_at(history: &History, us: u64) -> u64 {
    let deliveries = history.tails.iter().take(1).flat_map(|t| t.deliveries());
    let by_then = deliveries.take_while(|delivery| delivery.at_us <= us);
    by_then.map(|d| d.offset + 1).max().unwrap_or(0)
}

fn of_kind(faults: &[FaultRow], kind: FaultKind) -> impl Iterator<Item = &FaultRow> {
    faults.iter().filter(move |row| row.fault == kind)
}

fn by_fault(faults: &[FaultRow]) -> BTreeMap<String, FaultSummary> {
    let summaries = FaultKind::all().iter().filter_map(|kind| {
        let rows = || of_kind(faults, *kind);
        let summary = FaultSummary {
            count: rows().count() as u64,
            failed: rows().filter(|row| !row.failures.is_empty()).count() as u64,
            next_ack: Summary::exact(rows().filter_map(|row| row.next_ack_us)),
            whole: Summary::exact(rows().filter_map(|row| row.whole_us)),
        };
        (summary.count > 0).then(|| (kind.to_string(), summary))
    });
    summaries.collect()
}

fn recovery(faults: &[FaultRow]) -> RecoveryPhases {
    let kills = || of_kind(faults, FaultKind::KillPrimary);
    let deciding = |row: &FaultRow| Some(row.decided_us?.saturating_sub(row.appointed_us?));
    let mut phases: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    for (name, us) in kills()
        .filter_map(|row| Some(row.recovery?.phases()))
        .flatten()
    {
        phases.entry(name).or_default().extend(us);
    }
    let summarize = |(name, all_us): (&str, _)| (name.to_owned(), Summary::exact(all_us));
    RecoveryPhases {
        next_ack: Summary::exact(kills().filter_map(|row| row.next_ack_us)),
        appointed: Summary::exact(kills().filter_map(|row| row.appointed_us)),
        appointed_to_decided: Summary::exact(kills().filter_map(deciding)),
        phases: phases.into_iter().map(summarize).collect(),
    }
}

fn metad_crash(faults: &[FaultRow]) -> MetadCrash {
    let kills = || of_kind(faults, FaultKind::KillMetadLeader);
    MetadCrash {
        count: kills().count() as u64,
        appends_waited_for_roll: kills().map(|row| row.appends_waited_for_roll).sum(),
        overrun_bytes: kills().map(|row| row.overrun_bytes).sum(),
    }
}

fn claims(verify: &Verify, violations: u64) -> Vec<JudgedClaim> {
    let (acks, records) = (verify.records_acked, verify.records_read);
    let rolls = verify.rolls;
    let faults = verify.faults.len();
    let checked = format!("{violations} violations in {acks} acks and {records} records");
    let counts = format!("{acks} acks, {rolls} rolls, {faults} faults");
    let counts = verify.vacuous.first().map_or(counts, ToString::to_string);
    let mut claims = vec![
        JudgedClaim::new("history_is_correct", violations == 0, checked),
        JudgedClaim::new("enough_happened", verify.vacuous.is_empty(), counts),
        JudgedClaim::no_errors(verify.errors_seen_by_application),
    ];
    if faults > 0 {
        let failed = verify.faults.iter().filter(|row| !row.failures.is_empty());
        let failed = failed.count();
        let evidence = format!("{failed} of {faults} faults were not survived");
        claims.push(JudgedClaim::new("faults_survived", failed == 0, evidence));
    }
    if verify.metad_crash.count > 0 {
        let waited = verify.metad_crash.appends_waited_for_roll;
        let evidence = format!("{waited} appends waited for a roll while metad's leader was down");
        let claim = JudgedClaim::new("appends_do_not_wait_for_metad", waited == 0, evidence);
        claims.push(claim);
    }
    claims
}
