//! Lists a tree of folders in steps, and removes the files that dead processes have left:
//! unfinished puts, and deleted files whose space was not freed yet.

use super::put::PARTIAL;
use super::{Folder, if_present};
use crate::{Listed, name};
use seamlog_journal::Trash;
use std::fs::{self, DirEntry, ReadDir};
use std::io;
use std::path::Path;
use std::time::Duration;

/// The most entries that one step looks at.
const STEP: usize = 512;
/// A partial file that nobody has written for so long belongs to no running put.
const ABANDONED: Duration = Duration::from_secs(24 * 60 * 60);

/// The open folders with their names, from the outermost to the one that is being read.
pub(super) struct Walk(Vec<(String, ReadDir)>);

impl Walk {
    pub(super) fn start(root: &Path, folder: String) -> io::Result<Self> {
        let mut walk = Self(Vec::new());
        walk.enter(root, folder)?;
        Ok(walk)
    }

    pub(super) fn has_ended(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the next objects. There may be none although the walk has not ended.
    pub(super) fn step(&mut self, owner: &Folder) -> io::Result<Vec<Listed>> {
        let root = &*owner.root;
        let mut objects = Vec::new();
        for _ in 0..STEP {
            let Some((folder, entries)) = self.0.last_mut() else {
                break;
            };
            let Some(entry) = entries.next().transpose()? else {
                self.0.pop();
                continue;
            };
            let Ok(part) = entry.file_name().into_string() else {
                continue;
            };
            let name = format!("{folder}/{part}");
            // A node that may only read the folder must still get its listing.
            if Trash::is_its_name(&part) {
                let _ = owner.trash(folder);
            } else if part.starts_with(PARTIAL) && is_abandoned(&entry) {
                let _ = owner.remove(&name);
            }
            if !name::is_name(&part) {
                continue;
            }
            match if_present(root, entry.metadata())? {
                Some(found) if found.is_dir() => self.enter(root, name)?,
                Some(found) if found.is_file() => objects.push(Listed {
                    name,
                    bytes: found.len(),
                }),
                Some(_) | None => {}
            }
        }
        Ok(objects)
    }

    fn enter(&mut self, root: &Path, folder: String) -> io::Result<()> {
        let entries = if_present(root, fs::read_dir(root.join(&folder)))?;
        self.0.extend(entries.map(|entries| (folder, entries)));
        Ok(())
    }
}

fn is_abandoned(entry: &DirEntry) -> bool {
    let written = entry.metadata().and_then(|metadata| metadata.modified());
    written.is_ok_and(|time| time.elapsed().is_ok_and(|age| age > ABANDONED))
}
