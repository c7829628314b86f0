//! Runs all checks on a history and counts what happened in it.

use crate::checks;
use crate::findings::Findings;
use crate::history::{AppendOutcome, History};
use crate::index::Index;
use crate::requirements::{Requirements, Shortfall};
use serde::Serialize;

/// The result of [`check`].
#[derive(Clone, Debug, Serialize)]
pub struct HistoryVerdict {
    pub findings: Findings,
    /// The required minimum counts that the run missed. If there is one, the run proves nothing.
    pub vacuous: Vec<Shortfall>,
    pub figures: Figures,
}

/// Counts over the whole history.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Figures {
    /// Appends sent, whatever their outcome.
    pub sent: u64,
    pub acked: u64,
    /// Appends that definitely were not written.
    pub failed: u64,
    /// Appends that failed but may have been written.
    pub indeterminate: u64,
    /// Indeterminate appends whose record the final read found.
    pub indeterminate_written: u64,
    /// Appends that never returned.
    pub unanswered: u64,
    /// Records of the final read.
    pub read: u64,
    /// The first offset of the final read.
    pub start: u64,
    /// The offset after the last record of the final read; `start` if it was empty.
    pub end: u64,
    /// Decided segments in the last chain snapshot.
    pub rolls: u64,
    pub faults: u64,
    /// Answered offset queries.
    pub queries: u64,
    /// Snapshots of the chain.
    pub chains: u64,
    pub tails: Vec<TailFigures>,
    pub silences: Silences,
}

#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct TailFigures {
    /// The tail's number in the run.
    pub client: u32,
    pub delivered: u64,
    /// Segment boundaries with a delivery to this tail on both sides.
    pub crossings: u64,
    /// How often the tail was opened after the first time.
    pub reopened: u64,
}

/// The longest times without an ack, or without a delivery, while a record waited. The `fault_`
/// fields cover silences that overlap a fault, and the other fields cover the rest.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Silences {
    pub ack_us: u64,
    pub fault_ack_us: u64,
    pub delivery_us: u64,
    pub fault_delivery_us: u64,
}

impl HistoryVerdict {
    /// Returns whether there is no violation and the run reached all required minimum counts.
    pub fn holds(&self) -> bool {
        self.findings.total() == 0 && self.vacuous.is_empty()
    }
}

/// Runs the ten checks on `history`, and compares its counts and delays with `required`.
pub fn check(history: &History, required: &Requirements) -> HistoryVerdict {
    let index = Index::new(history);
    let mut findings = Findings::default();
    checks::content::check(&index, &mut findings);
    checks::real_time::check(&index, &mut findings);
    checks::session::check(&index, &mut findings);
    checks::present::check(&index, &mut findings);
    checks::known::check(&index, &mut findings);
    checks::contiguous::check(&index, &mut findings);
    checks::committed::check(&index, &mut findings);
    checks::monotone::check(&index, &mut findings);
    checks::chain::check(&index, &mut findings);
    let silences = checks::gaps::check(&index, required, &mut findings);
    let figures = figures(&index, silences);
    HistoryVerdict {
        findings,
        vacuous: required.shortfalls(&figures),
        figures,
    }
}

fn figures(index: &Index<'_>, silences: Silences) -> Figures {
    let history = index.history;
    let segments = history.chains.last().into_iter().flat_map(|c| &c.segments);
    let boundaries: Vec<u64> = segments.filter_map(|segment| segment.end).collect();
    let tails = history.tails.iter().map(|tail| {
        let first = tail.deliveries().map(|delivery| delivery.offset).min();
        let last = tail.deliveries().map(|delivery| delivery.offset).max();
        let crossed = |at: &&u64| {
            first.is_some_and(|first| first < **at) && last.is_some_and(|last| last >= **at)
        };
        TailFigures {
            client: tail.client,
            delivered: tail.deliveries().count() as u64,
            crossings: boundaries.iter().filter(crossed).count() as u64,
            reopened: tail.readings.len().saturating_sub(1) as u64,
        }
    });
    let mut figures = Figures {
        read: history.final_read.deliveries.len() as u64,
        start: index.start,
        end: index.end,
        rolls: boundaries.len() as u64,
        faults: history.faults.len() as u64,
        queries: history.queries.len() as u64,
        chains: history.chains.len() as u64,
        tails: tails.collect(),
        silences,
        ..Figures::default()
    };
    for (op, append) in history.appends() {
        figures.sent += 1;
        match append.outcome {
            AppendOutcome::Acked { .. } => figures.acked += 1,
            AppendOutcome::Failed => figures.failed += 1,
            AppendOutcome::Open => figures.unanswered += 1,
            AppendOutcome::Indeterminate => {
                figures.indeterminate += 1;
                figures.indeterminate_written += u64::from(index.offset_of(op).is_some());
            }
        }
    }
    figures
}
