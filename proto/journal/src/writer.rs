//! Packs entries into groups, writes them to the journal's files and syncs them, on the caller's
//! thread.

use std::io::{self, IoSlice};
use std::sync::Arc;
use std::time::Instant;

use crate::Lsn;
use crate::disk::DiskFile;
use crate::entry::Entry;
use crate::format::{BLOCK_BYTES, FileHeader, GroupHeader, HEADER_BYTES, group_bytes};
use crate::ledger::{ClosedFile, Ledger};
use crate::pool::JournalFile;

static ZEROES: [u8; BLOCK_BYTES as usize] = [0; BLOCK_BYTES as usize];

/// The file that is being written.
struct ActiveFile {
    handle: JournalFile,
    /// The number of the file's first entry.
    first_lsn: Lsn,
    /// The byte position of the next group.
    position: u64,
    /// Marks the file's groups, so that stale bytes of an earlier use are never replayed.
    generation: u64,
    /// When the writer leaves the file even if it has room, so that it can be wiped.
    leave_at: Option<Instant>,
}

pub(crate) struct GroupWriter {
    /// The shared list of files with entries. The writer reports its writes and syncs there, and
    /// takes free files from its pool.
    pub ledger: Arc<Ledger>,
    /// `None` until the first write after the open or after it has left an old file, and while the
    /// writer waits for a file.
    active: Option<ActiveFile>,
    /// The generation of the last file that this open began. Each new file gets the next number.
    generation: u64,
    /// The number of the next entry to write.
    next_lsn: Lsn,
    /// The files written since the last sync, oldest first.
    unsynced: Vec<Arc<dyn DiskFile>>,
    /// The bytes of groups written since the last sync, including padding.
    pub unsynced_bytes: u64,
    /// True if the last group holds entries, so that no later header records them as synced.
    needs_closing_group: bool,
    /// True if a file was begun since the last sync. The next sync then updates `end.journal`,
    /// because no other file would reveal the loss of the new one.
    has_new_file: bool,
    /// When the write began that belongs to the next sync; `None` if there is none.
    sync_began: Option<Instant>,
}

impl GroupWriter {
    pub fn new(ledger: Arc<Ledger>, next_lsn: Lsn) -> Self {
        GroupWriter {
            generation: ledger.pool.open_count.base_generation(),
            ledger,
            active: None,
            next_lsn,
            unsynced: Vec::new(),
            unsynced_bytes: 0,
            needs_closing_group: false,
            has_new_file: false,
            sync_began: None,
        }
    }

    /// Goes on in the last file of an earlier open, which has only zeroes from the byte `position`
    /// on.
    pub fn resume(&mut self, handle: JournalFile, header: &FileHeader, position: u64) {
        let FileHeader {
            first_lsn,
            generation,
            ..
        } = *header;
        self.ledger.note_active(first_lsn, position, self.next_lsn);
        self.needs_closing_group = true;
        self.active = Some(ActiveFile {
            handle,
            first_lsn,
            position,
            generation,
            leave_at: self.ledger.pool.wipe_deadline(),
        });
    }

    /// Returns whether a group of `count` entries with `payload` bytes fits in the active file.
    fn has_room(&self, count: u64, payload: u64) -> bool {
        let bytes = group_bytes(count, payload);
        let active = self.active.as_ref();
        active.is_some_and(|active| active.position + bytes <= active.handle.file_bytes)
    }

    /// Writes `entries` in order, in as few groups as the files allow, without syncing them. Blocks
    /// to create a file if no spare is ready. After an error the writer must not be used again.
    ///
    /// Returns the number of written entries. The others need a file for which there is no room.
    /// With `syncs_next` the write bypasses the page cache, and the sync metric includes its time.
    pub fn write(&mut self, mut entries: &[Entry], syncs_next: bool) -> io::Result<usize> {
        self.sync_began = syncs_next.then(Instant::now);
        let total = entries.len();
        while let Some(first) = entries.first() {
            if !self.has_room(1, first.len as u64) && !self.rotate()? {
                break;
            }
            let mut payload = 0;
            let fitting = entries.iter().zip(1..).take_while(|(entry, count)| {
                payload += entry.len as u64;
                self.has_room(*count, payload)
            });
            let count = fitting.count();
            self.write_group(&entries[..count])?;
            entries = &entries[count..];
        }
        Ok(total - entries.len())
    }

    /// Returns how many bytes the writer may add before it must pause; `None` without a limit.
    pub fn allowed_bytes(&self) -> Option<usize> {
        let limit = self.ledger.pool.position_limit()?;
        Some(limit.saturating_sub(self.active.as_ref()?.position) as usize)
    }

    /// Closes the active file if it is due for a wipe and the next one is ready. Returns the time
    /// for the next call, unless that waits for a write or a ready file.
    pub fn leave_old_file(&mut self) -> Option<Instant> {
        let leave_at = self.active.as_ref()?.leave_at?;
        if leave_at > Instant::now() {
            return Some(leave_at);
        }
        if self.ledger.pool.ready_count() > 0 {
            self.close_active();
        }
        None
    }

    fn close_active(&mut self) {
        if let Some(file) = self.active.take() {
            self.ledger.note_closed(ClosedFile {
                handle: file.handle,
                first_lsn: file.first_lsn,
                end_lsn: self.next_lsn,
            });
        }
    }

    /// Closes the active file and starts the next. The new header is synced with the first group.
    /// Returns false if there is no room for a file.
    fn rotate(&mut self) -> io::Result<bool> {
        self.close_active();
        let Some(mut handle) = self.ledger.pool.take()? else {
            return Ok(false);
        };
        let leave_at = self.ledger.pool.wipe_deadline();
        handle.note_used(leave_at);
        self.generation += 1;
        self.has_new_file = true;
        self.ledger
            .note_active(self.next_lsn, BLOCK_BYTES, self.next_lsn);
        let header = FileHeader {
            live: true,
            generation: self.generation,
            file_bytes: handle.file_bytes,
            first_lsn: self.next_lsn,
            floor: self.ledger.floor(),
            synced_through: self.ledger.synced_through(),
        };
        // Write the whole block, so that the kernel need not read it first.
        let header_bytes = header.encode();
        let mut block = [&header_bytes, &ZEROES[HEADER_BYTES..]].map(IoSlice::new);
        handle.file.write_all_at(&mut block, 0)?;
        self.unsynced.push(handle.file.clone());
        self.active = Some(ActiveFile {
            handle,
            first_lsn: self.next_lsn,
            position: BLOCK_BYTES,
            generation: self.generation,
            leave_at,
        });
        Ok(true)
    }

    fn write_group(&mut self, entries: &[Entry]) -> io::Result<()> {
        let active = self.active.as_mut().expect("the caller made room");
        let file = &active.handle.file;
        let payload: u64 = entries.iter().map(|entry| entry.len as u64).sum();
        let padded = group_bytes(entries.len() as u64, payload);
        let lengths: Vec<u8> = entries
            .iter()
            .flat_map(|entry| (entry.len as u32).to_le_bytes())
            .collect();
        let pieces = || entries.iter().flat_map(|entry| &entry.pieces);
        let header = GroupHeader {
            generation: active.generation,
            position: active.position,
            first_lsn: self.next_lsn,
            synced_through: self.ledger.synced_through(),
            count: entries.len() as u32,
            body_bytes: (lengths.len() as u64 + payload) as u32,
            body_crc: pieces().fold(crc32c::crc32c(&lengths), |crc, piece| {
                crc32c::crc32c_append(crc, piece)
            }),
        };
        let header_bytes = header.encode();
        let padding = padded as usize - HEADER_BYTES - header.body_bytes as usize;
        let mut slices = vec![IoSlice::new(&header_bytes), IoSlice::new(&lengths)];
        slices.extend(pieces().map(|piece| IoSlice::new(piece)));
        slices.push(IoSlice::new(&ZEROES[..padding]));
        match self.sync_began {
            Some(_) => file.write_blocks_at(&mut slices, active.position)?,
            None => file.write_all_at(&mut slices, active.position)?,
        }

        active.position += padded;
        self.next_lsn = header.end_lsn();
        self.ledger
            .note_active(active.first_lsn, active.position, self.next_lsn);
        if !self.unsynced.iter().any(|other| Arc::ptr_eq(other, file)) {
            self.unsynced.push(file.clone());
        }
        self.unsynced_bytes += padded;
        self.needs_closing_group = !entries.is_empty();
        let stats = &mut self.ledger.pool.counters.lock().stats;
        stats.groups += 1;
        stats.max_group = stats.max_group.max(entries.len() as u64);
        stats.bytes += payload;
        stats.disk_bytes += padded;
        Ok(())
    }

    /// Makes all written entries durable and tells the ledger, which may recycle files. Does
    /// nothing if all are synced. After an error the writer must not be used again.
    pub fn sync(&mut self) -> io::Result<()> {
        let started = self.sync_began.take().unwrap_or_else(Instant::now);
        if self.unsynced.is_empty() {
            return Ok(());
        }
        for file in self.unsynced.drain(..) {
            file.sync_data()?;
        }
        let took = started.elapsed();
        self.ledger.pool.counters.lock().sync.record(took);
        self.unsynced_bytes = 0;
        let end = Lsn(self.next_lsn.0 - 1);
        if std::mem::take(&mut self.has_new_file) {
            self.ledger.pool.end_file.record(end)?;
        }
        self.ledger.note_synced(end);
        Ok(())
    }

    /// Syncs. Then appends and syncs an empty group, if the last group has entries and the file has
    /// room. Its header records those entries as synced, so the next open does not mistake
    /// corruption of them for an interrupted write.
    pub fn close(&mut self) -> io::Result<()> {
        self.sync()?;
        if self.needs_closing_group && self.has_room(0, 0) {
            self.write_group(&[])?;
            self.sync()?;
        }
        self.ledger
            .pool
            .end_file
            .record(self.ledger.synced_through())
    }
}
