//! Files that are read whole and replaced atomically. After a crash a reader finds either the old
//! or the new content. A large file is written and freed in steps, because a journal on the same
//! disk would wait for all of it (ADR 108).

use std::io::{self, ErrorKind, IoSlice};
use std::sync::Arc;

use crate::disk::{Disk, DiskFile, is_full};
use crate::format::SECTOR_BYTES;

/// Ends the content of a padded file. Only zeroes follow.
const END_MARK: u8 = 0x80;
/// About as much as one sync writes or frees.
const STEP_BYTES: usize = 4 << 20;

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
    write_in_steps(&*file, pieces)?;
    unlink_in_steps(disk, name, || disk.rename(&aside, name))?;
    disk.sync_dir()
}

fn write_in_steps(file: &dyn DiskFile, pieces: &[&[u8]]) -> io::Result<()> {
    let chunks = pieces.iter().flat_map(|piece| piece.chunks(STEP_BYTES));
    let mut chunks = Vec::from_iter(chunks.map(IoSlice::new));
    let mut position = 0;
    for step in chunks.split_inclusive_mut(|chunk| chunk.len() == STEP_BYTES) {
        let bytes = step.iter().map(|chunk| chunk.len() as u64).sum::<u64>();
        file.write_all_at(step, position)?;
        file.sync_data()?;
        position += bytes;
    }
    Ok(())
}

/// Calls `unlink`, which takes `name` from its file, and then frees a large file in steps. Unlike a
/// [`Trash`](crate::Trash) it blocks meanwhile, and waits for no reader.
pub fn unlink_in_steps(
    disk: &dyn Disk,
    name: &str,
    unlink: impl FnOnce() -> io::Result<()>,
) -> io::Result<()> {
    let is_large = disk
        .stamp(name)
        .is_ok_and(|it| it.bytes > STEP_BYTES as u64);
    let old = is_large.then(|| disk.open(name));
    unlink()?;
    if let Some(Ok(old)) = old {
        // A power cut must not bring a truncated file back under its name.
        disk.sync_dir()?;
        // After an error, closing the file frees the rest.
        let _ = truncate_in_steps(&*old);
    }
    Ok(())
}

fn truncate_in_steps(file: &dyn DiskFile) -> io::Result<()> {
    let stamp = file.stamp()?;
    if stamp.links == 0 && !file.is_open_elsewhere()? {
        for step in (0..stamp.bytes.div_ceil(STEP_BYTES as u64)).rev() {
            file.truncate(step * STEP_BYTES as u64)?;
            file.sync_data()?;
        }
    }
    Ok(())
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
