//! One disk: its files, its names, and what a power cut leaves of them. Knows nothing of FUSE.

use crate::faults::Faults;
use crate::names::Names;
use crate::unsynced::Unsynced;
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

/// One file that is open, or holds what was not synced.
struct Inode {
    file: File,
    unsynced: Mutex<Unsynced>,
}

/// A file, and how many have it open.
struct Held {
    inode: Arc<Inode>,
    opened: usize,
}

/// What a power cut took.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Lost {
    pub bytes: u64,
    pub names: usize,
}

/// An entry of a directory.
pub struct Entry {
    pub id: u64,
    pub name: std::ffi::OsString,
    pub is_dir: bool,
}

pub struct Disk {
    names: Mutex<Names>,
    held: Mutex<BTreeMap<u64, Held>>,
    pub faults: Faults,
    files: PathBuf,
}

impl Disk {
    /// A disk whose files lie in `dir`. All that is there counts as synced.
    ///
    /// # Errors
    /// The directory cannot be used.
    pub fn open(dir: &Path) -> io::Result<Self> {
        let files = dir.join("files");
        let names = Names::open(files.clone(), dir.join("aside"))?;
        Ok(Disk {
            names: Mutex::new(names),
            held: Mutex::default(),
            faults: Faults::default(),
            files,
        })
    }

    /// Where the files lie.
    pub fn files(&self) -> &Path {
        &self.files
    }

    /// # Errors
    /// There is no such file.
    pub fn find(&self, parent: u64, name: &Path) -> io::Result<(u64, Metadata)> {
        let mut names = self.names.lock();
        let path = names.path(parent)?.join(name);
        let metadata = fs::symlink_metadata(names.below(&path))?;
        Ok((names.id(path), metadata))
    }

    /// # Errors
    /// It was removed, and nobody has it open.
    pub fn metadata(&self, id: u64) -> io::Result<Metadata> {
        if let Some(held) = self.held.lock().get(&id) {
            return held.inode.file.metadata();
        }
        let names = self.names.lock();
        fs::symlink_metadata(names.below(names.path(id)?))
    }

    /// # Errors
    /// It is no directory.
    pub fn list(&self, id: u64) -> io::Result<Vec<Entry>> {
        let mut names = self.names.lock();
        let path = names.path(id)?.to_owned();
        let mut entries = Vec::new();
        for entry in fs::read_dir(names.below(&path))? {
            let entry = entry?;
            let name = entry.file_name();
            entries.push(Entry {
                id: names.id(path.join(&name)),
                is_dir: entry.file_type()?.is_dir(),
                name,
            });
        }
        Ok(entries)
    }

    /// # Errors
    /// The name is taken, the disk fails, or it is full.
    pub fn make_dir(&self, parent: u64, name: &Path, mode: u32) -> io::Result<(u64, Metadata)> {
        self.faults.meet()?;
        let mut names = self.names.lock();
        let path = names.path(parent)?.join(name);
        let below = names.below(&path);
        fs::create_dir(&below)?;
        fs::set_permissions(&below, fs::Permissions::from_mode(mode & 0o7777))?;
        Ok((names.made(path), fs::symlink_metadata(below)?))
    }

    /// Makes a file, or takes the one that is there, and opens it.
    ///
    /// # Errors
    /// As [`Disk::make_dir`].
    pub fn create(
        &self,
        parent: u64,
        name: &Path,
        mode: u32,
        exclusive: bool,
    ) -> io::Result<(u64, Metadata)> {
        self.faults.meet()?;
        let mut names = self.names.lock();
        let path = names.path(parent)?.join(name);
        let below = names.below(&path);
        let is_new = !below.exists();
        if exclusive && !is_new {
            return Err(Errno::EXIST.into());
        }
        let options = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .mode(mode)
            .clone();
        let file = options.open(&below)?;
        let metadata = file.metadata()?;
        let id = if is_new {
            names.made(path)
        } else {
            names.id(path)
        };
        drop(names);
        self.hold(id, file)?;
        Ok((id, metadata))
    }

    /// # Errors
    /// It was removed.
    pub fn open_file(&self, id: u64) -> io::Result<()> {
        if let Some(held) = self.held.lock().get_mut(&id) {
            held.opened += 1;
            return Ok(());
        }
        let file = {
            let names = self.names.lock();
            OpenOptions::new()
                .read(true)
                .write(true)
                .open(names.below(names.path(id)?))?
        };
        self.hold(id, file)
    }

    fn hold(&self, id: u64, file: File) -> io::Result<()> {
        let bytes = file.metadata()?.len();
        let fresh = || Held {
            inode: Arc::new(Inode {
                file,
                unsynced: Mutex::new(Unsynced::new(bytes)),
            }),
            opened: 0,
        };
        self.held.lock().entry(id).or_insert_with(fresh).opened += 1;
        Ok(())
    }

    /// One of those who had it open is done with it.
    pub fn release(&self, id: u64) {
        let mut held = self.held.lock();
        let Some(file) = held.get_mut(&id) else {
            return;
        };
        file.opened = file.opened.saturating_sub(1);
        // What was not synced is remembered: a power cut takes it back whoever wrote it.
        let bytes = file
            .inode
            .file
            .metadata()
            .map_or(0, |metadata| metadata.len());
        if file.opened == 0 && file.inode.unsynced.lock().is_clean(bytes) {
            held.remove(&id);
        }
    }

    fn inode(&self, id: u64) -> io::Result<Arc<Inode>> {
        self.held
            .lock()
            .get(&id)
            .map(|held| Arc::clone(&held.inode))
            .ok_or_else(|| Errno::NOENT.into())
    }

    /// # Errors
    /// The disk below fails.
    pub fn read(&self, id: u64, offset: u64, count: usize) -> io::Result<Vec<u8>> {
        let inode = self.inode(id)?;
        let mut data = vec![0; count];
        let mut filled = 0;
        while filled < count {
            match inode
                .file
                .read_at(&mut data[filled..], offset + filled as u64)?
            {
                0 => break,
                more => filled += more,
            }
        }
        data.truncate(filled);
        Ok(data)
    }

    /// Returns how much was written: less than asked where the disk becomes full.
    ///
    /// # Errors
    /// The disk fails or is full.
    pub fn write(&self, id: u64, offset: u64, data: &[u8]) -> io::Result<usize> {
        self.faults.meet()?;
        let inode = self.inode(id)?;
        let mut unsynced = inode.unsynced.lock();
        let (bytes, end) = (inode.file.metadata()?.len(), offset + data.len() as u64);
        let wanted = end.saturating_sub(bytes);
        let granted = self.faults.grow(wanted)?;
        let count = data
            .len()
            .saturating_sub(usize::try_from(wanted - granted).unwrap_or(usize::MAX));
        unsynced.keep(&inode.file, offset, count as u64)?;
        inode.file.write_all_at(&data[..count], offset)?;
        Ok(count)
    }

    /// # Errors
    /// The disk fails or is full.
    pub fn resize(&self, id: u64, to: u64) -> io::Result<()> {
        self.faults.meet()?;
        self.open_file(id)?;
        let resized = self
            .inode(id)
            .and_then(|inode| self.resize_open(&inode, to));
        self.release(id);
        resized
    }

    fn resize_open(&self, inode: &Inode, to: u64) -> io::Result<()> {
        let mut unsynced = inode.unsynced.lock();
        let bytes = inode.file.metadata()?.len();
        if to > bytes && self.faults.grow(to - bytes)? < to - bytes {
            return Err(Errno::NOSPC.into());
        }
        unsynced.keep(&inode.file, to, bytes.saturating_sub(to))?;
        inode.file.set_len(to)?;
        self.faults.give_back(bytes.saturating_sub(to));
        Ok(())
    }

    /// # Errors
    /// The disk fails. What was unsynced then never gets to it.
    pub fn sync(&self, id: u64) -> io::Result<()> {
        let inode = self.inode(id)?;
        let mut unsynced = inode.unsynced.lock();
        let faults = match self.faults.meet() {
            Ok(faults) => faults,
            Err(error) => {
                unsynced.sync_failed();
                return Err(error);
            }
        };
        if !faults.lies {
            inode.file.sync_data()?;
            unsynced.synced(inode.file.metadata()?.len());
        }
        Ok(())
    }

    /// # Errors
    /// The disk fails.
    pub fn sync_dir(&self, id: u64) -> io::Result<()> {
        if self.faults.meet()?.lies {
            return Ok(());
        }
        let mut names = self.names.lock();
        let path = names.path(id)?.to_owned();
        File::open(names.below(&path))?.sync_all()?;
        let gone = names.synced(&path)?;
        self.held
            .lock()
            .retain(|id, held| held.opened > 0 || !gone.contains(id));
        Ok(())
    }

    /// # Errors
    /// There is no such file, or the disk fails.
    pub fn remove(&self, parent: u64, name: &Path) -> io::Result<()> {
        self.faults.meet()?;
        let mut names = self.names.lock();
        let path = names.path(parent)?.join(name);
        let bytes = fs::symlink_metadata(names.below(&path))?.len();
        names.remove(&path)?;
        self.faults.give_back(bytes);
        Ok(())
    }

    /// # Errors
    /// As [`Disk::remove`]; `EXDEV` from one directory to another.
    pub fn rename(&self, from: (u64, &Path), to: (u64, &Path)) -> io::Result<()> {
        self.faults.meet()?;
        if from.0 != to.0 {
            return Err(Errno::XDEV.into());
        }
        let mut names = self.names.lock();
        let parent = names.path(from.0)?.to_owned();
        names.rename(&parent.join(from.1), &parent.join(to.1))
    }

    /// How many files somebody has open.
    pub fn opened(&self) -> usize {
        self.held
            .lock()
            .values()
            .filter(|held| held.opened > 0)
            .count()
    }

    /// The power is cut. With a seed any part of what was not synced is there afterwards, without
    /// one nothing of it. Nobody may have a file open: who had one is dead.
    ///
    /// # Errors
    /// Somebody has, or the disk below fails.
    pub fn lose_power(&self, seed: Option<u64>) -> io::Result<Lost> {
        if self.opened() > 0 {
            return Err(io::Error::other(format!(
                "{} files are open: end the process first",
                self.opened()
            )));
        }
        let mut random = seed.map(SmallRng::seed_from_u64);
        let mut lost = Lost::default();
        for held in std::mem::take(&mut *self.held.lock()).into_values() {
            let keeps = || random.as_mut().is_some_and(|random| random.random());
            lost.bytes += held.inode.unsynced.lock().revert(&held.inode.file, keeps)?;
        }
        let mut names = self.names.lock();
        let kept = random.map_or(0, |mut random| random.random_range(0..=names.unsynced()));
        lost.names = names.revert(kept)?;
        Ok(lost)
    }
}
