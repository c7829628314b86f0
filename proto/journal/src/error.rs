//! What can go wrong: with an append ([`JournalError`]) and with an open ([`OpenError`]).

use std::io;
use std::sync::Arc;

use crate::Lsn;

/// Why an append was refused, or why its outcome is unknown.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JournalError {
    /// The queue is full. Nothing was written; try again when the disk has caught up.
    #[error("journal queue is full ({queued} of {limit} bytes); slow down or raise queue_bytes")]
    Overloaded { queued: usize, limit: usize },
    /// The entry is over `max_entry_bytes`. Nothing was written.
    #[error("journal entry of {bytes} bytes exceeds {limit}; split it or raise max_entry_bytes")]
    TooLarge { bytes: usize, limit: usize },
    /// A write or sync failed, now or earlier. The next open may or may not find the entry. The
    /// journal never retries: check the disk before opening it again.
    #[error("journal failed permanently: {reason}; check the disk")]
    Failed { reason: Arc<str> },
    /// The journal was shut down before the append. Nothing was written.
    #[error("journal is shut down; open it again to append")]
    Closed,
}

/// Why a journal could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// A setting is out of bounds; `what` says how to correct it.
    #[error("journal settings: {what}")]
    Settings { what: &'static str },
    /// Another open journal, in this process or another, has locked the directory.
    #[error("journal directory is in use; stop the other process that holds it")]
    InUse,
    /// A later release wrote the file. It is not corrupt, and the open changed nothing.
    #[error("journal file {file} has the newer version {version}; start a later release")]
    Newer { file: String, version: u32 },
    /// The disk refused an operation.
    #[error("journal could not {action} {file}: {source}; check the disk, then open again")]
    Io {
        action: &'static str,
        file: String,
        source: io::Error,
    },
    /// Synced entries are corrupt or missing. The open changed nothing on disk. `at` is the first
    /// affected entry (0 if unknown), and `what` describes the corruption.
    #[error("journal is corrupt at lsn {at} ({what}, file {file}); rebuild it from its peers")]
    Corrupt {
        at: Lsn,
        file: String,
        what: &'static str,
    },
}

impl OpenError {
    pub(crate) fn corrupt(at: Lsn, file: &str, what: &'static str) -> OpenError {
        let file = file.to_owned();
        OpenError::Corrupt { at, file, what }
    }

    /// Returns a converter for `map_err` that adds the failed action and the file's name.
    pub(crate) fn io(action: &'static str, file: &str) -> impl FnOnce(io::Error) -> OpenError {
        move |source| OpenError::Io {
            action,
            file: file.to_owned(),
            source,
        }
    }
}
