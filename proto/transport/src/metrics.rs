//! The registry of metrics, and the HTTP server for `/metrics`, `/healthz` and `/status`.
//!
//! No label may name a segment or a producer, because their number has no bound.

mod registry;
mod server;

pub use prometheus_client::metrics::{counter::Counter, gauge::Gauge};
pub use registry::Registry;
pub use server::{MetricsServer, serve_health, serve_metrics};

/// Declares a struct of [`Counter`]s and [`Gauge`]s, with a `new(&Registry)` that registers them.
/// A field's name is the name of its metric, and its doc comment is the help text.
#[macro_export]
macro_rules! metric_struct {
    ($(#[$meta:meta])* $vis:vis struct $name:ident {
        $($(#[doc = $help:literal])+ $field_vis:vis $field:ident: $kind:ident,)*
    }) => {
        $(#[$meta])* $vis struct $name {
            $($(#[doc = $help])+ $field_vis $field: $crate::metrics::$kind,)*
        }

        impl $name {
            /// Creates the metrics and adds them to `registry`.
            $vis fn new(registry: &$crate::metrics::Registry) -> Self {
                Self { $($field: registry.metric(stringify!($field), concat!($($help),+), &[]),)* }
            }
        }
    };
}
