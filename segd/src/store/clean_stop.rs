//! The marker file of a clean stop.
//!
//! A topic with `ack = replicated` acknowledges before the sync, so after a crash its replicas may
//! lack acknowledged records and take part in recoveries only if they were idle. A clean stop syncs
//! everything and then writes this file. The file lists the replicas that were already in doubt.
//! While the node runs the file has no content, but keeps its sector for a stop on a full disk.

use seamlog_journal::{Disk, whole};
use seamlog_wire::{SegmentId, codec};
use std::collections::BTreeSet;
use std::io;

const NAME: &str = "stopped-clean";

/// How the previous process on this disk ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LastStop {
    /// All acknowledged records are on disk, except that the segments in `unknown` may have lost
    /// some earlier.
    Clean { unknown: BTreeSet<SegmentId> },
    /// There is no marker: the process crashed, or the disk is new.
    Unclean,
}

impl LastStop {
    /// Returns whether the disk surely has all records that this replica acknowledged, even those
    /// acknowledged before their sync: the stop was clean, and `segment` is not in `unknown`.
    pub fn knows_tail(&self, segment: SegmentId) -> bool {
        matches!(self, LastStop::Clean { unknown } if !unknown.contains(&segment))
    }
}

/// Reads the marker and leaves it in place, so that a failed start does not count as a crash.
/// An unreadable marker counts as a crash, which is always safe.
pub fn read(home: &dyn Disk) -> LastStop {
    try_read(home).unwrap_or_else(|error| {
        tracing::error!(%error, "cannot read the file `{NAME}`; the last stop counts as a crash");
        LastStop::Unclean
    })
}

fn try_read(home: &dyn Disk) -> anyhow::Result<LastStop> {
    let Some(bytes) = whole::read_padded(home, NAME)?.filter(|bytes| !bytes.is_empty()) else {
        return Ok(LastStop::Unclean);
    };
    let unknown = codec::load(&bytes)?;
    Ok(LastStop::Clean { unknown })
}

/// Durably empties the marker. Call this before acknowledging anything.
pub fn clear(home: &dyn Disk) -> io::Result<()> {
    match whole::replace_padded(home, NAME, &[]) {
        Err(error) if seamlog_journal::is_full(&error) => {
            whole::remove(home, NAME).and_then(|_| home.sync_dir())
        }
        cleared => cleared,
    }
}

/// Durably writes the marker with the replicas in doubt. Call this after all data is synced.
pub fn write(home: &dyn Disk, unknown: &BTreeSet<SegmentId>) -> io::Result<()> {
    whole::replace_padded(home, NAME, &codec::store(unknown))
}

#[cfg(test)]
mod tests {
    use super::*;
    use seamlog_journal::sim::SimDisk;

    #[test]
    fn the_marker_lists_the_replicas_in_doubt_until_it_is_cleared() {
        let home = SimDisk::new(1);
        assert_eq!(read(&home), LastStop::Unclean);
        let unknown = BTreeSet::from([SegmentId(3), SegmentId(70)]);
        write(&home, &unknown).expect("left");
        for _ in 0..2 {
            let stop = read(&home);
            let unknown = unknown.clone();
            assert_eq!(stop, LastStop::Clean { unknown });
            assert!(stop.knows_tail(SegmentId(4)) && !stop.knows_tail(SegmentId(70)));
        }
        clear(&home).expect("cleared");
        clear(&home).expect("nothing to clear");
        assert!(!read(&home).knows_tail(SegmentId(4)));
    }
}
