//! A write-ahead log with group commit: one directory of zero-filled, recycled files, one writer
//! thread, and one `fdatasync` for each group of entries.
//!
//! It makes segd's data and metad's Raft log durable. Entries are read back only once:
//! [`Journal::open`] replays them in order to the owner, the service that uses the journal. The
//! owner *releases* entries that it no longer needs, so that their files can be recycled.
//!
//! Every open checks four invariants (see [`mod@format`]):
//!
//! - *No lost start*: all entries below the oldest live file were released.
//! - *No hole*: each live file starts where the previous one ends.
//! - *No lost end*: every entry that a header or the file `end.journal` records as synced is
//!   intact. Otherwise the open fails. A bad entry after those is a torn tail and is
//!   dropped.
//! - *No stale entry*: bytes from an earlier use of a file are never replayed.
//!
//! A failed write or sync fails the journal permanently. It is never retried, because after a
//! failed sync the kernel may have marked unwritten pages as clean. Lack of room for a new file is
//! no failure: the writer waits until there is room, or until the owner releases a file.

pub mod direct;
mod disk;
pub mod engine;
pub mod folder;
pub mod format;
pub mod sim;
pub mod whole;

mod config;
mod end_file;
mod entry;
mod error;
mod health;
mod journal;
mod ledger;
mod pace;
mod pool;
mod queue;
mod real;
mod recover;
mod stats;
mod trash;
mod watched;
mod wipe;
mod write_loop;
mod writer;
mod zeroes;

#[cfg(test)]
mod tests;

pub use config::{CompleteWhen, JournalConfig};
pub use disk::{Disk, DiskFile, FileStamp, is_full, is_shortage, open_dir, open_shared_dir};
pub use entry::Entry;
pub use error::{JournalError, OpenError};
pub use journal::{Completion, Journal};
pub use real::RealDisk;
pub use recover::OpenReport;
pub use stats::{JournalStats, JournalUsage};
pub use trash::Trash;

/// The log sequence number of an entry. Numbers are consecutive and start at 1.
///
/// The next open may drop an entry that was never synced and give its number to another entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Lsn(pub u64);

impl Lsn {
    /// The number of the first entry of a new journal.
    pub const FIRST: Lsn = Lsn(1);

    /// The number after this one.
    pub fn next(self) -> Lsn {
        Lsn(self.0 + 1)
    }
}

impl std::fmt::Display for Lsn {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}
