//! Writes logs to stderr, exports traces to an OpenTelemetry collector, and passes trace contexts
//! between processes. Only an application's own traces have spans for single records.
//!
//! | variable | meaning |
//! | --- | --- |
//! | `SEAM_LOG`, else `RUST_LOG` | log levels by module, as in `info,segd=debug`; default `info` |
//! | `SEAM_LOG_FORMAT` | `text`, or `json` with the feature `json-logs`; default `text` |
//! | `OTEL_EXPORTER_OTLP_ENDPOINT` | the collector, as in `http://host:4317`; unset: no export |
//! | `OTEL_EXPORTER_OTLP_PROTOCOL` | `grpc` or `http/protobuf`; default `grpc` |
//! | other `OTEL_EXPORTER_OTLP_*` | certificates, headers, compression and the timeout |
//! | `OTEL_EXPORTER_OTLP_TRACES_*` | each overrides the variable without `TRACES_` |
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
    TRACEPARENT, caller, current, extract, from_traceparent, inject, inject_context, set_parent,
    to_traceparent,
};
pub use init::{TelemetryError, TelemetryGuard, has_collector, init, init_with, log_early};
#[cfg(feature = "otlp")]
pub use otlp::{SpanCounts, span_counts};
pub use spans::{OpenSpan, instant_of_unix_ms};
