//! A property test: random work is interrupted by power cuts, kills and disk errors. Every open
//! must replay all durable entries in order and invent none.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::engine::{JournalEngine, Replayed, open, small_config};
use crate::sim::{Fault, SimDisk};
use crate::{Entry, Lsn, OpenError};

#[derive(Clone, Debug)]
enum Step {
    /// Writes entries of these sizes.
    Write(Vec<u16>),
    Sync,
    /// Releases all entries except this number of the newest.
    Release(u8),
    /// Recycles, deletes or creates one spare file.
    Supply,
    /// Checks the files and records the end.
    Check,
    /// Takes all free space of the disk, or gives it back.
    Fill(bool),
    /// Injects the fault after this number of disk operations.
    Plan(u8, Fault),
    /// Ends the process in this way, then opens the journal again and checks the replay.
    Stop(Stop),
}

/// How the process ends before the journal is opened again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stop {
    /// The journal is synced and closed first.
    Clean,
    /// The process dies. Unsynced writes stay in the page cache.
    Kill,
    /// The machine dies. A random part of the unsynced writes is lost.
    PowerCut,
}

fn any_fault() -> impl Strategy<Value = Fault> {
    prop_oneof![4 => Just(Fault::Crash), 2 => Just(Fault::Eio), 1 => Just(Fault::NoSpace)]
}

fn any_step() -> impl Strategy<Value = Step> {
    let size = prop_oneof![3 => 0u16..300, 1 => 0u16..12_288, 1 => Just(4020u16)];
    let stop = prop_oneof![Just(Stop::Clean), Just(Stop::Kill), Just(Stop::PowerCut)];
    prop_oneof![
        8 => prop::collection::vec(size, 1..5).prop_map(Step::Write),
        4 => Just(Step::Sync),
        3 => (0u8..12).prop_map(Step::Release),
        4 => Just(Step::Supply),
        2 => Just(Step::Check),
        1 => any::<bool>().prop_map(Step::Fill),
        2 => (0u8..30, any_fault()).prop_map(|(ahead, fault)| Step::Plan(ahead, fault)),
        1 => stop.prop_map(Step::Stop),
    ]
}

/// The model: what the journal's owner may expect to find.
struct Owner {
    disk: SimDisk,
    /// The content of each entry whose write was tried, except those that an open dropped.
    entries: BTreeMap<Lsn, Vec<u8>>,
    /// The number of the next entry.
    next: Lsn,
    /// All lower entries were written successfully, and must survive a kill. A power cut lowers
    /// this to `synced_below`.
    written_below: Lsn,
    /// All lower entries are durable, and must survive a power cut unless they are released.
    synced_below: Lsn,
    /// All lower entries were released, so an open need not replay them.
    released_below: Lsn,
    /// A counter that fills each entry, so that all entries differ.
    stamp: u64,
}

impl Owner {
    fn new(seed: u64) -> Self {
        Owner {
            disk: SimDisk::new(seed),
            entries: BTreeMap::new(),
            next: Lsn::FIRST,
            written_below: Lsn::FIRST,
            synced_below: Lsn::FIRST,
            released_below: Lsn::FIRST,
            stamp: 0,
        }
    }

    fn write(&mut self, engine: &mut JournalEngine, sizes: &[u16]) -> std::io::Result<()> {
        let mut batch: Vec<Entry> = Vec::new();
        for size in sizes {
            self.stamp += 1;
            let pattern = self.stamp.to_le_bytes().into_iter().cycle();
            let bytes: Vec<u8> = pattern.take(*size as usize).collect();
            self.entries.insert(self.next, bytes.clone());
            self.next = self.next.next();
            batch.push(bytes.into());
        }
        engine.write(&batch)?;
        self.written_below = self.next;
        Ok(())
    }

    /// Does one step; false if the journal has to be opened again.
    fn run(&mut self, engine: &mut JournalEngine, step: &Step) -> bool {
        match step {
            Step::Write(sizes) => self.write(engine, sizes).is_ok(),
            Step::Sync => {
                let synced = engine.sync();
                synced
                    .map(|()| self.synced_below = self.written_below)
                    .is_ok()
            }
            Step::Release(newest) => {
                let before = Lsn(self.next.0.saturating_sub(u64::from(*newest)));
                self.released_below = self.released_below.max(before);
                engine.release(self.released_below);
                true
            }
            Step::Supply => engine.supply().is_ok(),
            Step::Check => match engine.writer.ledger.find_loss() {
                Ok(Some(loss)) => {
                    assert!(loss.starts_with("could not write"), "{loss}");
                    false
                }
                checked => checked.is_ok(),
            },
            Step::Plan(ahead, fault) => {
                self.disk.fault_after(u64::from(*ahead), *fault);
                true
            }
            Step::Fill(full) => {
                self.disk.leave_free(if *full { 0 } else { u64::MAX });
                true
            }
            Step::Stop(_) => false,
        }
    }

    fn stop(&mut self, mut engine: JournalEngine, stop: Stop) {
        if stop == Stop::Clean && engine.writer.close().is_ok() {
            self.synced_below = self.written_below;
        }
        drop(engine);
        match stop {
            Stop::Clean | Stop::Kill => self.disk.kill(),
            Stop::PowerCut => {
                self.disk.power_cut();
                self.written_below = self.synced_below;
            }
        }
    }

    /// Opens the journal and checks the replay. With `crash_after`, a first attempt loses power
    /// after that number of disk operations.
    fn reopen(&mut self, crash_after: Option<u8>) -> Result<JournalEngine, TestCaseError> {
        if let Some(after) = crash_after {
            self.disk.fault_after(u64::from(after), Fault::Crash);
            match open(&self.disk, &small_config()) {
                Ok((engine, ..)) => drop(engine),
                Err(OpenError::Io { .. }) => {}
                Err(other) => return Err(TestCaseError::fail(format!("{other}"))),
            }
            self.disk.power_cut();
            self.written_below = self.synced_below;
        }
        let (engine, report, replayed) = open(&self.disk, &small_config())?;
        self.check(&replayed, report.next_lsn)?;
        prop_assert_eq!(report.entries, replayed.len() as u64);
        Ok(engine)
    }

    fn check(&mut self, replayed: &Replayed, next: Lsn) -> Result<(), TestCaseError> {
        for (lsn, bytes) in replayed {
            let written = self.entries.get(lsn).map(Vec::as_slice);
            prop_assert_eq!(Some(&bytes[..]), written, "entry {} was invented", lsn);
        }
        for pair in replayed.windows(2) {
            prop_assert_eq!(pair[0].0.next(), pair[1].0);
        }
        let first = replayed.first().map_or(next, |(lsn, _)| *lsn);
        let end = replayed.last().map_or(next, |(lsn, _)| lsn.next());
        prop_assert_eq!(end, next);
        prop_assert!(first <= self.released_below, "lost entries before {first}");
        prop_assert!(next >= self.synced_below, "lost the synced entry {next}");
        prop_assert!(next >= self.written_below, "lost the written entry {next}");
        // Replayed entries are now durable. The numbers of dropped entries are used again.
        self.entries.split_off(&next);
        (self.next, self.written_below, self.synced_below) = (next, next, next);
        self.released_below = self.released_below.min(next);
        Ok(())
    }
}

/// Runs the steps and a last power cut. If a step ends the process, the values beside it say when
/// the next open loses power, and whether the end was a power cut.
fn run_steps(seed: u64, steps: &[(Step, Option<u8>, bool)]) -> Result<(), TestCaseError> {
    let mut owner = Owner::new(seed);
    let mut engine = owner.reopen(None)?;
    for (step, crash_after, is_power_cut) in steps {
        if owner.run(&mut engine, step) {
            continue;
        }
        let stop = match step {
            Step::Stop(stop) => *stop,
            _ if *is_power_cut => Stop::PowerCut,
            _ => Stop::Kill,
        };
        owner.stop(engine, stop);
        engine = owner.reopen(*crash_after)?;
    }
    owner.stop(engine, Stop::PowerCut);
    owner.reopen(None)?;
    Ok(())
}

#[test]
fn a_file_that_was_freed_during_a_kill_stays_free_after_a_power_cut() {
    use Step::{Plan, Release, Supply, Sync};
    let file = || Step::Write(vec![3 * 4096]);
    for (seed, ahead) in (0..16).zip((0..2).cycle()) {
        let steps = [
            vec![file(), file(), file(), Sync, Release(0), file(), Sync],
            // The process dies while it frees the first file.
            vec![Plan(ahead, Fault::Crash), Supply],
            vec![Release(0), Supply, Supply],
        ];
        let steps = steps.concat().into_iter().map(|step| (step, None, false));
        run_steps(seed, &Vec::from_iter(steps)).unwrap();
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(), ..ProptestConfig::default() })]

    #[test]
    fn what_was_durable_comes_back_and_nothing_else(
        seed in any::<u64>(),
        steps in prop::collection::vec(
            (any_step(), prop::option::weighted(0.3, 0u8..12), any::<bool>()), 1..80),
    ) {
        run_steps(seed, &steps)?;
    }
}

fn cases() -> u32 {
    std::env::var("PROPTEST_CASES")
        .ok()
        .and_then(|cases| cases.parse().ok())
        .unwrap_or(2000)
}
