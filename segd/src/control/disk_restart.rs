//! Finds out when a node's failed disk works again (ADR 129). A failed journal never recovers, but
//! a new run replays it.

use seamlog_journal::{Disk, RealDisk, is_full, whole};
use seamlog_service::disk_restart::DiskRestart;
use std::io;
use std::path::{Path, PathBuf};

const PROBE_FILE: &str = "probe";

/// Waits until the disk of `data_dir` has passed every probe for the backoff of `restart`.
pub async fn until_disk_works(restart: DiskRestart, data_dir: PathBuf) {
    let probe = async || {
        let data_dir = data_dir.clone();
        let probed = seamlog_work::blocking(move || probe(&data_dir)).await;
        probed.map_err(io::Error::other)?
    };
    restart.until_passing(probe).await;
}

/// Writes, syncs and removes a file in each of the node's folders. It opens them by path, because
/// a volume may have been mounted anew. Fails for an empty mount point, on which a start would
/// begin with a blank disk. Blocks.
fn probe(data_dir: &Path) -> io::Result<()> {
    for (folder, has_identity) in [("", true), ("journal", true), ("segments", false)] {
        let path = data_dir.join(folder);
        let passed = RealDisk::open_existing(&path).and_then(|disk| {
            if has_identity {
                disk.stamp(super::identity::NAME)?;
            }
            match whole::replace(&disk, PROBE_FILE, &[&[0; 4096]]) {
                Err(error) if is_full(&error) => Ok(()),
                written => written.and_then(|()| disk.remove(PROBE_FILE)),
            }
        });
        passed.map_err(|why| io::Error::new(why.kind(), format!("{}: {why}", path.display())))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_mount_point_fails_the_probe() {
        let home = tempfile::tempdir().expect("a folder");
        let path = |name| home.path().join(name);
        std::fs::create_dir(path("journal")).expect("a folder");
        std::fs::create_dir(path("segments")).expect("a folder");
        for file in ["identity", "journal/identity"] {
            assert!(probe(home.path()).is_err());
            std::fs::write(path(file), "").expect("a folder");
        }
        probe(home.path()).expect("a folder");
        assert_eq!(
            std::fs::read_dir(path("segments"))
                .expect("a folder")
                .count(),
            0
        );
    }
}
