//! What metad's leader and the compactors of a compaction tell each other, and what operators see
//! of it (ADR 98).
//!
//! A compaction replaces the sealed segments at the front of a chain, its inputs, with new ones,
//! its outputs. Each node that will hold the outputs builds them, and is called a compactor. The
//! leader's `CompactionOrder` alone determines the outputs, so all compactors must report the same
//! result. A merge is a compaction that removes nothing, so nodes need not tell them apart.

use crate::copies::Digest;
use crate::{Offset, SegmentId};
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// Which records a compaction removes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CompactionRules {
    /// The log start. The compaction removes everything below it.
    pub floor: Offset,
    /// Earlier compactions have left at most one record of each key below this offset.
    pub clean: Offset,
    /// The tombstones below this offset have expired. It is at most `clean`.
    pub horizon: Offset,
    /// The most keys in the key map. With 0, the compaction removes only what lies below `floor`.
    pub max_keys: u64,
}

impl CompactionRules {
    /// The rules of a merge: the output gets each entry of the inputs, byte for byte.
    pub const KEEP_ALL: CompactionRules = CompactionRules {
        floor: Offset(0),
        clean: Offset(0),
        horizon: Offset(0),
        max_keys: 0,
    };
}

/// An order to build the outputs of a compaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CompactionOrder {
    /// Identifies the compaction: it is the id of the first output.
    #[serde(rename = "pass")]
    pub compaction: SegmentId,
    pub rules: CompactionRules,
    /// The outputs in offset order, each with the inputs whose offsets it covers.
    pub outputs: Vec<(SegmentId, Vec<CompactionInput>)>,
}

/// A sealed segment that a compaction reads.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CompactionInput {
    pub segment: SegmentId,
    pub digest: Digest,
    /// The offsets whose loss an operator accepted.
    pub holes: Vec<Range<Offset>>,
}

/// What a compactor has made.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CompactionResult {
    /// The digest and the size of each output.
    pub outputs: Vec<(Digest, u64)>,
    /// The outputs have at most one record of each key below this offset.
    pub clean: Offset,
    /// The outputs have a tombstone between the old clean offset and the new one.
    pub has_new_tombstones: bool,
    /// A transaction begins at the clean offset, and the inputs lack its marker.
    #[serde(default)]
    pub awaits_marker: bool,
}

/// How far a node is with a [`CompactionOrder`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CompactorState {
    /// The node has done about this much of its work.
    Running { percent: u8 },
    /// The node has installed all outputs, and has read them back from its disk.
    Built(CompactionResult),
    /// The node has given up, for this reason.
    Failed(String),
}

/// The part of a heartbeat that concerns compaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompactorReport {
    /// The most keys for which the node has memory.
    pub max_keys: u64,
    /// The version of metad's state in the node's backup; 0 if it has none.
    pub backup_version: u64,
    /// The node's latest compaction, until the watch shows that it has ended.
    pub build: Option<(SegmentId, CompactorState)>,
}

/// The compaction of one range.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompactionInfo {
    /// The range has at most one record of each key below this offset.
    pub clean: Offset,
    /// The last compaction has stopped there, at a transaction that had not ended.
    #[serde(default)]
    pub awaits_marker: bool,
    /// The percentage of the running compaction that its slowest compactor has done; `None` if none
    /// runs.
    pub running: Option<u8>,
    /// Compactions have yet to reach the end that the range had at the last `seam topic compact`.
    pub is_requested: bool,
    /// Why a compaction is due and does not run.
    pub waits: Option<String>,
    /// Why the latest compaction ended without effect, if it did.
    pub failure: Option<String>,
    /// The number of compactions in a row that ended so.
    pub failures: u32,
    /// The size of the segments that compactions have replaced, and that the nodes still keep.
    pub replaced_bytes: u64,
}
