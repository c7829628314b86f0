//! The files and directories of one disk, and what a power loss leaves of them. `id` and `parent`
//! are inode numbers. Every change first passes the injected faults. FUSE is in `mount`.

use crate::faults::Faults;
use crate::names::DirectoryTree;
use crate::unsynced::UndoLog;
use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use rustix::io::Errno;
use serde::Serialize;
use std::collections::BTreeMap;
use std::fs::{self, File, Metadata, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A file that is open or has unsynced data.
struct CachedFile {
    /// The backing file, which always has the latest data.
    file: File,
    /// What a power loss needs to undo the changes since the last sync.
    unsynced: Mutex<UndoLog>,
}

/// An inode with its number of open handles.
struct TrackedFile {
    inode: Arc<CachedFile>,
    /// 0 for a closed file that still has unsynced data.
    handles: usize,
}

/// What a power loss destroyed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct PowerLossReport {
    /// The number of unsynced bytes that were discarded.
    pub bytes: u64,
    /// The number of creations, removals and renames that were undone.
    pub names: usize,
}

/// An entry of a directory.
pub struct DirectoryEntry {
    /// The inode number.
    pub id: u64,
    pub name: std::ffi::OsString,
    pub is_dir: bool,
}

/// A disk that can fail, stored in a backing directory.
pub struct BadDisk {
    /// Maps paths to inode numbers, and records the unsynced changes to directories.
    names: Mutex<DirectoryTree>,
    /// The files that are open or have unsynced data, by inode number.
    tracked: Mutex<BTreeMap<u64, TrackedFile>>,
    pub faults: Faults,
    /// The backing directory of the visible files.
    pub files: PathBuf,
}

impl BadDisk {
    /// Opens or creates a disk stored in `dir`. Everything already there counts as synced.
    pub fn open(dir: &Path) -> io::Result<Self> {
        let files = dir.join("files");
        let names = DirectoryTree::open(files.clone(), dir.join("aside"))?;
        Ok(BadDisk {
            names: Mutex::new(names),
            tracked: Mutex::default(),
            faults: Faults::default(),
            files,
        })
    }

    /// Looks up `name` in a directory. Returns its inode number and metadata.
    pub fn find(&self, parent: u64, name: &Path) -> io::Result<(u64, Metadata)> {
        let mut names = self.names.lock();
        let path = names.path(parent)?.join(name);
        let metadata = fs::symlink_metadata(names.backing(&path))?;
        Ok((names.id(path), metadata))
    }

    /// Returns the metadata of a directory or file, even of a removed file that is still open.
    pub fn metadata(&self, id: u64) -> io::Result<Metadata> {
        if let Some(tracked) = self.tracked.lock().get(&id) {
            return tracked.inode.file.metadata();
        }
        let names = self.names.lock();
        fs::symlink_metadata(names.backing(names.path(id)?))
    }

    /// Lists a directory.
    pub fn list(&self, id: u64) -> io::Result<Vec<DirectoryEntry>> {
        let mut names = self.names.lock();
        let path = names.path(id)?.to_owned();
        let mut entries = Vec::new();
        for entry in fs::read_dir(names.backing(&path))? {
            let entry = entry?;
            let name = entry.file_name();
            entries.push(DirectoryEntry {
                id: names.id(path.join(&name)),
                is_dir: entry.file_type()?.is_dir(),
                name,
            });
        }
        Ok(entries)
    }

    /// Creates a directory. Returns its inode number and metadata.
    pub fn make_dir(&self, parent: u64, name: &Path, mode: u32) -> io::Result<(u64, Metadata)> {
        self.faults.delay_or_fail()?;
        let mut names = self.names.lock();
        let path = names.path(parent)?.join(name);
        let backing = names.backing(&path);
        fs::create_dir(&backing)?;
        fs::set_permissions(&backing, fs::Permissions::from_mode(mode & 0o7777))?;
        Ok((names.record_creation(path), fs::symlink_metadata(backing)?))
    }

    /// Opens a file, creating it if needed. With `exclusive`, an existing file is an error. Returns
    /// the inode number and metadata.
    pub fn create(
        &self,
        parent: u64,
        name: &Path,
        mode: u32,
        exclusive: bool,
    ) -> io::Result<(u64, Metadata)> {
        self.faults.delay_or_fail()?;
        let mut names = self.names.lock();
        let path = names.path(parent)?.join(name);
        let backing = names.backing(&path);
        let is_new = !backing.exists();
        if exclusive && !is_new {
            return Err(Errno::EXIST.into());
        }
        let file = read_write().create(true).mode(mode).open(&backing)?;
        let metadata = file.metadata()?;
        let id = if is_new {
            names.record_creation(path)
        } else {
            names.id(path)
        };
        drop(names);
        self.track(id, file)?;
        Ok((id, metadata))
    }

    /// Adds an open handle to a file. [`BadDisk::release`] closes it.
    pub fn open_file(&self, id: u64) -> io::Result<()> {
        if let Some(tracked) = self.tracked.lock().get_mut(&id) {
            tracked.handles += 1;
            return Ok(());
        }
        let names = self.names.lock();
        let file = read_write().open(names.backing(names.path(id)?))?;
        drop(names);
        self.track(id, file)
    }

    fn track(&self, id: u64, file: File) -> io::Result<()> {
        let bytes = file.metadata()?.len();
        let fresh = || TrackedFile {
            inode: Arc::new(CachedFile {
                file,
                unsynced: Mutex::new(UndoLog::new(bytes)),
            }),
            handles: 0,
        };
        self.tracked.lock().entry(id).or_insert_with(fresh).handles += 1;
        Ok(())
    }

    /// Closes one handle of a file, without a sync. Ignores a file that is not open.
    pub fn release(&self, id: u64) {
        let mut tracked = self.tracked.lock();
        let Some(file) = tracked.get_mut(&id) else {
            return;
        };
        file.handles = file.handles.saturating_sub(1);
        // A closed file stays tracked while it has unsynced data that a power loss must undo.
        let bytes = file.inode.file.metadata().map_or(0, |data| data.len());
        if file.handles == 0 && file.inode.unsynced.lock().is_clean(bytes) {
            tracked.remove(&id);
        }
    }

    fn inode(&self, id: u64) -> io::Result<Arc<CachedFile>> {
        Ok(self
            .tracked
            .lock()
            .get(&id)
            .ok_or(Errno::NOENT)?
            .inode
            .clone())
    }

    /// Reads `count` bytes from an open file, or fewer at its end.
    pub fn read(&self, id: u64, offset: u64, count: usize) -> io::Result<Vec<u8>> {
        let file = &self.inode(id)?.file;
        let mut data = vec![0; count];
        let mut filled = 0;
        while let more @ 1.. = file.read_at(&mut data[filled..], offset + filled as u64)? {
            filled += more;
        }
        data.truncate(filled);
        Ok(data)
    }

    /// Writes to an open file. Returns the number of bytes written, which is short if the disk
    /// becomes full. Returns `ENOSPC` if the file must grow and no space is left at all.
    pub fn write(&self, id: u64, offset: u64, data: &[u8]) -> io::Result<usize> {
        self.faults.delay_or_fail()?;
        let inode = self.inode(id)?;
        let mut unsynced = inode.unsynced.lock();
        let bytes = inode.file.metadata()?.len();
        let end = offset + data.len() as u64;
        let requested = end.saturating_sub(bytes);
        let granted = self.faults.allocate(requested)?;
        let count = data.len().saturating_sub((requested - granted) as usize);
        unsynced.save(&inode.file, offset, count as u64)?;
        inode.file.write_all_at(&data[..count], offset)?;
        Ok(count)
    }

    /// Truncates or extends a file, open or not, to `to` bytes. Returns `ENOSPC` unless all the
    /// growth fits.
    pub fn resize(&self, id: u64, to: u64) -> io::Result<()> {
        self.faults.delay_or_fail()?;
        self.open_file(id)?;
        let resized = self.resize_open(&*self.inode(id)?, to);
        self.release(id);
        resized
    }

    fn resize_open(&self, inode: &CachedFile, to: u64) -> io::Result<()> {
        let mut unsynced = inode.unsynced.lock();
        let bytes = inode.file.metadata()?.len();
        if to > bytes && self.faults.allocate(to - bytes)? < to - bytes {
            return Err(Errno::NOSPC.into());
        }
        unsynced.save(&inode.file, to, bytes.saturating_sub(to))?;
        inode.file.set_len(to)?;
        self.faults.free(bytes.saturating_sub(to));
        Ok(())
    }

    /// Makes an open file's data durable, unless the disk lies (is set to ignore syncs). After an
    /// injected failure of a sync, later syncs of the file report success but have no effect.
    pub fn sync(&self, id: u64) -> io::Result<()> {
        let inode = self.inode(id)?;
        let mut unsynced = inode.unsynced.lock();
        let faults = self.faults.delay_or_fail();
        if !faults.inspect_err(|_| unsynced.sync_failed())?.lies {
            inode.file.sync_data()?;
            unsynced.synced(inode.file.metadata()?.len());
        }
        Ok(())
    }

    /// Makes a directory's creations, removals and renames durable, unless the disk lies.
    pub fn sync_dir(&self, id: u64) -> io::Result<()> {
        if self.faults.delay_or_fail()?.lies {
            return Ok(());
        }
        let mut names = self.names.lock();
        let path = names.path(id)?.to_owned();
        File::open(names.backing(&path))?.sync_all()?;
        let gone = names.synced(&path)?;
        self.tracked
            .lock()
            .retain(|id, tracked| tracked.handles > 0 || !gone.contains(id));
        Ok(())
    }

    /// Removes a file and frees its space. A power loss can undo this until the directory is
    /// synced.
    pub fn remove(&self, parent: u64, name: &Path) -> io::Result<()> {
        self.faults.delay_or_fail()?;
        let mut names = self.names.lock();
        let path = names.path(parent)?.join(name);
        let bytes = fs::symlink_metadata(names.backing(&path))?.len();
        names.remove(&path)?;
        self.faults.free(bytes);
        Ok(())
    }

    /// Renames a file within one directory, replacing any file called `to`.
    pub fn rename(&self, parent: u64, from: &Path, to: &Path) -> io::Result<()> {
        self.faults.delay_or_fail()?;
        let mut names = self.names.lock();
        let parent = names.path(parent)?.to_owned();
        names.rename(&parent.join(from), &parent.join(to))
    }

    /// Returns the number of files that have an open handle.
    pub fn open_files(&self) -> usize {
        let files = self.tracked.lock();
        files.values().filter(|file| file.handles > 0).count()
    }

    /// Undoes all unsynced changes, or a random part of them if there is a `seed`. Fails if a file
    /// is open: the process that uses the disk must be dead.
    pub fn lose_power(&self, seed: Option<u64>) -> io::Result<PowerLossReport> {
        if self.open_files() > 0 {
            return Err(io::Error::other("files are open: kill the process first"));
        }
        let mut random = seed.map(SmallRng::seed_from_u64);
        let mut lost = PowerLossReport::default();
        for tracked in std::mem::take(&mut *self.tracked.lock()).into_values() {
            let keeps = || random.as_mut().is_some_and(|random| random.random());
            lost.bytes += tracked
                .inode
                .unsynced
                .lock()
                .revert(&tracked.inode.file, keeps)?;
        }
        let mut names = self.names.lock();
        let kept = random.map_or(0, |mut random| random.random_range(0..=names.unsynced()));
        lost.names = names.revert(kept)?;
        Ok(lost)
    }
}

fn read_write() -> OpenOptions {
    File::options().read(true).write(true).clone()
}
