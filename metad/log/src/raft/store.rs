//! openraft's log storage: writes go to the journal, and reads come from memory.
//!
//! The journal keeps the order of its records, so votes, appends, truncations and purges become
//! durable in the order in which openraft asked for them.

use super::image::LogImage;
use super::record::LogRecord;
use super::settings::RaftSettings;
use super::types::{Entry, LogId, Types, Vote};
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{LogState, OptionalSend, RaftLogReader};
use parking_lot::{Mutex, RwLock, RwLockReadGuard};
use seamlog_journal::{CompleteWhen, Journal, JournalConfig, JournalError, Lsn};
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{Notify, oneshot};

/// The most bytes of entries in one replication message. Well below the gRPC message limit.
const READ_BYTES: u64 = 1 << 20;
/// The pause before a write is retried when the journal's queue is full.
const FULL_PAUSE: Duration = Duration::from_millis(1);

/// A member's Raft log. Clones share it.
#[derive(Clone)]
pub struct LogStore {
    journal: Journal,
    /// The vote and the kept entries in memory. An entry appears here before it is durable.
    image: Arc<RwLock<LogImage>>,
    /// The bytes appended since `snapshot_due` was last notified. At startup it is the size of the
    /// replayed entries that the snapshot does not cover. Snapshots do not reset it.
    since_snapshot: Arc<AtomicU64>,
    /// The value of `since_snapshot` at which a snapshot is due.
    snapshot_log_bytes: u64,
    /// Notified by each append after which `since_snapshot` is at least `snapshot_log_bytes`.
    pub snapshot_due: Arc<Notify>,
}

/// Opens the journal and builds the image from its records. Blocks on the disk.
fn replay(config: JournalConfig) -> io::Result<(Journal, LogImage)> {
    let mut replayed = Ok(LogImage::default());
    let each_record = |lsn: Lsn, bytes: bytes::Bytes| {
        if let Ok(image) = &mut replayed
            && let Err(why) = LogRecord::decode(&bytes)
                .and_then(|record| image.replay(record, lsn.0, bytes.len() as u64))
        {
            replayed = Err(io::Error::new(why.kind(), format!("record {lsn}: {why}")));
        }
    };
    let (journal, report) = Journal::open(config, each_record).map_err(io::Error::other)?;
    let image = replayed?;
    image.check()?;
    tracing::info!(records = report.entries, last = ?image.last(), "metadata log opened");
    Ok((journal, image))
}

impl LogStore {
    /// Opens or creates the member's journal, and replays all of it. Fails if the log has a hole.
    ///
    /// `covered` is the last index in the member's snapshot, or 0. Its only effect is that the
    /// entries after it count toward the next snapshot; no entry is skipped or purged.
    pub async fn open(settings: &RaftSettings, covered: u64) -> io::Result<LogStore> {
        let config = JournalConfig {
            file_bytes: settings.storage.journal_file_bytes,
            spare_files: 1,
            keep_files: 4,
            max_entry_bytes: settings.limits.command_bytes + (64 << 10),
            ..JournalConfig::new(settings.data_dir.join("journal"))
        };
        let opening = seamlog_work::blocking(move || replay(config));
        let (journal, image) = opening.await.map_err(io::Error::other)??;
        Ok(LogStore {
            journal,
            since_snapshot: Arc::new(image.bytes_after(covered).into()),
            image: Arc::new(RwLock::new(image)),
            snapshot_log_bytes: settings.limits.snapshot_log_bytes,
            snapshot_due: Arc::default(),
        })
    }

    pub fn usage(&self) -> seamlog_journal::JournalUsage {
        self.journal.usage()
    }

    /// Checks the journal's files, and returns the journal's failure if it has one. Blocks.
    pub fn check_files(&self) -> Option<JournalError> {
        self.journal.check_files();
        self.journal.failed()
    }

    /// Locks the in-memory log for reading.
    pub fn image(&self) -> RwLockReadGuard<'_, LogImage> {
        self.image.read()
    }

    /// Returns the index of the last entry, committed or not. If all entries are purged, returns
    /// that of the last purged one. Returns 0 for a new log.
    pub fn last_index(&self) -> u64 {
        self.image().last().map_or(0, |last| last.index)
    }

    /// Returns true if the stored vote shows member `id` as the elected leader.
    pub fn was_led_by(&self, id: u64) -> bool {
        let vote = self.image().vote;
        vote.is_some_and(|vote| vote.is_committed() && vote.leader_id().node_id == id)
    }

    /// Flushes and closes the journal. A failure is only logged.
    pub async fn close(&self) {
        let journal = self.journal.clone();
        let why = match seamlog_work::blocking(move || journal.shutdown()).await {
            Ok(Ok(())) => return,
            Ok(Err(why)) => why.to_string(),
            Err(why) => why.to_string(),
        };
        tracing::error!(%why, "the journal of the metadata log did not close cleanly");
    }

    /// Queues a record, waiting while the journal's queue is full. Returns the record's position
    /// and size. `done` is called when the record is durable or has failed.
    async fn queue(
        &self,
        record: &LogRecord,
        done: impl FnOnce(io::Result<()>) + Send + 'static,
    ) -> io::Result<(Lsn, u64)> {
        let bytes = record.encode()?;
        // A full journal drops its completion, so each attempt gets only a handle to `done`.
        let done = Arc::new(Mutex::new(Some(done)));
        loop {
            let done = done.clone();
            let notify = Box::new(move |outcome: Result<Lsn, JournalError>| {
                if let Some(done) = done.lock().take() {
                    done(outcome.map(drop).map_err(io::Error::other));
                }
            });
            match self
                .journal
                .append(bytes.clone(), CompleteWhen::Synced, notify)
            {
                Ok(lsn) => return Ok((lsn, bytes.len() as u64)),
                Err(JournalError::Overloaded { .. }) => tokio::time::sleep(FULL_PAUSE).await,
                Err(why) => return Err(io::Error::other(why)),
            }
        }
    }

    /// Journals a record, waits until it is durable, and only then applies it to the image.
    pub async fn write(&self, record: LogRecord) -> io::Result<()> {
        let (done, durable) = oneshot::channel();
        let (lsn, _) = self.queue(&record, |result| _ = done.send(result)).await?;
        durable
            .await
            .map_err(|_| io::Error::other(JournalError::Closed))??;
        self.image.write().apply(record, lsn.0, 0)
    }
}

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, io::Error> {
        let start = match range.start_bound() {
            Bound::Included(start) => *start,
            Bound::Excluded(before) => before.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(last) => last.saturating_add(1),
            Bound::Excluded(end) => *end,
            Bound::Unbounded => u64::MAX,
        };
        Ok(self.image().read(start, end, u64::MAX))
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(self.image().vote)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        Ok(self.image().read(start, end, READ_BYTES))
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = LogStore;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, io::Error> {
        let image = self.image();
        Ok(LogState {
            last_purged_log_id: image.purged,
            last_log_id: image.last(),
        })
    }

    async fn get_log_reader(&mut self) -> LogStore {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        self.write(LogRecord::Vote(*vote)).await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        // The next entry's record stores this. It only speeds up a restart, so it needs no sync.
        self.image.write().committed = committed;
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        let image = self.image();
        // A crash may have lost the entry that is named as committed.
        Ok(image.committed.filter(|id| Some(*id) <= image.last()))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let committed = self.image().committed;
        let mut entries = entries.into_iter().peekable();
        let mut callback = Some(callback);
        let mut added = 0;
        while let Some(entry) = entries.next() {
            // The journal completes records in order, and fails all records after a failed one. So
            // the last entry's outcome stands for all.
            let callback = callback.take_if(|_| entries.peek().is_none());
            let done = |outcome| _ = callback.map(|callback| callback.io_completed(outcome));
            let record = LogRecord::Entry { committed, entry };
            let (lsn, bytes) = self.queue(&record, done).await?;
            added += bytes;
            // The entry is readable before it is durable, so followers can write it in parallel.
            self.image.write().apply(record, lsn.0, bytes)?;
        }
        if let Some(callback) = callback {
            callback.io_completed(Ok(())); // There were no entries.
        }
        let since = self.since_snapshot.fetch_add(added, Ordering::Relaxed) + added;
        if since >= self.snapshot_log_bytes {
            self.since_snapshot.store(0, Ordering::Relaxed);
            self.snapshot_due.notify_one();
        }
        Ok(())
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> Result<(), io::Error> {
        self.write(LogRecord::Truncate { after: last_log_id }).await
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), io::Error> {
        self.image.write().purge(log_id);
        let base = self.image().base();
        let (done, durable) = oneshot::channel();
        let (lsn, _) = self.queue(&base, |result| _ = done.send(result)).await?;
        self.image.write().apply(base, lsn.0, 0)?;
        // Older records may be deleted only when the `Base` record that replaces them is durable.
        let journal = self.journal.clone();
        let below = self.image().release_below();
        seamlog_work::spawn(async move {
            if let (Ok(Ok(_)), Some(below)) = (durable.await, below) {
                journal.release(Lsn(below));
            }
        });
        Ok(())
    }
}
