//! Names of files: which number each has, and what happened to them since their directory was last
//! synced. A power cut undoes that, latest first.

use rustix::io::Errno;
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The number of the topmost directory, as FUSE wants it.
pub const ROOT: u64 = 1;

/// A file that a name no longer stands for, kept aside until the disk has forgotten it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Aside {
    id: u64,
    file: PathBuf,
}

/// A change of a directory that is not on the disk yet.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Change {
    Made(PathBuf),
    Removed(PathBuf, Aside),
    Renamed {
        from: PathBuf,
        to: PathBuf,
        replaced: Option<Aside>,
    },
}

impl Change {
    /// The path whose directory must be synced.
    fn path(&self) -> &Path {
        match self {
            Change::Made(path) | Change::Removed(path, _) | Change::Renamed { to: path, .. } => {
                path
            }
        }
    }

    fn aside(&self) -> Option<&Aside> {
        match self {
            Change::Made(_) => None,
            Change::Removed(_, aside) => Some(aside),
            Change::Renamed { replaced, .. } => replaced.as_ref(),
        }
    }
}

/// The names of one disk. Paths are relative to its files.
pub struct Names {
    files: PathBuf,
    aside: PathBuf,
    ids: BTreeMap<PathBuf, u64>,
    paths: BTreeMap<u64, PathBuf>,
    next_id: u64,
    changes: Vec<Change>,
}

impl Names {
    /// `files` holds what the disk shows, `aside` what it has removed and not forgotten. All that
    /// is there counts as synced.
    pub fn open(files: PathBuf, aside: PathBuf) -> io::Result<Self> {
        if aside.exists() {
            fs::remove_dir_all(&aside)?;
        }
        fs::create_dir_all(&aside)?;
        fs::create_dir_all(&files)?;
        let mut names = Names {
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

    /// The number of a path; a new one if it has none.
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

    /// The path a number stands for now. `NotFound` once it is removed.
    pub fn path(&self, id: u64) -> io::Result<&Path> {
        self.paths
            .get(&id)
            .map(PathBuf::as_path)
            .ok_or_else(|| Errno::NOENT.into())
    }

    /// Where the file of a path lies below us.
    pub fn below(&self, path: &Path) -> PathBuf {
        self.files.join(path)
    }

    /// A file or directory was made at `path`.
    pub fn made(&mut self, path: PathBuf) -> u64 {
        self.changes.push(Change::Made(path.clone()));
        self.id(path)
    }

    pub fn remove(&mut self, path: &Path) -> io::Result<()> {
        let aside = self.put_aside(path)?;
        self.changes.push(Change::Removed(path.to_owned(), aside));
        Ok(())
    }

    pub fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let replaced = if self.below(to).exists() {
            Some(self.put_aside(to)?)
        } else {
            None
        };
        fs::rename(self.below(from), self.below(to))?;
        let id = self.id(from.to_owned());
        self.unbind(from);
        self.bind(to.to_owned(), id);
        self.changes.push(Change::Renamed {
            from: from.to_owned(),
            to: to.to_owned(),
            replaced,
        });
        Ok(())
    }

    fn put_aside(&mut self, path: &Path) -> io::Result<Aside> {
        let id = self.id(path.to_owned());
        let aside = Aside {
            id,
            file: self.aside.join(id.to_string()),
        };
        fs::rename(self.below(path), &aside.file)?;
        self.unbind(path);
        Ok(aside)
    }

    fn put_back(&mut self, path: &Path, aside: &Aside) -> io::Result<()> {
        fs::rename(&aside.file, self.below(path))?;
        self.bind(path.to_owned(), aside.id);
        Ok(())
    }

    /// The directory is on the disk as it is now. Returns the numbers of files that are gone for
    /// good.
    pub fn synced(&mut self, directory: &Path) -> io::Result<Vec<u64>> {
        let (settled, open) = std::mem::take(&mut self.changes)
            .into_iter()
            .partition(|change| change.path().parent() == Some(directory));
        self.changes = open;
        let settled: Vec<Change> = settled;
        let mut gone = Vec::new();
        for aside in settled.iter().filter_map(Change::aside) {
            fs::remove_file(&aside.file)?;
            gone.push(aside.id);
        }
        Ok(gone)
    }

    /// The power is cut: the first `kept` changes had reached the disk, in the order in which they
    /// were made; the others are undone. Returns how many.
    pub fn revert(&mut self, kept: usize) -> io::Result<usize> {
        let undone = self.changes.split_off(kept.min(self.changes.len()));
        for change in undone.iter().rev() {
            match change {
                Change::Made(path) => {
                    let below = self.below(path);
                    if below.is_dir() {
                        fs::remove_dir_all(below)?
                    } else {
                        fs::remove_file(below)?
                    }
                    self.ids
                        .keys()
                        .filter(|known| known.starts_with(path))
                        .cloned()
                        .collect::<Vec<_>>()
                        .iter()
                        .for_each(|known| {
                            self.unbind(known);
                        });
                }
                Change::Removed(path, aside) => self.put_back(path, aside)?,
                Change::Renamed { from, to, replaced } => {
                    fs::rename(self.below(to), self.below(from))?;
                    if let Some(id) = self.unbind(to) {
                        self.bind(from.clone(), id);
                    }
                    if let Some(aside) = replaced {
                        self.put_back(to, aside)?;
                    }
                }
            }
        }
        for aside in std::mem::take(&mut self.changes)
            .iter()
            .filter_map(Change::aside)
        {
            fs::remove_file(&aside.file)?;
        }
        Ok(undone.len())
    }

    /// How many changes a power cut might undo.
    pub fn unsynced(&self) -> usize {
        self.changes.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(names: &Names) -> BTreeMap<String, String> {
        let entries = fs::read_dir(&names.files)
            .expect("readable")
            .map(|entry| entry.expect("an entry"));
        let files = entries.filter(|entry| entry.path().is_file());
        let name = |entry: &fs::DirEntry| entry.file_name().into_string().expect("text");
        files
            .map(|entry| {
                (
                    name(&entry),
                    fs::read_to_string(entry.path()).expect("text"),
                )
            })
            .collect()
    }

    fn write(names: &mut Names, name: &str, text: &str) {
        fs::write(names.below(Path::new(name)), text).expect("written");
        names.made(name.into());
    }

    fn scratch() -> (tempfile::TempDir, Names) {
        let dir = tempfile::tempdir().expect("a directory");
        let names =
            Names::open(dir.path().join("files"), dir.path().join("aside")).expect("opened");
        (dir, names)
    }

    #[test]
    fn a_power_cut_undoes_what_its_directory_was_not_synced_for() {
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
        assert_eq!(
            shown(&names),
            [("log", "2"), ("mark", "new")]
                .map(|(k, v)| (k.into(), v.into()))
                .into()
        );
        assert_eq!(names.revert(0).expect("reverted"), 4);
        assert_eq!(
            shown(&names),
            [("log", "1"), ("mark", "old")]
                .map(|(k, v)| (k.into(), v.into()))
                .into()
        );
        assert_eq!(names.unsynced(), 0);
    }

    #[test]
    fn changes_reach_the_disk_in_their_order_or_not_at_all() {
        let (_dir, mut names) = scratch();
        for name in ["a", "b", "c"] {
            write(&mut names, name, name);
        }
        assert_eq!(names.revert(2).expect("reverted"), 1);
        assert_eq!(shown(&names).into_keys().collect::<Vec<_>>(), ["a", "b"]);
    }

    #[test]
    fn a_directory_goes_with_all_that_is_in_it_and_its_own_sync_does_not_help() {
        let (_dir, mut names) = scratch();
        fs::create_dir(names.below(Path::new("segments"))).expect("made");
        names.made("segments".into());
        write(&mut names, "segments/1.log", "records");
        names.synced(Path::new("segments")).expect("synced");
        names.revert(0).expect("reverted");
        assert!(!names.below(Path::new("segments")).exists());
        assert!(
            names.ids.keys().all(|path| path.as_os_str().is_empty()),
            "{:?}",
            names.ids
        );
    }
}
