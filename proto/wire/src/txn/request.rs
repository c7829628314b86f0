//! What the SDK asks a router about transactions, and what the router answers.

use super::Instance;
use crate::codec;
use crate::topic::MAX_NAME_LEN;
use crate::{ErrorCode, Offset, WireError};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// The offsets of all ranges of a few topics fit into this size.
const MAX_REQUEST_BYTES: usize = 64 << 10;

/// Where the last transaction of a transactional id stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// The current producer has begun no transaction.
    Empty,
    Open,
    /// It is committed, and some of its markers are on their way.
    Committing,
    /// It is aborted, and some of its markers are on their way.
    Aborting,
    Committed,
    Aborted,
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

/// A transactional id, with its transaction if that is open or lacks markers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactionInfo {
    /// The transactional id.
    pub id: String,
    pub status: Status,
    pub producer: Instance,
    /// The principal that has last started a producer with this id.
    pub principal: String,
    pub timeout_ms: u32,
    /// Tells the transaction from the others of this id.
    pub number: Option<u64>,
    /// When the transaction began, in milliseconds since 1970.
    pub started_ms: Option<i64>,
    /// The indices of its ranges, by topic. A group takes part with the topic that is its log.
    pub ranges: BTreeMap<String, Vec<u32>>,
}

/// One transaction of the SDK.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactionName {
    pub id: String,
    pub by: Instance,
    /// An instance counts its transactions, so that a late request cannot reach the next one.
    pub count: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TxnRequest {
    /// Asks for the ids that the client may describe. Without `all`, only for those that have an
    /// open or an unfinished transaction.
    List {
        all: bool,
    },
    Describe {
        id: String,
    },
    /// Asks for the transaction at which readers of a range must wait.
    Blocking {
        topic: String,
        range: u32,
    },
    /// Aborts the open transaction `number`, and fences its producer.
    Abort {
        id: String,
        number: u64,
    },
    /// Starts an instance. With `current`, that instance aborts its transaction and goes on.
    Init {
        id: String,
        timeout_ms: u32,
        current: Option<Instance>,
    },
    /// Lets a transaction write to a range.
    Add {
        to: TransactionName,
        topic: String,
        range: u32,
        /// Further ranges, each with its topic. A router that has added them answers
        /// [`TxnAnswer::AddedAll`]. One of release 0.3.0 ignores them, and answers `Done`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        more: Vec<(String, u32)>,
    },
    /// Adds offsets of a group to a transaction, by range index.
    AddOffsets {
        to: TransactionName,
        group: String,
        topic: String,
        offsets: Vec<(u32, Offset)>,
        /// The id and the epoch of the member that owns these ranges. Without it, the group must
        /// have no members. Needs format level 5.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        member: Option<(String, u64)>,
    },
    Commit(TransactionName),
    /// Asks for a group's offsets, once no transaction can change them.
    StableOffsets {
        group: String,
        topic: String,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TxnAnswer {
    Done,
    Found(Vec<TransactionInfo>),
    Started(Instance),
    /// The committed offsets, by range index.
    Offsets(Vec<(u32, Offset)>),
    /// Answers only an `Add` with `more` ranges.
    AddedAll,
}

impl TxnRequest {
    /// An `Add` has room for this many ranges, however long the names of their topics are.
    pub const MAX_ADDED_RANGES: usize = MAX_REQUEST_BYTES / (MAX_NAME_LEN + 16);

    /// Fails with `InvalidArgument` unless the SDK could have sent these bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        let request = (bytes.len() <= MAX_REQUEST_BYTES).then(|| codec::load(bytes).ok());
        request.flatten().ok_or_else(|| {
            let detail = "the request about a transaction is malformed or too large";
            WireError::refused(ErrorCode::InvalidArgument, detail)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ProducerId;

    #[test]
    fn the_largest_add_fits_into_a_request() {
        let topic = "t".repeat(MAX_NAME_LEN);
        let id = ProducerId::of_principal("client", 1);
        let request = TxnRequest::Add {
            to: TransactionName {
                id: "i".repeat(255),
                by: Instance {
                    id,
                    epoch: i16::MAX,
                },
                count: u64::MAX,
            },
            more: vec![(topic.clone(), u32::MAX); TxnRequest::MAX_ADDED_RANGES - 1],
            topic,
            range: u32::MAX,
        };
        assert_eq!(TxnRequest::decode(&codec::store(&request)), Ok(request));
    }
}
