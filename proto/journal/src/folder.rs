//! The file `format` in a data folder, which says which releases can read the folder.
//!
//! It holds one line of text, such as `format 2 seamlog 0.1.0`: the storage version, and the first
//! release that wrote this version here. Every release must keep this layout.

use std::io;

use seam_wire::codec::{OLDEST_STORAGE_VERSION, RELEASE, STORAGE_VERSION};

use crate::{Disk, whole};

const NAME: &str = "format";

/// Each build from before the file `format` left one of these files in its data folder.
const UNVERSIONED_FILES: [&str; 3] = ["incarnation", "member", "on-etcd"];

/// Why this release must not use a data folder. Only after `Io` may the folder have changed.
#[derive(Debug, thiserror::Error)]
pub enum FolderError {
    /// The folder's storage version is too new or too old. `release` first wrote it here.
    #[error(
        "the folder was written by seamlog {release} (format {format}), and this is seamlog \
         {RELEASE} (format {STORAGE_VERSION}): start seamlog {release}{}; nothing was changed",
        if *.format > u32::from(STORAGE_VERSION) { " or later" } else { "" }
    )]
    OtherFormat { format: u32, release: String },
    #[error(
        "the folder has no file `format`, so a development build from before seamlog 0.1.0 wrote \
         it: start that build, or use an empty folder (if the file was only deleted, copy it from \
         another data folder); nothing was changed"
    )]
    Unversioned,
    #[error(
        "the file `format` is damaged: copy it from another data folder of this cluster; nothing \
         was changed"
    )]
    Damaged,
    #[error("cannot access the file `format`: {0}; check the disk")]
    Io(io::Error),
}

/// Checks that this release can read the data folder `home`, and durably marks it with this storage
/// version, so that releases with an older one refuse it. Call it before anything else touches the
/// folder. Blocks on the disk.
pub fn claim(home: &dyn Disk) -> Result<(), FolderError> {
    if let Some(text) = whole::read(home, NAME).map_err(FolderError::Io)? {
        let (format, release) = parse(&text).ok_or(FolderError::Damaged)?;
        if format == u32::from(STORAGE_VERSION) {
            // An earlier start may have died between the rename and its sync.
            return home.sync_dir().map_err(FolderError::Io);
        }
        if format > STORAGE_VERSION.into() || format < OLDEST_STORAGE_VERSION.into() {
            return Err(FolderError::OtherFormat { format, release });
        }
    } else {
        let names = home.list().map_err(FolderError::Io)?;
        if names
            .iter()
            .any(|name| UNVERSIONED_FILES.contains(&&**name))
        {
            return Err(FolderError::Unversioned);
        }
    }
    let line = format!("format {STORAGE_VERSION} seamlog {RELEASE}\n");
    whole::replace(home, NAME, &[line.as_bytes()]).map_err(FolderError::Io)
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
        let line = format!("format 2 seamlog {RELEASE}\n");
        assert_eq!(home.contents(NAME).unwrap(), line.as_bytes());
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
