//! Distributed tracing of rolls and recoveries. Nothing here influences a decision.
//!
//! A shell creates the trace context, and metad publishes it in the view of the old segment. The
//! node copies it into frames and reports, and emits finished steps, which its shell turns into
//! spans.

use super::context::Context;
use super::metadata::Metadata;
use super::reports::ReportKind;
use crate::io::{Effect, Step};
use seamlog_wire::msg::Peer;
use seamlog_wire::report::Report;
use seamlog_wire::{SegmentId, Tick, TraceContext};

impl Metadata {
    /// Returns the trace of the roll or recovery in which `segment` is the old segment.
    pub fn trace_ending(&self, segment: SegmentId) -> Option<TraceContext> {
        self.views.get(&segment)?.trace
    }

    /// Returns the trace of the roll or recovery in which `segment` is the new segment.
    pub fn trace_starting(&self, segment: SegmentId) -> Option<TraceContext> {
        self.prior(segment)?.trace
    }

    /// Returns the trace of the roll or recovery that a message about `segment` is a step of.
    /// `None` if that is not traced, and for pings, refusals, and replication without the seal
    /// entry.
    pub(super) fn frame_trace(&self, segment: SegmentId, msg: &Peer) -> Option<TraceContext> {
        use Peer::*;
        match msg {
            Open | Opened | Table { .. } | TableRequest { .. } | Begin { .. } | Begun { .. } => {
                self.trace_starting(segment)
            }
            Replicate { seal: None, .. } | Stored { sealed: false, .. } => None,
            Resend { .. } | Fenced { .. } | Ping { .. } | Pong { .. } => None,
            _ => self.trace_ending(segment),
        }
    }

    /// Returns the trace of the roll or recovery that `report` is a step of.
    pub(super) fn report_trace(&self, report: &Report) -> Option<TraceContext> {
        use ReportKind::*;
        let segment = report.segment();
        match ReportKind::of(report) {
            SoftMark | Sealed | Stalled | Undecidable | Recovered => self.trace_ending(segment),
            Ready | GateOpened | Released | Reclaimed | Disputed => self.trace_starting(segment),
        }
    }

    /// Copies the trace of a `Begin`, `SealHeld` or `Fence` about segment `id` into the old
    /// segment's view, if that view has none yet. A peer's message can arrive before the watch
    /// brings the trace.
    pub(super) fn learn_trace(&mut self, id: SegmentId, msg: &Peer, trace: Option<TraceContext>) {
        let old_segment = match msg {
            Peer::Begin { prior, .. } => *prior,
            Peer::SealHeld { .. } | Peer::Fence { .. } => id,
            _ => return,
        };
        if let Some(view) = self.views.get_mut(&old_segment) {
            view.trace = view.trace.or(trace);
        }
    }
}

impl Context<'_> {
    /// Records a span from `since` until now, in the trace of the roll or recovery that ends this
    /// segment. Does nothing without a trace or without `since`.
    pub fn span_as_old(&mut self, name: &'static str, since: Option<Tick>) {
        self.span(self.metadata.trace_ending(self.segment), name, since);
    }

    /// Like [`Context::span_as_old`], for the roll or recovery that starts this segment.
    pub fn span_as_new(&mut self, name: &'static str, since: Option<Tick>) {
        self.span(self.metadata.trace_starting(self.segment), name, since);
    }

    fn span(&mut self, trace: Option<TraceContext>, name: &'static str, since: Option<Tick>) {
        if let (Some(trace), Some(from)) = (trace, since) {
            self.out.push(Effect::Step(Step {
                trace,
                name,
                segment: self.segment,
                from,
                to: self.now,
            }));
        }
    }
}
