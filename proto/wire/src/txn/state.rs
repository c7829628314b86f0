//! A producer's transaction state in one log, and the markers that end its transactions there.
//!
//! The producer table of a range and the state machine of a group both keep it by these rules.

use super::Outcome;
use crate::traps::{self, Trap};
use crate::{Offset, ProducerId};
use serde::{Deserialize, Serialize};

/// The most transactions that may be open in one range, or in one group.
pub const MAX_OPEN_TXNS: usize = 512;

/// Ends a producer's open transaction in one log. Only routers write markers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Marker {
    pub producer: ProducerId,
    /// The marker aborts a transaction of a lower epoch, whatever outcome it names.
    pub epoch: i16,
    pub ending: Ending,
}

/// Why a marker ends a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Ending {
    /// The coordinator has decided the transaction `number`. A producer's numbers only rise.
    Decided { number: u64, outcome: Outcome },
    /// The writes up to the one at `last` belong to no transaction, and abort.
    #[serde(rename = "Stray")]
    Hanging { last: Offset },
}

impl Marker {
    /// Returns the outcome of the producer's open transaction, which has the epoch `epoch`.
    pub fn outcome_in(&self, epoch: i16) -> Outcome {
        match self.ending {
            Ending::Decided { outcome, .. } if epoch == self.epoch => outcome,
            Ending::Decided { .. } | Ending::Hanging { .. } => Outcome::Abort,
        }
    }
}

/// The offsets of an open transaction's first and last write in one log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct OpenTxn {
    pub first: Offset,
    pub last: Offset,
}

/// What a log remembers of one producer's transactions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TxnState {
    pub open: Option<OpenTxn>,
    /// The number of the last decided transaction that has a marker here.
    pub number: Option<u64>,
    /// The offset of the last marker.
    pub marked_at: Option<Offset>,
}

crate::stored_as_row!(TxnState: open, number, marked_at);

impl TxnState {
    /// Notes a transactional write at the offset `at`.
    pub fn write(&mut self, at: Offset) {
        let first = self.open.map_or(at, |open| open.first);
        self.open = Some(OpenTxn { first, last: at });
    }

    /// Returns whether `marker` takes effect, if the log knows its producer in `epoch`. A late or
    /// repeated marker does not, or it would end the producer's next transaction.
    pub fn takes(&self, epoch: i16, marker: &Marker) -> bool {
        match marker.ending {
            Ending::Decided { number, .. } => {
                let is_new = Some(number) > self.number || traps::active(Trap::OldMarkerCounts);
                marker.epoch >= epoch && is_new
            }
            Ending::Hanging { last } => {
                let is_last = |open: OpenTxn| {
                    open.last == last || traps::active(Trap::HangingAbortsLaterWrites)
                };
                marker.epoch == epoch && self.open.is_some_and(is_last)
            }
        }
    }

    /// Notes a marker that counts, at the offset `at`.
    pub fn close(&mut self, marker: &Marker, at: Offset) {
        (self.open, self.marked_at) = (None, Some(at));
        match marker.ending {
            Ending::Decided { number, .. } => self.number = Some(number),
            Ending::Hanging { .. } => {}
        }
    }
}

/// What a range or a group tells of one of its producers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProducerState {
    pub id: ProducerId,
    pub epoch: i16,
    /// The sequence of its last record in this epoch. `None` in a group.
    pub last_sequence: Option<i32>,
    pub open: Option<OpenTxn>,
}

impl ProducerState {
    /// Returns the marker that aborts the open transaction, unless its producer writes there again.
    pub fn hanging_abort(&self) -> Option<Marker> {
        Some(Marker {
            producer: self.id,
            epoch: self.epoch,
            ending: Ending::Hanging {
                last: self.open?.last,
            },
        })
    }
}
