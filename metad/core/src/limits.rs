//! Settings of the replicated state and of the planner.

use crate::{BucketSettings, RepairSettings};
use serde::{Deserialize, Serialize};

/// After the cluster was bootstrapped again, the leader waits this long for all replicas of a head.
/// Then a recovery quorum suffices to recover it.
pub(crate) const RETURN_WAIT_MS: u64 = 30_000;

/// Bounds on the size of the replicated state. They are part of its snapshot, so every member must
/// start with the same values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct MetaLimits {
    /// Maximum number of planned or ready candidates that one segment's primary can choose from. It
    /// also limits the candidates for a range's first segment. Those of recovery agents do not
    /// count.
    pub candidates: u32,
    /// Maximum number of a primary's candidates, including those whose files are still being
    /// deleted. At this limit, `Prepare` is refused.
    pub unreclaimed: u32,
    /// Number of recent roll records kept for each range, in a cluster with few ranges.
    pub history: u32,
}

impl Default for MetaLimits {
    fn default() -> Self {
        MetaLimits {
            candidates: 4,
            unreclaimed: 16,
            history: 256,
        }
    }
}

/// The planner's timeouts and intervals. They are not replicated, so members may differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlannerTiming {
    /// The interval at which the leader expects heartbeats. It should equal segd's
    /// `limits.heartbeat_ms`.
    pub node_heartbeat_ms: u64,
    /// The leader declares a node dead after this time without a heartbeat, unless all nodes are
    /// silent.
    pub node_suspect_ms: u64,
    /// The leader moves the primaries off a node that has missed more than this many heartbeats, or
    /// that stalls again and again, while most other nodes are well. 0 turns this off.
    pub node_late_heartbeats: u64,
    /// The leader moves the primaries off a node whose disk has finished no write for this many
    /// milliseconds, or repeatedly for a fifth of that time, while most other nodes are well. 0
    /// turns this off.
    pub node_disk_wait_ms: u64,
    /// Time that a node has to replace a broken session before the leader declares it dead. A
    /// distant node gets more, but none gets more than `node_suspect_ms`.
    pub session_grace_ms: u64,
    /// The interval at which the leader commits the last synced entry of each node's journal, so
    /// that it notices a disk that went back to an older copy.
    pub journal_commit_ms: u64,
    /// Time for a candidate to become ready before the leader prepares another. It doubles with
    /// each waiting candidate, up to a factor of 8.
    pub ready_timeout_ms: u64,
    /// Time for a recovery agent to finish before the leader appoints another. It doubles with each
    /// appointment, up to a factor of 16.
    pub recovery_patience_ms: u64,
    /// Maximum number of concurrent recoveries. Those whose agent has run out of time do not count.
    pub recoveries: u32,
    /// Maximum number of rolls that the leader prepares at once for one node's primaries.
    pub rolls_per_node: usize,
    /// The number of segments for which all processes have memory. Health warns before it.
    pub max_segments: u64,
    /// Whether the leader moves heads from busy nodes to calm ones.
    pub balance: bool,
    pub repair: RepairSettings,
    pub bucket: BucketSettings,
    /// The interval at which the leader rechecks ranges and applies their retention.
    pub tick_ms: u64,
    /// The leader commits the cluster's uptime when the committed one is this far behind.
    pub uptime_commit_ms: u64,
    /// Time for the log to apply a proposal before the leader tells the waiting callers to retry.
    pub propose_timeout_ms: u64,
}

impl Default for PlannerTiming {
    fn default() -> Self {
        PlannerTiming {
            node_heartbeat_ms: 200,
            node_late_heartbeats: 3,
            node_disk_wait_ms: 500,
            node_suspect_ms: 3000,
            session_grace_ms: 150,
            journal_commit_ms: 60_000,
            ready_timeout_ms: 2000,
            recovery_patience_ms: 3000,
            recoveries: 16,
            rolls_per_node: 16,
            max_segments: 1_000_000,
            balance: true,
            repair: RepairSettings::default(),
            bucket: BucketSettings::default(),
            tick_ms: 1000,
            uptime_commit_ms: 60_000,
            propose_timeout_ms: 5000,
        }
    }
}

/// Twice the round trips that a new session needs: TCP, TLS, the call and its first heartbeat.
const SESSION_ROUND_TRIPS: u64 = 8;

impl PlannerTiming {
    /// Returns the time to replace a broken session: `session_grace_ms` or eight round trips,
    /// whichever is longer, but at most `node_suspect_ms`.
    pub(crate) fn session_grace_us(&self, round_trip_us: u64) -> u64 {
        (self.session_grace_ms * 1000)
            .max(round_trip_us.saturating_mul(SESSION_ROUND_TRIPS))
            .min(self.node_suspect_ms * 1000)
    }

    /// After this time without a heartbeat, a node gets no new segments or recoveries. It is not
    /// dead yet. It is half of `node_suspect_ms`, but at least two heartbeat intervals.
    pub(crate) fn unresponsive_ms(&self) -> u64 {
        (self.node_suspect_ms / 2).max(self.node_heartbeat_ms * 2)
    }

    /// Returns four heartbeat intervals. A longer gap between two inputs means that the leader's
    /// own process was paused.
    pub(crate) fn pause_us(&self) -> u64 {
        self.node_heartbeat_ms * 4 * 1000
    }
}
