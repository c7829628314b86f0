//! Formats a `verify` report for the terminal: counts, the ten checks, the faults and the claims.

use crate::measure::latency::Summary;
use crate::report::text::duration;
use crate::report::{claim, contract::RunReport, verify::Verify};
use crate::rolls::RecoveryTimes;
use seamlog_wire::units::bytes_rough;

/// Returns the whole text; an empty one for the report of another command.
pub fn render(report: &RunReport) -> String {
    let Some(verify) = &report.verify else {
        return String::new();
    };
    let mut out = counts(verify) + &checks(verify);
    if !verify.faults.is_empty() {
        out += &faults(verify);
    }
    out.extend(verify.errors.iter().map(|e| format!("  error: {e}\n")));
    out + &claim::render(&report.claims)
}

fn counts(verify: &Verify) -> String {
    let (topic, all) = (&verify.topic, &verify.figures);
    let mut out = format!("Topic {topic}, offsets {} to {}\n", all.start, all.end);
    out += &format!(
        "  {} sent: {} acked, {} definitely not written, {} indeterminate ({} of them written)\n",
        all.sent, all.acked, all.failed, all.indeterminate, all.indeterminate_written
    );
    out += &format!(
        "  {} rolls, {} of them by recovery; {} faults\n",
        verify.rolls, verify.rolls_by_recovery, all.faults
    );
    for tail in &all.tails {
        out += &format!(
            "  tail {}: {} delivered across {} rolls, reopened {} times\n",
            tail.client, tail.delivered, tail.crossings, tail.reopened
        );
    }
    out + &format!(
        "  longest silence of acks {}, in faults {}; of deliveries {}, in faults {}\n",
        duration(all.silences.ack_us),
        duration(all.silences.fault_ack_us),
        duration(all.silences.delivery_us),
        duration(all.silences.fault_delivery_us)
    )
}

fn checks(verify: &Verify) -> String {
    let mut out = "Checks\n".to_owned();
    for row in &verify.checks {
        let found = match row.violations {
            0 => "ok".to_owned(),
            count => format!("{count} VIOLATIONS"),
        };
        out += &format!("  {:>2}  {:<40}{found}\n", row.check, row.words);
    }
    out.extend(verify.violations.iter().map(|v| format!("      {v}\n")));
    for shortfall in &verify.vacuous {
        out += &format!("  the run proves nothing: {shortfall}\n");
    }
    out
}

fn faults(verify: &Verify) -> String {
    let row = |[name, count, failed, next_ack, healthy]: [&str; 5]| {
        format!("  {name:<24}{count:>6}{failed:>8}{next_ack:>32}{healthy:>32}\n")
    };
    let mut out = row(["Faults", "count", "failed", "next ack", "healthy again"]);
    out += &row(["", "", "", "p50 / p99 / max", "p50 / p99 / max"]);
    for (name, all) in &verify.by_fault {
        let [count, failed] = [all.count, all.failed].map(|count| count.to_string());
        let [next_ack, healthy] = [all.next_ack, all.whole].map(spread);
        out += &row([name, &count, &failed, &next_ack, &healthy]);
    }
    let recovery = &verify.recovery;
    let kills = verify.recovery.next_ack.count;
    if kills > 0 {
        let row =
            |name: &str, of: Summary| format!("    {name:<32}{:>6}{:>32}\n", of.count, spread(of));
        out += &format!("  primary killed {kills} times (p50 / p99 / max)\n");
        out += &row("kill to agent appointed", recovery.appointed);
        out += &row("appointed to end decided", recovery.appointed_to_decided);
        for (name, _) in RecoveryTimes::default().phases() {
            let phase = recovery.phases.get(name);
            out.extend(phase.map(|phase| row(&format!("recorded: {name}"), *phase)));
        }
        out += &row("kill to next ack", recovery.next_ack);
    }
    let crash = &verify.metad_crash;
    if crash.count > 0 {
        out += &format!(
            "  metad's leader killed {} times: {} appends waited for a roll, overrun {}\n",
            crash.count,
            crash.appends_waited_for_roll,
            bytes_rough(crash.overrun_bytes)
        );
    }
    for row in &verify.faults {
        let fault = format!("{} {} of {}", row.fault, row.round, row.victims.join(", "));
        out.extend(row.failures.iter().map(|why| format!("  {fault}: {why}\n")));
    }
    out
}

/// Formats `p50 / p99 / max`, or a dash for an empty summary.
fn spread(of: Summary) -> String {
    match of.count {
        0 => "–".to_owned(),
        _ => [of.p50_us, of.p99_us, of.max_us].map(duration).join(" / "),
    }
}
