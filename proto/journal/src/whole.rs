//! Small files that are read whole and replaced atomically. After a crash a reader finds either the
//! old or the new content.

use std::io::{self, ErrorKind, IoSlice};

use crate::disk::Disk;

/// Returns the content of the file `name`, or `None` if it does not exist.
pub fn read(disk: &dyn Disk, name: &str) -> io::Result<Option<Vec<u8>>> {
    let file = match disk.open(name) {
        Ok(file) => file,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    let mut content = vec![0; usize::try_from(file.bytes()?).map_err(io::Error::other)?];
    file.read_exact_at(&mut content, 0)?;
    Ok(Some(content))
}

/// Atomically and durably replaces the content of `name` with the concatenated `pieces`. After an
/// error the file has the old or the new content. Callers must not replace one name concurrently.
pub fn replace(disk: &dyn Disk, name: &str, pieces: &[&[u8]]) -> io::Result<()> {
    let aside = format!("{name}.new");
    remove(disk, &aside)?; // A crash may have left it behind.
    let file = disk.create(&aside)?;
    let mut slices: Vec<IoSlice<'_>> = pieces.iter().map(|piece| IoSlice::new(piece)).collect();
    file.write_all_at(&mut slices, 0)?;
    file.sync_data()?;
    disk.rename(&aside, name)?;
    disk.sync_dir()
}

/// Removes `name` and returns whether it existed. The removal is durable after the next `sync_dir`.
pub fn remove(disk: &dyn Disk, name: &str) -> io::Result<bool> {
    match disk.remove(name) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}
