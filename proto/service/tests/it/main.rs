//! Tests the metrics of a service with real sockets and files.

#![allow(clippy::unwrap_used)]

mod certificates;
mod http;
mod udp;

use std::time::Duration;

/// Awaits `future`, and panics if it takes more than 30 seconds.
async fn soon<T>(what: &str, future: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(30), future)
        .await
        .unwrap_or_else(|_| panic!("never: {what}"))
}
