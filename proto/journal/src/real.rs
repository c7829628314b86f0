//! [`Disk`] on a real directory: positioned vectored writes, `fdatasync`, and a lock on the
//! directory where one is asked for.

use std::fs::{File, OpenOptions};
use std::io::{self, IoSlice};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustix::fs::FlockOperation;

use crate::disk::{Disk, DiskFile};
use crate::error::OpenError;

/// The most pieces one `pwritev` takes (`IOV_MAX` on Linux).
const MAX_PIECES_PER_WRITE: usize = 1024;

/// A directory, held under an exclusive lock until dropped where it was asked for.
pub struct RealDisk {
    path: PathBuf,
    dir: File,
}

impl RealDisk {
    /// Opens `path`, making it, durably, if missing. `InUse` if another `RealDisk` was opened so
    /// and lives.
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

    /// As `open`, without the lock.
    pub fn open_shared(path: &Path) -> Result<RealDisk, OpenError> {
        let name = path.display().to_string();
        make_durably(path).map_err(OpenError::io("make directory", &name))?;
        let dir = File::open(path).map_err(OpenError::io("open directory", &name))?;
        Ok(RealDisk {
            path: path.to_owned(),
            dir,
        })
    }

    fn options() -> OpenOptions {
        let mut options = OpenOptions::new();
        options.read(true).write(true);
        options
    }
}

/// Makes `path` and what is missing above it, from the top. Each name is synced before there is
/// anything below it: a power cut that took one would take all of that too.
fn make_durably(path: &Path) -> io::Result<()> {
    let parent = path
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty())
        .unwrap_or(Path::new("."));
    let sync_parent = || File::open(parent)?.sync_all();
    if path.is_dir() {
        // Whoever made it may have died before its sync. Where that cannot be done, e.g. above a
        // mount, it was not us.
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
            // A name that is not UTF-8 is none of ours.
            names.extend(entry?.file_name().into_string().ok());
        }
        Ok(names)
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(RealFile(
            Self::options()
                .create_new(true)
                .open(self.path.join(name))?,
        )))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(RealFile(
            Self::options().open(self.path.join(name))?,
        )))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        std::fs::remove_file(self.path.join(name))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        std::fs::rename(self.path.join(from), self.path.join(to))
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.dir.sync_all()
    }

    fn free_bytes(&self) -> io::Result<u64> {
        let disk = rustix::fs::fstatvfs(&self.dir)?;
        Ok(disk.f_bavail.saturating_mul(disk.f_frsize))
    }
}

struct RealFile(File);

impl DiskFile for RealFile {
    fn bytes(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn write_all_at(&self, mut pieces: &mut [IoSlice<'_>], mut offset: u64) -> io::Result<()> {
        // Leading empty pieces would make a write of nothing look like a full disk.
        IoSlice::advance_slices(&mut pieces, 0);
        while !pieces.is_empty() {
            let most = pieces.len().min(MAX_PIECES_PER_WRITE);
            match rustix::io::pwritev(&self.0, &pieces[..most], offset) {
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

    fn cut(&self, bytes: u64) -> io::Result<()> {
        self.0.set_len(bytes)
    }

    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        self.0.read_exact_at(buf, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.0.sync_data()
    }
}
