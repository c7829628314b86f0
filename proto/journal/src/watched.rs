//! A directory that notices when another program deletes, replaces, cuts or overwrites one of its
//! open files (ADR 43). Writes to such a file succeed, so nothing else would show it.
//!
//! A file that has only lost its name is still readable, and is copied back. The check reads a few
//! samples of each file; it does not verify the whole file.

use crate::format::HEADER_BYTES;
use crate::{Disk, DiskFile, whole};
use parking_lot::{Mutex, RwLock};
use std::collections::BTreeMap;
use std::io::{self, IoSlice};
use std::sync::{Arc, Weak};

/// The name of a file while it is copied back.
pub(crate) const RESTORING: &str = "restoring";
const COPY_STEP_BYTES: u64 = 1 << 20;

pub(crate) struct WatchedDir {
    disk: Arc<dyn Disk>,
    /// The latest handle of each name. The lock is held while a file is checked.
    files: Mutex<BTreeMap<String, Weak<WatchedFile>>>,
}

struct WatchedFile {
    /// Each operation holds the read lock, so the write lock keeps the file as it is.
    file: RwLock<Arc<dyn DiskFile>>,
    expected: Mutex<Expected>,
}

/// A byte position, and the bytes that this process has put there.
type Sample = (u64, [u8; HEADER_BYTES]);

#[derive(Clone, Copy, Default)]
struct Expected {
    min_bytes: u64,
    /// The start of the file.
    first: Option<Sample>,
    /// The start of the latest write.
    latest: Option<Sample>,
    /// `latest` as of the last check. An older copy lacks it, whatever was appended since.
    checked: Option<Sample>,
}

impl WatchedDir {
    pub fn new(disk: Arc<dyn Disk>) -> Self {
        let files = Mutex::default();
        WatchedDir { disk, files }
    }

    /// Checks all open files, and copies back those that have lost their names. Returns a
    /// description of the first loss that it cannot undo. Fails if it cannot look at a file.
    pub fn find_loss(&self) -> io::Result<Option<String>> {
        let names = Vec::from_iter(self.files.lock().keys().cloned());
        for name in names {
            let files = self.files.lock();
            if let Some(watched) = files.get(&name).and_then(Weak::upgrade)
                && let Some(what) = self.check(&name, &watched)?
            {
                return Ok(Some(format!("the file {name} {what}")));
            }
        }
        Ok(None)
    }

    fn check(&self, name: &str, watched: &WatchedFile) -> io::Result<Option<String>> {
        let held = watched.file.read().clone();
        let has_name = match whole::open(&*self.disk, name)? {
            Some(named) => named.stamp()?.id == held.stamp()?.id,
            None => false,
        };
        if has_name && watched.is_intact(&*held)? {
            return Ok(None);
        }
        // The first check did not block writes, so a concurrent write may have misled it.
        let mut file = watched.file.write();
        if !watched.is_intact(&*held)? {
            return Ok(Some("was cut or overwritten".to_owned()));
        }
        if !has_name {
            match self.copy_back(&*held, name) {
                Ok(copy) => *file = copy,
                Err(error) => {
                    return Ok(Some(format!(
                        "was deleted, and cannot be restored: {error}"
                    )));
                }
            }
            tracing::error!(
                "another program deleted or replaced the journal file {name}, and the journal has \
                 restored it; keep that program out of the data folder"
            );
        }
        Ok(None)
    }

    fn copy_back(&self, file: &dyn DiskFile, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let copy = self.disk.create(RESTORING)?;
        let bytes = file.bytes()?;
        for position in (0..bytes).step_by(COPY_STEP_BYTES as usize) {
            let mut step = vec![0; COPY_STEP_BYTES.min(bytes - position) as usize];
            file.read_exact_at(&mut step, position)?;
            copy.write_all_at(&mut [IoSlice::new(&step)], position)?;
        }
        copy.sync_data()?;
        self.disk.rename(RESTORING, name)?;
        self.disk.sync_dir()?;
        Ok(copy)
    }

    fn watch(&self, name: &str, file: Arc<dyn DiskFile>) -> io::Result<Arc<dyn DiskFile>> {
        let mut first = [0; HEADER_BYTES];
        let has_first = file.read_exact_at(&mut first, 0).is_ok();
        let expected = Mutex::new(Expected {
            min_bytes: file.bytes()?,
            first: has_first.then_some((0, first)),
            ..Expected::default()
        });
        let file = RwLock::new(file);
        let watched = Arc::new(WatchedFile { file, expected });
        let weak = Arc::downgrade(&watched);
        self.files.lock().insert(name.to_owned(), weak);
        Ok(watched)
    }
}

impl WatchedFile {
    fn is_intact(&self, file: &dyn DiskFile) -> io::Result<bool> {
        let expected = *self.expected.lock();
        if file.bytes()? < expected.min_bytes {
            return Ok(false);
        }
        let samples = [expected.first, expected.checked, expected.latest];
        for (position, bytes) in samples.into_iter().flatten() {
            let mut found = [0; HEADER_BYTES];
            file.read_exact_at(&mut found, position)?;
            if found != bytes {
                return Ok(false);
            }
        }
        let mut expected = self.expected.lock();
        expected.checked = expected.latest;
        Ok(true)
    }

    fn write(&self, pieces: &mut [IoSlice<'_>], offset: u64, blocks: bool) -> io::Result<()> {
        let bytes: usize = pieces.iter().map(|piece| piece.len()).sum();
        let start = pieces
            .first()
            .and_then(|it| it.first_chunk::<HEADER_BYTES>());
        let sample = start.map(|start| (offset, *start));
        let file = self.file.read();
        let written = match blocks {
            true => file.write_blocks_at(pieces, offset),
            false => file.write_all_at(pieces, offset),
        };
        let mut expected = self.expected.lock();
        // The journal writes a file from front to back, so all bytes after a write are obsolete.
        let is_obsolete = |old: &mut Sample| offset < old.0 + HEADER_BYTES as u64;
        expected.first.take_if(is_obsolete);
        expected.checked.take_if(is_obsolete);
        expected.latest = None;
        written?;
        expected.min_bytes = expected.min_bytes.max(offset + bytes as u64);
        match offset {
            0 => expected.first = sample,
            _ => expected.latest = sample,
        }
        Ok(())
    }
}

impl Disk for WatchedDir {
    fn list(&self) -> io::Result<Vec<String>> {
        self.disk.list()
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.watch(name, self.disk.create(name)?)
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.watch(name, self.disk.open(name)?)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.files.lock().remove(name);
        whole::unlink_in_steps(&*self.disk, name, || self.disk.remove(name))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.files
            .lock()
            .retain(|name, _| name != from && name != to);
        self.disk.rename(from, to)
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.disk.sync_dir()
    }

    fn is_in_place(&self) -> io::Result<bool> {
        self.disk.is_in_place()
    }

    fn free_bytes(&self) -> io::Result<u64> {
        self.disk.free_bytes()
    }

    fn total_bytes(&self) -> io::Result<u64> {
        self.disk.total_bytes()
    }
}

impl DiskFile for WatchedFile {
    fn bytes(&self) -> io::Result<u64> {
        self.file.read().bytes()
    }

    fn write_all_at(&self, pieces: &mut [IoSlice<'_>], offset: u64) -> io::Result<()> {
        self.write(pieces, offset, false)
    }

    fn write_blocks_at(&self, pieces: &mut [IoSlice<'_>], offset: u64) -> io::Result<()> {
        self.write(pieces, offset, true)
    }

    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read().read_exact_at(buf, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.read().sync_data()
    }
}
