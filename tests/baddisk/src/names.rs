//! Maps paths to inode numbers, and records the changes to each directory since its last sync. A
//! power loss undoes these changes, newest first.

use rustix::io::Errno;
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The inode number that FUSE expects for the root directory.
pub const ROOT: u64 = 1;

/// A removed or replaced file. It is kept until its removal is durable.
#[derive(Clone, Debug, PartialEq, Eq)]
struct RemovedFile {
    /// The file's inode number.
    id: u64,
    /// Where the file is kept meanwhile.
    file: PathBuf,
}

/// An unsynced change to a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
enum DirectoryChange {
    /// A file or directory was created.
    Created(PathBuf),
    /// The file at this path was removed.
    Removed(PathBuf, RemovedFile),
    Renamed {
        from: PathBuf,
        to: PathBuf,
        /// The file that was at `to` before, if any.
        replaced: Option<RemovedFile>,
    },
}

impl DirectoryChange {
    /// The path whose directory must be synced.
    fn path(&self) -> &Path {
        match self {
            DirectoryChange::Created(path)
            | DirectoryChange::Removed(path, _)
            | DirectoryChange::Renamed { to: path, .. } => path,
        }
    }

    fn aside(&self) -> Option<&RemovedFile> {
        match self {
            DirectoryChange::Created(_) => None,
            DirectoryChange::Removed(_, aside) => Some(aside),
            DirectoryChange::Renamed { replaced, .. } => replaced.as_ref(),
        }
    }
}

/// The directory tree of one disk. Paths are relative to the disk's root.
pub struct DirectoryTree {
    /// The backing directory of the visible files.
    files: PathBuf,
    /// The backing directory of the files whose removal is not durable yet.
    aside: PathBuf,
    /// The inode number of each path that has been looked up.
    ids: BTreeMap<PathBuf, u64>,
    /// The inverse of `ids`.
    paths: BTreeMap<u64, PathBuf>,
    /// The next unused inode number.
    next_id: u64,
    /// The unsynced changes in all directories, oldest first.
    changes: Vec<DirectoryChange>,
}

impl DirectoryTree {
    /// Creates both backing directories and empties `aside`. Everything in `files` counts as
    /// synced.
    pub fn open(files: PathBuf, aside: PathBuf) -> io::Result<Self> {
        if aside.exists() {
            fs::remove_dir_all(&aside)?;
        }
        fs::create_dir_all(&aside)?;
        fs::create_dir_all(&files)?;
        let mut names = DirectoryTree {
            files,
            aside,
            ids: BTreeMap::new(),
            paths: BTreeMap::new(),
            next_id: ROOT,
            changes: Vec::new(),
        };
        names.id(PathBuf::new());
        Ok(names)
    }

    /// Returns the inode number of a path, assigning a new one if it has none.
    pub fn id(&mut self, path: PathBuf) -> u64 {
        if let Some(id) = self.ids.get(&path) {
            return *id;
        }
        let id = self.next_id;
        self.next_id += 1;
        self.bind(path, id);
        id
    }

    fn bind(&mut self, path: PathBuf, id: u64) {
        self.paths.insert(id, path.clone());
        self.ids.insert(path, id);
    }

    fn unbind(&mut self, path: &Path) -> Option<u64> {
        let id = self.ids.remove(path)?;
        self.paths.remove(&id);
        Some(id)
    }

    /// Returns the current path of an inode, or `ENOENT` if it was removed.
    pub fn path(&self, id: u64) -> io::Result<&Path> {
        Ok(self.paths.get(&id).ok_or(Errno::NOENT)?)
    }

    /// Returns the location of `path` in the backing directory.
    pub fn backing(&self, path: &Path) -> PathBuf {
        self.files.join(path)
    }

    /// Records that the caller has created a file or directory. Returns its inode number.
    pub fn record_creation(&mut self, path: PathBuf) -> u64 {
        self.changes.push(DirectoryChange::Created(path.clone()));
        self.id(path)
    }

    /// Removes a file in a way that a power loss can undo.
    pub fn remove(&mut self, path: &Path) -> io::Result<()> {
        let aside = self.put_aside(path)?;
        self.changes
            .push(DirectoryChange::Removed(path.to_owned(), aside));
        Ok(())
    }

    /// Renames a file, replacing any file at `to`, in a way that a power loss can undo.
    pub fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let replaced = self.backing(to).exists().then(|| self.put_aside(to));
        let replaced = replaced.transpose()?;
        fs::rename(self.backing(from), self.backing(to))?;
        let id = self.id(from.to_owned());
        self.unbind(from);
        self.bind(to.to_owned(), id);
        self.changes.push(DirectoryChange::Renamed {
            from: from.to_owned(),
            to: to.to_owned(),
            replaced,
        });
        Ok(())
    }

    fn put_aside(&mut self, path: &Path) -> io::Result<RemovedFile> {
        let id = self.id(path.to_owned());
        let aside = RemovedFile {
            id,
            file: self.aside.join(id.to_string()),
        };
        fs::rename(self.backing(path), &aside.file)?;
        self.unbind(path);
        Ok(aside)
    }

    fn put_back(&mut self, path: &Path, aside: &RemovedFile) -> io::Result<()> {
        fs::rename(&aside.file, self.backing(path))?;
        self.bind(path.to_owned(), aside.id);
        Ok(())
    }

    /// Makes the changes in `directory` durable, but not those in its subdirectories. Returns the
    /// inode numbers of the files that are now deleted for good.
    pub fn synced(&mut self, directory: &Path) -> io::Result<Vec<u64>> {
        let is_inside = |change: &mut DirectoryChange| change.path().parent() == Some(directory);
        let settled: Vec<_> = self.changes.extract_if(.., is_inside).collect();
        let mut gone = Vec::new();
        for aside in settled.iter().filter_map(DirectoryChange::aside) {
            fs::remove_file(&aside.file)?;
            gone.push(aside.id);
        }
        Ok(gone)
    }

    /// Simulates a power loss: makes the oldest `kept` unsynced changes durable and undoes the
    /// rest. Returns the number undone.
    pub fn revert(&mut self, kept: usize) -> io::Result<usize> {
        let undone = self.changes.split_off(kept.min(self.changes.len()));
        for change in undone.iter().rev() {
            match change {
                DirectoryChange::Created(path) => {
                    let backing = self.backing(path);
                    if backing.is_dir() {
                        fs::remove_dir_all(backing)?
                    } else {
                        fs::remove_file(backing)?
                    }
                    self.ids.retain(|known, _| !known.starts_with(path));
                    self.paths.retain(|_, known| !known.starts_with(path));
                }
                DirectoryChange::Removed(path, aside) => self.put_back(path, aside)?,
                DirectoryChange::Renamed { from, to, replaced } => {
                    fs::rename(self.backing(to), self.backing(from))?;
                    if let Some(id) = self.unbind(to) {
                        self.bind(from.clone(), id);
                    }
                    if let Some(aside) = replaced {
                        self.put_back(to, aside)?;
                    }
                }
            }
        }
        for aside in self.changes.iter().filter_map(DirectoryChange::aside) {
            fs::remove_file(&aside.file)?;
        }
        self.changes.clear();
        Ok(undone.len())
    }

    /// Returns the number of unsynced changes.
    pub fn unsynced(&self) -> usize {
        self.changes.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns `name=contents` for each file, sorted.
    fn shown(names: &DirectoryTree) -> Vec<String> {
        let mut files = Vec::new();
        for entry in fs::read_dir(&names.files).expect("readable").flatten() {
            let text = fs::read_to_string(entry.path()).expect("text");
            files.push(format!("{}={text}", entry.file_name().display()));
        }
        files.sort();
        files
    }

    fn write(names: &mut DirectoryTree, name: &str, text: &str) {
        fs::write(names.backing(Path::new(name)), text).expect("written");
        names.record_creation(name.into());
    }

    fn scratch() -> (tempfile::TempDir, DirectoryTree) {
        let dir = tempfile::tempdir().expect("a directory");
        let names = DirectoryTree::open(dir.path().join("files"), dir.path().join("aside"))
            .expect("opened");
        (dir, names)
    }

    #[test]
    fn a_power_loss_undoes_the_changes_since_the_directory_was_synced() {
        let (_dir, mut names) = scratch();
        write(&mut names, "mark", "old");
        write(&mut names, "log", "1");
        names.synced(Path::new("")).expect("synced");
        write(&mut names, "mark.new", "new");
        names
            .rename(Path::new("mark.new"), Path::new("mark"))
            .expect("renamed");
        names.remove(Path::new("log")).expect("removed");
        write(&mut names, "log", "2");
        assert_eq!(shown(&names), ["log=2", "mark=new"]);
        assert_eq!(names.revert(0).expect("reverted"), 4);
        assert_eq!(shown(&names), ["log=1", "mark=old"]);
        assert_eq!(names.unsynced(), 0);
    }

    #[test]
    fn changes_reach_the_disk_in_their_order_or_not_at_all() {
        let (_dir, mut names) = scratch();
        for name in ["a", "b", "c"] {
            write(&mut names, name, name);
        }
        assert_eq!(names.revert(2).expect("reverted"), 1);
        assert_eq!(shown(&names), ["a=a", "b=b"]);
    }

    #[test]
    fn a_synced_directory_in_an_unsynced_parent_is_lost_with_its_files() {
        let (_dir, mut names) = scratch();
        fs::create_dir(names.backing(Path::new("segments"))).expect("made");
        names.record_creation("segments".into());
        write(&mut names, "segments/1.log", "records");
        names.synced(Path::new("segments")).expect("synced");
        names.revert(0).expect("reverted");
        assert!(!names.backing(Path::new("segments")).exists());
        assert_eq!(Vec::from_iter(names.ids.into_values()), [ROOT]);
    }
}
