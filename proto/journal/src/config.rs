//! The settings of a journal, their defaults and their bounds.

use std::path::PathBuf;
use std::time::Duration;

use crate::error::OpenError;
use crate::format::{self, BLOCK_BYTES};

/// When an append completes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompleteWhen {
    /// After the sync that covers the entry.
    Synced,
    /// After the write; the sync follows within [`JournalConfig::lazy_sync_delay`]. Such an entry
    /// may complete before an earlier `Synced` entry.
    Written,
}

/// Settings of one journal.
#[derive(Clone, Debug)]
pub struct JournalConfig {
    /// Directory of the files, created if missing. Only [`crate::Journal::open`] uses this field.
    pub dir: PathBuf,
    /// Size of each file in bytes: a multiple of 4096, from 8 KiB to 1 GiB. Default 64 MiB.
    pub file_bytes: u64,
    /// Number of zero-filled or recycled files to keep ready for the writer. At most `keep_files`.
    /// Default 2.
    pub spare_files: usize,
    /// Most free files to keep for reuse; further ones are deleted. At least `spare_files`, and at
    /// least 1. Default 16.
    pub keep_files: usize,
    /// Most files in all, at least 2. Once unreleased entries fill half of them the writer slows
    /// down, and when they fill all it waits for a release. Default: no limit.
    pub max_files: usize,
    /// Largest entry in bytes. An entry never spans files, so one group holding it must fit in a
    /// file. Default 20 MiB.
    pub max_entry_bytes: usize,
    /// Most bytes that may wait to be written, counting 64 bytes of overhead for each entry.
    /// Further appends fail with `Overloaded`. The largest entry must fit. Default 64 MiB.
    pub queue_bytes: usize,
    /// Most bytes in one group (one write and sync), so that a full queue does not cause one huge
    /// sync. A larger entry gets a group of its own. Must be above 0. Default 8 MiB.
    pub max_group_bytes: usize,
    /// Longest wait of a [`CompleteWhen::Written`] entry for its sync when no `Synced` entry asks
    /// for one. Default 5 ms.
    pub lazy_sync_delay: Duration,
    /// Unsynced bytes of `Written` entries after which a sync starts without waiting. Default 4
    /// MiB.
    pub lazy_sync_bytes: u64,
    /// Shortest pause between the 1 MiB steps of zero-filling a spare file, so that filling does
    /// not delay the writer's syncs. Skipped while no spare is ready. Default 5 ms.
    pub fill_pause: Duration,
    /// If set, the journal overwrites released entries with zeroes, about this long after it wrote
    /// them or after the open. Default: they stay until their file is used again.
    pub wipe_after: Option<Duration>,
}

impl JournalConfig {
    /// Returns the default settings for a journal in `dir`.
    pub fn new(dir: impl Into<PathBuf>) -> Self {
        JournalConfig {
            dir: dir.into(),
            file_bytes: 64 << 20,
            spare_files: 2,
            keep_files: 16,
            max_files: usize::MAX,
            max_entry_bytes: 20 << 20,
            queue_bytes: 64 << 20,
            max_group_bytes: 8 << 20,
            lazy_sync_delay: Duration::from_millis(5),
            lazy_sync_bytes: 4 << 20,
            fill_pause: Duration::from_millis(5),
            wipe_after: None,
        }
    }

    /// Returns the total size of `max_files` files.
    pub fn limit_bytes(&self) -> u64 {
        self.file_bytes.saturating_mul(self.max_files as u64)
    }

    /// Returns the size of the smallest file that can hold the largest entry.
    pub(crate) fn min_file_bytes(&self) -> u64 {
        BLOCK_BYTES + format::group_bytes(1, self.max_entry_bytes as u64)
    }

    /// Checks the bounds that the fields state. The error says how to correct the first violation.
    pub(crate) fn validate(&self) -> Result<(), OpenError> {
        let what = if !self.file_bytes.is_multiple_of(BLOCK_BYTES) {
            "make file_bytes a multiple of 4096"
        } else if !(2 * BLOCK_BYTES..=1 << 30).contains(&self.file_bytes) {
            "keep file_bytes between 8 KiB and 1 GiB"
        } else if self.max_entry_bytes > 1 << 30 {
            "keep max_entry_bytes at or below 1 GiB"
        } else if self.min_file_bytes() > self.file_bytes {
            "raise file_bytes or lower max_entry_bytes: the largest entry must fit in a file"
        } else if self.keep_files < self.spare_files.max(1) {
            "raise keep_files to spare_files, and to at least 1"
        } else if self.max_files < 2 {
            "raise max_files to at least 2"
        } else if self.max_group_bytes == 0 {
            "raise max_group_bytes above 0"
        } else if self.queue_bytes < crate::queue::cost(self.max_entry_bytes) {
            "raise queue_bytes to at least max_entry_bytes + 64"
        } else {
            return Ok(());
        };
        Err(OpenError::Settings { what })
    }
}
