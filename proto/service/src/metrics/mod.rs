//! The registry of metrics, and the HTTP server for `/metrics` and the other pages of a process.
//!
//! No label may name a segment or a producer, because their number has no bound. Only a set number
//! of topics and groups get a label of their own.

mod histogram;
mod pool;
mod registry;
mod renamed;
mod server;
mod tls;
mod traces;
mod udp;

pub use histogram::Histogram;
pub use prometheus_client::metrics::{counter::Counter, gauge::Gauge};
pub use registry::Registry;
pub use server::{MetricsServer, serve_health, serve_metrics};

/// A gauge for fractions, such as a time in seconds.
pub type FloatGauge = Gauge<f64, std::sync::atomic::AtomicU64>;

/// The one label of all topics or groups that do not get their own. No real one can have it.
pub const OTHER: &str = "(other)";

/// Raises `counter` to `count`, unless it is that high already.
pub fn raise_to(counter: &Counter, count: u64) {
    counter.inc_by(count.saturating_sub(counter.get()));
}

/// Declares a struct of counters, gauges and histograms, with a `new(&Registry)` that registers
/// them. A field's name is the name of its metric, and its doc comment is the help text.
#[macro_export]
macro_rules! metric_struct {
    ($(#[$meta:meta])* $vis:vis struct $name:ident {
        $($(#[doc = $help:literal])+ $field_vis:vis $field:ident: $kind:ident,)*
    }) => {
        $(#[$meta])* $vis struct $name {
            $($(#[doc = $help])+ $field_vis $field: $crate::metrics::$kind,)*
        }

        #[allow(dead_code)]
        impl $name {
            /// Creates the metrics and adds them to `registry`.
            $vis fn new(registry: &$crate::metrics::Registry) -> Self {
                Self::labelled(registry, &[])
            }

            /// Like `new`, for the metrics with these label names and values.
            $vis fn labelled(registry: &$crate::metrics::Registry, with: &[(&str, &str)]) -> Self {
                Self { $($field: registry.metric(stringify!($field), concat!($($help),+), with),)* }
            }

            /// Removes the metrics with these label names and values from `registry`.
            $vis fn remove(registry: &$crate::metrics::Registry, with: &[(&str, &str)]) {
                $(registry.remove::<$crate::metrics::$kind>(stringify!($field), with);)*
            }
        }
    };
}
