//! Keeps a member going on a full disk (ADR 30).
//!
//! The journal then reuses the files that it has. To free one, the member takes a snapshot early
//! and purges all that it covers. The file `reserve` holds space for that snapshot.

use super::machine::AppliedProgress;
use super::store::LogStore;
use super::types::Raft;
use parking_lot::Mutex;
use seamlog_journal::Disk;
use seamlog_wire::Tick;
use seamlog_wire::space::{DiskSpace, SpaceGauge};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How often the member reads its free space, and repeats a snapshot that did not fit.
pub const CHECK_EVERY: Duration = Duration::from_millis(500);
/// The disk counts as full when it has no room for this many journal files.
const FULL_BELOW_FILES: u64 = 8;
/// The forecast of when the disk will be full averages its growth over this many milliseconds.
const TREND_MS: u64 = 900_000;

/// The free bytes and the condition of the member's disk; `None` before the first reading.
pub type Reading = Arc<Mutex<Option<(u64, DiskSpace)>>>;

pub struct SpaceWatch {
    pub raft: Raft,
    pub store: LogStore,
    pub progress: Arc<AppliedProgress>,
    /// The data folder.
    pub home: Arc<dyn Disk>,
    pub journal_file_bytes: u64,
    pub reading: Reading,
}

impl SpaceWatch {
    /// Runs until its task is aborted or openraft stops.
    pub async fn run(self) {
        let file_bytes = self.journal_file_bytes;
        let mut gauge = SpaceGauge::new(0, FULL_BELOW_FILES * file_bytes, TREND_MS);
        let began = Instant::now();
        loop {
            let home = self.home.clone();
            let progress = self.progress.clone();
            let read = seamlog_work::blocking(move || {
                progress.keep_reserve();
                home.free_bytes().ok().zip(home.total_bytes().ok())
            });
            if let Ok(Some((free, total))) = read.await {
                let disk = gauge.read(Tick(began.elapsed().as_micros() as u64), free, total);
                let (_, before) = self
                    .reading
                    .lock()
                    .replace((free, disk))
                    .unwrap_or_default();
                if disk.level > before.level {
                    tracing::warn!(
                        free,
                        "disk full: the member lives on its reserve; free space"
                    );
                }
                let journal = self.store.usage();
                if free < file_bytes && !journal.has_spare && journal.pinned_bytes >= file_bytes {
                    let covered = self.progress.snapshot_index.load(Ordering::Relaxed);
                    let trigger = self.raft.trigger();
                    if trigger
                        .purge_log(covered)
                        .await
                        .and(trigger.snapshot().await)
                        .is_err()
                    {
                        return;
                    }
                }
            }
            sleep(CHECK_EVERY).await;
        }
    }
}
