//! Overwrites old entries with zeroes, so that deleted records leave the disk (ADR 100).
//!
//! A file is *free* once the journal's owner has released all its entries, and *ready* once the
//! writer may reuse it. It is wiped when it is free and has held entries for `wipe_after`. The
//! writer moves on to another file after the same time, so that even a quiet journal frees its
//! file. A wipe never takes the last ready file.

use crate::JournalError;
use crate::format::BLOCK_BYTES;
use crate::pool::{JournalFile, Pool};
use crate::zeroes;
use std::io;
use std::time::Instant;

/// The wipe that a file needs, because it may have entries.
#[derive(Clone, Copy)]
pub(crate) struct Wipe {
    due: Instant,
    /// The file has only zeroes between its header's block and this byte position.
    position: u64,
}

impl Pool {
    /// Returns when entries that are written now are due; `None` if the journal wipes nothing.
    pub fn wipe_deadline(&self) -> Option<Instant> {
        Some(Instant::now() + self.config.wipe_after?)
    }

    /// Returns when [`Pool::wipe_step`] next has work, unless the free files change before.
    pub fn next_wipe(&self) -> Option<Instant> {
        let ready = &self.free.lock().ready;
        let times = ready.iter().filter_map(|file| Some(file.wipe?.due));
        times.min().filter(|_| ready.len() > 1)
    }

    /// Zeroes and syncs one step of a free file that is due, if there is one. The writer may take
    /// that file between two steps. A disk error fails the journal.
    pub fn wipe_step(&self) -> Result<(), JournalError> {
        let Some(mut handle) = self.take_due() else {
            return Ok(());
        };
        let zeroed = handle.zero_step();
        zeroed.map_err(|error| self.fail("wipe", &handle.name, &error))?;
        self.counters.lock().stats.files_wiped += u64::from(handle.wipe.is_none());
        let mut free = self.free.lock();
        free.ready.push_back(handle);
        if free.ready.len() == 1 {
            self.supplied.ring();
        }
        Ok(())
    }

    /// Takes the due file whose wipe has come furthest.
    fn take_due(&self) -> Option<JournalFile> {
        let (ready, now) = (&mut self.free.lock().ready, Instant::now());
        let progress = |(index, file): (usize, &JournalFile)| {
            let wipe = file.wipe.filter(|wipe| wipe.due <= now)?;
            Some((wipe.position, index))
        };
        let furthest = ready.iter().enumerate().filter_map(progress).max();
        let (_, index) = furthest.filter(|_| ready.len() > 1)?;
        ready.remove(index)
    }
}

impl JournalFile {
    /// Records that the file may get or have entries. An earlier deadline stays.
    pub fn note_used(&mut self, deadline: Option<Instant>) {
        let due = self.wipe.map(|it| it.due).or(deadline);
        let position = BLOCK_BYTES;
        self.wipe = due.map(|due| Wipe { due, position });
    }

    fn zero_step(&mut self) -> io::Result<()> {
        let wipe = self.wipe.take().expect("the file is due");
        let position = zeroes::write_step(&*self.file, wipe.position..self.file_bytes)?;
        self.wipe = (position < self.file_bytes).then_some(Wipe { position, ..wipe });
        Ok(())
    }
}
