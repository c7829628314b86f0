//! The ledger is the list of live (not free) files. It tracks which entries each holds, and which
//! ones the journal's owner has released because it no longer needs them. It hands a closed file to
//! the pool for recycling when all its entries are released and synced.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::pool::{JournalFile, Pool};
use crate::{Disk, Lsn, end_file};

/// A live file that gets no more writes: it is full or old, or was written before this open.
pub(crate) struct ClosedFile {
    pub handle: JournalFile,
    /// The number after its last entry.
    pub end_lsn: Lsn,
    pub first_lsn: Lsn,
}

struct LiveFiles {
    /// Oldest first.
    closed: VecDeque<ClosedFile>,
    /// The first entry and the used bytes of the file being written; `None` before the first write,
    /// and between two files.
    active: Option<(Lsn, u64)>,
    /// The number after the last written entry.
    next_lsn: Lsn,
    /// The last durable entry; 0 if there is none.
    synced_through: Lsn,
    /// The owner no longer needs the entries below this one. Each open starts at 0.
    released: Lsn,
}

/// The list of live files, shared by the writer and the journal's handle.
pub(crate) struct Ledger {
    /// Takes the files that are due, and supplies free ones. Also holds the settings and counters.
    pub pool: Arc<Pool>,
    live: Mutex<LiveFiles>,
}

impl Ledger {
    /// Starts with the files that an open found. All entries up to `synced_through` are durable,
    /// and there are no others.
    pub fn new(pool: Arc<Pool>, closed: VecDeque<ClosedFile>, synced_through: Lsn) -> Self {
        let live = Mutex::new(LiveFiles {
            closed,
            active: None,
            next_lsn: synced_through.next(),
            synced_through,
            released: Lsn(0),
        });
        Ledger { pool, live }
    }

    pub fn synced_through(&self) -> Lsn {
        self.live.lock().synced_through
    }

    /// Returns the first entry of the oldest live file, or the next entry to write if no file is
    /// live. All lower entries were released.
    pub fn floor(&self) -> Lsn {
        let live = self.live.lock();
        let oldest = live.closed.front().map(|file| file.first_lsn);
        let active = live.active.map(|(first_lsn, _)| first_lsn);
        oldest.or(active).unwrap_or(live.next_lsn)
    }

    /// Records the extent of the file being written: it holds the entries `first_lsn..next_lsn` in
    /// `used_bytes`, headers and padding included.
    pub fn note_active(&self, first_lsn: Lsn, used_bytes: u64, next_lsn: Lsn) {
        let mut live = self.live.lock();
        live.active = Some((first_lsn, used_bytes));
        live.next_lsn = next_lsn;
    }

    /// Records that the writer has left its file, and recycles the files that are due.
    pub fn note_closed(&self, file: ClosedFile) {
        let mut live = self.live.lock();
        live.active = None;
        live.closed.push_back(file);
        live.recycle(&self.pool);
    }

    /// Records a finished sync, and recycles the files that are due.
    pub fn note_synced(&self, through: Lsn) {
        let mut live = self.live.lock();
        live.synced_through = live.synced_through.max(through);
        live.recycle(&self.pool);
    }

    /// Releases the entries below `before`, and recycles the files that are due. A lower value than
    /// before has no effect.
    pub fn release(&self, before: Lsn) {
        let mut live = self.live.lock();
        live.released = live.released.max(before);
        live.recycle(&self.pool);
    }

    /// Does the work of [`crate::Journal::check_files`]. Returns what is lost, if anything.
    pub fn find_loss(&self) -> std::io::Result<Option<String>> {
        let pool = &self.pool;
        if !pool.disk.is_in_place()? {
            return Ok(Some("its folder was deleted, moved or replaced".to_owned()));
        }
        // The end comes first. After a crash it shows that some files were not restored yet.
        pool.end_file.reopen()?;
        match pool.end_file.record(self.synced_through()) {
            Ok(()) => pool.disk.find_loss(),
            Err(error) => Ok(Some(format!("could not write {}: {error}", end_file::NAME))),
        }
    }

    /// Returns the bytes that cannot be recycled yet: all closed files, and the used part of the
    /// file being written unless all entries are released.
    pub fn pinned_bytes(&self) -> u64 {
        let live = self.live.lock();
        let closed: u64 = live.closed.iter().map(|file| file.handle.file_bytes).sum();
        let active = live
            .active
            .filter(|_| live.released < live.next_lsn)
            .map_or(0, |(_, used)| used);
        closed + active
    }
}

impl LiveFiles {
    /// Hands released files to the pool, oldest first. An unsynced file stays even if it is
    /// released, because the floor must never pass entries that a power cut can still lose.
    fn recycle(&mut self, pool: &Pool) {
        let floor = self.released.min(self.synced_through.next());
        let due = self.closed.partition_point(|file| file.end_lsn <= floor);
        // The ledger's lock is held, so files retire in order.
        for file in self.closed.drain(..due) {
            pool.retire(file.handle, file.end_lsn, self.synced_through);
        }
    }
}
