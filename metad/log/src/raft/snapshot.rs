//! A member's snapshot file, which is replaced atomically. It holds a header, openraft's metadata,
//! the serialized state, and a CRC-32C over all three.

use super::stored::Stored;
use super::types::SnapshotMeta;
use bytes::Bytes;
use parking_lot::Mutex;
use seamlog_journal::{Disk, FileStamp, whole};
use seamlog_wire::codec;
use std::io;
use std::sync::Arc;

pub const NAME: &str = "snapshot";
/// A file of zeroes that reserves disk space. A snapshot that finds the disk full uses that space.
const RESERVE: &str = "reserve";
/// The reserve exceeds the last snapshot by a quarter and by this much, because the state grows.
const RESERVE_EXTRA_BYTES: u64 = 1 << 20;
const RESERVE_STEP_BYTES: usize = 64 << 10;
const MAGIC: &[u8; 8] = b"SEAMSNP1";
/// The magic, the length of the metadata, and the length of the state. Little-endian.
const HEADER_BYTES: usize = 8 + 4 + 8;
const CHECKSUM_BYTES: usize = 4;

pub struct SnapshotFile {
    /// The member's data folder.
    home: Arc<dyn Disk>,
    /// The file as this process last wrote or read it.
    known: Mutex<Option<FileStamp>>,
}

impl SnapshotFile {
    /// Refers to the snapshot in the data folder `home`, without touching the disk.
    pub fn new(home: Arc<dyn Disk>) -> Self {
        let known = Mutex::default();
        SnapshotFile { home, known }
    }

    /// Returns whether another program has changed or deleted the file since the last read or
    /// write. Blocks on the disk.
    pub fn has_changed(&self) -> io::Result<bool> {
        Ok(self.stamp()? != *self.known.lock())
    }

    fn stamp(&self) -> io::Result<Option<FileStamp>> {
        let file = whole::open(&*self.home, NAME)?;
        file.map(|file| file.stamp()).transpose()
    }

    /// Replaces the snapshot. It is durable when this returns. Blocks on the disk.
    pub fn write(&self, meta: &SnapshotMeta, data: &[u8]) -> io::Result<()> {
        let meta = codec::store(&meta.to_twin());
        let meta_bytes = u32::try_from(meta.len()).map_err(io::Error::other)?;
        let mut head = Vec::with_capacity(HEADER_BYTES + meta.len());
        head.extend_from_slice(MAGIC);
        head.extend_from_slice(&meta_bytes.to_le_bytes());
        head.extend_from_slice(&(data.len() as u64).to_le_bytes());
        head.extend_from_slice(&meta);
        let checksum = crc32c::crc32c_append(crc32c::crc32c(&head), data);

        let replace = || whole::replace(&*self.home, NAME, &[&head, data, &checksum.to_le_bytes()]);
        match replace() {
            Err(error) if seamlog_journal::is_full(&error) => {
                whole::remove(&*self.home, RESERVE)?;
                self.home.sync_dir().and_then(|()| replace())?;
            }
            done => done?,
        }
        *self.known.lock() = self.stamp()?;
        Ok(())
    }

    /// Lets the reserve grow until it can take the successor of a snapshot of `bytes`. Blocks.
    pub fn reserve(&self, bytes: u64) -> io::Result<()> {
        let file = self
            .home
            .open(RESERVE)
            .or_else(|_| self.home.create(RESERVE))?;
        let wanted = bytes + bytes / 4 + RESERVE_EXTRA_BYTES;
        for at in (file.bytes()?..wanted).step_by(RESERVE_STEP_BYTES) {
            file.write_all_at(&mut [io::IoSlice::new(&vec![0; RESERVE_STEP_BYTES])], at)?;
        }
        Ok(())
    }

    /// Returns the snapshot's metadata and state, or `None` if there is no file. A corrupt file is
    /// an error, because the entries that it covers may be purged.
    pub fn read(&self) -> io::Result<Option<(SnapshotMeta, Bytes)>> {
        *self.known.lock() = self.stamp()?;
        let Some(bytes) = whole::read(&*self.home, NAME)? else {
            return Ok(None);
        };
        let (meta, state) = parse(&bytes.into()).ok_or_else(corrupt)?;
        let unreadable = |why| io::Error::other(format!("cannot read the snapshot: {why}"));
        let twin = codec::load(&meta).map_err(|why| unreadable(why.to_string()))?;
        Ok(Some((Stored::from_twin(twin).map_err(unreadable)?, state)))
    }
}

#[derive(Debug, thiserror::Error)]
#[error("the file `snapshot` is corrupt")]
pub struct CorruptSnapshot;

fn corrupt() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, CorruptSnapshot)
}

/// Returns the encoded metadata and state, if lengths and checksum are right.
fn parse(bytes: &Bytes) -> Option<(Bytes, Bytes)> {
    let body_end = bytes.len().checked_sub(CHECKSUM_BYTES)?;
    if body_end < HEADER_BYTES || &bytes[..8] != MAGIC {
        return None;
    }
    let checksum = u32::from_le_bytes(bytes[body_end..].try_into().ok()?);
    if crc32c::crc32c(&bytes[..body_end]) != checksum {
        return None;
    }
    let meta_bytes = u32::from_le_bytes(bytes[8..12].try_into().ok()?) as usize;
    let data_bytes = usize::try_from(u64::from_le_bytes(bytes[12..20].try_into().ok()?)).ok()?;
    let data_start = HEADER_BYTES.checked_add(meta_bytes)?;
    if data_start.checked_add(data_bytes)? != body_end {
        return None;
    }
    let meta = bytes.slice(HEADER_BYTES..data_start);
    Some((meta, bytes.slice(data_start..body_end)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::Types;
    use openraft::testing::log_id;
    use seamlog_journal::sim::{SimDisk, Tampering};

    fn meta(index: u64) -> SnapshotMeta {
        SnapshotMeta {
            last_log_id: Some(log_id::<Types>(1, 1, index)),
            ..SnapshotMeta::default()
        }
    }

    #[test]
    fn a_snapshot_is_read_back_and_replaced() {
        let file = SnapshotFile::new(Arc::new(SimDisk::new(1)));
        assert!(file.read().unwrap().is_none());
        file.write(&meta(5), b"five").unwrap();
        file.write(&meta(9), b"").unwrap();
        assert_eq!(file.read().unwrap().unwrap(), (meta(9), Bytes::new()));
    }

    #[test]
    fn snapshots_take_turns_with_the_reserve_on_a_full_disk() {
        let home = Arc::new(SimDisk::new(1));
        let file = SnapshotFile::new(home.clone());
        file.reserve(0).unwrap();
        for index in 1..9 {
            home.leave_free(0);
            file.write(&meta(index), &vec![7; 300_000]).unwrap();
            assert!(file.reserve(300_000).is_err(), "it gets only what is free");
        }
        assert_eq!(file.read().unwrap().unwrap().0, meta(8));
    }

    #[test]
    fn a_cut_or_deleted_file_counts_as_changed_until_it_is_written_again() {
        let home = Arc::new(SimDisk::new(1));
        let file = SnapshotFile::new(home.clone());
        for how in [Tampering::Delete, Tampering::CutTo(9)] {
            file.write(&meta(5), b"five").unwrap();
            assert!(!file.has_changed().unwrap());
            home.tamper(NAME, how);
            assert!(file.has_changed().unwrap());
        }
    }

    #[test]
    fn any_flipped_bit_is_seen() {
        let home = Arc::new(SimDisk::new(1));
        let file = SnapshotFile::new(home.clone());
        file.write(&meta(5), b"some state").unwrap();
        let good = home.contents(NAME).unwrap();
        for at in 0..good.len() {
            let mut bad = good.clone();
            bad[at] ^= 1;
            whole::replace(&*home, NAME, &[&bad]).unwrap();
            assert!(file.read().is_err(), "flipped byte {at} went unseen");
        }
        whole::replace(&*home, NAME, &[&good[..good.len() - 1]]).unwrap();
        assert!(file.read().is_err(), "a cut file went unseen");
    }
}
