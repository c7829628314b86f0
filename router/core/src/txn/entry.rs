//! The entries of the coordinator's log, and the answers that the state machine gives to them.

use super::Transactions;
use seamlog_wire::txn::{Instance, Origin, Outcome};
use seamlog_wire::{Offset, ProducerId, TopicId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The ranges that a transaction may write to. A group takes part with the range of its log.
pub type Participants = BTreeMap<TopicId, TopicRanges>;

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TopicRanges {
    pub name: String,
    pub indices: BTreeSet<u32>,
}

/// What a producer asks for.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Request {
    /// Starts a new instance, which fences the last one and aborts its open transaction.
    Init {
        principal: String,
        /// The producer id to use if the transactional id needs a new one.
        drawn: ProducerId,
        timeout_ms: u32,
        /// The calling instance, if it only bumps its epoch after an error. It fences nobody but
        /// itself (KIP-360).
        current: Option<Instance>,
    },
    /// Adds participants to the open transaction, and opens one if there is none.
    Add {
        by: Instance,
        origin: Origin,
        participants: Participants,
    },
    /// Decides the open transaction.
    End {
        by: Instance,
        origin: Origin,
        outcome: Outcome,
    },
}

/// One record of the log. A transaction's number is the offset of its first `Add`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Entry {
    /// Takes effect only if the id's last change is still at the offset `seen`. So an append that
    /// lands after its router has given it up cannot reach a later transaction.
    Request {
        id: String,
        seen: Option<Offset>,
        request: Request,
    },
    /// Aborts an open transaction in the next epoch, for its timeout or for an operator.
    Expire { id: String, number: u64 },
    /// All markers of a decided transaction are committed.
    Done { id: String, number: u64 },
    /// Changes nothing. A router that reads its own probe back has read all earlier entries.
    Probe,
    /// The state after all entries below the offset `at`. A reader can start from it.
    Snapshot { at: Offset, state: Transactions },
}

impl Entry {
    /// Returns the transactional id that the entry is about.
    pub fn id(&self) -> Option<&str> {
        match self {
            Entry::Request { id, .. } | Entry::Expire { id, .. } | Entry::Done { id, .. } => {
                Some(id)
            }
            Entry::Probe | Entry::Snapshot { .. } => None,
        }
    }
}

/// What an entry has done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Answer {
    Applied,
    Initialized(Instance),
    /// The transaction before still lacks its `Done`. The router repeats the request after that.
    Busy,
    /// The id has changed since the router looked. The client repeats the request.
    Outdated,
    /// The request may be a late one. It counts if the client repeats it on its connection.
    AskAgain,
    /// A newer instance or a timeout has raised the epoch.
    Fenced,
    /// The transactional id is unknown, or has another producer id.
    UnknownProducer,
    /// No transaction is open, and the last one had another outcome. Or the request is late.
    WrongState,
    /// The principal's open transactions have no room for these participants.
    Full,
}

/// An answer, and when the router may give it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Verdict {
    pub answer: Answer,
    /// The router must first see all markers of this transaction committed (invariant T2).
    pub after: Option<u64>,
}

impl From<Answer> for Verdict {
    fn from(answer: Answer) -> Self {
        let after = None;
        Verdict { answer, after }
    }
}
