//! The waits and limits of repairs.

use serde::Deserialize;

/// The table `[repair]` of metad's settings. It is not replicated, so members may differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct RepairSettings {
    /// Milliseconds that a node has to report a new replica, or its closed copy after a seal. After
    /// that, the segment is under-replicated.
    pub catch_up_ms: u64,
    /// Milliseconds that the leader waits for an absent node before it copies the node's segments
    /// to other nodes.
    pub away_ms: u64,
    /// Replaces `away_ms` while more than a third of the nodes are absent, except for segments
    /// that have only one copy left.
    pub outage_ms: u64,
    /// Milliseconds that repairs wait for a live node to list its copies. After that, the node
    /// counts as absent.
    pub inventory_wait_ms: u64,
    /// Milliseconds that a node keeps a copy which has moved elsewhere. Until then, the copy can
    /// take the place of a lost one. Nodes keep the segments that compaction has replaced for as
    /// long. A backup from snapshots must be finished within this time.
    pub spare_ms: u64,
    /// Milliseconds before the leader repeats a failed repair. The time doubles with each failure,
    /// up to a factor of 32, or of 1024 while some records are readable nowhere.
    pub retry_ms: u64,
    /// Milliseconds for which a node's repairs of a segment may fail before the leader asks another
    /// node too.
    pub patience_ms: u64,
    /// Maximum number of repairs that wait on one node.
    pub queued_repairs: usize,
    /// Minimum milliseconds between two rolls of a range away from replicas that a running node
    /// failed to open or to keep. It also limits the wait between rolls into an unused zone.
    pub reroll_ms: u64,
    /// Milliseconds after which a reservation ends even if its node has not restarted.
    pub reservation_ms: u64,
    /// Milliseconds between the leader's searches for copies to move to emptier nodes. A new node
    /// or leader starts a search at once. 0 switches that off; copies still move to unused zones.
    pub rebalance_ms: u64,
}

impl Default for RepairSettings {
    fn default() -> Self {
        const MINUTE_MS: u64 = 60_000;
        RepairSettings {
            catch_up_ms: 10_000,
            away_ms: 10 * MINUTE_MS,
            outage_ms: 60 * MINUTE_MS,
            inventory_wait_ms: MINUTE_MS,
            spare_ms: 10 * MINUTE_MS,
            retry_ms: 500,
            patience_ms: 30 * MINUTE_MS,
            queued_repairs: 256,
            reroll_ms: 10 * MINUTE_MS,
            reservation_ms: 30 * MINUTE_MS,
            rebalance_ms: 10 * MINUTE_MS,
        }
    }
}
