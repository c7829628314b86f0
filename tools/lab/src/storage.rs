//! Looks at the files of a service from outside, and replaces its disk with an empty one.

use crate::files::{cannot, if_exists};
use crate::{Lab, LabRole, ProcessEvent, Signal};
use anyhow::{Context, Result, bail, ensure};
use std::{fs, path::PathBuf};

/// A file in a node's folder `segments` that is named after a segment, with any extension.
#[derive(Clone, Debug)]
pub struct SegmentFile {
    /// The id of the segment.
    pub segment: u64,
    pub path: PathBuf,
}

impl SegmentFile {
    /// Returns whether the name ends in `.log`, as that of a replica or copy does. A copy that the
    /// node is still fetching, or has set aside, has another extension.
    pub fn is_log(&self) -> bool {
        self.path.extension().is_some_and(|ending| ending == "log")
    }
}

impl Lab {
    /// Kills the segd node or metad member `name`, deletes all its data, starts it, and waits until
    /// it is ready. Does not wait until a node has its copies again.
    pub async fn replace_disk(&self, name: &str) -> Result<ProcessEvent> {
        self.lose_disk(name)?;
        let (event, _) = self.restart(name).await?.remove(0);
        Ok(event)
    }

    /// Kills the segd node or metad member `name` and deletes all its data. It stays down.
    pub fn lose_disk(&self, name: &str) -> Result<()> {
        let _lock = self.lock()?;
        let Some(owner) = self.select(name)?.into_iter().find(|one| one.name == name) else {
            bail!("disks are replaced one at a time: name one process, such as segd-2");
        };
        let has_disk = matches!(owner.role, LabRole::Metad | LabRole::Segd);
        ensure!(has_disk, "only metad and segd have disks");
        if owner.state()?.is_alive() {
            owner.signal(Signal::Kill)?;
        }
        let disk = owner.disk();
        disk.iter().try_for_each(|disk| disk.stop().map(drop))?;
        self.delete_data(name)?;
        disk.iter().try_for_each(|disk| disk.start())
    }

    /// Lists the segment files of the node `name`, whatever their extension, sorted by segment id.
    pub fn segment_files(&self, name: &str) -> Result<Vec<SegmentFile>> {
        let dir = self.stored_dir(name)?.join("segments");
        let mut files = Vec::new();
        for entry in fs::read_dir(&dir).context(cannot("list", &dir))? {
            let path = entry.context(cannot("list", &dir))?.path();
            let id = path.file_stem().and_then(|id| id.to_str()?.parse().ok());
            files.extend(id.map(|segment| SegmentFile { segment, path }));
        }
        files.sort_by_key(|file| file.segment);
        Ok(files)
    }

    /// Deletes the files of a stopped service. Its directory stays, because it may be a mount.
    pub(crate) fn delete_data(&self, name: &str) -> Result<()> {
        let dir = self.stored_dir(name)?;
        for entry in if_exists(&dir, "list", fs::read_dir(&dir))?
            .into_iter()
            .flatten()
        {
            let path = entry.context(cannot("list", &dir))?.path();
            let removed = match path.is_dir() {
                true => fs::remove_dir_all(&path),
                false => fs::remove_file(&path),
            };
            removed.context(cannot("remove", &path))?;
        }
        Ok(())
    }

    /// The directory that holds the files of a service. With `--disks` that is in the backing
    /// directory, because only the service sees the mounted data directory.
    pub fn stored_dir(&self, name: &str) -> Result<PathBuf> {
        Ok(match self.topology()?.disks {
            true => self.root.join("disks").join(name).join("files"),
            false => self.data_dir(name),
        })
    }
}
