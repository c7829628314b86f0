//! The backups of metad's state that nodes keep, and how `metad --force-new-cluster` asks for them.
//!
//! The leader encodes a backup, and nodes store and serve its bytes unchanged: `SEAMBAK1`, the
//! state's version as a `u64`, a CRC-32C of both, the state's snapshot, and a CRC-32C of that.
//! Numbers are little-endian.

use crate::frame::{Family, Message};
use crate::identity::HistoryPoint;
use serde::{Deserialize, Serialize};

const MAGIC: &[u8; 8] = b"SEAMBAK1";
/// The number of bytes that [`version_of`] needs.
pub const HEAD_BYTES: usize = 20;
/// A backup is sent and synced in parts of this size, so that it delays nothing else for long.
pub const PART_BYTES: usize = 256 << 10;
/// A receiver refuses a larger backup.
pub const MAX_BYTES: u64 = 1 << 30;

/// Returns the backup of a state with this `version` and `snapshot`.
pub fn encode(version: u64, snapshot: &[u8]) -> Vec<u8> {
    let head = [*MAGIC, version.to_le_bytes()].concat();
    [&head[..], &checksum(&head), snapshot, &checksum(snapshot)].concat()
}

/// Returns the state's version from the start of a backup, or `None` if that is corrupt.
pub fn version_of(backup: &[u8]) -> Option<u64> {
    let version = verified(backup.get(..HEAD_BYTES)?)?.strip_prefix(MAGIC)?;
    Some(u64::from_le_bytes(version.try_into().ok()?))
}

/// Returns the state's snapshot, or `None` if the backup is corrupt or the snapshot is empty.
pub fn snapshot_of(backup: &[u8]) -> Option<&[u8]> {
    version_of(backup)?;
    verified(&backup[HEAD_BYTES..]).filter(|snapshot| !snapshot.is_empty())
}

/// Returns whether the snapshot in a backup of `bytes` bytes has its checksum. `read` fills a
/// buffer of at most [`PART_BYTES`] from a position in the backup; its errors fail the call.
pub fn has_intact_snapshot<E>(
    bytes: u64,
    read: impl Fn(&mut [u8], u64) -> Result<(), E>,
) -> Result<bool, E> {
    let end = bytes.saturating_sub(4);
    let mut sum = 0;
    let mut stored = [0; 4];
    for at in (HEAD_BYTES as u64..end).step_by(PART_BYTES) {
        let mut part = vec![0; PART_BYTES.min((end - at) as usize)];
        read(&mut part, at)?;
        sum = crc32c::crc32c_append(sum, &part);
    }
    read(&mut stored, end)?;
    Ok(end > HEAD_BYTES as u64 && stored == sum.to_le_bytes())
}

fn checksum(bytes: &[u8]) -> [u8; 4] {
    crc32c::crc32c(bytes).to_le_bytes()
}

fn verified(bytes: &[u8]) -> Option<&[u8]> {
    let (body, sum) = bytes.split_last_chunk()?;
    (checksum(body) == *sum).then_some(body)
}

/// A message on a bidirectional stream that a metad opens to a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupMessage {
    /// metad's only frame. It asks for the backup if that has a version above `newer_than`.
    Ask { newer_than: u64 },
    /// The node's first frame.
    Answer {
        /// The newest metadata that the node has seen; `None` if it belongs to no cluster yet.
        seen: Option<HistoryPoint>,
        /// A leader of the node's cluster has just answered the node.
        has_leader: bool,
    },
    /// Payload: the next bytes of the backup, which ends with the stream. The node sends no part if
    /// it has no newer backup.
    Part,
}

impl Message for BackupMessage {
    const FAMILY: Family = Family::Backup;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flipped_bit_and_a_missing_end_are_seen() {
        let good = encode(7, b"state");
        assert!(good.starts_with(b"SEAMBAK1\x07\0\0\0\0\0\0\0"));
        assert_eq!(
            (version_of(&good), snapshot_of(&good)),
            (Some(7), Some(&b"state"[..]))
        );
        for at in 0..good.len() {
            let mut bad = good.clone();
            bad[at] ^= 1;
            let read =
                |part: &mut [u8], at| std::io::Read::read_exact(&mut &bad[at as usize..], part);
            assert_eq!(
                has_intact_snapshot(bad.len() as u64, read).ok(),
                Some(at < HEAD_BYTES)
            );
            assert_eq!(
                (snapshot_of(&bad), snapshot_of(&good[..at])),
                (None, None),
                "{at}"
            );
        }
    }
}
