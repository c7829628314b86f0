//! Reports to metad's leader. The node repeats each report until the leader answers that it is
//! done. A newer report of the same kind about the same segment replaces an older one.
//!
//! Only a few reports are in flight at once. Thousands would break the connection that the
//! heartbeats need. The shell retries a call until its deadline, so a report is in flight until the
//! shell answers.

use super::context::Context;
use super::timers::Timer;
use super::usage::shared_interval_us;
use crate::io::{Effect, ReportId};
use seamlog_wire::report::Report;
use seamlog_wire::{SegmentId, Tick};
use std::collections::{BTreeMap, BTreeSet};

/// The variants of [`Report`] without their data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ReportKind {
    /// The segment needs a successor.
    SoftMark,
    /// The candidate is open on enough replicas.
    Ready,
    /// The primary has decided the segment's end.
    Sealed,
    /// Timings of the start of a new segment.
    GateOpened,
    /// The old primary will never choose this candidate.
    Released,
    /// This node has deleted its replica.
    Reclaimed,
    /// Appends or a seal entry have waited too long for this segment to commit or be decided.
    Stalled,
    /// Too few replicas can answer the recovery agent.
    Undecidable,
    /// The recovery agent has found the segment's end.
    Recovered,
    /// metad's view contradicts the stored replica.
    Disputed,
}

impl ReportKind {
    pub fn of(report: &Report) -> Self {
        match report {
            Report::SoftMark { .. } => Self::SoftMark,
            Report::Ready { .. } => Self::Ready,
            Report::Sealed { .. } => Self::Sealed,
            Report::GateOpened { .. } => Self::GateOpened,
            Report::Released { .. } => Self::Released,
            Report::Reclaimed { .. } => Self::Reclaimed,
            Report::Stalled { .. } => Self::Stalled,
            Report::Undecidable { .. } => Self::Undecidable,
            Report::Recovered { .. } => Self::Recovered,
            Report::Disputed { .. } | Report::Shortened { .. } => Self::Disputed,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Reports {
    /// The number of the next [`ReportId`].
    next_id: u64,
    /// The reports that the leader has not confirmed as done. Each has a running timer, or is in
    /// `due` or `traveling`.
    pub unanswered: BTreeMap<ReportId, Report>,
    /// The ids of the unanswered reports, by their segment and kind.
    ids: BTreeMap<(SegmentId, ReportKind), ReportId>,
    /// The reports to send, in order, each with the time since which it waits. The flag is set if
    /// no roll or recovery needs the report. Reports that the node has withdrawn (cancelled) stay
    /// for a while.
    due: BTreeSet<(bool, Tick, ReportId)>,
    /// The reports whose call has not ended, even if they are withdrawn, and their segments.
    pub traveling: BTreeMap<ReportId, SegmentId>,
}

impl Context<'_> {
    /// Sends `report` when its turn comes, and repeats it until it is done or withdrawn.
    pub fn report(&mut self, report: Report) {
        let id = self.report_after(0, report);
        self.send_report(id);
    }

    /// Like [`Context::report`], but sends the report for the first time after `delay_us`.
    pub fn report_after(&mut self, delay_us: u64, report: Report) -> ReportId {
        let segment = report.segment();
        let kind = ReportKind::of(&report);
        self.withdraw_report(segment, kind);
        let (reports, timers) = (&mut self.queues.reports, &mut self.queues.timers);
        let id = ReportId(reports.next_id);
        reports.next_id += 1;
        reports.ids.insert((segment, kind), id);
        reports.unanswered.insert(id, report);
        timers.set(segment, Timer::Report(id), self.now.after_us(delay_us));
        id
    }

    /// Queues the report `id` for sending. Panics unless it is unanswered.
    pub fn send_report(&mut self, id: ReportId) {
        let reports = &mut self.queues.reports;
        let report = &reports.unanswered[&id];
        let can_wait = matches!(
            ReportKind::of(report),
            ReportKind::GateOpened | ReportKind::Reclaimed
        );
        self.queues
            .timers
            .cancel(report.segment(), Timer::Report(id));
        reports.due.insert((can_wait, self.now, id));
        if reports.due.len() > 2 * reports.unanswered.len() {
            reports
                .due
                .retain(|(_, _, id)| reports.unanswered.contains_key(id));
        }
        self.submit_with_token_reports();
    }

    /// Sends queued reports of any segment while few enough travel.
    fn submit_with_token_reports(&mut self) {
        let reports = &mut self.queues.reports;
        while reports.traveling.len() < self.settings.reports_at_once
            && let Some((_, _, id)) = reports.due.pop_first()
        {
            let Some(report) = reports.unanswered.get(&id).cloned() else {
                continue;
            };
            reports.traveling.insert(id, report.segment());
            let trace = self.metadata.report_trace(&report);
            self.out.push(Effect::Report { id, report, trace });
        }
    }

    /// Stops sending the report of this kind about `segment`, if there is one.
    pub fn withdraw_report(&mut self, segment: SegmentId, kind: ReportKind) {
        if let Some(id) = self.queues.reports.ids.remove(&(segment, kind)) {
            self.queues.reports.unanswered.remove(&id);
            self.queues.timers.cancel(segment, Timer::Report(id));
        }
    }

    /// Notes that the call to metad with report `id` has ended. The node sends the report again
    /// soon, unless metad is `done` with it or the node has withdrawn it.
    pub(super) fn report_answered(&mut self, id: ReportId, done: bool) {
        self.queues.reports.traveling.remove(&id);
        self.submit_with_token_reports();
        let Some(kind) = self.queues.reports.unanswered.get(&id).map(ReportKind::of) else {
            return;
        };
        if done {
            self.withdraw_report(self.segment, kind);
        } else {
            let waiting = self.queues.reports.unanswered.len();
            let later_us = shared_interval_us(self.settings.report_later_us, waiting);
            self.set_timer(
                Timer::Report(id),
                later_us.min(self.settings.report_retry_us),
            );
        }
    }
}
