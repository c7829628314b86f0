//! What ranges, groups, readers and clients know of transactions (ADR 101).
//!
//! A producer's first transactional write in a log opens a transaction in its [`TxnState`], and a
//! [`Marker`] closes it. A [`Filter`] finds each transaction's outcome by reading on to its marker.
//! The coordinator, which decides the outcomes, is in `router-core`.

mod filter;
mod origin;
mod request;
mod state;

pub use filter::{Filter, Passed};
pub use origin::{Instance, LastRequest, Origin, Timeliness};
pub use request::{Status, TransactionInfo, TransactionName, TxnAnswer, TxnRequest};
pub use state::{Ending, MAX_OPEN_TXNS, Marker, OpenTxn, ProducerState, TxnState};

use serde::{Deserialize, Serialize};

/// The name of the topic in which routers coordinate transactions. No client reads or writes it.
pub const LOG_TOPIC: &str = "seam.txn";

/// How a transaction has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Outcome {
    Commit,
    Abort,
}

/// Which records of transactions a reader gets. Every reader gets the other records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Isolation {
    /// Only those of committed transactions. The reader waits at one that is still open.
    #[default]
    Committed,
    /// All of them, at once.
    Uncommitted,
}
