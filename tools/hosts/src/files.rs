//! Reads and replaces small files. Every error names the path.

use crate::error::{HostsError, Result};
use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::Path;

pub const PUBLIC: u32 = 0o644;
pub const SECRET: u32 = 0o600;

pub fn read(path: &Path) -> Result<String> {
    fs::read_to_string(path).map_err(|error| HostsError::Read(path.to_owned(), error))
}

pub fn read_if_present(path: &Path) -> Result<Option<String>> {
    match read(path) {
        Err(HostsError::Read(_, error)) if error.kind() == ErrorKind::NotFound => Ok(None),
        text => text.map(Some),
    }
}

/// Adds the path to the error of a change.
pub fn written<T>(path: &Path, result: io::Result<T>) -> Result<T> {
    result.map_err(|error| HostsError::Write(path.to_owned(), error))
}

/// Replaces a file, so that a reader finds the old or the new content, also after a crash.
pub fn replace(path: &Path, content: &[u8], mode: u32) -> Result<()> {
    let aside = path.with_added_extension("new");
    let write = || -> io::Result<()> {
        let mut options = File::options();
        options.write(true).create(true).truncate(true).mode(mode);
        let mut file = options.open(&aside)?;
        // The umask may have taken bits away.
        file.set_permissions(Permissions::from_mode(mode))?;
        file.write_all(content)?;
        file.sync_all()?;
        fs::rename(&aside, path)
    };
    written(path, write())
}

/// Makes the names in `dir` and in its folder `tls` durable.
pub fn sync(dir: &Path) -> Result<()> {
    for dir in [dir.join("tls").as_path(), dir] {
        written(dir, File::open(dir).and_then(|open| open.sync_all()))?;
    }
    Ok(())
}

/// Waits until no other command works in `dir`. The lock ends with the returned file.
pub fn lock(dir: &Path) -> Result<File> {
    let open = written(dir, File::open(dir))?;
    written(dir, open.lock())?;
    Ok(open)
}
