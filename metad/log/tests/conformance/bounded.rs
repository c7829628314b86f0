//! The Raft log's disk use and restart time stay bounded, however much is written.

use bytes::Bytes;
use metad_log::raft::{Dialer, RaftLog, RaftMember, RaftSettings, RaftTiming};
use metad_log::{MetaLog, RestoreError, StateMachine};
use metad_rig::suite::{PATIENCE, until};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

const COMMAND_BYTES: usize = 32 << 10;

/// A state that stays small while its log grows. Clones share it.
#[derive(Clone, Default)]
struct Sum {
    /// The sum of all bytes of all commands.
    total: Arc<AtomicU64>,
    /// The number of commands applied since startup. Snapshots do not include it.
    applied: Arc<AtomicU64>,
}

impl StateMachine for Sum {
    fn apply(&mut self, _index: u64, command: &[u8]) -> Bytes {
        self.applied.fetch_add(1, Ordering::Relaxed);
        let sum = command.iter().map(|byte| u64::from(*byte)).sum();
        Bytes::from((self.total.fetch_add(sum, Ordering::Relaxed) + sum).to_string())
    }

    fn snapshot(&self) -> Vec<u8> {
        self.total.load(Ordering::Relaxed).to_le_bytes().to_vec()
    }

    fn restore(&mut self, _index: u64, snapshot: &[u8]) -> Result<(), RestoreError> {
        let bytes = snapshot.try_into().unwrap();
        self.total
            .store(u64::from_le_bytes(bytes), Ordering::Relaxed);
        Ok(())
    }
}

fn settings(dir: &Path) -> RaftSettings {
    let mut settings = RaftSettings {
        id: 1,
        data_dir: dir.to_owned(),
        members: vec![RaftMember {
            id: 1,
            name: "metad-1".to_owned(),
            addr: "127.0.0.1:1".to_owned(),
        }],
        timing: RaftTiming {
            heartbeat_ms: 50,
            election_min_ms: 100,
            election_max_ms: 200,
        },
        ..RaftSettings::default()
    };
    // Only the limits in bytes can be reached.
    settings.limits.snapshot_log_bytes = 256 << 10;
    settings.limits.snapshot_log_entries = 1 << 40;
    settings.storage.keep_log_bytes = 128 << 10;
    settings.storage.keep_log_entries = 1 << 40;
    settings.storage.journal_file_bytes = 2 << 20;
    settings
}

async fn start(dir: &Path, state: Sum) -> Arc<RaftLog> {
    let dial: Dialer = Arc::new(|_| unreachable!("a cluster of one dials nobody"));
    let started = Instant::now();
    // A log that was just shut down may still hold the lock on its folder.
    let log = loop {
        match RaftLog::start(settings(dir), Box::new(state.clone()), dial.clone()).await {
            Ok(log) => break log,
            Err(why) => assert!(started.elapsed() < PATIENCE, "{why}"),
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    };
    while log.barrier().await.is_err() {
        assert!(started.elapsed() < PATIENCE, "no leader");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    log
}

/// Returns the total size of the files below `dir`. A file that is deleted meanwhile counts as 0.
fn bytes_on_disk(dir: &Path) -> u64 {
    let entries = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap());
    let bytes = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() => bytes_on_disk(&entry.path()),
        Ok(found) => found.len(),
        Err(gone) if gone.kind() == std::io::ErrorKind::NotFound => 0,
        Err(error) => panic!("{error}"),
    };
    entries.map(bytes).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_written_many_times_over_stays_small() {
    let dir = tempfile::tempdir().unwrap();
    let state = Sum::default();
    let log = start(dir.path(), state.clone()).await;
    let command = Bytes::from(vec![1; COMMAND_BYTES]);
    let settings = settings(dir.path());
    // The log keeps growing while a snapshot is written. The bound is still far below the 64 MiB
    // that this test writes.
    let bound = 16 * settings.limits.snapshot_log_bytes + settings.storage.keep_log_bytes;
    assert!(bound < 2048 * COMMAND_BYTES as u64 / 8);
    for _ in 0..2048 {
        log.propose(command.clone()).await.unwrap();
        until("the log is purged", || log.status().log_bytes < bound).await;
    }
    let is_small = || bytes_on_disk(dir.path()) <= 6 * settings.storage.journal_file_bytes;
    until("old journal files are deleted", is_small).await;
    log.shutdown().await;
    drop(log);

    let again = Sum::default();
    let log = start(dir.path(), again.clone()).await;
    assert_eq!(
        again.total.load(Ordering::Relaxed),
        2048 * COMMAND_BYTES as u64
    );
    let replayed = again.applied.load(Ordering::Relaxed) * COMMAND_BYTES as u64;
    assert!(replayed < bound, "a restart replayed {replayed} bytes");
    log.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_oversized_command_is_refused_and_the_log_keeps_working() {
    let dir = tempfile::tempdir().unwrap();
    let log = start(dir.path(), Sum::default()).await;
    let limit = settings(dir.path()).limits.command_bytes;
    let outcome = log.propose(Bytes::from(vec![1; limit + 1])).await;
    assert!(
        matches!(outcome, Err(metad_log::ProposeError::TooLarge { .. })),
        "{outcome:?}"
    );
    log.propose(Bytes::from(vec![1; limit])).await.unwrap();
    log.shutdown().await;
}
