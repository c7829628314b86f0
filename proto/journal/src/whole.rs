//! Small files that are read and replaced whole: a reader finds the old content or the new one,
//! whatever happens between.

use std::io::{self, ErrorKind, IoSlice};

use crate::disk::Disk;

/// What `name` holds; `None` if there is no such file.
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

/// Makes `pieces` the content of `name`. Durable when this returns; until then, and after an error,
/// the old content may be there. Not for two writers of one name at the same time.
pub fn replace(disk: &dyn Disk, name: &str, pieces: &[&[u8]]) -> io::Result<()> {
    let aside = format!("{name}.new");
    remove(disk, &aside)?; // Left by a life that ended in the middle of this.
    let file = disk.create(&aside)?;
    let mut slices: Vec<IoSlice<'_>> = pieces.iter().map(|piece| IoSlice::new(piece)).collect();
    file.write_all_at(&mut slices, 0)?;
    file.sync_data()?;
    disk.rename(&aside, name)?;
    disk.sync_dir()
}

/// Removes `name` if it is there; true if it was. Not durable before the next `sync_dir`.
pub fn remove(disk: &dyn Disk, name: &str) -> io::Result<bool> {
    match disk.remove(name) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}
