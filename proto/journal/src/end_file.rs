//! The file `end.journal`, which says how far the journal has synced at least (ADR 43).
//!
//! Without it, a journal that has lost its newest file looks like an older, sound journal. The file
//! names only synced entries, so a crash never leaves it ahead. It is one sector, overwritten in
//! place: the entry's number (`u64`), its CRC32C, and zeroes.
//!
//! If release 0.1.0 was the last to write a journal, the file is missing or outdated.

use crate::format::SECTOR_BYTES;
use crate::{Disk, DiskFile, Lsn, is_full, is_shortage, whole};
use parking_lot::Mutex;
use std::io::{self, IoSlice};
use std::sync::Arc;

pub(crate) const NAME: &str = "end.journal";

pub(crate) struct EndFile {
    disk: Arc<dyn Disk>,
    /// The lock is held while the file is written.
    state: Mutex<Recorded>,
}

#[derive(Default)]
struct Recorded {
    /// `None` before the first write, and while the file cannot be created.
    file: Option<Arc<dyn DiskFile>>,
    end: Lsn,
}

impl EndFile {
    pub fn new(disk: Arc<dyn Disk>) -> Self {
        let state = Mutex::default();
        EndFile { disk, state }
    }

    /// Returns the recorded entry: `None` without a file, and 0 if the file is corrupt or has a bad
    /// sector. Fails if the file cannot be opened.
    pub fn read(&self) -> io::Result<Option<Lsn>> {
        Ok(self.open()?.map(|file| decode(&*file).unwrap_or_default()))
    }

    /// Durably records that the entries up to `end` are synced. Never lowers the record. A full
    /// disk or a lack of descriptors is no error: the next call tries again to create the file.
    pub fn record(&self, end: Lsn) -> io::Result<()> {
        match self.try_record(end) {
            Err(error) if is_shortage(&error) => Ok(()),
            done => done,
        }
    }

    fn try_record(&self, end: Lsn) -> io::Result<()> {
        let mut state = self.state.lock();
        if state.file.is_some() && end <= state.end {
            return Ok(());
        }
        state.end = state.end.max(end);
        let sector = encode(state.end);
        if state.file.is_none() {
            state.file = self.open()?.filter(|file| decode(&**file).is_some());
        }
        if let Some(file) = &state.file {
            file.write_all_at(&mut [IoSlice::new(&sector)], 0)?;
            return file.sync_data();
        }
        match whole::replace(&*self.disk, NAME, &[&sector]) {
            Ok(()) => state.file = self.open()?,
            Err(error) if is_full(&error) => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Looks the name up again, so that the next record replaces a deleted or changed file.
    pub fn reopen(&self) -> io::Result<()> {
        let mut state = self.state.lock();
        let end = Some(state.end);
        let file = self.open()?.filter(|file| decode(&**file) == end);
        if file.is_none() && state.file.is_some() {
            tracing::warn!("the file {NAME} was deleted or changed; the journal writes it again");
        }
        state.file = file;
        Ok(())
    }

    fn open(&self) -> io::Result<Option<Arc<dyn DiskFile>>> {
        whole::open(&*self.disk, NAME)
    }
}

fn encode(end: Lsn) -> [u8; SECTOR_BYTES] {
    let mut sector = [0; SECTOR_BYTES];
    let number = end.0.to_le_bytes();
    sector[..8].copy_from_slice(&number);
    sector[8..12].copy_from_slice(&crc32c::crc32c(&number).to_le_bytes());
    sector
}

fn decode(file: &dyn DiskFile) -> Option<Lsn> {
    let mut sector = [0; SECTOR_BYTES];
    file.read_exact_at(&mut sector, 0).ok()?;
    let end = Lsn(u64::from_le_bytes(*sector.first_chunk()?));
    (sector == encode(end)).then_some(end)
}
