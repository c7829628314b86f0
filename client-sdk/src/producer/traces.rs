//! Records a producer's spans: one for each sampled append, and one for the first ack from the new
//! segment of a traced roll.

use seamlog_transport::telemetry::OpenSpan;
use seamlog_wire::TraceContext;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The spans of one produce stream.
#[derive(Default)]
pub(super) struct ProduceSpans {
    /// For each unanswered append, by `seq`: when it was sent, and its span if it is sampled.
    in_flight: BTreeMap<u64, (Instant, Option<OpenSpan>)>,
}

impl ProduceSpans {
    /// Notes that the append `seq` is being sent, and samples it with the probability `share`.
    /// Returns the trace context for its frame, or `None` if it is not sampled or tracing is off.
    pub fn on_send(&mut self, seq: u64, share: f64) -> Option<TraceContext> {
        let now = Instant::now();
        let sampled_at = (share > 0.0 && rand::random::<f64>() < share).then_some(now);
        let span = sampled_at.and_then(|at| OpenSpan::root("producer.append", at));
        let context = span.as_ref().map(OpenSpan::context);
        self.in_flight.insert(seq, (now, span));
        context
    }

    /// Forgets the append `seq` and ends its span, if any. `roll` is the roll's trace if this
    /// answer is the first ack from a new segment; that trace then gets a span from the send until
    /// now. Returns how long the answer took, or `None` for an unknown `seq`.
    pub fn on_answer(&mut self, seq: u64, roll: Option<TraceContext>) -> Option<Duration> {
        let (from, span) = self.in_flight.remove(&seq)?;
        let first_ack = roll.and_then(|roll| OpenSpan::child("producer.first_ack", &roll, from));
        first_ack.into_iter().chain(span).for_each(OpenSpan::end);
        Some(from.elapsed())
    }
}
