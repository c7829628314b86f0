//! Writes logs to stderr, exports traces to an OpenTelemetry collector, and passes trace contexts
//! between processes. Spans cover batches and the steps of rolls, never single records.
//!
//! | variable | meaning |
//! | --- | --- |
//! | `SEAM_LOG`, else `RUST_LOG` | log levels by module, as in `info,segd=debug`; default `info` |
//! | `SEAM_LOG_FORMAT` | `text`, or `json` with the feature `json-logs`; default `text` |
//! | `OTEL_EXPORTER_OTLP_ENDPOINT` | the collector, as in `http://host:4317`; unset: no export |
//! | `OTEL_EXPORTER_OTLP_TRACES_ENDPOINT` | overrides the collector for traces |
//! | `OTEL_EXPORTER_OTLP_PROTOCOL` | must be `grpc` or unset |
//! | `OTEL_BSP_*` | how spans are batched |
//! | `OTEL_SERVICE_NAME`, `OTEL_RESOURCE_ATTRIBUTES` | the service's name and further attributes |
//! | `OTEL_TRACES_EXPORTER=none`, `OTEL_SDK_DISABLED=true` | switch the export off |
//! | `OTEL_TRACES_SAMPLER`, `OTEL_TRACES_SAMPLER_ARG` | which new traces are sampled |

mod context;
mod init;
mod one_line;
#[cfg(feature = "otlp")]
mod otlp;
mod spans;

pub use context::{
    TRACEPARENT, current, extract, from_traceparent, inject, inject_context, set_parent,
    to_traceparent,
};
pub use init::{TelemetryError, TelemetryGuard, has_collector, init, init_with, log_early};
pub use spans::{OpenSpan, StepSpan};
