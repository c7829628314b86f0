//! The file operations that the services need, for one directory. [`crate::RealDisk`] and
//! [`crate::sim::SimDisk`] implement them, and one conformance suite tests both.
//!
//! The contract:
//!
//! - Every later read sees a write at once, through any handle, synced or not.
//! - After `sync_data` returns `Ok`, all earlier writes to that file survive a power cut, and so
//!   does the file's length.
//! - Until then a power cut keeps any subset of the written 512-byte sectors, each whole or not at
//!   all. An interrupted write also ends at a sector border. A synced sector that was not written
//!   again is never lost.
//! - A created, renamed or removed name survives a power cut only after `sync_dir` returned `Ok`.
//!   Until then each name may have its old or its new state; a replaced name never disappears.
//! - After a failed write or sync, the state of the file's unsynced sectors is unknown, even if a
//!   later `sync_data` succeeds. The caller must stop using the file.
//! - The exception is a write that fails for lack of space ([`is_full`]). It may have stored some
//!   of its bytes, harms no others, and can be repeated.
//! - Writes within a file's length need no new space.
//!
//! All calls block. Threads may share handles, but must not write overlapping ranges concurrently.

use std::io::{self, IoSlice};
use std::path::Path;
use std::sync::Arc;

use crate::OpenError;

/// Opens or creates the directory at `path` and locks it exclusively until the handle is dropped.
/// Fails with `InUse` if it is locked already. With the feature `simulated`, returns the simulated
/// directory of that path, without a lock.
pub fn open_dir(path: &Path) -> Result<Arc<dyn Disk>, OpenError> {
    #[cfg(not(feature = "simulated"))]
    let disk = crate::RealDisk::open(path)?;
    #[cfg(feature = "simulated")]
    let disk = crate::sim::machine::dir(path);
    Ok(Arc::new(disk))
}

/// Like [`open_dir`], without the lock. Services rely on the lock of their journal's directory.
pub fn open_shared_dir(path: &Path) -> Result<Arc<dyn Disk>, OpenError> {
    #[cfg(not(feature = "simulated"))]
    let disk = crate::RealDisk::open_shared(path)?;
    #[cfg(feature = "simulated")]
    let disk = crate::sim::machine::dir(path);
    Ok(Arc::new(disk))
}

/// Returns whether `error` says that the disk, or the user's quota on it, is used up.
pub fn is_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    )
}

/// Returns whether the process lacks memory or file descriptors, which says nothing about a file.
pub fn is_shortage(error: &io::Error) -> bool {
    const ENFILE: i32 = 23;
    const EMFILE: i32 = 24;
    error.kind() == io::ErrorKind::OutOfMemory
        || matches!(error.raw_os_error(), Some(ENFILE | EMFILE))
}

/// A directory of files.
pub trait Disk: Send + Sync + 'static {
    /// Names of all files, in any order.
    fn list(&self) -> io::Result<Vec<String>>;
    /// Creates an empty file; `AlreadyExists` if the name is taken.
    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>>;
    /// Opens a file for reading and writing; `NotFound` if there is none.
    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>>;
    /// Returns the stamp of what has this name, and does not follow a symbolic link.
    fn stamp(&self, name: &str) -> io::Result<FileStamp> {
        self.open(name)?.stamp()
    }
    /// Removes a name; `NotFound` if there is none. Open handles go on working.
    fn remove(&self, name: &str) -> io::Result<()>;
    /// Renames a file, replacing any file named `to`; `NotFound` if `from` does not exist.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    /// Makes creations, renames and removals durable.
    fn sync_dir(&self) -> io::Result<()>;
    /// Returns whether the directory's path still leads to it: nobody has deleted, moved or
    /// replaced it. A directory without a path always is in place.
    fn is_in_place(&self) -> io::Result<bool> {
        Ok(true)
    }
    /// Returns the free space of the file system.
    fn free_bytes(&self) -> io::Result<u64>;
    /// Returns the size of the file system.
    fn total_bytes(&self) -> io::Result<u64>;
}

/// What the file system says about a file. It changes when the file is replaced or changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileStamp {
    /// Tells the file from the other files of its file system: the inode number.
    pub id: u64,
    pub bytes: u64,
    /// The number of its names: the hard links.
    pub links: u64,
    /// The time of the last change in nanoseconds, only for comparing. 0 on a simulated disk.
    pub changed_ns: i64,
}

/// An open file.
pub trait DiskFile: Send + Sync {
    /// Length in bytes.
    fn bytes(&self) -> io::Result<u64>;
    /// Returns the file's stamp; `Unsupported` if this kind of file has none.
    fn stamp(&self) -> io::Result<FileStamp> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Writes `pieces` back to back at the byte position `offset`, extending the file if needed.
    /// The slices in `pieces` may be advanced, so the caller must not reuse them.
    fn write_all_at(&self, pieces: &mut [IoSlice<'_>], offset: u64) -> io::Result<()>;
    /// Like [`DiskFile::write_all_at`], for whole blocks of 4 KiB that the caller syncs next. They
    /// may bypass the page cache, so the call may wait for the disk. It makes nothing durable.
    fn write_blocks_at(&self, pieces: &mut [IoSlice<'_>], offset: u64) -> io::Result<()> {
        self.write_all_at(pieces, offset)
    }
    /// Fills `buf` from `offset`; `UnexpectedEof` if the file ends before.
    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()>;
    /// Appends these bytes of the file to `buf`; `UnexpectedEof` if the file ends before. A real
    /// file saves the zeroing that [`DiskFile::read_exact_at`] needs.
    fn read_appending(&self, buf: &mut Vec<u8>, bytes: std::ops::Range<u64>) -> io::Result<()> {
        let known = buf.len();
        buf.resize(known + (bytes.end - bytes.start) as usize, 0);
        self.read_exact_at(&mut buf[known..], bytes.start)
    }
    /// Shortens the file to `bytes`. That may be durable at once, or only after a sync.
    fn truncate(&self, _bytes: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Returns whether any process has the file open through another handle. Fails if the file
    /// system cannot tell.
    fn is_open_elsewhere(&self) -> io::Result<bool> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Makes all earlier writes to this file durable.
    fn sync_data(&self) -> io::Result<()>;
    /// Lets the disk begin to store these bytes, so that a later sync has less to do. This is only
    /// a hint: it makes nothing durable, and the sync reports any error.
    fn start_write_out(&self, _bytes: std::ops::Range<u64>) {}
    /// Asks the kernel to drop these bytes from the page cache if they are synced, so that the next
    /// reads reach the disk. This is only a hint.
    fn drop_cache(&self, _bytes: std::ops::Range<u64>) {}
}
