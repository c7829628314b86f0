//! What a node tells metad's leader about its load, so that the leader can move heads to nodes with
//! less load (ADR 91).
//!
//! The *work* of an append is its size plus [`BATCH_WORK`], in bytes.

use crate::{RangeId, SegmentId};
use serde::{Deserialize, Serialize};

/// What a batch costs a node apart from its bytes.
pub const BATCH_WORK: u64 = 4 << 10;
/// The most ranges that one report lists.
pub const MAX_REPORTED_RANGES: usize = 16_384;
/// A node is *saturated* from this [`LoadReport::busy_percent`] on.
pub const SATURATED_PERCENT: u8 = 80;

/// What a node has done since its previous report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadReport {
    /// The time that the report covers: about a second.
    pub over_ms: u64,
    /// The work of the appends that the node took as a primary, for the busiest ranges.
    pub ranges: Vec<(RangeId, u64)>,
    /// The size of the records that the node journaled, as a primary or as a follower.
    pub stored_bytes: u64,
    /// The largest of three shares, from 0 to 100: the time in which the node's busiest network
    /// thread had work, the time in which its disk held appends up, and its use of its cgroup's
    /// limit on CPU time.
    pub busy_percent: u8,
    /// The size of each segment whose primary the node is, if the leader has asked for that.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub head_sizes: Vec<(SegmentId, u64)>,
}

/// A node's load as operators see it, averaged over a few seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadInfo {
    /// How fast the node journals records, as a primary or as a follower.
    pub bytes_per_s: u64,
    /// See [`LoadReport::busy_percent`].
    pub busy_percent: u8,
    /// The node is too busy, or lags as a follower. No head moves to it for load.
    pub saturated: bool,
    /// The node's share of the load, in percent of that of a node that was never saturated.
    pub weight_percent: u8,
}
