//! [`Disk`] on a real directory: positioned vectored writes, `fdatasync`, and an optional lock.

use std::fs::File;
use std::io::{self, IoSlice};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use rustix::fs::FlockOperation;

use crate::direct::DirectFile;
use crate::disk::{Disk, DiskFile, FileStamp};
use crate::error::OpenError;

/// The most pieces one `pwritev` takes (`IOV_MAX` on Linux).
const MAX_PIECES_PER_WRITE: usize = 1024;

/// A directory of the real file system.
pub struct RealDisk {
    path: PathBuf,
    /// The open directory itself, for syncing and locking.
    dir: File,
}

impl RealDisk {
    /// Opens or durably creates `path`, and locks it until the value is dropped. Fails with `InUse`
    /// if the directory is already locked.
    pub fn open(path: &Path) -> Result<RealDisk, OpenError> {
        let disk = RealDisk::open_shared(path)?;
        match rustix::fs::flock(&disk.dir, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Ok(disk),
            Err(rustix::io::Errno::WOULDBLOCK) => Err(OpenError::InUse),
            Err(errno) => {
                Err(OpenError::io("lock directory", &path.display().to_string())(errno.into()))
            }
        }
    }

    /// Like [`RealDisk::open`], without the lock.
    pub fn open_shared(path: &Path) -> Result<RealDisk, OpenError> {
        let name = path.display().to_string();
        make_durably(path).map_err(OpenError::io("make directory", &name))?;
        RealDisk::open_existing(path).map_err(OpenError::io("open directory", &name))
    }

    /// Like [`RealDisk::open_shared`], but fails if the directory does not exist.
    pub fn open_existing(path: &Path) -> io::Result<RealDisk> {
        let dir = File::open(path)?;
        let path = path.to_owned();
        Ok(RealDisk { path, dir })
    }

    /// Returns the path of `name`. Fails if somebody has deleted, moved or replaced the directory,
    /// so that a service writes nothing into the mount point of a volume that is gone.
    fn path_to_change(&self, name: &str) -> io::Result<PathBuf> {
        if self.is_in_place()? {
            return Ok(self.path.join(name));
        }
        let why = format!("{} was deleted, moved or replaced", self.path.display());
        Err(io::Error::new(io::ErrorKind::NotFound, why))
    }
}

fn open_file(path: &Path, create_new: bool) -> io::Result<Arc<dyn DiskFile>> {
    let mut options = File::options();
    options.read(true).write(true).create_new(create_new);
    let file = options.open(path)?;
    let direct = OnceLock::new();
    Ok(Arc::new(RealFile { file, direct }))
}

/// Creates `path` and its missing parents from the top. Syncs each name before creating anything
/// below it, because a power cut that loses a directory loses its contents too.
fn make_durably(path: &Path) -> io::Result<()> {
    let parent = path
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty())
        .unwrap_or(Path::new("."));
    let sync_parent = || File::open(parent)?.sync_all();
    if path.is_dir() {
        // An earlier process may have died before this sync. A parent that cannot be synced, as
        // above a mount point, means that we did not create the directory.
        let _ = sync_parent();
        return Ok(());
    }
    make_durably(parent)?;
    match std::fs::create_dir(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists && path.is_dir() => {}
        made => made?,
    }
    sync_parent()
}

impl Disk for RealDisk {
    fn list(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in std::fs::read_dir(&self.path)? {
            // All our file names are UTF-8.
            names.extend(entry?.file_name().into_string().ok());
        }
        Ok(names)
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        open_file(&self.path_to_change(name)?, true)
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        open_file(&self.path.join(name), false)
    }

    fn stamp(&self, name: &str) -> io::Result<FileStamp> {
        Ok(stamp_of(&std::fs::symlink_metadata(self.path.join(name))?))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        std::fs::remove_file(self.path_to_change(name)?)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        std::fs::rename(self.path_to_change(from)?, self.path.join(to))
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.dir.sync_all()
    }

    fn is_in_place(&self) -> io::Result<bool> {
        let named = match std::fs::metadata(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
            named => named?,
        };
        let held = self.dir.metadata()?;
        Ok((named.dev(), named.ino()) == (held.dev(), held.ino()))
    }

    fn total_bytes(&self) -> io::Result<u64> {
        let disk = rustix::fs::fstatvfs(&self.dir)?;
        Ok(disk.f_blocks.saturating_mul(disk.f_frsize))
    }

    fn free_bytes(&self) -> io::Result<u64> {
        let disk = rustix::fs::fstatvfs(&self.dir)?;
        Ok(disk.f_bavail.saturating_mul(disk.f_frsize))
    }
}

fn stamp_of(file: &std::fs::Metadata) -> FileStamp {
    let second_ns = file.ctime().wrapping_mul(1_000_000_000);
    FileStamp {
        id: file.ino(),
        bytes: file.len(),
        links: file.nlink(),
        changed_ns: second_ns.wrapping_add(file.ctime_nsec()),
    }
}

struct RealFile {
    file: File,
    /// A second descriptor, opened by the first write of blocks. `None` if that has failed.
    direct: OnceLock<Option<DirectFile>>,
}

pub(crate) fn write_pieces(
    file: &File,
    mut pieces: &mut [IoSlice<'_>],
    mut offset: u64,
) -> io::Result<()> {
    // Leading empty pieces would make a write of nothing look like a full disk.
    IoSlice::advance_slices(&mut pieces, 0);
    while !pieces.is_empty() {
        let most = pieces.len().min(MAX_PIECES_PER_WRITE);
        match rustix::io::pwritev(file, &pieces[..most], offset) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => {
                IoSlice::advance_slices(&mut pieces, written);
                offset += written as u64;
            }
            Err(rustix::io::Errno::INTR) => {}
            Err(errno) => return Err(errno.into()),
        }
    }
    Ok(())
}

impl DiskFile for RealFile {
    fn bytes(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn stamp(&self) -> io::Result<FileStamp> {
        Ok(stamp_of(&self.file.metadata()?))
    }

    fn write_all_at(&self, pieces: &mut [IoSlice<'_>], offset: u64) -> io::Result<()> {
        write_pieces(&self.file, pieces, offset)
    }

    fn write_blocks_at(&self, pieces: &mut [IoSlice<'_>], offset: u64) -> io::Result<()> {
        match self.direct.get_or_init(|| DirectFile::reopen(&self.file)) {
            Some(direct) if direct.write(pieces, offset)? => Ok(()),
            _ => self.write_all_at(pieces, offset),
        }
    }

    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(buf, offset)
    }

    fn read_appending(&self, buf: &mut Vec<u8>, bytes: std::ops::Range<u64>) -> io::Result<()> {
        let mut offset = bytes.start;
        let end = buf.len() + (bytes.end - bytes.start) as usize;
        buf.reserve_exact(end - buf.len());
        while buf.len() < end {
            match rustix::io::pread(&self.file, rustix::buffer::spare_capacity(buf), offset) {
                Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Ok(read) => offset += read as u64,
                Err(rustix::io::Errno::INTR) => {}
                Err(errno) => return Err(errno.into()),
            }
        }
        buf.truncate(end);
        Ok(())
    }

    fn truncate(&self, bytes: u64) -> io::Result<()> {
        self.file.set_len(bytes)
    }

    /// Linux grants a write lease only to the sole open description of a file; see fcntl(2).
    #[cfg(target_os = "linux")]
    #[allow(unsafe_code)] // Neither std nor rustix has leases.
    fn is_open_elsewhere(&self) -> io::Result<bool> {
        const F_SETSIG: libc::c_int = 10;
        let fd = std::os::fd::AsRawFd::as_raw_fd(&self.file);
        // SAFETY: these commands take no pointer, and `self` keeps the descriptor open.
        let control = |command, value: libc::c_int| match unsafe { libc::fcntl(fd, command, value) }
        {
            -1 => Err(io::Error::last_os_error()),
            _ => Ok(()),
        };
        // An open during the lease signals us. SIGIO would end the process, but SIGURG is ignored.
        control(F_SETSIG, libc::SIGURG)?;
        match control(libc::F_SETLEASE, libc::F_WRLCK) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(true),
            leased => {
                leased.and_then(|()| control(libc::F_SETLEASE, libc::F_UNLCK).map(|()| false))
            }
        }
    }

    /// Linux marks the pages of a failed sync as clean and keeps them, so a later process would
    /// read bytes that the disk lacks. They are therefore dropped.
    fn sync_data(&self) -> io::Result<()> {
        let synced = self.file.sync_data();
        synced.inspect_err(|_| self.drop_cache(0..i64::MAX as u64))
    }

    #[cfg(target_os = "linux")]
    fn drop_cache(&self, bytes: std::ops::Range<u64>) {
        if let len @ Some(_) = std::num::NonZero::new(bytes.end.saturating_sub(bytes.start)) {
            let _ = rustix::fs::fadvise(&self.file, bytes.start, len, rustix::fs::Advice::DontNeed);
        }
    }

    #[cfg(target_os = "linux")]
    #[allow(unsafe_code)] // Neither std nor rustix has this call.
    fn start_write_out(&self, bytes: std::ops::Range<u64>) {
        let fd = std::os::fd::AsRawFd::as_raw_fd(&self.file);
        let start = bytes.start as i64;
        let len = (bytes.end - bytes.start) as i64;
        // SAFETY: the call takes no pointer, and `self` keeps the descriptor open. Without a flag
        // to wait, it leaves write errors for the next sync.
        unsafe { libc::sync_file_range(fd, start, len, libc::SYNC_FILE_RANGE_WRITE) };
    }
}
