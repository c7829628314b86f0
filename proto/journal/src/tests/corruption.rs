//! An open never mistakes corruption of synced entries for a torn tail, or the reverse. Also tests
//! the recycling of files.

use super::engine::{JournalEngine, open, reopen, small_config};
use crate::format::{BLOCK_BYTES, HEADER_BYTES};
use crate::pool::file_name;
use crate::sim::SimDisk;
use crate::{Entry, Lsn, OpenError};
use std::assert_matches;

/// A bit in the body of a file's second group.
const SECOND_GROUP_BIT: u64 = (2 * BLOCK_BYTES + HEADER_BYTES as u64 + 50) * 8;

fn entry(stamp: u8, bytes: usize) -> Entry {
    vec![stamp; bytes].into()
}

/// Writes seven synced one-block groups into two files and closes the journal cleanly.
fn two_files(disk: &SimDisk) {
    let (mut engine, ..) = reopen(disk);
    (1..=7).for_each(|stamp| engine.write_and_sync(&[entry(stamp, 100)]));
    engine.writer.close().unwrap();
}

#[test]
fn every_flipped_bit_of_a_live_group_or_header_fails_the_open() {
    let block = BLOCK_BYTES * 8;
    let used_bits = (HEADER_BYTES as u64 + 4 + 100) * 8;
    let groups = (1..=4).map(|at| (1, at)).chain((1..=3).map(|at| (2, at)));
    let spots = groups.map(|(file, at)| (file, at * block, used_bits));
    let headers = (1..=2).map(|file| (file, 0, HEADER_BYTES as u64 * 8));
    for (file, start, bits) in spots.chain(headers) {
        for bit in (0..bits).step_by(7) {
            let disk = SimDisk::new(1);
            two_files(&disk);
            disk.flip_bit(&file_name(file), start + bit);
            let before = disk.operations();
            let error = open(&disk, &small_config()).err();
            let is_corrupt = matches!(error, Some(OpenError::Corrupt { .. }));
            assert!(is_corrupt, "file {file} bit {}: {error:?}", start + bit);
            assert_eq!(disk.operations(), before, "a failed open changes nothing");
        }
    }
}

#[test]
fn a_corrupt_last_group_that_no_header_covers_is_a_torn_tail() {
    let disk = SimDisk::new(1);
    let (mut engine, ..) = reopen(&disk);
    (1..=2).for_each(|stamp| engine.write_and_sync(&[entry(stamp, 100)]));
    drop(engine);
    disk.kill();
    disk.flip_bit(&file_name(1), SECOND_GROUP_BIT);
    let (_, report, replayed) = reopen(&disk);
    assert_eq!((replayed.len(), report.next_lsn), (1, Lsn(2)));
    assert_eq!(report.torn_bytes, BLOCK_BYTES, "its header is intact");
}

#[test]
fn an_intact_group_after_an_unsynced_hole_is_cut_and_never_returns() {
    let disk = SimDisk::new(1);
    let (mut engine, ..) = reopen(&disk);
    engine.write_and_sync(&[entry(1, 100)]);
    engine.write(&[entry(2, 100)]).unwrap();
    engine.write(&[entry(3, 100)]).unwrap();
    drop(engine);
    disk.kill();
    disk.flip_bit(&file_name(1), SECOND_GROUP_BIT);
    let (mut engine, report, _) = reopen(&disk);
    assert_eq!(report.next_lsn, Lsn(2));
    assert_eq!(report.torn_bytes, 2 * BLOCK_BYTES);
    // Write the lost entry again, so that only the generation marks the third entry as stale.
    engine.write_and_sync(&[entry(2, 100)]);
    drop(engine);
    disk.kill();
    let (_, report, replayed) = reopen(&disk);
    assert_eq!((replayed.len(), report.next_lsn), (2, Lsn(3)));
}

#[test]
fn a_torn_first_header_before_an_unsynced_second_file_is_a_torn_tail() {
    for seed in 0..100 {
        let disk = SimDisk::new(seed);
        let (mut engine, ..) = reopen(&disk);
        engine.write(&[1, 2, 3].map(|n| entry(n, 9000))).unwrap();
        drop(engine);
        disk.power_cut();
        reopen(&disk);
    }
}

#[test]
fn what_a_failed_sync_left_in_the_cache_is_written_again_by_the_open() {
    for seed in 0..50 {
        let disk = SimDisk::new(seed);
        let (mut engine, ..) = reopen(&disk);
        engine.write(&[entry(1, 3000), entry(2, 3000)]).unwrap();
        disk.fault_after(0, crate::sim::Fault::Eio);
        engine.sync().unwrap_err();
        drop(engine);
        disk.kill();
        let (engine, report, _) = reopen(&disk);
        assert_eq!(report.entries, 2, "the entries are still in the cache");
        drop(engine);
        disk.power_cut();
        let (_, report, _) = reopen(&disk);
        assert_eq!(report.entries, 2, "seed {seed}: replayed entries stay");
    }
}

#[test]
fn released_files_are_reused_in_place_and_the_append_path_makes_none() {
    let disk = SimDisk::new(1);
    let config = small_config();
    let (mut engine, ..) = open(&disk, &config).unwrap();
    let supply = |engine: &JournalEngine| while engine.supply().unwrap() {};
    supply(&engine);
    for round in 0..200u64 {
        engine.write_and_sync(&[entry(round as u8, 9000)]);
        engine.release(Lsn(round + 1));
        supply(&engine);
    }
    let stats = engine.writer.ledger.pool.counters.lock().snapshot();
    assert_eq!(stats.journal_file_waits, 0);
    assert!(
        stats.files_made <= 4 && stats.files_recycled > 150,
        "{stats:?}"
    );
    assert!(disk.journal_files().len() <= 4);
    assert!(engine.writer.ledger.pinned_bytes() <= 2 * config.file_bytes);
}

#[test]
fn a_burst_of_files_is_trimmed_and_the_floor_survives_it() {
    let disk = SimDisk::new(1);
    let config = small_config();
    let (mut engine, ..) = open(&disk, &config).unwrap();
    (0..40).for_each(|stamp| engine.write_and_sync(&[entry(stamp, 9000)]));
    assert!(
        engine
            .writer
            .ledger
            .pool
            .counters
            .lock()
            .snapshot()
            .journal_file_waits
            > 0
    );
    engine.release(Lsn(40));
    while engine.supply().unwrap() {}
    assert!(disk.journal_files().len() <= config.keep_files + 1);
    drop(engine);
    disk.power_cut();
    let (_, report, _) = open(&disk, &config).unwrap();
    assert_eq!(
        (report.first_lsn, report.next_lsn, report.entries),
        (Lsn(40), Lsn(41), 1)
    );
}

#[test]
fn a_change_of_file_size_keeps_what_is_live() {
    let disk = SimDisk::new(1);
    two_files(&disk);
    let bigger = crate::JournalConfig {
        file_bytes: 16 * 4096,
        max_entry_bytes: 10 * 4096,
        ..small_config()
    };
    let (mut engine, report, _) = open(&disk, &bigger).unwrap();
    assert_eq!(report.entries, 7);
    engine.write_and_sync(&[entry(8, 9 * 4096)]);
    engine.release(Lsn(8));
    while engine.supply().unwrap() {}
    drop(engine);
    disk.power_cut();
    let (_, report, _) = open(&disk, &bigger).unwrap();
    assert_eq!((report.first_lsn, report.next_lsn), (Lsn(8), Lsn(9)));
}

/// Regression: the cache showed a complete file of zeroes whose sync had failed. The file was used
/// as a spare and was too short after a power cut.
#[test]
fn a_file_whose_filling_failed_to_sync_is_not_trusted_by_the_next_open() {
    for (seed, fault_at) in (0..100).flat_map(|seed| (0..7).map(move |at| (seed, at))) {
        let disk = SimDisk::new(seed);
        let (mut engine, ..) = reopen(&disk);
        engine.write_and_sync(&[entry(1, 9000)]);
        disk.fault_after(fault_at, crate::sim::Fault::Eio);
        let _ = engine.write(&[entry(2, 9000)]).and_then(|()| engine.sync());
        drop(engine);
        disk.kill();
        let (mut engine, ..) = reopen(&disk);
        (3..=6).for_each(|stamp| engine.write_and_sync(&[entry(stamp, 9000)]));
        drop(engine);
        disk.power_cut();
        let (_, report, _) = reopen(&disk);
        assert!(
            report.entries >= 5,
            "seed {seed}, fault at {fault_at}: {report:?}"
        );
    }
}

#[test]
fn a_file_of_a_later_version_is_newer_and_not_corrupt() {
    let disk = SimDisk::new(1);
    two_files(&disk);
    let mut bytes = disk.contents(&file_name(2)).unwrap();
    bytes[12] = 9;
    let checksum = crc32c::crc32c(&bytes[8..HEADER_BYTES]);
    bytes[4..8].copy_from_slice(&checksum.to_le_bytes());
    crate::whole::replace(&disk, &file_name(2), &[&bytes]).unwrap();
    let before = disk.operations();
    let error = open(&disk, &small_config()).err();
    assert_matches!(error, Some(OpenError::Newer { version: 9, .. }));
    assert_eq!(disk.operations(), before, "a failed open changes nothing");
}

#[test]
fn golden_journal() {
    let disk = SimDisk::new(1);
    two_files(&disk);
    let file = disk.contents(&file_name(2)).unwrap();
    seamlog_golden::Golden::new("journal")
        .bytes("file header", &file[..HEADER_BYTES])
        .bytes("group", &file[BLOCK_BYTES as usize..][..HEADER_BYTES + 104])
        .check();
}
