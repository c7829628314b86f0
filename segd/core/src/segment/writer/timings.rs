//! Measures the new segment's side of a roll, for traces and for `seam roll explain`.

use crate::io::Counter;
use crate::marks::SLOW_BEAT_US;
use crate::node::context::Context;
use crate::node::timers::Timer;
use seamlog_wire::Tick;
use seamlog_wire::report::{GateStats, Report};

/// When each early event of a segment happened at its primary. `None` if it has not happened.
#[derive(Debug, Default)]
pub(super) struct StartTimings {
    /// This process became the primary. Cleared when the segment is ready.
    pub opening_since: Option<Tick>,
    /// The segment got its start offset.
    pub begun: Option<Tick>,
    /// The segment had begun and knew the old segment to be decided, so it could commit.
    pub gate_opened: Option<Tick>,
    /// The first append got its offsets.
    pub first_append: Option<Tick>,
    /// The high watermark first rose above the start.
    pub first_commit: Option<Tick>,
    /// The first records were sent to a reader.
    pub first_delivery: Option<Tick>,
    /// The durations in the latest report to metad.
    reported: Option<GateStats>,
}

impl StartTimings {
    /// Emits a span for each new event and schedules a `GateOpened` report. Does nothing before
    /// `gate_opened`, or if nothing has changed. The first report also stops the timer that asks
    /// for the old segment's seal entry.
    pub fn report_changes(&mut self, cx: &mut Context<'_>) {
        let (Some(begun), Some(gate_opened)) = (self.begun, self.gate_opened) else {
            return;
        };
        let since_begun = |at: Tick| at.since(begun);
        let gate = GateStats {
            gate_us: since_begun(gate_opened),
            first_append_us: self.first_append.map(since_begun),
            first_commit_us: self.first_commit.map(since_begun),
            first_delivery_us: self.first_delivery.map(since_begun),
        };
        let before = match self.reported.replace(gate) {
            Some(before) if before == gate => return,
            Some(before) => before,
            None => {
                cx.count(Counter::GateOpened);
                cx.cancel_timer(Timer::Subscribe);
                cx.span_as_new("successor.gate", self.begun);
                GateStats::default()
            }
        };
        if before.first_commit_us != gate.first_commit_us {
            cx.span_as_new("successor.first_commit", self.first_append.max(self.begun));
        }
        if before.first_delivery_us != gate.first_delivery_us {
            cx.span_as_new("successor.first_delivery", self.first_commit);
        }
        let segment = cx.segment;
        let mut delay_us = cx.settings.measures_delay_us;
        if self.first_commit.is_none() {
            // The first commit replaces this report, so a node with many rolls waits longer for it.
            delay_us = cx.unhurried_us(delay_us).min(4 * delay_us);
        }
        let delay_us = cx.on_beat_us(SLOW_BEAT_US, delay_us);
        cx.report_after(delay_us, Report::GateOpened { segment, gate });
    }
}
