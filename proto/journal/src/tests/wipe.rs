//! Tests that released entries leave the files, and that no other entry does.

use super::engine::{JournalEngine, open, small_config};
use crate::sim::{Fault, SimDisk};
use crate::{Entry, JournalConfig, Lsn};
use std::time::Duration;

const RELEASED: &[u8] = b"a released entry";
const NEEDED: &[u8] = b"a needed entry";

/// Returns settings under which a wipe takes three steps.
fn config(wipe_after: Duration) -> JournalConfig {
    JournalConfig {
        file_bytes: 5 << 19,
        wipe_after: Some(wipe_after),
        ..small_config()
    }
}

fn is_on(disk: &SimDisk, entry: &[u8]) -> bool {
    let names = disk.journal_files();
    let mut files = names.iter().flat_map(|name| disk.contents(name));
    files.any(|file| file[..16 << 10].windows(entry.len()).any(|it| it == entry))
}

fn write(engine: &mut JournalEngine, entry: &[u8]) {
    engine.write_and_sync(&[Entry::from(entry.to_vec())]);
    while engine.supply().unwrap() {}
}

/// Returns a journal with a released entry in a free file, and a needed one in a live file.
fn with_both_entries(disk: &SimDisk) -> JournalEngine {
    let (mut engine, ..) = open(disk, &config(Duration::ZERO)).unwrap();
    write(&mut engine, RELEASED);
    engine.writer.leave_old_file();
    write(&mut engine, NEEDED);
    engine.writer.leave_old_file();
    engine.release(Lsn(2));
    while engine.supply().unwrap() {}
    engine
}

/// Returns whether the journal has wiped all that it can, without an error.
fn wipe(engine: &JournalEngine) -> bool {
    let pool = &engine.writer.ledger.pool;
    while pool.next_wipe().is_some() {
        if pool.wipe_step().is_err() {
            return false;
        }
    }
    true
}

#[test]
fn a_crash_at_any_step_keeps_the_needed_entry_and_the_next_open_wipes_the_other() {
    for operations in 0.. {
        let disk = SimDisk::new(operations);
        let engine = with_both_entries(&disk);
        assert!(is_on(&disk, RELEASED));
        disk.fault_after(operations, Fault::Crash);
        let has_finished = wipe(&engine);
        drop(engine);
        disk.power_cut();
        assert!(!has_finished || !is_on(&disk, RELEASED));
        let (engine, _, replayed) = open(&disk, &config(Duration::ZERO)).unwrap();
        assert_eq!(replayed, [(Lsn(2), NEEDED.into())]);
        assert!(wipe(&engine) && !is_on(&disk, RELEASED) && is_on(&disk, NEEDED));
        if has_finished {
            return assert!(operations >= 6, "each step writes and syncs");
        }
    }
}

#[test]
fn a_file_that_the_writer_takes_between_two_steps_is_wiped_from_its_start_again() {
    let disk = SimDisk::new(1);
    let mut engine = with_both_entries(&disk);
    engine.writer.ledger.pool.wipe_step().unwrap();
    for _ in 0..engine.writer.ledger.pool.ready_count() {
        write(&mut engine, RELEASED);
        engine.writer.leave_old_file();
    }
    engine.release(Lsn(u64::MAX));
    while engine.supply().unwrap() {}
    assert!(is_on(&disk, RELEASED));
    assert!(wipe(&engine) && !is_on(&disk, RELEASED) && !is_on(&disk, NEEDED));
}

#[test]
fn the_writer_keeps_its_file_until_it_is_due_and_another_is_ready() {
    for (wipe_after, has_spare) in [(Duration::from_secs(3600), true), (Duration::ZERO, false)] {
        let (mut engine, ..) = open(&SimDisk::new(1), &config(wipe_after)).unwrap();
        engine.write_and_sync(&[Entry::from(RELEASED.to_vec())]);
        while has_spare && engine.supply().unwrap() {}
        assert_eq!(engine.writer.leave_old_file().is_some(), has_spare);
        engine.release(Lsn(2));
        assert_eq!(engine.writer.ledger.floor(), Lsn(1));
    }
}

#[test]
fn a_wipe_leaves_the_last_ready_file_to_the_writer() {
    let disk = SimDisk::new(1);
    let engine = with_both_entries(&disk);
    let pool = &engine.writer.ledger.pool;
    while pool.ready_count() > 1 {
        pool.take().unwrap();
    }
    pool.wipe_step().unwrap();
    assert!(pool.next_wipe().is_none() && is_on(&disk, RELEASED));
}
