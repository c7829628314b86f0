//! Small files that are read whole and replaced atomically. After a crash a reader finds either the
//! old or the new content.

use std::io::{self, ErrorKind, IoSlice};
use std::sync::Arc;

use crate::disk::{Disk, DiskFile, is_full};
use crate::format::SECTOR_BYTES;

/// Ends the content of a padded file. Only zeroes follow.
const END_MARK: u8 = 0x80;

/// Opens the file `name`, or returns `None` if it does not exist.
pub fn open(disk: &dyn Disk, name: &str) -> io::Result<Option<Arc<dyn DiskFile>>> {
    match disk.open(name) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        file => file.map(Some),
    }
}

/// Returns the content of the file `name`, or `None` if it does not exist.
pub fn read(disk: &dyn Disk, name: &str) -> io::Result<Option<Vec<u8>>> {
    let Some(file) = open(disk, name)? else {
        return Ok(None);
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

/// Like [`replace`], but pads `content` to whole sectors. A file of one sector can then be replaced
/// on a full disk too: in place, which is atomic.
pub fn replace_padded(disk: &dyn Disk, name: &str, content: &[u8]) -> io::Result<()> {
    let mut padded = [content, &[END_MARK]].concat();
    padded.resize(padded.len().next_multiple_of(SECTOR_BYTES), 0);
    let error = match replace(disk, name, &[&padded]) {
        Err(error) if is_full(&error) && padded.len() == SECTOR_BYTES => error,
        done => return done,
    };
    let file = match disk.open(name) {
        Ok(file) if file.bytes()? == SECTOR_BYTES as u64 => file,
        Ok(_) | Err(_) => return Err(error),
    };
    file.write_all_at(&mut [IoSlice::new(&padded)], 0)?;
    file.sync_data()?;
    disk.sync_dir() // An earlier rename may not be durable yet.
}

/// Like [`read`], for a file from [`replace_padded`]. Fails if the padding is corrupt.
pub fn read_padded(disk: &dyn Disk, name: &str) -> io::Result<Option<Vec<u8>>> {
    let Some(mut content) = read(disk, name)? else {
        return Ok(None);
    };
    let end = content.iter().rposition(|byte| *byte != 0);
    let end = end.filter(|end| content[*end] == END_MARK);
    content.truncate(end.ok_or(ErrorKind::InvalidData)?);
    Ok(Some(content))
}

/// Removes `name` and returns whether it existed. The removal is durable after the next `sync_dir`.
pub fn remove(disk: &dyn Disk, name: &str) -> io::Result<bool> {
    match disk.remove(name) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}
