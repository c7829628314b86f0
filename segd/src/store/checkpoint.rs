//! The file `segments/checkpoint`, which is synced before the journal drops any entry.
//!
//! It lets a starting node detect what the folder has lost, so no replica answers a recovery with
//! less than it acknowledged (invariant H5). The file has the same sector twice, so that it
//! survives a bad one. It is overwritten in place, which takes one sync and works on a full disk.

use super::footer;
use crate::store::entry;
use seamlog_journal::{Disk, whole};
use seamlog_wire::{SegmentId, codec};
use serde::{Deserialize, Serialize};
use std::io::{self, IoSlice};

const NAME: &str = "checkpoint";
const SECOND_AT: usize = 4096;
const FILE_BYTES: usize = SECOND_AT + 512;
/// The segment that the file's envelopes name.
const NO_SEGMENT: SegmentId = SegmentId(u64::MAX);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint {
    /// The folder has all journal entries with lower numbers. If the journal begins later,
    /// somebody has emptied the folder or put an older one in its place.
    pub journal_from: u64,
    /// These entries created only replicas with lower ids. The node creates replicas in id order,
    /// so it takes any missing one below this id for lost.
    pub opened_below: SegmentId,
}

impl Checkpoint {
    /// The checkpoint of an empty folder.
    const FIRST: Checkpoint = Checkpoint {
        journal_from: 1,
        opened_below: SegmentId(0),
    };

    /// Reads the checkpoint. A missing or corrupt one claims nothing, like that of an empty folder.
    /// Fails if the process lacks memory or file descriptors, or a later release wrote the file.
    pub fn read(dir: &dyn Disk) -> anyhow::Result<Checkpoint> {
        let file = match dir.open(NAME) {
            Ok(file) => file,
            Err(error) if super::folder::is_shortage(&error) => return Err(error.into()),
            Err(error) => {
                if error.kind() != io::ErrorKind::NotFound {
                    tracing::error!(%error, "cannot open segments/{NAME}");
                }
                return Ok(Checkpoint::FIRST);
            }
        };
        // Either sector will do: if they differ, the journal has not yet acted on the newer one.
        for position in [0, SECOND_AT as u64] {
            match footer::read_piece(NO_SEGMENT, &file, position) {
                Ok(checkpoint) => return Ok(checkpoint),
                Err(error) if error.is_corruption() => {
                    tracing::error!(position, "segments/{NAME} is corrupt")
                }
                Err(error) => anyhow::bail!("cannot read segments/{NAME}: {error}"),
            }
        }
        Ok(Checkpoint::FIRST)
    }

    /// Stores the checkpoint durably.
    pub fn write(&self, dir: &dyn Disk) -> io::Result<()> {
        let envelope = entry::footer(NO_SEGMENT, codec::store(self));
        let once = [envelope.header, envelope.body].concat();
        let mut bytes = vec![0; FILE_BYTES];
        for at in [0, SECOND_AT] {
            bytes[at..at + once.len()].copy_from_slice(&once);
        }
        let Ok(file) = dir.open(NAME) else {
            return whole::replace(dir, NAME, &[&bytes]);
        };
        file.write_all_at(&mut [IoSlice::new(&bytes)], 0)?;
        file.sync_data()
    }
}
