//! Damage to what was synced is never taken for a torn tail, and a torn tail never for damage.

use super::engine::{Engine, open, small_config};
use crate::format::{BLOCK_BYTES, HEADER_BYTES};
use crate::pool::file_name;
use crate::sim::SimDisk;
use crate::{Entry, Lsn, OpenError};

fn entry(stamp: u8, bytes: usize) -> Entry {
    vec![stamp; bytes].into()
}

/// Seven synced groups of one block each over two files, and a clean end.
fn two_files(disk: &SimDisk) {
    let (mut engine, ..) = open(disk, &small_config()).unwrap();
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
            let outcome = open(&disk, &small_config()).map(|(_, report, _)| report);
            assert!(
                matches!(outcome, Err(OpenError::Corrupt { .. })),
                "file {file} bit {}: {outcome:?}",
                start + bit
            );
            assert_eq!(
                disk.operations(),
                before,
                "a corrupt journal is left as it is"
            );
        }
    }
}

#[test]
fn a_lost_file_fails_the_open() {
    for file in 1..=2 {
        let disk = SimDisk::new(1);
        two_files(&disk);
        crate::Disk::remove(&disk, &file_name(file)).unwrap();
        if file == 2 {
            // Nothing is left that vouches for the second file but the first file's own last word,
            // which is older.
            let (_, report, _) = open(&disk, &small_config()).unwrap();
            assert_eq!(report.next_lsn, Lsn(5));
        } else {
            assert!(matches!(
                open(&disk, &small_config()),
                Err(OpenError::Corrupt { .. })
            ));
        }
    }
}

#[test]
fn a_last_group_without_a_witness_is_cut_as_a_torn_tail() {
    let disk = SimDisk::new(1);
    let (mut engine, ..) = open(&disk, &small_config()).unwrap();
    (1..=2).for_each(|stamp| engine.write_and_sync(&[entry(stamp, 100)]));
    drop(engine);
    disk.kill();
    disk.flip_bit(
        &file_name(1),
        (2 * BLOCK_BYTES + HEADER_BYTES as u64 + 50) * 8,
    );
    let (_, report, replayed) = open(&disk, &small_config()).unwrap();
    assert_eq!((replayed.len(), report.next_lsn), (1, Lsn(2)));
    assert_eq!(
        report.torn_bytes, BLOCK_BYTES,
        "the header of the torn group could still be read"
    );
}

#[test]
fn an_intact_group_after_an_unsynced_hole_is_cut_and_never_returns() {
    let disk = SimDisk::new(1);
    let (mut engine, ..) = open(&disk, &small_config()).unwrap();
    engine.write_and_sync(&[entry(1, 100)]);
    engine.writer.write(&[entry(2, 100)]).unwrap();
    engine.writer.write(&[entry(3, 100)]).unwrap();
    drop(engine);
    disk.kill();
    disk.flip_bit(
        &file_name(1),
        (2 * BLOCK_BYTES + HEADER_BYTES as u64 + 50) * 8,
    );
    let (mut engine, report, _) = open(&disk, &small_config()).unwrap();
    assert_eq!(
        (report.next_lsn, report.torn_bytes),
        (Lsn(2), 2 * BLOCK_BYTES)
    );
    // The same bytes as the lost entry, so that only the generation keeps the third one away.
    engine.write_and_sync(&[entry(2, 100)]);
    drop(engine);
    disk.kill();
    let (_, report, replayed) = open(&disk, &small_config()).unwrap();
    assert_eq!((replayed.len(), report.next_lsn), (2, Lsn(3)));
}

#[test]
fn a_torn_first_header_before_an_unsynced_second_file_is_a_torn_tail() {
    for seed in 0..100 {
        let disk = SimDisk::new(seed);
        let (mut engine, ..) = open(&disk, &small_config()).unwrap();
        engine
            .writer
            .write(&[entry(1, 9000), entry(2, 9000), entry(3, 9000)])
            .unwrap();
        drop(engine);
        disk.power_cut();
        open(&disk, &small_config()).unwrap();
    }
}

#[test]
fn what_a_failed_sync_left_in_the_cache_is_written_again_by_the_open() {
    for seed in 0..50 {
        let disk = SimDisk::new(seed);
        let (mut engine, ..) = open(&disk, &small_config()).unwrap();
        engine
            .writer
            .write(&[entry(1, 3000), entry(2, 3000)])
            .unwrap();
        disk.fault_after(0, crate::sim::Fault::Eio);
        engine.writer.sync().unwrap_err();
        drop(engine);
        disk.kill();
        let (engine, report, _) = open(&disk, &small_config()).unwrap();
        assert_eq!(report.entries, 2, "the cache still had them");
        drop(engine);
        disk.power_cut();
        let (_, report, _) = open(&disk, &small_config()).unwrap();
        assert_eq!(
            report.entries, 2,
            "seed {seed}: they were handed out, so they must stay"
        );
    }
}

#[test]
fn released_files_are_reused_in_place_and_the_append_path_makes_none() {
    let disk = SimDisk::new(1);
    let config = small_config();
    let (mut engine, ..) = open(&disk, &config).unwrap();
    let supply = |engine: &Engine| while engine.pool.work_once().unwrap() {};
    supply(&engine);
    for round in 0..200u64 {
        engine.write_and_sync(&[entry(round as u8, 9000)]);
        engine.ledger.release(Lsn(round + 1), &engine.pool);
        supply(&engine);
    }
    let stats = engine.counters.snapshot();
    assert_eq!(stats.journal_file_waits, 0);
    assert!(
        stats.files_made <= 4 && stats.files_recycled > 150,
        "{stats:?}"
    );
    assert!(crate::Disk::list(&disk).unwrap().len() <= 4);
    assert!(engine.ledger.pinned_bytes() <= 2 * config.file_bytes);
}

#[test]
fn a_burst_of_files_is_trimmed_and_the_floor_survives_it() {
    let disk = SimDisk::new(1);
    let config = small_config();
    let (mut engine, ..) = open(&disk, &config).unwrap();
    (0..40).for_each(|stamp| engine.write_and_sync(&[entry(stamp, 9000)]));
    assert!(engine.counters.snapshot().journal_file_waits > 0);
    engine.ledger.release(Lsn(40), &engine.pool);
    while engine.pool.work_once().unwrap() {}
    assert!(crate::Disk::list(&disk).unwrap().len() <= config.keep_files + 1);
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
    engine.ledger.release(Lsn(8), &engine.pool);
    while engine.pool.work_once().unwrap() {}
    drop(engine);
    disk.power_cut();
    let (_, report, _) = open(&disk, &bigger).unwrap();
    assert_eq!((report.first_lsn, report.next_lsn), (Lsn(8), Lsn(9)));
}

/// The cache showed a whole file of zeroes whose sync had failed; used as a spare, it came back
/// short after a power cut.
#[test]
fn a_file_whose_filling_failed_to_sync_is_not_trusted_by_the_next_open() {
    for (seed, fault_at) in (0..100).flat_map(|seed| (0..7).map(move |at| (seed, at))) {
        let disk = SimDisk::new(seed);
        let (mut engine, ..) = open(&disk, &small_config()).unwrap();
        engine.write_and_sync(&[entry(1, 9000)]);
        disk.fault_after(fault_at, crate::sim::Fault::Eio);
        let _ = engine
            .writer
            .write(&[entry(2, 9000)])
            .and_then(|()| engine.writer.sync());
        drop(engine);
        disk.kill();
        let (mut engine, ..) = open(&disk, &small_config()).unwrap();
        (3..=6).for_each(|stamp| engine.write_and_sync(&[entry(stamp, 9000)]));
        drop(engine);
        disk.power_cut();
        let (_, report, _) = open(&disk, &small_config()).unwrap();
        assert!(
            report.entries >= 5,
            "seed {seed}, fault at {fault_at}: {report:?}"
        );
    }
}
