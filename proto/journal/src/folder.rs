//! The file `format` in a data folder, which says which releases can read the folder.
//!
//! It holds one line of text, such as `format 3 seamlog 0.2.0`: the format level, and the first
//! release that used this level here. Every release must keep this layout. `format.copy` has
//! the same line, so that one bad sector keeps no service down.
//!
//! The cluster's level may be higher than the level in this file (the mark), for example if it rose
//! while the service was down. A low mark alone is therefore no reason to refuse a folder (ADR 79).

use std::io;
use std::ops::RangeInclusive;

use seamlog_wire::codec::{FIRST_LEVEL, NEWEST_LEVEL, OLDEST_LEVEL, RELEASE};

use crate::{Disk, whole};

const NAME: &str = "format";
const COPY: &str = "format.copy";

/// Each build from before the file `format` left one of these files in its data folder.
const UNVERSIONED_FILES: [&str; 3] = ["incarnation", "member", "on-etcd"];

/// Why this release must not use a data folder. Only after `Io` may the folder have changed.
#[derive(Debug, thiserror::Error)]
pub enum FolderError {
    /// The folder's format level is too new or too old. `release` first wrote it here.
    #[error(
        "the folder was written by seamlog {release} (format {format}), and this is seamlog \
         {RELEASE} (format {NEWEST_LEVEL}): start seamlog {release}{}; nothing was changed",
        if *.format > NEWEST_LEVEL { " or later" } else { "" }
    )]
    OtherFormat { format: u32, release: String },
    #[error(
        "the folder has no file `format`, so a development build from before seamlog 0.1.0 wrote \
         it: start that build, or use an empty folder (if the file was only deleted, copy it from \
         another data folder); nothing was changed"
    )]
    Unversioned,
    #[error(
        "the file `format` is corrupt: copy it from another data folder of this cluster; nothing \
         was changed"
    )]
    Corrupt,
    #[error("cannot access the file `format`: {0}; check the disk")]
    Io(io::Error),
}

/// Checks that this release can read the data folder `home`, and marks a new folder with the oldest
/// level. Call it before anything else touches the folder. Blocks on the disk.
///
/// Returns the folder's level. If that is below [`OLDEST_LEVEL`], the folder is unchanged, and the
/// caller must not use it before it knows that the cluster's level has risen.
pub fn claim(home: &dyn Disk) -> Result<u32, FolderError> {
    claim_for(home, OLDEST_LEVEL..=NEWEST_LEVEL)
}

fn claim_for(home: &dyn Disk, levels: RangeInclusive<u32>) -> Result<u32, FolderError> {
    match read(home)? {
        Some(mark) if levels.contains(&mark.0) => {
            for name in [NAME, COPY] {
                if !read_file(home, name).is_ok_and(|own| own.as_ref() == Some(&mark)) {
                    // One sound file is enough to go on, for example on a full disk.
                    let _ = write(home, name, mark.0, &mark.1);
                }
            }
            // An earlier start may have died between the rename and its sync.
            home.sync_dir().map_err(FolderError::Io)?;
            Ok(mark.0)
        }
        Some((format, _)) if (FIRST_LEVEL..*levels.start()).contains(&format) => Ok(format),
        Some((format, release)) => Err(FolderError::OtherFormat { format, release }),
        None => {
            let names = home.list().map_err(FolderError::Io)?;
            if names
                .iter()
                .any(|name| UNVERSIONED_FILES.contains(&&**name))
            {
                return Err(FolderError::Unversioned);
            }
            raise(home, *levels.start())?;
            Ok(*levels.start())
        }
    }
}

/// Durably marks `home` with the cluster's format `level`, so that releases which do not know the
/// level refuse the folder. Never lowers the mark. Blocks on the disk.
pub fn raise(home: &dyn Disk, level: u32) -> Result<(), FolderError> {
    if read(home)?.is_some_and(|(marked, _)| marked >= level) {
        return Ok(());
    }
    write(home, NAME, level, RELEASE)?;
    write(home, COPY, level, RELEASE)
}

/// Like [`raise`], for a running service that knows the folder to be its own: also writes a deleted
/// or corrupt file again. Leaves a folder alone that has taken the place of `home`.
pub fn keep(home: &dyn Disk, level: u32) -> Result<(), FolderError> {
    if !home.is_in_place().map_err(FolderError::Io)? {
        return Ok(());
    }
    let found = match read(home) {
        Err(FolderError::Corrupt) => None,
        found => found?,
    };
    let mark = found.filter(|(marked, _)| *marked >= level);
    let mark = mark.unwrap_or_else(|| (level, RELEASE.to_owned()));
    for name in [NAME, COPY] {
        if !read_file(home, name).is_ok_and(|own| own.as_ref() == Some(&mark)) {
            write(home, name, mark.0, &mark.1)?;
            tracing::info!(format = mark.0, "wrote the file `{name}`");
        }
    }
    Ok(())
}

fn write(home: &dyn Disk, name: &str, level: u32, release: &str) -> Result<(), FolderError> {
    let line = format!("format {level} seamlog {release}\n");
    whole::replace(home, name, &[line.as_bytes()]).map_err(FolderError::Io)
}

/// Returns the level and the release in `format`, or in its copy if that file is missing or bad.
fn read(home: &dyn Disk) -> Result<Option<(u32, String)>, FolderError> {
    match read_file(home, NAME) {
        sound @ Ok(Some(_)) => sound,
        bad => read_file(home, COPY)
            .ok()
            .flatten()
            .map_or(bad, |mark| Ok(Some(mark))),
    }
}

fn read_file(home: &dyn Disk, name: &str) -> Result<Option<(u32, String)>, FolderError> {
    let text = whole::read(home, name).map_err(FolderError::Io)?;
    text.map(|text| parse(&text).ok_or(FolderError::Corrupt))
        .transpose()
}

fn parse(text: &[u8]) -> Option<(u32, String)> {
    match Vec::from_iter(str::from_utf8(text).ok()?.split_whitespace())[..] {
        ["format", format, "seamlog", release, ..] => Some((format.parse().ok()?, release.into())),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::sim::SimDisk;

    #[test]
    fn a_new_folder_is_marked_and_accepted_later() {
        let home = SimDisk::new(1);
        claim(&home).unwrap();
        whole::replace(&home, "member", &[b"1"]).unwrap();
        claim(&home).unwrap();
        let line = format!("format {OLDEST_LEVEL} seamlog {RELEASE}\n");
        assert_eq!(home.contents(NAME).unwrap(), line.as_bytes());
    }

    #[test]
    fn a_corrupt_or_deleted_file_is_made_again_from_the_other() {
        let home = SimDisk::new(1);
        claim(&home).unwrap();
        let line = home.contents(NAME).unwrap();
        for name in [NAME, COPY] {
            whole::replace(&home, name, &[b"forbat"]).unwrap();
            claim(&home).unwrap();
            whole::remove(&home, name).unwrap();
            claim(&home).unwrap();
            assert_eq!(home.contents(name).unwrap(), line);
        }
    }

    #[test]
    fn a_running_service_writes_both_files_again_and_never_lowers_the_level() {
        let home = SimDisk::new(1);
        whole::replace(&home, NAME, &[b"forbat"]).unwrap();
        keep(&home, 3).unwrap();
        whole::remove(&home, NAME).unwrap();
        keep(&home, 2).unwrap();
        assert!(home.contents(NAME).unwrap().starts_with(b"format 3 "));
    }

    #[test]
    fn the_release_before_can_use_a_folder_until_the_level_rises() {
        let home = SimDisk::new(1);
        for levels in [2..=3, 2..=2, 2..=3, 2..=2] {
            claim_for(&home, levels).unwrap();
        }
        raise(&home, 3).unwrap();
        raise(&home, 2).unwrap();
        claim_for(&home, 2..=3).unwrap();
        assert!(claim_for(&home, 2..=2).is_err());
    }

    #[test]
    fn a_folder_below_the_oldest_level_is_reported_and_unchanged() {
        let home = SimDisk::new(1);
        let line = b"format 2 seamlog 0.1.0\n";
        whole::replace(&home, NAME, &[line]).unwrap();
        assert_eq!(claim(&home).unwrap(), FIRST_LEVEL);
        assert_eq!(home.list().unwrap(), [NAME]);
        assert_eq!(home.contents(NAME).unwrap(), line);
    }

    #[test]
    fn other_folders_are_refused_unchanged_with_a_remedy() {
        for (name, text, remedy) in [
            (
                NAME,
                "format 300 seamlog 9.1 x",
                "start seamlog 9.1 or later",
            ),
            (NAME, "format 1 seamlog 0.0.1", "start seamlog 0.0.1;"),
            (NAME, "formal 2", "copy it from another"),
            ("incarnation", "7", "start that build"),
            ("member", "1", "start that build"),
        ] {
            let home = SimDisk::new(1);
            whole::replace(&home, name, &[text.as_bytes()]).unwrap();
            let error = claim(&home).unwrap_err().to_string();
            assert!(error.contains(remedy), "{error}");
            assert_eq!(home.list().unwrap(), [name]);
            assert_eq!(home.contents(name).unwrap(), text.as_bytes());
        }
    }
}
