//! Converts trace contexts between `tracing` spans, frames and gRPC metadata.

use super::spans::{remote, sampled};
use opentelemetry::Context;
use opentelemetry::trace::TraceContextExt;
use seamlog_wire::TraceContext;
use tonic::metadata::{MetadataMap, MetadataValue};
use tracing::Span;
use tracing_opentelemetry::OpenTelemetrySpanExt;

/// The W3C header that carries a trace context.
pub const TRACEPARENT: &str = "traceparent";

/// Returns the context of the current `tracing` span, or `None` if it is not sampled.
pub fn current() -> Option<TraceContext> {
    let context = Span::current().context();
    sampled(context.span().span_context())
}

/// Returns the context of the calling code's span, even if that is not sampled. The caller may use
/// `tracing` or OpenTelemetry's own API.
pub fn caller() -> Option<Context> {
    let has_span = |context: &Context| context.span().span_context().is_valid();
    let span = Span::current();
    let of_tracing = (!span.is_none()).then(|| span.context()).filter(has_span);
    of_tracing.or_else(|| Context::map_current(|it| has_span(it).then(|| it.clone())))
}

/// Makes `span` a child of a context that came from another process. Call it before the span is
/// entered.
pub fn set_parent(span: &Span, parent: &TraceContext) {
    // This fails only if the span is not exported anyway.
    let _ = span.set_parent(remote(parent));
}

/// Formats a context as a W3C `traceparent` value.
pub fn to_traceparent(context: &TraceContext) -> String {
    format!(
        "00-{:032x}-{:016x}-{:02x}",
        context.trace_id, context.span_id, context.flags
    )
}

/// Parses a W3C `traceparent` value. Returns `None` if it is malformed or an id is zero.
pub fn from_traceparent(text: &str) -> Option<TraceContext> {
    let mut parts = text.split('-');
    let version = hex(parts.next()?, 2)?;
    let trace_id = hex(parts.next()?, 32)?;
    let span_id = hex(parts.next()?, 16)?;
    let flags = hex(parts.next()?, 2)?;
    // Version 0 has exactly four parts, later versions may have more, and 0xff is invalid.
    let sound =
        version != 0xff && trace_id != 0 && span_id != 0 && (version > 0 || parts.next().is_none());
    sound.then_some(TraceContext {
        trace_id,
        span_id: u64::try_from(span_id).ok()?,
        flags: u8::try_from(flags).ok()?,
    })
}

fn hex(text: &str, digits: usize) -> Option<u128> {
    let lower = text
        .bytes()
        .all(|b| b.is_ascii_digit() || (b'a'..=b'f').contains(&b));
    (text.len() == digits && lower)
        .then(|| u128::from_str_radix(text, 16).ok())
        .flatten()
}

/// Puts the current span's context into outgoing metadata. Does nothing without a sampled span.
pub fn inject(metadata: &mut MetadataMap) {
    inject_context(metadata, current().as_ref());
}

/// Puts a context, if there is one, into outgoing metadata.
pub fn inject_context(metadata: &mut MetadataMap, context: Option<&TraceContext>) {
    if let Some(context) = context {
        let value =
            MetadataValue::try_from(to_traceparent(context)).expect("hex and dashes are ASCII");
        metadata.insert(TRACEPARENT, value);
    }
}

/// Returns the context in incoming metadata, if there is a valid one.
pub fn extract(metadata: &MetadataMap) -> Option<TraceContext> {
    metadata
        .get(TRACEPARENT)?
        .to_str()
        .ok()
        .and_then(from_traceparent)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn traceparent_round_trips() {
        let context = TraceContext {
            trace_id: 0x0af7_6519_16cd_43dd_8448_eb21_1c80_319c,
            span_id: 0xb7ad,
            flags: 1,
        };
        let text = to_traceparent(&context);
        assert_eq!(
            text,
            "00-0af7651916cd43dd8448eb211c80319c-000000000000b7ad-01"
        );
        assert_eq!(from_traceparent(&text), Some(context));
        let mut metadata = MetadataMap::new();
        metadata.insert(TRACEPARENT, text.parse().unwrap());
        assert_eq!(extract(&metadata), Some(context));
    }

    #[test]
    fn malformed_traceparents_are_ignored() {
        for text in [
            "",
            "00-0af7651916cd43dd8448eb211c80319c-000000000000b7ad",
            "00-00000000000000000000000000000000-000000000000b7ad-01",
            "00-0af7651916cd43dd8448eb211c80319c-0000000000000000-01",
            "ff-0af7651916cd43dd8448eb211c80319c-000000000000b7ad-01",
            "00-0AF7651916CD43DD8448EB211C80319C-000000000000b7ad-01",
            "00-0af7651916cd43dd8448eb211c80319c-000000000000b7ad-01-x",
        ] {
            assert_eq!(from_traceparent(text), None, "{text}");
        }
    }
}
