//! Bounds the spans that wait for the collector, and counts and logs those that never reach it.
//! The library's own queue would drop them in silence.

use super::super::init::set;
use opentelemetry::Context;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::{OTelSdkError, OTelSdkResult};
use opentelemetry_sdk::trace::{
    BatchConfigBuilder, BatchSpanProcessor, Span, SpanData, SpanExporter, SpanProcessor,
};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// The default of `OTEL_BSP_MAX_QUEUE_SIZE`.
const QUEUE_SPANS: usize = 2048;
/// The library allocates the whole queue at once, with about 370 bytes for each span.
const MAX_QUEUE_SPANS: usize = 1 << 17;
const WARNING_PAUSE: Duration = Duration::from_secs(60);

static WAITING: AtomicUsize = AtomicUsize::new(0);
static EXPORTED: AtomicU64 = AtomicU64::new(0);
static LOST: AtomicU64 = AtomicU64::new(0);

/// What has become of this process's spans.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SpanCounts {
    pub exported: u64,
    /// The queue was full, or the collector has not taken them.
    pub lost: u64,
}

pub fn span_counts() -> SpanCounts {
    SpanCounts {
        exported: EXPORTED.load(Relaxed),
        lost: LOST.load(Relaxed),
    }
}

#[derive(Debug)]
pub(super) struct Queue {
    batches: BatchSpanProcessor,
    max_spans: usize,
}

impl Queue {
    /// Takes the exporter to `endpoint`, or the reason why there is none.
    pub fn new(
        exporter: Result<opentelemetry_otlp::SpanExporter, String>,
        endpoint: &str,
    ) -> Queue {
        let max_spans = set("OTEL_BSP_MAX_QUEUE_SIZE").and_then(|it| it.parse().ok());
        let max_spans = max_spans.unwrap_or(QUEUE_SPANS).min(MAX_QUEUE_SPANS);
        let config = BatchConfigBuilder::default().with_max_queue_size(max_spans);
        let exporter = CountingExporter {
            exporter,
            collector: endpoint.rsplit('@').next().unwrap_or_default().to_owned(),
            warned: Mutex::default(),
        };
        let builder = BatchSpanProcessor::builder(exporter).with_batch_config(config.build());
        let batches = builder.build();
        Queue { batches, max_spans }
    }
}

impl SpanProcessor for Queue {
    fn on_start(&self, _: &mut Span, _: &Context) {}

    fn on_end(&self, span: SpanData) {
        if WAITING.fetch_add(1, Relaxed) < self.max_spans {
            self.batches.on_end(span);
        } else {
            WAITING.fetch_sub(1, Relaxed);
            LOST.fetch_add(1, Relaxed);
        }
    }

    fn force_flush(&self) -> OTelSdkResult {
        self.batches.force_flush()
    }

    fn shutdown_with_timeout(&self, timeout: Duration) -> OTelSdkResult {
        self.batches.shutdown_with_timeout(timeout)
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.batches.set_resource(resource);
    }
}

#[derive(Debug)]
struct CountingExporter {
    exporter: Result<opentelemetry_otlp::SpanExporter, String>,
    /// The endpoint, without any user name and password.
    collector: String,
    /// The time of the last warning, and the count of lost spans that it named.
    warned: Mutex<Option<(Instant, u64)>>,
}

impl CountingExporter {
    fn warn_of_new_losses(&self, why: &str) {
        let lost = LOST.load(Relaxed);
        let mut warned = self.warned.lock();
        let is_due = |(at, named): (Instant, u64)| lost > named && at.elapsed() >= WARNING_PAUSE;
        if warned.map_or(lost > 0, is_due) {
            *warned = Some((Instant::now(), lost));
            tracing::warn!(
                lost,
                collector = self.collector,
                why,
                "spans are lost; check the collector and OTEL_EXPORTER_OTLP_*"
            );
        }
    }
}

impl SpanExporter for CountingExporter {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        let spans = batch.len();
        WAITING.fetch_sub(spans, Relaxed);
        let outcome = match &self.exporter {
            Ok(exporter) => exporter.export(batch).await,
            Err(why) => Err(OTelSdkError::InternalFailure(why.clone())),
        };
        let (count, why) = match outcome {
            Ok(()) => (&EXPORTED, "they come faster than it takes them".to_owned()),
            Err(OTelSdkError::InternalFailure(why)) => (&LOST, why),
            Err(why) => (&LOST, why.to_string()),
        };
        count.fetch_add(spans as u64, Relaxed);
        self.warn_of_new_losses(&why);
        Ok(())
    }

    fn set_resource(&mut self, resource: &Resource) {
        if let Ok(exporter) = &mut self.exporter {
            exporter.set_resource(resource);
        }
    }
}
