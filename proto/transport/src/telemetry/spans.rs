//! Spans with explicit start and end times, for steps that are recorded afterwards or that cross
//! tasks. The log filter does not affect them. Each is timed on one process's clock.

use opentelemetry::global::{self, BoxedSpan};
use opentelemetry::trace::{
    Span, SpanContext, SpanId, SpanKind, Status, TraceContextExt, TraceFlags, TraceId, TraceState,
    Tracer,
};
use opentelemetry::{Context, KeyValue};
use seamlog_wire::TraceContext;
use std::fmt;
use std::sync::OnceLock;
use std::time::{Duration, Instant, SystemTime};

/// The instrumentation scope of every span.
const SCOPE: &str = "seamlog";

/// A sampled span that has started. Dropping it ends it at that moment.
pub struct OpenSpan {
    span: BoxedSpan,
    context: TraceContext,
}

impl fmt::Debug for OpenSpan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("OpenSpan").field(&self.context).finish()
    }
}

impl OpenSpan {
    /// Starts a new trace at `from`. Returns `None` if the export is off or the sampler skips it.
    pub fn root(name: &'static str, from: Instant) -> Option<OpenSpan> {
        Self::start(name, &Context::new(), from)
    }

    /// Starts a child of `parent` at `from`. Returns `None` if the span is not sampled.
    pub fn child(name: &'static str, parent: &TraceContext, from: Instant) -> Option<OpenSpan> {
        Self::start(name, &remote(parent), from)
    }

    fn start(name: &'static str, parent: &Context, from: Instant) -> Option<OpenSpan> {
        let tracer = global::tracer(SCOPE);
        let builder = tracer.span_builder(name).with_start_time(wall(from));
        let span = tracer.build_with_context(builder, parent);
        let context = sampled(span.span_context())?;
        Some(OpenSpan { span, context })
    }

    /// Starts the span of a write to a range, as OpenTelemetry's conventions for messaging name it.
    /// Returns the span if it is sampled, and its context even if it is not.
    pub fn send(
        topic: &str,
        range: u32,
        parent: &Context,
    ) -> (Option<OpenSpan>, Option<TraceContext>) {
        let tracer = global::tracer(SCOPE);
        let builder = tracer
            .span_builder(format!("send {topic}"))
            .with_kind(SpanKind::Producer)
            .with_start_time(wall(Instant::now()));
        let span = tracer.build_with_context(builder, parent);
        let context = valid(span.span_context());
        // Without a tracer provider, a span only repeats its parent's context.
        let recorded = sampled(span.span_context()).filter(|_| span.is_recording());
        let span = recorded.map(|context| {
            let mut span = OpenSpan { span, context };
            span.name_range(topic, range);
            span.attribute("messaging.operation.name", "send");
            span.attribute("messaging.operation.type", "send");
            span
        });
        (span, context)
    }

    /// Returns the context with which other processes attach child spans.
    pub fn context(&self) -> TraceContext {
        self.context
    }

    pub fn attribute(&mut self, key: &'static str, value: impl ToString) {
        self.span
            .set_attribute(KeyValue::new(key, value.to_string()));
    }

    /// Sets an attribute that is a number.
    pub fn figure(&mut self, key: &'static str, value: impl Into<opentelemetry::Value>) {
        self.span.set_attribute(KeyValue::new(key, value));
    }

    /// Sets the attributes with which OpenTelemetry names a topic and a partition.
    pub fn name_range(&mut self, topic: &str, range: u32) {
        self.attribute("messaging.system", "seamlog");
        self.attribute("messaging.destination.name", topic);
        self.attribute("messaging.destination.partition.id", range);
    }

    /// Links the span to one of another trace.
    pub fn link(&mut self, other: &TraceContext) {
        let other = remote(other).span().span_context().clone();
        self.span.add_link(other, Vec::new());
    }

    /// Marks the span as failed. `kind` must be one of few words.
    pub fn fail(&mut self, kind: impl ToString, why: impl ToString) {
        self.attribute("error.type", kind);
        self.span.set_status(Status::error(why.to_string()));
    }

    pub fn end_at(mut self, at: Instant) {
        // Jaeger warns of a negative duration if a span ends at its start.
        let end = wall(at) + Duration::from_nanos(1);
        self.span.end_with_timestamp(end);
    }

    pub fn end(self) {
        self.end_at(Instant::now());
    }
}

/// Converts a time of another process to an instant. Returns `None` if no instant is that far away.
pub fn instant_of_unix_ms(unix_ms: u64) -> Option<Instant> {
    let at = SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(unix_ms))?;
    let now = Instant::now();
    match wall(now).duration_since(at) {
        Ok(ago) => now.checked_sub(ago),
        Err(ahead) => now.checked_add(ahead.duration()),
    }
}

/// Converts an instant to wall-clock time. The offset between the clocks is measured only once, so
/// instants keep their order and distance.
fn wall(at: Instant) -> SystemTime {
    static COMPARED: OnceLock<(Instant, SystemTime)> = OnceLock::new();
    let (here, there) = *COMPARED.get_or_init(|| (Instant::now(), SystemTime::now()));
    match at.checked_duration_since(here) {
        Some(later) => there + later,
        None => there.checked_sub(here - at).unwrap_or(there),
    }
}

/// Converts a span's context to its wire form. Returns `None` unless the span is sampled.
pub(super) fn sampled(span: &SpanContext) -> Option<TraceContext> {
    valid(span).filter(|_| span.is_sampled())
}

fn valid(span: &SpanContext) -> Option<TraceContext> {
    span.is_valid().then(|| TraceContext {
        trace_id: u128::from_be_bytes(span.trace_id().to_bytes()),
        span_id: u64::from_be_bytes(span.span_id().to_bytes()),
        flags: span.trace_flags().to_u8(),
    })
}

/// Converts the wire form of another process's span to an OpenTelemetry parent context.
pub(super) fn remote(parent: &TraceContext) -> Context {
    let remote = SpanContext::new(
        TraceId::from_bytes(parent.trace_id.to_be_bytes()),
        SpanId::from_bytes(parent.span_id.to_be_bytes()),
        TraceFlags::new(parent.flags),
        true,
        TraceState::default(),
    );
    Context::new().with_remote_span_context(remote)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reading both clocks for each instant once made an empty span end before its start.
    #[test]
    fn moments_keep_their_order_and_distance_on_the_wall_clock() {
        let first = Instant::now();
        let before = first.checked_sub(Duration::from_millis(5)).unwrap_or(first);
        for at in [before, first, first, first + Duration::from_micros(3)].windows(2) {
            let apart = wall(at[1]).duration_since(wall(at[0])).expect("in order");
            assert_eq!(apart, at[1] - at[0]);
        }
    }
}
