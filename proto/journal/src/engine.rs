//! The journal without threads: the caller decides when to write, sync and maintain spare (free,
//! preallocated) files. Simulators and tests use it directly, so that runs repeat.
//! [`crate::Journal`] adds the threads.

use std::io;
use std::sync::Arc;

use bytes::Bytes;

use crate::config::JournalConfig;
use crate::disk::Disk;
use crate::recover::{OpenReport, recover};
use crate::writer::GroupWriter;
use crate::{Entry, JournalError, Lsn, OpenError};

/// One open journal, driven by its caller. It must not be used after an error.
pub struct JournalEngine {
    /// Writes and syncs the entries, and leads to the lists of used and free files.
    pub(crate) writer: GroupWriter,
}

impl JournalEngine {
    /// Opens the journal on `disk` and replays it, like [`crate::Journal::open_on`].
    pub fn open(
        disk: Arc<dyn Disk>,
        config: &JournalConfig,
        mut replay: impl FnMut(Lsn, Bytes),
    ) -> Result<(JournalEngine, OpenReport), OpenError> {
        config.validate()?;
        let (writer, report) = recover(disk, config, &mut replay)?;
        Ok((JournalEngine { writer }, report))
    }

    /// Writes entries, in order, in as few groups as the files allow. Does not sync them. Creates a
    /// file if no spare is ready. The caller must keep each entry within `max_entry_bytes`. Fails
    /// if there is no room for a file.
    pub fn write(&mut self, entries: &[Entry]) -> io::Result<()> {
        if self.writer.write(entries, true)? < entries.len() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }

    /// Makes everything written durable.
    pub fn sync(&mut self) -> io::Result<()> {
        self.writer.sync()
    }

    /// Declares that the entries below `before` are no longer needed. [`JournalEngine::supply`]
    /// recycles their files once they are synced. A lower value than before has no effect.
    pub fn release(&self, before: Lsn) {
        self.writer.ledger.release(before);
    }

    /// Recycles, deletes or creates one spare file. Returns `false` if there was nothing to do.
    pub fn supply(&self) -> Result<bool, JournalError> {
        self.writer.ledger.pool.work_once()
    }
}
