//! Starts the traces of recoveries and of rolls that metad requests. The trace context travels in
//! the command, and from there in the segment's view. The root span stays open here until the roll
//! is recorded.

use metad_core::{Command, Step};
use seamlog_transport::clock::Clock;
use seamlog_transport::telemetry::{self, OpenSpan};
use seamlog_wire::{SegmentId, TraceContext};
use std::collections::BTreeMap;
use std::time::Instant;

/// Maximum number of open spans. Beyond it, the span of the oldest segment is ended.
const MAX_OPEN: usize = 1024;

/// The root spans of unfinished rolls and recoveries. Dropping this value ends them.
#[derive(Default)]
pub struct Traces {
    /// The key is the old segment.
    open: BTreeMap<SegmentId, OpenSpan>,
}

impl Traces {
    /// Writes a trace context into a command that starts a recovery, or that starts a roll and has
    /// no trace yet. Does nothing if tracing is off. A roll reuses its segment's open span; a
    /// recovery ends that span and opens a new one.
    pub fn begin(&mut self, command: &mut Command) {
        if let Command::RequestRoll { segment, trace, .. }
        | Command::Prepare {
            prior: segment,
            trace,
            ..
        } = command
            && trace.is_none()
        {
            *trace = self.context(*segment, "roll");
        }
        if let Command::Recover(appointment) = command {
            // A recovery gets its own trace, even if it interrupts a roll.
            self.end(appointment.segment);
            appointment.trace = self.context(appointment.segment, "recovery");
        }
    }

    fn context(&mut self, segment: SegmentId, name: &'static str) -> Option<TraceContext> {
        if let Some(span) = self.open.get(&segment) {
            return Some(span.context());
        }
        let mut span = OpenSpan::root(name, Instant::now())?;
        span.attribute("segment", segment);
        let context = span.context();
        self.open.insert(segment, span);
        if self.open.len() > MAX_OPEN {
            self.open.pop_first();
        }
        Some(context)
    }

    /// Ends the span of the roll or recovery that ends `segment`, if one is open.
    pub fn end(&mut self, segment: SegmentId) {
        if let Some(span) = self.open.remove(&segment) {
            span.end();
        }
    }
}

/// Records a finished step as a span. `clock` must be the planner's.
pub fn record(step: &Step, clock: Clock) {
    let span = telemetry::StepSpan {
        name: step.name,
        parent: &step.trace,
        from: clock.instant(step.time.start).into_std(),
        to: clock.instant(step.time.end).into_std(),
    };
    span.record(&[("segment", &step.segment)]);
}
