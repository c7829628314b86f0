//! How an operator lists and gives up the sealed records that no live node can read.

use crate::Offset;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// The unreadable records in the sealed segments of one range.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealedLoss {
    /// The segments with holes, in offset order.
    pub segments: Vec<SegmentLoss>,
    /// The names of the absent nodes that may still have some of these records.
    pub absent: Vec<String>,
    /// Number of segments without a good copy that the nodes are still searching or repairing.
    pub searching: u64,
    /// Number of segments with holes that did not fit into this list.
    pub unlisted: u64,
    /// A hash of `segments`. It confirms the loss of exactly these offsets.
    pub code: u64,
}

/// The unreadable records of one sealed segment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SegmentLoss {
    pub segment: u64,
    /// The offsets that no live node can read, in order.
    pub holes: Vec<Range<Offset>>,
}

/// An operator's consent to a [`SealedLoss`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LossConsent {
    /// The code of the list that the operator has seen.
    pub code: u64,
    /// The names of the absent nodes whose copies the operator gives up too.
    pub also_absent: Vec<String>,
}
