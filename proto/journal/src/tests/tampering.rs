//! Another program deletes, cuts or overwrites files. The journal keeps all entries, or says that
//! it has not.

use super::engine::{JournalEngine, open, reopen, small_config};
use crate::end_file::NAME as END;
use crate::sim::Tampering::{self, CutTo, Delete, ZeroFrom};
use crate::sim::{Fault, SimDisk};
use crate::{Disk, OpenError, whole};

const CHANGES: [Tampering; 4] = [CutTo(0), CutTo(4096), ZeroFrom(0), ZeroFrom(4096)];

/// Returns a journal with five entries in two files. The second file has had only one sync.
fn written(seed: u64) -> (SimDisk, JournalEngine) {
    let disk = SimDisk::new(seed);
    let (mut engine, ..) = reopen(&disk);
    (0..5).for_each(|_| append(&mut engine));
    (disk, engine)
}

fn append(engine: &mut JournalEngine) {
    engine.write_and_sync(&[vec![7; 100].into()]);
}

fn find_loss(engine: &JournalEngine) -> Option<String> {
    engine.writer.ledger.find_loss().unwrap()
}

/// Returns the number of entries after a power cut, or `None` if the journal is corrupt.
fn entries(disk: &SimDisk) -> Option<u64> {
    disk.power_cut();
    let before = disk.operations();
    match open(disk, &small_config()) {
        Ok((_, report, _)) => Some(report.entries),
        Err(error) => {
            assert!(matches!(error, OpenError::Corrupt { .. }), "{error}");
            assert_eq!(disk.operations(), before, "a failed open changes nothing");
            None
        }
    }
}

#[test]
fn an_open_notices_the_loss_of_the_oldest_the_newest_or_all_files() {
    for how in CHANGES.into_iter().chain([Delete]) {
        for hit in [0..1, 1..2, 0..2] {
            let (disk, _) = written(1);
            for name in &disk.journal_files()[hit.clone()] {
                disk.tamper(name, how);
            }
            assert_eq!(entries(&disk), None, "{how:?} in {hit:?}");
        }
    }
}

#[test]
fn a_folder_of_emptied_files_is_no_new_journal() {
    let (disk, _) = written(1);
    for name in disk.list().unwrap() {
        disk.tamper(&name, CutTo(0));
    }
    assert_eq!(entries(&disk), None);
}

/// Release 0.1.0 leaves no end file, or an outdated one.
#[test]
fn a_missing_corrupt_or_outdated_end_file_costs_nothing_even_on_a_full_disk() {
    for how in [None, Some(Delete), Some(CutTo(0)), Some(ZeroFrom(0))] {
        let (disk, mut engine) = written(1);
        let outdated = disk.contents(END).unwrap();
        (0..4).for_each(|_| append(&mut engine));
        match how {
            Some(how) => disk.tamper(END, how),
            None => whole::replace(&disk, END, &[&outdated]).unwrap(),
        }
        for free_bytes in [0, u64::MAX] {
            disk.leave_free(free_bytes);
            assert_eq!(entries(&disk), Some(9), "{how:?}");
        }
        for name in disk.journal_files() {
            disk.tamper(&name, Delete);
        }
        assert_eq!(entries(&disk), None, "{how:?}");
    }
}

#[test]
fn an_open_journal_restores_deleted_and_replaced_files_and_writes_on() {
    let (disk, mut engine) = written(1);
    for name in disk.list().unwrap() {
        disk.tamper(&name, Delete);
    }
    assert_eq!(find_loss(&engine), None);
    for name in disk.list().unwrap() {
        whole::replace(&disk, &name, &[&disk.contents(&name).unwrap()]).unwrap();
    }
    append(&mut engine);
    assert_eq!(find_loss(&engine), None);
    append(&mut engine);
    assert_eq!(entries(&disk), Some(7));
}

#[test]
fn a_crash_while_files_are_restored_never_leaves_a_shorter_journal() {
    for operations in 0..12 {
        let (disk, engine) = written(operations);
        for name in disk.journal_files() {
            disk.tamper(&name, Delete);
        }
        disk.fault_after(operations, Fault::Crash);
        let is_restored = find_loss(&engine).is_none();
        let found = entries(&disk);
        assert!(found == Some(5) || (found.is_none() && !is_restored));
    }
}

#[test]
fn an_open_journal_names_a_file_that_was_cut_or_overwritten_under_its_writes() {
    for how in CHANGES {
        let (disk, mut engine) = written(1);
        assert_eq!(find_loss(&engine), None);
        let newest = disk.journal_files().pop().unwrap();
        disk.tamper(&newest, how);
        (0..3).for_each(|_| append(&mut engine));
        assert!(find_loss(&engine).unwrap().contains(&newest), "{how:?}");
    }
}

#[test]
fn a_lack_of_descriptors_only_delays_the_end_file() {
    let (disk, engine) = written(1);
    disk.tamper(END, Delete);
    disk.fault_after(1, Fault::NoDescriptor);
    assert_eq!(find_loss(&engine), None);
    assert_eq!(disk.contents(END), None);
    assert_eq!(find_loss(&engine), None);
    assert!(disk.contents(END).is_some());
}
