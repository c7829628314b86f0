//! Tells a producer's current request from a delayed one, which would wrongly join its next
//! transaction.
//!
//! A Kafka request does not say which transaction it means. A client that stops waiting for an
//! answer also closes that connection, so it never repeats a late request there. A router therefore
//! applies a request from another connection than the last only if the client sends it again.
//!
//! An `Add` (of partitions or a group) applies at once. If it comes on another connection in the
//! middle of a transaction, it may be late, and a late abort may follow it. So only a commit on
//! that connection needs no repetition: no client commits after an unanswered `Add` (ADR 110).

use super::Outcome;
use crate::ProducerId;
use crate::traps::{self, Trap};
use serde::{Deserialize, Serialize};

/// One instance of a transactional producer. A higher epoch fences it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Instance {
    pub id: ProducerId,
    pub epoch: i16,
}

/// Where a request comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Origin {
    /// A Kafka connection, which its router identifies by this random number.
    Connection(u64),
    /// A transaction of the SDK. An instance counts its transactions.
    Counted(u64),
}

impl Origin {
    /// Returns the origin to log for a connection on which the client must send an abort twice. It
    /// is the number of another connection, so that routers of 0.3.0 replay the log in the same
    /// way.
    fn unproven(self) -> Origin {
        match self {
            Origin::Connection(number) if !traps::active(Trap::LateAddVouches) => {
                Origin::Connection(!number)
            }
            Origin::Connection(_) | Origin::Counted(_) => self,
        }
    }
}

/// Whether a request belongs to the current transaction, and so takes effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timeliness {
    Present,
    /// The request counts if its client repeats it on the same connection.
    AskAgain,
    /// The request belongs to an earlier transaction.
    Late,
}

/// The origin of the last request of an instance that counted in one log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LastRequest {
    pub origin: Origin,
    /// The origin of a later request, whose client was told to ask again.
    asking: Option<Origin>,
}

impl LastRequest {
    pub fn new(origin: Origin) -> Self {
        let asking = None;
        LastRequest { origin, asking }
    }

    /// Returns whether a request belongs to a transaction of the SDK that has ended. `is_open` says
    /// whether the transaction of the last request is still open.
    pub fn has_ended(&self, origin: Origin, is_open: bool) -> bool {
        let (Origin::Counted(last), Origin::Counted(next)) = (self.origin, origin) else {
            return false;
        };
        next < last || (next == last && !is_open)
    }

    /// Returns the origin to write for an `Add` that joins the open transaction.
    pub fn origin_for_add(&self, origin: Origin) -> Origin {
        if origin == self.origin {
            origin
        } else {
            origin.unproven()
        }
    }

    /// Returns the origin to write for an `End` of the open transaction.
    pub fn origin_for_end(&self, origin: Origin, outcome: Outcome) -> Origin {
        if outcome == Outcome::Commit && origin.unproven() == self.origin {
            self.origin
        } else {
            origin
        }
    }

    /// Judges and notes the next request.
    pub fn admit(&mut self, origin: Origin, is_open: bool) -> Timeliness {
        if self.has_ended(origin, is_open) {
            return Timeliness::Late;
        }
        if matches!(origin, Origin::Connection(_))
            && origin != self.origin
            && self.asking.replace(origin) != Some(origin)
            && !traps::active(Trap::LateEndCounts)
        {
            return Timeliness::AskAgain;
        }
        *self = LastRequest::new(origin);
        Timeliness::Present
    }
}
