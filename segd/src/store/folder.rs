//! The folder `segments`, and the names of a segment's files in it.
//!
//! A closed copy is the complete, synced file of a sealed segment, with a footer.

pub use seamlog_journal::is_shortage;

use anyhow::Context;
use seamlog_journal::{Disk, DiskFile, Trash, open_shared_dir, whole};
use seamlog_wire::SegmentId;
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use tokio::sync::watch;

/// The unit of page cache eviction. The kernel keeps a folio, of up to 2 MiB, that a range covers
/// in part.
const EVICTION_BYTES: u64 = 2 << 20;
/// Background work keeps this much of a file in the page cache, which cannot drop dirty pages.
const BACKGROUND_CACHE_BYTES: u64 = 8 << 20;

/// Works like [`Folder::evict_behind`], for a file that only background work has in the cache.
pub fn evict_background(file: &dyn DiskFile, latest: Range<u64>) {
    evict(file, latest, BACKGROUND_CACHE_BYTES);
}

fn evict(file: &dyn DiskFile, latest: Range<u64>, kept_bytes: u64) {
    let border = |position: u64| {
        let oldest_kept = position.saturating_sub(kept_bytes);
        oldest_kept - oldest_kept % EVICTION_BYTES
    };
    file.drop_cache(border(latest.start)..border(latest.end));
}

/// The files that one segment can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    /// The replica or closed copy.
    Log,
    /// A copy that is being repaired.
    Part,
    /// An empty file that says that the `Log` is corrupt, so that a restart does not trust it.
    Corrupt,
    /// A former `Log` with records that its replacement may lack. Only an operator deletes it.
    Kept,
}

impl FileKind {
    fn suffix(self) -> &'static str {
        match self {
            FileKind::Log => ".log",
            FileKind::Part => ".part",
            FileKind::Corrupt => ".damaged",
            FileKind::Kept => ".kept",
        }
    }

    /// Returns the segment's id with this kind's suffix, such as `7.log` or `7.part`.
    pub fn name(self, segment: SegmentId) -> String {
        format!("{}{}", segment.0, self.suffix())
    }

    /// Parses a name made by [`FileKind::name`]; `None` for any other name.
    pub fn parse(self, name: &str) -> Option<SegmentId> {
        name.strip_suffix(self.suffix())?
            .parse()
            .ok()
            .map(SegmentId)
    }
}

/// Returns the name of a segment's file.
pub fn file_name(segment: SegmentId) -> String {
    FileKind::Log.name(segment)
}

/// Parses a name made by [`file_name`]; `None` for any other name.
pub fn segment_of(file_name: &str) -> Option<SegmentId> {
    FileKind::Log.parse(file_name)
}

/// Returns whether a write failed for lack of space, memory or descriptors, and can be repeated.
pub fn may_pass(error: &io::Error) -> bool {
    seamlog_journal::is_full(error) || is_shortage(error)
}

/// Wraps the error of a sync, so that [`may_pass`] rejects it: a failed sync may have dropped data.
pub fn lasting(error: io::Error) -> io::Error {
    io::Error::other(error)
}

pub struct Folder {
    pub disk: Arc<dyn Disk>,
    pub trash: Trash,
    /// The bytes that [`Folder::evict_behind`] leaves in the page cache.
    page_cache_bytes: u64,
    pub cache_use: super::cache::CacheUse,
    /// For messages only.
    path: PathBuf,
    /// Is called after a copy was closed, replaced or found corrupt.
    pub listener: OnceLock<Box<dyn Fn(SegmentId) + Send + Sync>>,
    /// How often the file writer has synced the folder for new files. One sync covers all so far.
    pub name_syncs: AtomicU64,
    /// True while writes to segment files wait for room.
    pub out_of_space: watch::Sender<bool>,
}

impl Folder {
    /// Opens or creates the folder, and starts the thread of its trash.
    pub fn open(path: PathBuf, page_cache_bytes: u64) -> anyhow::Result<Arc<Folder>> {
        let disk = open_shared_dir(&path)?;
        let trash = Trash::start(open_shared_dir(&path)?);
        let trash = trash.with_context(|| format!("cannot list {}", path.display()))?;
        Ok(Folder::new(disk, trash, path, page_cache_bytes))
    }

    #[cfg(test)]
    pub fn simulated(disk: &seamlog_journal::sim::SimDisk) -> Arc<Folder> {
        let trash = Trash::start(Arc::new(disk.clone())).expect("the disk runs");
        Folder::new(Arc::new(disk.clone()), trash, "segments".into(), 0)
    }

    fn new(disk: Arc<dyn Disk>, trash: Trash, path: PathBuf, page_cache_bytes: u64) -> Arc<Folder> {
        Arc::new(Folder {
            disk,
            trash,
            page_cache_bytes,
            cache_use: Default::default(),
            path,
            listener: OnceLock::new(),
            name_syncs: AtomicU64::new(0),
            out_of_space: watch::Sender::new(false),
        })
    }

    /// Limits the page cache of a file that the node writes or reads from front to back, and whose
    /// `latest` bytes it has just handled. The kernel then reuses the same pages (ADR 108).
    pub fn evict_behind(&self, file: &dyn DiskFile, latest: Range<u64>) {
        evict(file, latest, self.page_cache_bytes);
    }

    pub fn set_out_of_space(&self, is_out: bool) {
        self.out_of_space
            .send_if_modified(|was| std::mem::replace(was, is_out) != is_out);
    }

    /// Returns the path of a file, for messages.
    pub fn path(&self, kind: FileKind, segment: SegmentId) -> String {
        self.path.join(kind.name(segment)).display().to_string()
    }

    pub fn open_or_create(
        &self,
        kind: FileKind,
        segment: SegmentId,
    ) -> io::Result<Arc<dyn DiskFile>> {
        let name = kind.name(segment);
        match self.disk.open(&name) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => self.disk.create(&name),
            found => found,
        }
    }

    /// Removes a file and returns whether it existed. Its space returns later. Does not sync the
    /// folder.
    pub fn remove(&self, kind: FileKind, segment: SegmentId) -> io::Result<bool> {
        match kind {
            FileKind::Log | FileKind::Part | FileKind::Kept => {
                self.trash.remove(&kind.name(segment))
            }
            FileKind::Corrupt => whole::remove(&*self.disk, &kind.name(segment)),
        }
    }

    /// Removes a segment's file and its corruption marker. The caller must sync the folder.
    pub fn remove_copy(&self, segment: SegmentId) -> io::Result<()> {
        self.remove(FileKind::Log, segment)?;
        let marker = self.disk.open(&FileKind::Corrupt.name(segment));
        if !marker.is_err_and(|error| error.kind() == io::ErrorKind::NotFound) {
            // A power cut must not bring the file back without its marker.
            self.disk.sync_dir()?;
            self.remove(FileKind::Corrupt, segment)?;
        }
        Ok(())
    }

    /// Durably marks a segment's file as corrupt.
    pub fn write_marker(&self, segment: SegmentId) -> io::Result<()> {
        self.open_or_create(FileKind::Corrupt, segment)?;
        self.disk.sync_dir().map_err(lasting)
    }

    /// Logs an error. Neither marks the file nor calls the listener.
    pub fn log_corruption(&self, segment: SegmentId, why: &dyn std::fmt::Display) {
        let file = self.path(FileKind::Log, segment);
        tracing::error!(%file, %why, "a segment file is corrupt; a repair needs another copy");
    }

    /// Calls the listener on this thread, if one is set.
    pub fn notify(&self, segment: SegmentId) {
        if let Some(listener) = self.listener.get() {
            listener(segment);
        }
    }
}
