//! The undo log of one file: its length at the last sync, and the synced contents of each page that
//! has changed since. A power loss restores them.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

/// The undo log saves old contents in pages of this many bytes.
const PAGE: u64 = 4096;
/// A power loss keeps or discards each sector of this many bytes as a whole.
const SECTOR: u64 = 512;

/// What is needed to undo a file's changes since its last sync.
#[derive(Debug)]
pub struct UndoLog {
    /// The file's length at the last sync.
    synced_bytes: u64,
    /// The synced contents of the changed pages below `synced_bytes`, by page number.
    before: BTreeMap<u64, Vec<u8>>,
    /// Whether a sync has failed. Linux then marks the dirty pages clean, so later syncs of this
    /// file are ignored here.
    failed: bool,
}

impl UndoLog {
    /// Returns the empty undo log of a fully synced file of this length.
    pub fn new(synced_bytes: u64) -> Self {
        UndoLog {
            synced_bytes,
            before: BTreeMap::new(),
            failed: false,
        }
    }

    /// Whether the file, which is `bytes` long now, has no unsynced change.
    pub fn is_clean(&self, bytes: u64) -> bool {
        self.before.is_empty() && bytes == self.synced_bytes
    }

    /// Saves the synced contents of `count` bytes at `offset`. Call it before changing them. Skips
    /// pages that are saved already, and bytes beyond the synced length.
    pub fn save(&mut self, file: &File, offset: u64, count: u64) -> io::Result<()> {
        let end = (offset + count).min(self.synced_bytes);
        if offset >= end {
            return Ok(());
        }
        for page in offset / PAGE..end.div_ceil(PAGE) {
            if let std::collections::btree_map::Entry::Vacant(entry) = self.before.entry(page) {
                let length = PAGE.min(self.synced_bytes - page * PAGE);
                let mut old = vec![0; usize::try_from(length).expect("a page fits")];
                file.read_exact_at(&mut old, page * PAGE)?;
                entry.insert(old);
            }
        }
        Ok(())
    }

    /// Records a sync of the file, which is `bytes` long now. Does nothing after a failed sync.
    pub fn synced(&mut self, bytes: u64) {
        if !self.failed {
            *self = UndoLog::new(bytes);
        }
    }

    /// Records a failed sync. Later syncs are ignored until the next power loss.
    pub fn sync_failed(&mut self) {
        self.failed = true;
    }

    /// Simulates a power loss: restores each unsynced sector for which `keeps` returns `false`.
    /// Lost sectors beyond the synced length are cut off, or zeroed if a later one is kept. The
    /// file then counts as synced. Returns the number of bytes lost.
    pub fn revert(&mut self, file: &File, mut keeps: impl FnMut() -> bool) -> io::Result<u64> {
        let bytes = file.metadata()?.len();
        let mut lost = 0;
        let added =
            self.synced_bytes / SECTOR..bytes.div_ceil(SECTOR).max(self.synced_bytes / SECTOR);
        let kept: Vec<bool> = added.clone().map(|_| keeps()).collect();
        let last_kept = kept
            .iter()
            .rposition(|kept| *kept)
            .map(|index| (added.start + index as u64 + 1) * SECTOR);
        let length = last_kept
            .map_or(0, |end| end.min(bytes))
            .max(self.synced_bytes);
        lost += bytes.saturating_sub(length);
        file.set_len(length)?;
        for (sector, _) in added.clone().zip(&kept).filter(|(_, kept)| !**kept) {
            let from = (sector * SECTOR).max(self.synced_bytes);
            let until = ((sector + 1) * SECTOR).min(length);
            if from < until {
                file.write_all_at(&[0; SECTOR as usize][..(until - from) as usize], from)?;
                lost += until - from;
            }
        }
        for (page, old) in std::mem::take(&mut self.before) {
            for (index, piece) in old.chunks(SECTOR as usize).enumerate() {
                let at = page * PAGE + index as u64 * SECTOR;
                // A sector that spans the synced end is decided once. A truncated sector returns.
                let added_index = (at / SECTOR).checked_sub(added.start);
                let keep = match added_index.and_then(|index| kept.get(index as usize)) {
                    Some(keep) => *keep,
                    None => at + SECTOR <= bytes && keeps(),
                };
                if !keep {
                    file.write_all_at(piece, at)?;
                    lost += piece.len() as u64;
                }
            }
        }
        *self = UndoLog::new(length);
        Ok(lost)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use rand::{Rng, SeedableRng, rngs::SmallRng};

    fn contents(file: &File) -> Vec<u8> {
        let mut all = vec![0; file.metadata().expect("there").len() as usize];
        file.read_exact_at(&mut all, 0).expect("readable");
        all
    }

    #[derive(Clone, Debug)]
    enum FileOp {
        /// Writes `count` copies of the byte `with` at the position `at`.
        Write {
            at: u64,
            count: usize,
            with: u8,
        },
        Resize {
            to: u64,
        },
        Sync,
    }

    fn steps() -> impl Strategy<Value = Vec<FileOp>> {
        let write = (0..20_000_u64, 1..9_000_usize, 1..=255_u8);
        let step = prop_oneof![
            6 => write.prop_map(|(at, count, with)| FileOp::Write { at, count, with }),
            1 => (0..20_000_u64).prop_map(|to| FileOp::Resize { to }),
            2 => Just(FileOp::Sync),
        ];
        prop::collection::vec(step, 1..20)
    }

    /// Runs the steps. Returns the file, its undo log, and its contents at the last sync.
    fn play(steps: &[FileOp]) -> (File, UndoLog, Vec<u8>) {
        let file = tempfile::tempfile().expect("a file");
        let mut unsynced = UndoLog::new(0);
        let mut synced = Vec::new();
        for step in steps {
            let bytes = file.metadata().expect("there").len();
            match *step {
                FileOp::Write { at, count, with } => {
                    unsynced.save(&file, at, count as u64).expect("kept");
                    file.write_all_at(&vec![with; count], at).expect("written");
                }
                FileOp::Resize { to } => {
                    unsynced
                        .save(&file, to, bytes.saturating_sub(to))
                        .expect("kept");
                    file.set_len(to).expect("cut");
                }
                FileOp::Sync => {
                    unsynced.synced(bytes);
                    synced = contents(&file);
                }
            }
        }
        (file, unsynced, synced)
    }

    proptest! {
        #[test]
        fn a_power_loss_that_keeps_nothing_leaves_what_was_synced(steps in steps()) {
            let (file, mut unsynced, synced) = play(&steps);
            unsynced.revert(&file, || false).expect("reverted");
            prop_assert!(contents(&file) == synced);
            prop_assert!(unsynced.is_clean(synced.len() as u64));
        }

        #[test]
        fn a_power_loss_leaves_each_sector_old_or_new(steps in steps(), seed in any::<u64>()) {
            let (file, mut unsynced, synced) = play(&steps);
            let now = contents(&file);
            let mut random = SmallRng::seed_from_u64(seed);
            unsynced.revert(&file, || random.next_u32() % 2 == 0).expect("reverted");
            let found = contents(&file);
            prop_assert!(found.len() >= synced.len() && found.len() <= now.len().max(synced.len()));
            let sector = |of: &[u8], at: usize| -> Vec<u8> {
                (at..at + SECTOR as usize).map(|index| *of.get(index).unwrap_or(&0)).collect()
            };
            for at in (0..found.len()).step_by(SECTOR as usize) {
                let allowed = [sector(&now, at), sector(&synced, at)];
                prop_assert!(allowed.contains(&sector(&found, at)), "sector at {at}");
            }
        }
    }

    #[test]
    fn a_later_sync_does_not_save_the_data_of_a_failed_sync() {
        let file = tempfile::tempfile().expect("a file");
        let mut unsynced = UndoLog::new(0);
        file.write_all_at(b"acked", 0).expect("written");
        unsynced.sync_failed();
        unsynced.synced(5);
        assert_eq!(unsynced.revert(&file, || false).expect("reverted"), 5);
        assert!(contents(&file).is_empty());
    }
}
