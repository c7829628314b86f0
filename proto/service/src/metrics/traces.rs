//! Shows the transport's counts of exported and lost spans as metrics.

use super::{Registry, raise_to};
use seamlog_transport::telemetry::span_counts;

crate::metric_struct! {
    struct TraceMetrics {
        /// Spans that the trace collector has taken.
        trace_spans_exported: Counter,
        /// Spans that found the queue full, or that the collector has not taken. The log says why.
        trace_spans_lost: Counter,
    }
}

impl Registry {
    /// Shows what has become of the process's spans. Call it once.
    pub fn show_traces(&self) {
        let metrics = TraceMetrics::new(self);
        self.on_scrape(move || {
            let counts = span_counts();
            raise_to(&metrics.trace_spans_exported, counts.exported);
            raise_to(&metrics.trace_spans_lost, counts.lost);
        });
    }
}
