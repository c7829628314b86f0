//! What the cluster tests share: a cluster, a topic, a load, and waits. Every helper panics if it
//! fails or exceeds [`TIMEOUT`]. `what` names the awaited event in the panic message.

mod cluster;
mod copies;
mod footprint;
pub mod kafka;
mod load;
pub mod otlp;
mod permit;
pub mod raw;
pub mod threads;
mod topic;

pub use cluster::{Background, Cluster};
pub use footprint::NETWORKS;
pub use load::{Load, RECORD_BYTES, read_all};
pub use topic::{Topic, primary, send};

use serde_json::Value;
use std::time::Duration;

/// The time limit for every wait.
pub const TIMEOUT: Duration = Duration::from_secs(60);
/// The name of a test's main topic. Command lines spell it out.
pub const TOPIC: &str = "events";
/// The flags of `seam dev up` for the smallest cluster that can hold three replicas.
pub const SMALL: &str = "--metad 1 --segd 3 --router 1";
/// The flags for a test that counts recoveries. Without them, metad also recovers the heads of a
/// node that a busy machine has slowed down.
pub const SPARE_SLOW_NODES: &str =
    "--set metad.timing.node_late_heartbeats=0 --set metad.timing.node_disk_wait_ms=0";

/// Returns `full` if `SEAM_FULL` is set, and otherwise `short`.
pub fn short_or_full<T>(short: T, full: T) -> T {
    std::env::var_os("SEAM_FULL").map_or(short, |_| full)
}

/// Blocks the thread until `condition` holds.
pub fn until(what: &str, condition: impl FnMut() -> bool) {
    let reached = seam_lab::wait_until(TIMEOUT, condition);
    assert!(reached, "timed out waiting for {what}");
}

/// Polls until `condition` holds.
pub async fn eventually(what: &str, mut condition: impl AsyncFnMut() -> bool) {
    find(what, async || condition().await.then_some(())).await;
}

/// Polls `look` every 50 ms until it returns a value.
pub async fn find<T>(what: &str, mut look: impl AsyncFnMut() -> Option<T>) -> T {
    let began = std::time::Instant::now();
    loop {
        if let Some(found) = look().await {
            return found;
        }
        assert!(began.elapsed() < TIMEOUT, "timed out waiting for {what}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Awaits `future` under the time limit.
pub async fn soon<T>(what: &str, future: impl Future<Output = T>) -> T {
    let result = tokio::time::timeout(TIMEOUT, future).await;
    result.unwrap_or_else(|_| panic!("timed out waiting for {what}"))
}

/// Asserts that `text` contains all `parts`.
#[track_caller]
pub fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is missing in:\n{text}");
    }
}

#[track_caller]
pub fn array(value: &Value) -> &[Value] {
    value.as_array().expect("a JSON array")
}

#[track_caller]
pub fn number(value: &Value) -> u64 {
    value.as_u64().expect("a JSON number")
}

/// Returns the JSON string, or "" for any other value.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
