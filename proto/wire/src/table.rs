//! The serialized form of the producer table, by which segd recognizes retried batches.
//!
//! `segd-core` holds the table's logic.

use crate::codec::is_default;
use crate::txn::TxnState;
use crate::{Offset, ProducerId};
use serde::{Deserialize, Serialize};

/// Number of batches that the table remembers for each producer. A producer must not have more in
/// flight, or segd could fail to recognize a retry.
pub const REMEMBERED_BATCHES: usize = 16;
/// The same for a router, which numbers the batches of many clients as one producer.
pub const REMEMBERED_ROUTER_BATCHES: usize = 512;

/// A written batch: the sequences of its first and last record, and its first offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RememberedBatch {
    pub base_sequence: i32,
    pub last_sequence: i32,
    pub base_offset: Offset,
}

crate::stored_as_row!(RememberedBatch: base_sequence, last_sequence, base_offset);

/// A producer's newest epoch and its last batches, oldest first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ProducerEntry {
    pub id: ProducerId,
    pub epoch: i16,
    pub batches: Vec<RememberedBatch>,
    /// Only a transactional producer uses it, which needs format level 4.
    #[serde(default, skip_serializing_if = "is_default")]
    #[serde(rename = "slot")]
    pub txn: TxnState,
    /// The checksums of the last transactional batches, oldest first. It is `None` until a marker
    /// aborts in this epoch. Release 0.3.0 drops it, so the table's hash leaves it out.
    #[serde(default, skip_serializing_if = "is_default")]
    pub checksums_since_abort: Option<Vec<u32>>,
}

/// A table, whole or in part, ordered by producer id.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TableSnapshot {
    pub entries: Vec<ProducerEntry>,
}
