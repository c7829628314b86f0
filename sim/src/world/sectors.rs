//! Runs the real journal, without its threads, on a disk of simulated sectors.
//!
//! A power cut keeps any subset of the unsynced sectors, and faults can corrupt synced ones. An
//! entry's sequence number is its position in the node's list of entries, from 1.

use super::disk::Entry;
use super::rng::Rng;
use seam_journal::disk::Disk as _;
use seam_journal::engine::JournalEngine;
use seam_journal::sim::{Fault, SimDisk};
use seam_journal::{JournalConfig, Lsn, OpenError};
use std::sync::Arc;

/// The size of a journal file. It is small so that a run uses several files.
const FILE_BYTES: u64 = 16 * 4096;

/// One node's real journal and the simulated disk under it.
pub struct Sectors {
    disk: SimDisk,
    config: JournalConfig,
    /// The open journal, or `None` after it has failed.
    engine: Option<JournalEngine>,
    rng: Rng,
    /// The number of entries handed to the journal.
    written: usize,
    /// The number of entries that the journal may drop, as if segment files held them.
    filed: usize,
    /// Whether a fault may have corrupted this disk. Only then may the journal lose synced entries.
    damaged: bool,
}

/// How a process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// Only the process dies, and its unsynced writes survive in the page cache.
    Kill,
    /// The machine loses power, and any of the unsynced writes may be lost.
    PowerCut,
}

/// Why a corrupted disk must be replaced.
#[derive(Debug)]
pub enum Unusable {
    /// The journal detected the damage and refused to open.
    Refused,
    /// The journal opened without some synced entries, because the damage looked like a torn write.
    Truncated,
}

/// The journal has failed and accepts no writes until it is reopened.
#[derive(Debug)]
pub struct Failed;

impl Sectors {
    pub fn new(mut rng: Rng) -> Self {
        let disk = SimDisk::new(rng.next());
        let config = JournalConfig {
            file_bytes: FILE_BYTES,
            max_entry_bytes: 4 * 4096,
            keep_files: 2,
            spare_files: 1,
            fill_pause: std::time::Duration::ZERO,
            ..JournalConfig::new("simulated")
        };
        let opened = JournalEngine::open(Arc::new(disk.clone()), &config, |_, _| {
            panic!("R2: an empty disk has no entry")
        });
        let (engine, _) = opened.expect("R1: an empty disk opens");
        Sectors {
            disk,
            config,
            engine: Some(engine),
            rng,
            written: 0,
            filed: 0,
            damaged: false,
        }
    }

    /// Writes the new entries at the end of `entries`, which is the node's whole list.
    pub fn write(&mut self, entries: &[Entry]) -> Result<(), Failed> {
        let fresh: Vec<seam_journal::Entry> = entries[self.written..].iter().map(encode).collect();
        self.written = entries.len();
        self.engine()?.write(&fresh).or_else(|_| self.fail())
    }

    /// Syncs the journal, which then holds `synced` durable entries. Sometimes also releases old
    /// entries, so that files are recycled.
    pub fn sync(&mut self, synced: usize) -> Result<(), Failed> {
        self.engine()?.sync().or_else(|_| self.fail())?;
        if self.rng.percent(10) {
            self.filed = self.filed.max(synced.saturating_sub(self.rng.index(20)));
            let before = Lsn(self.filed as u64 + 1);
            self.engine()?.release(before);
        }
        while self.engine()?.supply().or_else(|_| self.fail())? {}
        Ok(())
    }

    fn engine(&mut self) -> Result<&mut JournalEngine, Failed> {
        self.engine.as_mut().ok_or(Failed)
    }

    fn fail<T>(&mut self) -> Result<T, Failed> {
        self.engine = None;
        Err(Failed)
    }

    /// Makes the disk operation after the next `operations` ones meet `fault`.
    pub fn fault_after(&mut self, operations: u64, fault: Fault) {
        self.damaged |= fault == Fault::Misdirect;
        self.disk.fault_after(operations, fault);
    }

    /// Flips one random bit in one journal file.
    pub fn flip_bit(&mut self) {
        let names = self.disk.list().expect("the machine is up");
        let name = &names[self.rng.index(names.len())];
        let bytes = self.disk.contents(name).expect("just listed").len();
        if bytes > 0 {
            self.damaged = true;
            // Half of the flips hit the start of the file, which most likely holds entries.
            let within = if self.rng.percent(50) {
                bytes
            } else {
                bytes.min(3 * 4096)
            };
            let bit = self.rng.index(within * 8) as u64;
            self.disk.flip_bit(name, bit);
        }
    }

    /// Applies a crash, recovers the journal and cuts `entries` down to those that survived. The
    /// first `synced` entries were durable.
    ///
    /// # Panics
    /// If the journal invents or changes an entry, or loses a synced one on an undamaged disk.
    pub fn reopen(
        &mut self,
        stop: Stop,
        entries: &mut Vec<Entry>,
        synced: usize,
    ) -> Result<(), Unusable> {
        let failed = self.engine.take().is_none();
        self.halt(stop);
        let mut in_cache = stop == Stop::Kill && !failed && !self.damaged;
        if self.rng.percent(20) {
            in_cache = false;
            // The power fails again during the recovery.
            self.disk.fault_after(self.rng.below(8), Fault::Crash);
            drop(self.open());
            self.halt(Stop::PowerCut);
        }
        let (engine, first, replayed) = match self.open() {
            Ok(opened) => opened,
            Err(error) => {
                assert!(
                    self.damaged,
                    "R1: the journal refuses a disk that nothing damaged: {error}"
                );
                return Err(Unusable::Refused);
            }
        };
        let end = first + replayed.len();
        if end < synced || first > self.filed {
            assert!(
                self.damaged,
                "R1: the journal lost synced entries: {first}..{end} of {synced} are left"
            );
            return Err(Unusable::Truncated);
        }
        assert!(
            !in_cache || end >= self.written,
            "R1: a killed process lost what it wrote"
        );
        assert!(
            end <= entries.len(),
            "R2: the journal has entries that nobody wrote"
        );
        entries.truncate(end);
        for (index, bytes) in replayed.iter().enumerate() {
            let read: Entry =
                postcard::from_bytes(bytes).expect("R2: an entry reads as it was written");
            assert!(
                read.is_same(&entries[first + index]),
                "R2: entry {} came back as another",
                first + index + 1
            );
            entries[first + index] = read;
        }
        self.engine = Some(engine);
        self.written = end;
        Ok(())
    }

    fn halt(&mut self, stop: Stop) {
        match stop {
            Stop::Kill => self.disk.kill(),
            Stop::PowerCut => self.disk.power_cut(),
        }
    }

    /// Returns the engine, the number of entries that it has dropped, and the entries after those.
    fn open(&self) -> Result<(JournalEngine, usize, Vec<bytes::Bytes>), OpenError> {
        let mut replayed = Vec::new();
        let disk = Arc::new(self.disk.clone());
        let (engine, report) =
            JournalEngine::open(disk, &self.config, |_, bytes| replayed.push(bytes))?;
        let first = usize::try_from(report.first_lsn.0 - 1).expect("few entries");
        Ok((engine, first, replayed))
    }
}

fn encode(entry: &Entry) -> seam_journal::Entry {
    postcard::to_allocvec(entry)
        .expect("plain data always encodes")
        .into()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes `written` entries, syncs the first `synced`, crashes, and returns the survivors.
    fn cut_off(seed: u64, written: usize, synced: usize, stop: Stop) -> (Sectors, Vec<Entry>) {
        let mut sectors = Sectors::new(Rng::new(seed, 0));
        let mut entries: Vec<Entry> = (1..=written as u64).map(Entry::promise).collect();
        for end in 1..=written {
            sectors.write(&entries[..end]).expect("no fault is planned");
            if end <= synced {
                sectors.sync(end).expect("no fault is planned");
            }
        }
        assert!(sectors.reopen(stop, &mut entries, synced).is_ok());
        (sectors, entries)
    }

    #[test]
    fn a_power_cut_keeps_the_synced_entries_and_a_prefix_of_the_rest() {
        let ends = (0..200).map(|seed| cut_off(seed, 60, 50, Stop::PowerCut).1.len());
        let ends: std::collections::BTreeSet<usize> = ends.collect();
        assert!(
            ends.first() >= Some(&50) && ends.last() <= Some(&60) && ends.len() > 3,
            "{ends:?}"
        );
    }

    #[test]
    #[should_panic(expected = "the journal lost synced entries")]
    fn an_entry_that_was_called_synced_and_was_not_is_seen() {
        for seed in 0..50 {
            let mut sectors = Sectors::new(Rng::new(seed, 0));
            let mut entries: Vec<Entry> = (1..=9).map(Entry::promise).collect();
            sectors.write(&entries).expect("no fault is planned");
            let _ = sectors.reopen(Stop::PowerCut, &mut entries, 9);
        }
    }

    #[test]
    fn a_flipped_bit_is_refused_or_does_no_harm() {
        let mut refused = 0;
        for seed in 0..100 {
            let (mut sectors, mut found) = cut_off(seed, 60, 60, Stop::Kill);
            (0..50).for_each(|_| sectors.flip_bit());
            match sectors.reopen(Stop::Kill, &mut found, 60) {
                Ok(()) => assert_eq!(found.len(), 60),
                Err(_) => refused += 1,
            }
        }
        assert!(refused > 10, "{refused} of 100");
    }

    #[test]
    fn a_failed_operation_ends_the_journal_and_a_new_process_finds_all_that_was_synced() {
        for seed in 0..100 {
            let (mut sectors, mut entries) = cut_off(seed, 5, 5, Stop::Kill);
            sectors.fault_after(seed % 7, Fault::Eio);
            let mut synced = entries.len();
            for epoch in 6..100 {
                entries.push(Entry::promise(epoch));
                if sectors.write(&entries).is_err() || sectors.sync(entries.len()).is_err() {
                    break;
                }
                synced = entries.len();
            }
            assert!(synced < 99, "the fault never happened");
            assert!(sectors.write(&entries).is_err(), "wrote after a failure");
            assert!(sectors.reopen(Stop::PowerCut, &mut entries, synced).is_ok());
        }
    }
}
