//! Says which read errors prove that an object in the bucket is bad (invariant B5).
//!
//! Only wrong bytes count, or a missing object if the cluster's backups show that the bucket is the
//! right one. A request that fails or times out says nothing about an object.

use seamlog_wire::traps::{self, Trap};

/// Why a node could not read an object.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ObjectError {
    /// The store may also say this if the node has the wrong bucket.
    #[error("the bucket has no such object")]
    NotFound,
    #[error("the object is corrupt: {0}")]
    Corrupt(String),
    /// The object may be sound.
    #[error("{0}")]
    Unreachable(String),
}

/// What an [`ObjectError`] proves about its object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Bad,
    /// The node must list the cluster's backups first, because a missing bucket gives the same
    /// answer as a missing object.
    BadIfBackupsListed,
    Unknown,
}

impl ObjectError {
    pub fn cut_at(position: u64) -> ObjectError {
        ObjectError::Corrupt(format!("it lacks byte {position}"))
    }

    pub fn corrupt(why: impl ToString) -> ObjectError {
        ObjectError::Corrupt(why.to_string())
    }

    /// Returns the error of a request that the store has refused, or has not answered in time.
    pub fn request_failed(why: String) -> ObjectError {
        if traps::active(Trap::TimeoutIsCorruption) {
            return ObjectError::Corrupt(why);
        }
        ObjectError::Unreachable(why)
    }

    pub fn verdict(&self) -> Verdict {
        match self {
            ObjectError::NotFound => Verdict::BadIfBackupsListed,
            ObjectError::Corrupt(_) => Verdict::Bad,
            ObjectError::Unreachable(_) => Verdict::Unknown,
        }
    }
}
