//! Checks at the start that the disk has room for the journal. Otherwise the node would register,
//! be given segments, and fail at once.

use seam_journal::{Disk, JournalConfig};
use std::io;

/// The disk cannot hold the journal's first files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the disk has {free_bytes} bytes free, but the journal still needs {missing_bytes} \
     ({files} files of {file_bytes}): free space there, put data_dir on a larger disk, \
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

/// Fails with [`NoRoom`] unless the active file and the spares exist or fit. A journal that has
/// them all starts even on a full disk, so that retention can free space.
pub fn check(config: &JournalConfig, dir: &dyn Disk) -> anyhow::Result<()> {
    Ok(check_sizes(config, &lengths(dir)?, dir.free_bytes()?)?)
}

fn check_sizes(config: &JournalConfig, lengths: &[u64], free_bytes: u64) -> Result<(), NoRoom> {
    let file_bytes = config.file_bytes;
    let whole = lengths.iter().filter(|bytes| **bytes >= file_bytes).count() as u64;
    // The journal deletes files whose creation was interrupted.
    let unfinished: u64 = lengths.iter().filter(|bytes| **bytes < file_bytes).sum();
    let files = (config.spare_files as u64 + 1).saturating_sub(whole);
    let missing_bytes = files.saturating_mul(file_bytes);
    let free_bytes = free_bytes.saturating_add(unfinished);
    if missing_bytes > free_bytes {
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
    use seam_journal::RealDisk;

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
        assert_eq!(
            check_sizes(&config, &[FILE, FILE, FILE / 2], FILE / 2),
            Ok(())
        );
        assert_eq!(check_sizes(&config, &[FILE; 3], 0), Ok(()));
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
