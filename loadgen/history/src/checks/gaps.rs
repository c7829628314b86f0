//! Check 10 (liveness): every append returns in time, no silence exceeds its bound while a record
//! waits, and every tail reaches the end of the log.
//!
//! Short stalls at rolls are not judged here. `loadgen roll` compares them with placebo windows.

use crate::findings::Findings;
use crate::history::{AppendOutcome, Reading};
use crate::index::Index;
use crate::requirements::Requirements;
use crate::verdict::Silences;
use crate::violation::{Source, Violation};

/// Adds the violations to `findings` and returns the longest silences: times without an ack or
/// without a delivery. A bound that `required` leaves unset is not checked.
pub fn check(index: &Index<'_>, required: &Requirements, findings: &mut Findings) -> Silences {
    check_outcomes(index, required, findings);
    let longest = check_silences(index, required, findings);
    for tail in &index.history.tails {
        let reached = tail.readings.iter().map(Reading::end).max().unwrap_or(0);
        if reached < index.end {
            findings.add(Violation::Behind {
                source: Source::Tail(tail.client),
                reached,
                end: index.end,
            });
        }
    }
    longest
}

fn check_outcomes(index: &Index<'_>, required: &Requirements, findings: &mut Findings) {
    for session in &index.history.sessions {
        let allowed = session.deadline_us.zip(required.lateness_us);
        let bound_us = allowed.map_or(u64::MAX, |(deadline, lateness)| deadline + lateness);
        for (op, append) in session.records() {
            let invoke_us = append.invoke_us;
            let took_us = append.return_us.saturating_sub(invoke_us);
            if append.outcome == AppendOutcome::Open {
                findings.add(Violation::Unanswered { op, invoke_us });
            } else if took_us > bound_us {
                findings.add(Violation::Late {
                    op,
                    took_us,
                    bound_us,
                });
            }
        }
    }
}

fn check_silences(index: &Index<'_>, required: &Requirements, findings: &mut Findings) -> Silences {
    let mut longest = Silences::default();
    let mut check = |source, from_us: u64, until_us: u64| {
        let mut faults = index.history.faults.iter();
        let in_fault = faults.any(|fault| from_us <= fault.until_us && until_us >= fault.from_us);
        let (longest_us, bound_us) = match (source == Source::Ack, in_fault) {
            (true, false) => (&mut longest.ack_us, required.silence_us),
            (true, true) => (&mut longest.fault_ack_us, required.fault_silence_us),
            (false, false) => (&mut longest.delivery_us, required.silence_us),
            (false, true) => (&mut longest.fault_delivery_us, required.fault_silence_us),
        };
        let took_us = until_us.saturating_sub(from_us);
        *longest_us = took_us.max(*longest_us);
        if let Some(bound_us) = bound_us.filter(|bound| took_us > *bound) {
            findings.add(Violation::Silence {
                source,
                from_us,
                until_us,
                bound_us,
            });
        }
    };
    // The silence before an ack starts at the previous ack, or later when the record was sent.
    let mut previous_us = 0;
    for ack in &index.acks {
        let sent_us = index.sent(ack.op).map_or(ack.return_us, |a| a.invoke_us);
        check(Source::Ack, sent_us.max(previous_us), ack.return_us);
        previous_us = ack.return_us;
    }
    // The silence before a delivery starts at the previous delivery, or later at the record's ack.
    for tail in &index.history.tails {
        let mut previous_us = 0;
        for reading in &tail.readings {
            previous_us = reading.opened_us.max(previous_us);
            for delivery in &reading.deliveries {
                if let Some(append) = index.sent(delivery.op()).filter(|a| a.acked().is_some()) {
                    let from_us = append.return_us.max(previous_us);
                    check(Source::Tail(tail.client), from_us, delivery.at_us);
                }
                previous_us = delivery.at_us;
            }
        }
    }
    longest
}
