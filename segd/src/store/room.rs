//! Accounts for disk space: how much the journal needs and may take, and how much each topic uses.

use super::Store;
use seamlog_journal::{Disk, JournalConfig};
use seamlog_wire::{SegmentId, TopicId};
use std::collections::BTreeMap;
use std::io;
use tokio::sync::watch;

/// The disk cannot hold the journal's first files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the disk of journal/ has {free_bytes} bytes free, but the journal still needs \
     {missing_bytes} ({files} files of {file_bytes}): free space there, use a larger disk, \
     or lower limits.journal_file_bytes"
)]
pub struct NoRoom {
    /// The free space, including that of unfinished journal files.
    free_bytes: u64,
    /// The total size of the files that the journal must still create.
    missing_bytes: u64,
    /// The number of those files.
    files: u64,
    /// The size of one journal file.
    file_bytes: u64,
}

impl Store {
    /// Returns the free bytes that the disk will have after the queued writes, and its size.
    /// Blocks.
    pub fn disk_bytes(&self) -> io::Result<(u64, u64)> {
        let disk = &self.folder.disk;
        let queued = self.unwritten_bytes() as u64;
        Ok((
            disk.free_bytes()?.saturating_sub(queued),
            disk.total_bytes()?,
        ))
    }

    /// Returns a receiver that says whether writes to segment files wait for free space.
    pub fn out_of_space(&self) -> watch::Receiver<bool> {
        self.folder.out_of_space.subscribe()
    }

    /// Returns the size of each topic's files, largest first. Visits all segments.
    pub fn topic_bytes(&self) -> Vec<(TopicId, u64)> {
        let mut sizes = BTreeMap::new();
        for log in self.logs_from(SegmentId(0)) {
            let state = log.state.lock();
            if let Some(topic) = state.topic {
                *sizes.entry(topic).or_default() += state.file_bytes;
            }
        }
        let mut sizes: Vec<(TopicId, u64)> = sizes.into_iter().collect();
        sizes.sort_by_key(|(_, bytes)| std::cmp::Reverse(*bytes));
        sizes
    }
}

/// Returns how many files the journal may have: `wanted`, or what fits in an eighth of its disk,
/// but always the active file and the preallocated spare files.
pub fn max_files(config: &JournalConfig, dir: &dyn Disk, wanted: usize) -> io::Result<usize> {
    let fitting = dir.total_bytes()? / 8 / config.file_bytes.max(1);
    Ok((fitting.min(wanted as u64) as usize).max(config.spare_files + 1))
}

/// Fails with [`NoRoom`] if a new journal's active file and spares do not fit. A journal that has a
/// file starts even on a full disk, so that deletions can free space.
pub fn check(config: &JournalConfig, dir: &dyn Disk) -> anyhow::Result<()> {
    Ok(check_sizes(config, &lengths(dir)?, dir.free_bytes()?)?)
}

fn check_sizes(config: &JournalConfig, lengths: &[u64], free_bytes: u64) -> Result<(), NoRoom> {
    let file_bytes = config.file_bytes;
    let whole = lengths.iter().filter(|bytes| **bytes >= file_bytes).count() as u64;
    // The journal deletes files whose creation was interrupted.
    let unfinished: u64 = lengths.iter().filter(|bytes| **bytes < file_bytes).sum();
    let files = config.spare_files as u64 + 1;
    let missing_bytes = files.saturating_mul(file_bytes);
    let free_bytes = free_bytes.saturating_add(unfinished);
    if whole == 0 && missing_bytes > free_bytes {
        return Err(NoRoom {
            free_bytes,
            missing_bytes,
            files,
            file_bytes,
        });
    }
    Ok(())
}

fn lengths(dir: &dyn Disk) -> io::Result<Vec<u64>> {
    let names = dir.list()?.into_iter();
    let files = names.filter(|name| name.ends_with(".journal"));
    files.map(|name| dir.open(&name)?.bytes()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use seamlog_journal::RealDisk;

    const FILE: u64 = 64 << 20;

    #[test]
    fn a_disk_without_room_for_the_journal_is_refused_with_the_remedy() {
        let config = JournalConfig::new("journal");
        let files = config.spare_files as u64 + 1;
        assert_eq!(check_sizes(&config, &[], files * FILE), Ok(()));
        let error = check_sizes(&config, &[], files * FILE - 1).expect_err("one byte is missing");
        assert_eq!((error.files, error.missing_bytes), (files, files * FILE));
        for named in [
            "bytes free",
            "free space",
            "larger disk",
            "limits.journal_file_bytes",
        ] {
            assert!(error.to_string().contains(named), "{error}");
        }
        // Complete files need no room, and an unfinished file gives its room back.
        assert_eq!(check_sizes(&config, &[FILE, FILE], FILE), Ok(()));
        assert_eq!(check_sizes(&config, &[FILE / 2], FILE * 5 / 2), Ok(()));
        assert_eq!(check_sizes(&config, &[FILE], 0), Ok(()));
    }

    /// No real disk has room for files of an exbibyte.
    #[test]
    fn the_check_uses_the_free_space_of_the_real_disk() {
        let dir = tempfile::tempdir().expect("a directory");
        let journal = RealDisk::open(&dir.path().join("journal")).expect("a directory of its own");
        let mut config = JournalConfig::new("journal");
        config.file_bytes = 1 << 60;
        let error = check(&config, &journal)
            .expect_err("no disk is so large")
            .downcast::<NoRoom>()
            .expect("no room");
        assert_eq!(error.file_bytes, 1 << 60);
        config.file_bytes = 1 << 20;
        check(&config, &journal).expect("a few MiB are free");
    }
}
