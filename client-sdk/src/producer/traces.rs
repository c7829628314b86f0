//! Records a producer's spans (ADR 117): one for each record that a traced caller sends, one for
//! each other sampled batch, and one for the first ack from the new segment of a traced roll.

use super::{OutcomeReceiver, ProducerBuilder};
use crate::{Ack, Record, SendError};
use bytes::Bytes;
use seamlog_transport::telemetry::{self, OpenSpan, TRACEPARENT};
use seamlog_wire::TraceContext;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// What the header `traceparent` adds to the [cost](seamlog_sdk_core::accumulate::cost_of) of a
/// record.
pub(super) const HEADER_COST: usize = TRACEPARENT.len() + 55 + 10;

/// Starts the span of a record for `range`, if the caller has a span or the settings ask for the
/// header `traceparent`. Adds that header on request, in the place of an earlier one.
pub(super) fn begin_record(
    settings: &ProducerBuilder,
    range: u32,
    record: &mut Record,
) -> Option<OpenSpan> {
    let parent = telemetry::caller().or_else(|| settings.propagate_trace.then(Default::default))?;
    let (span, context) = OpenSpan::send(&settings.topic, range, &parent);
    if let Some(context) = context.filter(|_| settings.propagate_trace) {
        let content = Bytes::from(telemetry::to_traceparent(&context));
        record.headers.retain(|(name, _)| name != TRACEPARENT);
        record.headers.push((TRACEPARENT.to_owned(), content));
    }
    span
}

/// Ends the span of a record with its outcome. `roll` is the trace of a roll that it has met.
pub(super) fn end_record(
    mut span: OpenSpan,
    outcome: &Result<Ack, SendError>,
    roll: Option<TraceContext>,
) {
    match outcome {
        Ok(ack) => span.figure("seamlog.offset", ack.offset.0 as i64),
        Err(error) => span.fail(format_args!("{:?}", error.code), error),
    }
    roll.inspect(|roll| span.link(roll));
    span.end();
}

/// An append that has no answer yet.
struct Append {
    sent: Instant,
    /// The frame has carried a trace context.
    is_traced: bool,
    /// The batch's own span. A batch with a traced record has none.
    span: Option<OpenSpan>,
}

/// The spans of one produce stream.
#[derive(Default)]
pub(super) struct ProduceSpans {
    /// The key is the `seq`.
    in_flight: BTreeMap<u64, Append>,
}

impl ProduceSpans {
    /// Notes that the append `seq` is being sent, and returns the trace context for its frame: that
    /// of its first traced record, or else that of a new trace with the probability `trace_share`.
    pub fn on_send(
        &mut self,
        seq: u64,
        settings: &ProducerBuilder,
        range: u32,
        records: &[OutcomeReceiver],
    ) -> Option<TraceContext> {
        let of_record = records.iter().find_map(OutcomeReceiver::trace);
        let share = settings.trace_share;
        let mut span = None;
        if of_record.is_none() && share > 0.0 && rand::random::<f64>() < share {
            span = OpenSpan::send(&settings.topic, range, &Default::default()).0;
        }
        if let Some(span) = &mut span {
            span.figure("messaging.batch.message_count", records.len() as i64);
        }
        let context = of_record.or(span.as_ref().map(OpenSpan::context));
        let append = Append {
            sent: Instant::now(),
            is_traced: context.is_some(),
            span,
        };
        self.in_flight.insert(seq, append);
        context
    }

    /// Forgets the append `seq`, and returns how long its answer took; `None` for an unknown `seq`.
    ///
    /// The router names a `roll` with the new segment's first ack, and with each answer to a traced
    /// append that has met it. A traced append links to the roll, and any other adds a span to it.
    pub fn on_answer(&mut self, seq: u64, roll: Option<TraceContext>) -> Option<Duration> {
        let Append {
            sent,
            is_traced,
            mut span,
        } = self.in_flight.remove(&seq)?;
        match (roll, &mut span) {
            (Some(roll), Some(span)) => span.link(&roll),
            (Some(roll), None) if !is_traced => {
                span = OpenSpan::child("producer.first_ack", &roll, sent);
            }
            (Some(_) | None, _) => {}
        }
        span.into_iter().for_each(OpenSpan::end);
        Some(sent.elapsed())
    }
}
