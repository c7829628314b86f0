//! Measures what the machine can do without Seamlog: synced writes. Runs compare the cluster with
//! these.

use crate::clock::RunClock;
use crate::measure::latency::Summary;
use crate::measure::{schedule::due_times, window::Window};
use crate::report::contract::RunConfig;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::{io, path::Path};

const BLOCK_BYTES: u64 = 4096;
/// The size of a replica's file, which it overwrites in a circle as the journal does.
const FILE_BYTES: u64 = 16 << 20;

/// Makes the journal's syncs for `load` in the directory `dir`, with one thread and one file for
/// each replica. Returns the times from each record's due time until an ack quorum had synced it.
/// Blocks for `duration_us`.
pub fn syncs(dir: &Path, load: &RunConfig, duration_us: u64) -> io::Result<Summary> {
    let files = (0..load.replicas).map(|_| zeroed_file(dir));
    let files: Vec<File> = files.collect::<io::Result<_>>()?;
    let window = Window::new(0, duration_us);
    let due_us = Vec::from_iter(due_times(load.rate_per_s, None, window));
    let clock = RunClock::start();
    let due = &due_us[..];
    let replicas: Vec<Vec<u64>> = std::thread::scope(|scope| {
        let start = |file| scope.spawn(move || sync_all(file, due, load.record_bytes, clock));
        let threads = Vec::from_iter(files.iter().map(start)).into_iter();
        let results = threads.map(|thread| thread.join().expect("the thread does not panic"));
        results.collect::<io::Result<_>>()
    })?;
    Ok(Summary::exact((0..due.len()).map(|record| {
        let mut synced_us = Vec::from_iter(replicas.iter().map(|times| times[record]));
        synced_us.sort_unstable();
        synced_us[load.ack_quorum as usize - 1] - due[record]
    })))
}

/// Returns a synced file of [`FILE_BYTES`] that has no name.
fn zeroed_file(dir: &Path) -> io::Result<File> {
    let path = dir.join(format!(".loadgen-bare-{}", std::process::id()));
    let file = File::create(&path)?;
    fs::remove_file(path)?;
    for position in (0..FILE_BYTES).step_by(BLOCK_BYTES as usize) {
        file.write_all_at(&[0; BLOCK_BYTES as usize], position)?;
    }
    file.sync_all().map(|()| file)
}

/// Writes and syncs all due records together, again and again. Returns when each was synced.
fn sync_all(file: &File, due_us: &[u64], bytes: u64, clock: RunClock) -> io::Result<Vec<u64>> {
    let mut synced_us = Vec::new();
    let mut position = 0;
    let mut group = Vec::new();
    while let Some(&next_us) = due_us.get(synced_us.len()) {
        clock.block_until(next_us);
        let now_us = clock.now_us();
        let end = due_us.partition_point(|us| *us <= now_us);
        let group_bytes = ((end - synced_us.len()) as u64 * bytes).next_multiple_of(BLOCK_BYTES);
        group.resize(group_bytes as usize, 1);
        if position + group_bytes > FILE_BYTES {
            position = 0;
        }
        file.write_all_at(&group, position)?;
        file.sync_data()?;
        position += group_bytes;
        synced_us.resize(end, clock.now_us());
    }
    Ok(synced_us)
}

#[test]
fn every_due_record_is_synced_and_no_file_stays() {
    let dir = tempfile::tempdir().expect("a directory");
    let load = RunConfig {
        rate_per_s: 2_000,
        record_bytes: 1024,
        replicas: 3,
        ack_quorum: 2,
        ..RunConfig::default()
    };
    let summary = syncs(dir.path(), &load, 50_000).expect("synced");
    assert!(summary.count == 100 && summary.p50_us > 0, "{summary:?}");
    assert_eq!(fs::read_dir(dir.path()).expect("listed").count(), 0);
}
