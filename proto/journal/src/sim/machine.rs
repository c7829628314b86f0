//! The simulated directories of the current thread, by path. They outlive simulated processes, so a
//! restarted process finds its files again.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::SimDisk;

thread_local! {
    static DIRS: RefCell<BTreeMap<PathBuf, SimDisk>> = const { RefCell::new(BTreeMap::new()) };
}

/// Returns the directory at `path`, creating it if needed. The path determines its random seed.
pub fn dir(path: &Path) -> SimDisk {
    let seed = crc32c::crc32c(path.as_os_str().as_encoded_bytes());
    let create = || SimDisk::new(seed.into());
    DIRS.with_borrow_mut(|dirs| dirs.entry(path.to_owned()).or_insert_with(create).clone())
}

/// Calls `strike` for every directory at or below `path`, for example to cut its power.
pub fn each_below(path: &Path, strike: impl FnMut(&SimDisk)) {
    DIRS.with_borrow(|dirs| {
        dirs.iter()
            .filter(|(dir, _)| dir.starts_with(path))
            .map(|(_, disk)| disk)
            .for_each(strike)
    });
}

/// Discards every directory at or below `path`, as if its disk were replaced.
pub fn remove_below(path: &Path) {
    DIRS.with_borrow_mut(|dirs| dirs.retain(|dir, _| !dir.starts_with(path)));
}

/// A copy of a tree of directories, each under its path within the tree.
#[derive(Clone)]
pub struct Image(Vec<(PathBuf, SimDisk)>);

impl Image {
    /// Copies every directory at or below `path`.
    pub fn of(path: &Path) -> Image {
        let copy = |(dir, disk): (&PathBuf, &SimDisk)| {
            Some((dir.strip_prefix(path).ok()?.to_owned(), disk.duplicate()))
        };
        Image(DIRS.with_borrow(|dirs| dirs.iter().filter_map(copy).collect()))
    }

    /// Replaces everything at or below `path` with a copy of this image.
    pub fn restore(&self, path: &Path) {
        remove_below(path);
        for (within, disk) in &self.0 {
            DIRS.with_borrow_mut(|dirs| dirs.insert(path.join(within), disk.duplicate()));
        }
    }
}
