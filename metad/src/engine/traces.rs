//! Starts the traces of recoveries and of rolls that metad requests. The trace context travels in
//! the command, and from there in the segment's view. The root span stays open here until the roll
//! is recorded.
//!
//! Only metad knows a roll's topic, range, reason and pause together, so its spans are those by
//! which operators search.

use metad_core::{Command, Meta, Step};
use seamlog_transport::clock::Clock;
use seamlog_transport::telemetry::{OpenSpan, instant_of_unix_ms};
use seamlog_wire::{SegmentId, TraceContext};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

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
    pub fn begin(&mut self, command: &mut Command, meta: &Meta) {
        if let Command::RequestRoll { segment, trace, .. }
        | Command::Prepare {
            prior: segment,
            trace,
            ..
        } = command
            && trace.is_none()
        {
            *trace = self.context(*segment, "roll", meta);
        }
        if let Command::Recover(appointment) = command {
            // A recovery gets its own trace, even if it interrupts a roll.
            self.end(appointment.segment);
            appointment.trace = self.context(appointment.segment, "recovery", meta);
        }
    }

    fn context(
        &mut self,
        segment: SegmentId,
        name: &'static str,
        meta: &Meta,
    ) -> Option<TraceContext> {
        if let Some(span) = self.open.get(&segment) {
            return Some(span.context());
        }
        let mut span = OpenSpan::root(name, Instant::now())?;
        describe(&mut span, segment, meta);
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
pub fn record(step: &Step, clock: Clock, meta: &Meta) {
    let at = |tick| clock.instant(tick).into_std();
    if let Some(mut span) = OpenSpan::child(step.name, &step.trace, at(step.time.start)) {
        describe(&mut span, step.segment, meta);
        span.end_at(at(step.time.end));
    }
}

/// Records a span `roll.pause` for each traced roll whose pause the applied `command` has raised.
/// The span lasts as long as the pause, so a search by duration finds the rolls that were felt.
pub fn record_pauses(command: &Command, meta: &Meta) {
    let Command::RecordTimings { pauses, .. } = command else {
        return;
    };
    for &(next, pause) in pauses {
        let begin_span = || {
            let roll = meta.find_roll(next, |it| it.next == next && it.pause == Some(pause))?;
            let trace = meta.segment(roll.segment)?.trace?;
            let ended = instant_of_unix_ms(pause.ended_unix_ms)?;
            let began = ended.checked_sub(Duration::from_micros(pause.took_us))?;
            let mut span = OpenSpan::child("roll.pause", &trace, began)?;
            describe(&mut span, roll.segment, meta);
            span.figure("seamlog.roll.pause_ms", pause.took_us as f64 / 1000.0);
            Some((span, ended))
        };
        if let Some((span, ended)) = begin_span() {
            span.end_at(ended);
        }
    }
}

/// Names the segment and its range, and the reason of the roll out of it once that is recorded.
fn describe(span: &mut OpenSpan, segment: SegmentId, meta: &Meta) {
    span.attribute("segment", segment);
    if let Some((topic, range)) = meta.place_of(segment) {
        span.name_range(topic, range);
    }
    if let Some(roll) = meta.find_roll(segment, |it| it.segment == segment) {
        span.attribute("seamlog.roll.reason", roll.reason());
    }
}
