//! Helpers that open a small journal without threads on a simulated disk.

use std::sync::Arc;

use bytes::Bytes;

use crate::config::JournalConfig;
pub use crate::engine::JournalEngine;
use crate::recover::OpenReport;
use crate::sim::SimDisk;
use crate::{Entry, Lsn, OpenError};

/// The number and content of each entry that an open replayed, in order.
pub type Replayed = Vec<(Lsn, Bytes)>;

/// Returns settings with four data blocks a file, so that a few entries fill one.
pub fn small_config() -> JournalConfig {
    JournalConfig {
        file_bytes: 5 * 4096,
        max_entry_bytes: 3 * 4096,
        queue_bytes: 64 << 10,
        keep_files: 3,
        fill_pause: std::time::Duration::ZERO,
        ..JournalConfig::new("unused")
    }
}

/// Opens or creates the journal on `disk`, and collects the replayed entries.
pub fn open(
    disk: &SimDisk,
    config: &JournalConfig,
) -> Result<(JournalEngine, OpenReport, Replayed), OpenError> {
    let mut replayed = Vec::new();
    let (engine, report) = JournalEngine::open(Arc::new(disk.clone()), config, |lsn, bytes| {
        replayed.push((lsn, bytes))
    })?;
    Ok((engine, report, replayed))
}

/// Opens the journal with [`small_config`]. Panics on an error.
pub fn reopen(disk: &SimDisk) -> (JournalEngine, OpenReport, Replayed) {
    open(disk, &small_config()).unwrap()
}

impl JournalEngine {
    /// Makes `entries` durable. Panics on an error.
    pub fn write_and_sync(&mut self, entries: &[Entry]) {
        self.writer.write(entries, true).unwrap();
        self.writer.sync().unwrap();
    }
}
