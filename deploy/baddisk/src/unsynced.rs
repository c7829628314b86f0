//! What a power cut takes back of one file: the bytes as they were at the last sync, kept for those
//! pages alone that were written since, and the length.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

/// Old bytes are kept in pieces of this size.
const PAGE: u64 = 4096;
/// A power cut keeps or loses a sector whole.
const SECTOR: u64 = 512;

/// The state of one file since its last sync.
#[derive(Debug)]
pub struct Unsynced {
    synced_bytes: u64,
    /// By page: what the disk still holds of it, up to `synced_bytes`.
    before: BTreeMap<u64, Vec<u8>>,
    /// A sync of it failed. The kernel forgets then that anything was to be written: no later sync
    /// brings it to the disk.
    failed: bool,
}

impl Unsynced {
    /// A file of which so many bytes are on the disk.
    pub fn new(synced_bytes: u64) -> Self {
        Unsynced {
            synced_bytes,
            before: BTreeMap::new(),
            failed: false,
        }
    }

    /// Nothing would be lost.
    pub fn is_clean(&self, bytes: u64) -> bool {
        self.before.is_empty() && bytes == self.synced_bytes
    }

    /// Before `count` bytes at `offset` change: keeps what the disk has there.
    pub fn keep(&mut self, file: &File, offset: u64, count: u64) -> io::Result<()> {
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

    /// Everything up to `bytes` is on the disk now.
    pub fn synced(&mut self, bytes: u64) {
        if !self.failed {
            *self = Unsynced::new(bytes);
        }
    }

    pub fn sync_failed(&mut self) {
        self.failed = true;
    }

    /// The power is cut: each unsynced sector is kept if `keeps` says so, else it is as it was.
    /// Returns how many bytes were lost.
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
            let (from, until) = (
                (sector * SECTOR).max(self.synced_bytes),
                ((sector + 1) * SECTOR).min(length),
            );
            if from < until {
                file.write_all_at(&[0; SECTOR as usize][..(until - from) as usize], from)?;
                lost += until - from;
            }
        }
        for (page, old) in std::mem::take(&mut self.before) {
            for (index, piece) in old.chunks(SECTOR as usize).enumerate() {
                let at = page * PAGE + index as u64 * SECTOR;
                // A sector across the old end has one fate; one that was cut off comes back.
                let keep = match (at / SECTOR)
                    .checked_sub(added.start)
                    .and_then(|index| kept.get(index as usize))
                {
                    Some(keep) => *keep,
                    None => at + SECTOR <= bytes && keeps(),
                };
                if !keep {
                    file.write_all_at(piece, at)?;
                    lost += piece.len() as u64;
                }
            }
        }
        *self = Unsynced::new(length);
        Ok(lost)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn contents(file: &File) -> Vec<u8> {
        let mut all = vec![0; file.metadata().expect("there").len() as usize];
        file.read_exact_at(&mut all, 0).expect("readable");
        all
    }

    #[derive(Clone, Debug)]
    enum Step {
        Write { at: u64, count: usize, with: u8 },
        Cut { to: u64 },
        Sync,
    }

    fn steps() -> impl Strategy<Value = Vec<Step>> {
        let step = prop_oneof![
            6 => (0..20_000_u64, 1..9_000_usize, 1..=255_u8).prop_map(|(at, count, with)| Step::Write { at, count, with }),
            1 => (0..20_000_u64).prop_map(|to| Step::Cut { to }),
            2 => Just(Step::Sync),
        ];
        prop::collection::vec(step, 1..20)
    }

    /// Plays the steps; returns the file and what it held at its last sync.
    fn play(steps: &[Step]) -> (File, Unsynced, Vec<u8>) {
        let file = tempfile::tempfile().expect("a file");
        let (mut unsynced, mut synced) = (Unsynced::new(0), Vec::new());
        for step in steps {
            let bytes = file.metadata().expect("there").len();
            match *step {
                Step::Write { at, count, with } => {
                    unsynced.keep(&file, at, count as u64).expect("kept");
                    file.write_all_at(&vec![with; count], at).expect("written");
                }
                Step::Cut { to } => {
                    unsynced
                        .keep(&file, to, bytes.saturating_sub(to))
                        .expect("kept");
                    file.set_len(to).expect("cut");
                }
                Step::Sync => {
                    unsynced.synced(bytes);
                    synced = contents(&file);
                }
            }
        }
        (file, unsynced, synced)
    }

    proptest! {
        #[test]
        fn a_power_cut_that_keeps_nothing_leaves_what_was_synced(steps in steps()) {
            let (file, mut unsynced, synced) = play(&steps);
            unsynced.revert(&file, || false).expect("reverted");
            prop_assert!(contents(&file) == synced);
            prop_assert!(unsynced.is_clean(synced.len() as u64));
        }

        #[test]
        fn a_power_cut_keeps_each_sector_as_it_was_or_as_it_is(steps in steps(), coins in any::<u64>()) {
            let (file, mut unsynced, synced) = play(&steps);
            let now = contents(&file);
            let mut coins = coins;
            unsynced.revert(&file, || { coins = coins.rotate_left(7).wrapping_mul(0x9e37_79b9_7f4a_7c15); coins & 1 == 0 }).expect("reverted");
            let found = contents(&file);
            prop_assert!(found.len() >= synced.len() && found.len() <= now.len().max(synced.len()));
            let sector = |of: &[u8], at: usize| -> Vec<u8> {
                (at..at + SECTOR as usize).map(|index| of.get(index).copied().unwrap_or(0)).collect()
            };
            for at in (0..found.len()).step_by(SECTOR as usize) {
                let held = sector(&found, at);
                prop_assert!(held == sector(&now, at) || held == sector(&synced, at), "sector at {at}");
            }
        }
    }

    #[test]
    fn what_a_failed_sync_left_out_no_later_sync_brings_in() {
        let file = tempfile::tempfile().expect("a file");
        let mut unsynced = Unsynced::new(0);
        file.write_all_at(b"acked", 0).expect("written");
        unsynced.sync_failed();
        unsynced.synced(5);
        assert_eq!(unsynced.revert(&file, || false).expect("reverted"), 5);
        assert!(contents(&file).is_empty());
    }
}
