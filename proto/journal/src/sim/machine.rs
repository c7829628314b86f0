//! The simulated disks of a simulator's thread, by path. What a process opens by name it finds
//! again after its end.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::SimDisk;

thread_local! {
    static DIRS: RefCell<BTreeMap<PathBuf, SimDisk>> = const { RefCell::new(BTreeMap::new()) };
}

/// The directory at `path`, empty at first. Its luck follows from its path and nothing else.
pub fn dir(path: &Path) -> SimDisk {
    let luck = crc32c::crc32c(path.as_os_str().as_encoded_bytes());
    DIRS.with_borrow_mut(|dirs| {
        dirs.entry(path.to_owned())
            .or_insert_with(|| SimDisk::new(luck.into()))
            .clone()
    })
}

/// Does something to all directories at and below `path`: a power cut, or a kill.
pub fn each_below(path: &Path, strike: impl FnMut(&SimDisk)) {
    DIRS.with_borrow(|dirs| {
        dirs.iter()
            .filter(|(dir, _)| dir.starts_with(path))
            .map(|(_, disk)| disk)
            .for_each(strike)
    });
}

/// Forgets everything: the next simulation on this thread begins with empty disks.
pub fn reset() {
    DIRS.take();
}
