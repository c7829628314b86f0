//! Connects a [`StateMachine`] to openraft. The state lives in memory, and is rebuilt at startup
//! from the snapshot file and the entries after it.

use super::snapshot::SnapshotFile;
use super::types::{LogId, Snapshot, SnapshotMeta, StoredMembership, Types};
use crate::contract::StateMachine;
use bytes::Bytes;
use futures::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// What the state machine shares with snapshot builders and with status queries.
pub struct AppliedProgress {
    /// The last index that the state contains, from an applied entry or a restored snapshot, or 0.
    pub applied_index: AtomicU64,
    /// The last index that the newest snapshot covers, or 0.
    pub snapshot_index: AtomicU64,
    /// The size of the newest snapshot's serialized state, or 0.
    pub snapshot_bytes: AtomicU64,
    file: SnapshotFile,
    /// A copy of the snapshot in `file`, if any. The lock is held while the file is written.
    newest: Mutex<Option<Snapshot>>,
}

impl AppliedProgress {
    fn note_snapshot(&self, snapshot: &Snapshot) {
        let index = last_index(snapshot);
        let bytes = snapshot.snapshot.len() as u64;
        self.snapshot_index.store(index, Ordering::Relaxed);
        self.snapshot_bytes.store(bytes, Ordering::Relaxed);
    }

    /// Reserves disk space for the next snapshot, as far as the disk has any. Blocks.
    pub fn keep_reserve(&self) {
        // A snapshot that is being written may need the space right now.
        if let Some(_idle) = self.newest.try_lock()
            && let Err(error) = self
                .file
                .reserve(self.snapshot_bytes.load(Ordering::Relaxed))
        {
            tracing::debug!(%error, "cannot reserve room for the next snapshot");
        }
    }

    /// Writes the newest snapshot again if its file was deleted or changed. Blocks.
    pub fn restore_file(&self) -> io::Result<()> {
        let newest = self.newest.lock();
        if let Some(snapshot) = &*newest
            && self.file.has_changed()?
        {
            self.file.write(&snapshot.meta, &snapshot.snapshot)?;
            tracing::warn!(
                "the file `snapshot` was deleted or changed; the member has restored it"
            );
        }
        Ok(())
    }

    /// Like [`Self::try_save`], but waits while the disk is full. An error would stop the member.
    async fn save(self: Arc<Self>, snapshot: Snapshot) -> io::Result<()> {
        let mut warned = false;
        loop {
            match self.clone().try_save(snapshot.clone()).await {
                Err(error) if seamlog_journal::is_full(&error) => {}
                saved => return saved,
            }
            if !std::mem::replace(&mut warned, true) {
                tracing::warn!("disk full: a snapshot waits for room; free space");
            }
            tokio::time::sleep(super::space::CHECK_EVERY).await;
        }
    }

    /// Makes `snapshot` durable, unless a newer one was installed while it was being built.
    async fn try_save(self: Arc<Self>, snapshot: Snapshot) -> io::Result<()> {
        let saving = seamlog_work::blocking(move || {
            let mut newest = self.newest.lock();
            if newest.as_ref().and_then(|old| old.meta.last_log_id) <= snapshot.meta.last_log_id {
                self.file.write(&snapshot.meta, &snapshot.snapshot)?;
                self.note_snapshot(newest.insert(snapshot));
            }
            Ok(())
        });
        saving.await.map_err(io::Error::other)?
    }
}

fn last_index(snapshot: &Snapshot) -> u64 {
    snapshot.meta.last_log_id.map_or(0, |id| id.index)
}

/// A [`StateMachine`] with the bookkeeping that openraft needs.
pub struct RaftMachine {
    state: Box<dyn StateMachine>,
    /// The last entry that `state` contains, applied or restored from a snapshot. `None` at first.
    applied: Option<LogId>,
    /// The last applied set of members.
    membership: StoredMembership,
    pub progress: Arc<AppliedProgress>,
}

impl RaftMachine {
    /// Restores the empty `state` from `file`, if a snapshot exists. Blocks on the disk. Fails if
    /// the snapshot is corrupt.
    pub fn open(state: Box<dyn StateMachine>, file: SnapshotFile) -> io::Result<Self> {
        let on_disk = file.read()?;
        let newest = on_disk.map(|(meta, snapshot)| Snapshot { meta, snapshot });
        let progress = Arc::new(AppliedProgress {
            applied_index: 0.into(),
            snapshot_index: 0.into(),
            snapshot_bytes: 0.into(),
            file,
            newest: Mutex::new(newest.clone()),
        });
        let mut machine = RaftMachine {
            state,
            applied: None,
            membership: StoredMembership::default(),
            progress,
        };
        if let Some(snapshot) = newest {
            machine.progress.note_snapshot(&snapshot);
            machine.restore(snapshot)?;
        }
        Ok(machine)
    }

    fn restore(&mut self, snapshot: Snapshot) -> io::Result<()> {
        let index = last_index(&snapshot);
        let restored = self.state.restore(index, &snapshot.snapshot);
        restored.map_err(|why| io::Error::new(io::ErrorKind::InvalidData, why))?;
        self.applied = snapshot.meta.last_log_id;
        self.membership = snapshot.meta.last_membership;
        self.progress.applied_index.store(index, Ordering::Relaxed);
        Ok(())
    }
}

/// Writes an already serialized state to disk while later commands are applied.
pub struct SnapshotWriter {
    snapshot: Snapshot,
    progress: Arc<AppliedProgress>,
}

impl RaftSnapshotBuilder<Types> for SnapshotWriter {
    type SnapshotData = Bytes;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        self.progress.clone().save(self.snapshot.clone()).await?;
        Ok(self.snapshot.clone())
    }
}

impl RaftStateMachine<Types> for RaftMachine {
    type SnapshotData = Bytes;
    type SnapshotBuilder = SnapshotWriter;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<Types>, io::Error>> + Unpin + OptionalSend,
    {
        while let Some(next) = entries.next().await {
            let (entry, responder) = next?;
            let index = entry.log_id.index;
            let response = match entry.payload {
                EntryPayload::Blank => Bytes::new(),
                EntryPayload::Normal(command) => self.state.apply(index, &command.0),
                EntryPayload::Membership(membership) => {
                    self.membership = StoredMembership::new(Some(entry.log_id), membership);
                    Bytes::new()
                }
            };
            self.applied = Some(entry.log_id);
            self.progress.applied_index.store(index, Ordering::Relaxed);
            if let Some(responder) = responder {
                responder.send(response);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotWriter {
        let meta = SnapshotMeta {
            last_log_id: self.applied,
            last_membership: self.membership.clone(),
        };
        let snapshot = Bytes::from(self.state.snapshot());
        SnapshotWriter {
            snapshot: Snapshot { meta, snapshot },
            progress: self.progress.clone(),
        }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: Bytes) -> io::Result<()> {
        let meta = meta.clone();
        let snapshot = Snapshot { meta, snapshot };
        // The snapshot must be durable first: openraft purges the log below it after this call.
        self.progress.clone().save(snapshot.clone()).await?;
        self.restore(snapshot)
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        Ok(self.progress.newest.lock().clone())
    }
}
