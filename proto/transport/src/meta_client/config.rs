//! The settings of the metadata client.

use seamlog_wire::backoff;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A metad member as a client dials it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct MetaMember {
    /// The name in the member's certificate, such as `metad-1`.
    pub name: String,
    /// The member's gRPC address, as `host:port`.
    pub addr: String,
}

/// The timeouts of the metadata client.
#[derive(Clone, Debug)]
pub struct MetaClientConfig {
    /// The deadline of a call with all its attempts. It must cover a leader election.
    pub call_timeout_ms: u64,
    /// The deadline of one attempt at one member. It must cover a round trip and a commit.
    pub attempt_timeout_ms: u64,
    /// The first pause between two attempts. Each further one doubles it.
    pub backoff_ms: u64,
    /// The longest pause between two attempts.
    pub backoff_max_ms: u64,
    /// For how long after its start a call retries a refusal that metad marked as temporary. An
    /// admin request that may have taken effect retries until its deadline.
    pub settle_ms: u64,
    /// The watch leaves a member that sends neither an update nor a keep-alive for this long. A
    /// session waits this long for a member that another has replaced as the leader.
    pub stall_ms: u64,
    /// Takes the place of `stall_ms` until a stream has delivered its first whole update, which may
    /// be large.
    pub first_update_ms: u64,
    /// The most updates that may wait for the watch's consumer; then the watch pauses. 0 counts as
    /// 1.
    pub watch_queue: usize,
    /// What the process tells metad that it runs. Only tests change it.
    pub release: seamlog_grpc::Release,
}

impl Default for MetaClientConfig {
    fn default() -> Self {
        MetaClientConfig {
            call_timeout_ms: 15_000,
            attempt_timeout_ms: 2_500,
            backoff_ms: 25,
            backoff_max_ms: 250,
            settle_ms: 3_000,
            stall_ms: 700,
            first_update_ms: 4_000,
            watch_queue: 256,
            release: seamlog_grpc::Release::this(),
        }
    }
}

impl MetaClientConfig {
    pub(super) fn attempt_timeout(&self) -> Duration {
        Duration::from_millis(self.attempt_timeout_ms)
    }

    /// Returns the pause after `tries` failed attempts, from 1.
    pub(super) fn backoff(&self, tries: u32) -> Duration {
        Duration::from_millis(backoff(
            self.backoff_ms,
            self.backoff_max_ms,
            tries.saturating_sub(1),
        ))
    }
}
