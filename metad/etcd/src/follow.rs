//! The task that applies the log to a member's state, on the leader and on all other members.
//!
//! It reads the whole log from one endpoint and then watches for changes. If the endpoint fails, it
//! starts over with the next one. On the leader it also takes the snapshots.

use super::keys::Keys;
use super::shared::MemberState;
use super::store::{EtcdStore, LeaderKey, LoadedLog, SnapshotKey, StoreError, unsigned};
use etcd_client::{Event, EventType, KeyValue};
use metad_log::{RestoreError, StateMachine};
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use thiserror::Error;
use tokio::task::JoinSet;

/// The pause before the next endpoint is tried.
const PAUSE: Duration = Duration::from_millis(200);

/// Why the task stopped using an endpoint. `Restore`, `WentBack` and another format stop the log
/// for good.
#[derive(Debug, Error)]
enum SessionEnd {
    /// A call to etcd failed, or returned unusable data.
    #[error(transparent)]
    EtcdStore(#[from] StoreError),
    /// etcd closed or canceled the watch, for this reason.
    #[error("the watch ended: {0}")]
    Ended(String),
    #[error("etcd has compacted changes that the watch lacks, so the member reads the log again")]
    Compacted,
    #[error("the watch does not deliver changes that etcd has committed")]
    Stuck,
    #[error(transparent)]
    Restore(#[from] RestoreError),
    /// etcd has lost commands that this member applied. Continuing would make members diverge.
    #[error(
        "etcd has lost commands, as after a restore from a snapshot; bring back its newer data, \
         or stop all members and run `metad --force-new-cluster --from-node ADDRESS` on one"
    )]
    WentBack,
}

/// An applied entry whose key still exists in etcd.
struct EntryInEtcd {
    /// The entry's log index, which is the etcd revision that wrote it.
    index: u64,
    key: Vec<u8>,
    /// The size of the command.
    bytes: u64,
}

/// Applies the log in etcd to one member's state.
pub struct LogWatcher {
    shared: Arc<MemberState>,
    state: Box<dyn StateMachine>,
    /// The last index that `state` contains, or 0.
    applied: u64,
    /// The [`fingerprint`] of the last command that was applied; `None` after a snapshot was.
    last_command: Option<(u64, u32)>,
    /// The applied entries that etcd still stores, oldest first. The leader deletes them after its
    /// next snapshot.
    entries: VecDeque<EntryInEtcd>,
    /// The number of `entries` after the newest snapshot, or all without one. At
    /// `snapshot_log_entries`, the leader takes a snapshot.
    uncovered: u64,
    /// The task that is writing a snapshot, if there is one.
    saving: JoinSet<()>,
}

impl LogWatcher {
    /// Creates a watcher for the empty `state`. It reads nothing until [`LogWatcher::run`].
    pub fn new(shared: Arc<MemberState>, state: Box<dyn StateMachine>) -> Self {
        LogWatcher {
            shared,
            state,
            applied: 0,
            last_command: None,
            entries: VecDeque::new(),
            uncovered: 0,
            saving: JoinSet::new(),
        }
    }

    /// Follows the log. Returns only after a fatal error, which it stores in the log's status.
    pub async fn run(mut self) {
        let endpoints = self.shared.settings.endpoints.clone();
        for endpoint in endpoints.iter().cycle() {
            let Err(why) = self.session(endpoint).await;
            self.shared.store.send_replace(None);
            if matches!(
                why,
                SessionEnd::Restore(_)
                    | SessionEnd::EtcdStore(StoreError::Format(_))
                    | SessionEnd::WentBack
            ) {
                tracing::error!(%why, "the metadata log stops");
                *self.shared.last_error.lock() = Some(why.to_string());
                self.shared.status.lock().failed = Some(why.to_string());
                return;
            }
            let why = format!("{endpoint}: {why}");
            let before = self.shared.last_error.lock().replace(why.clone());
            if before.as_ref() != Some(&why) {
                tracing::warn!(
                    why,
                    "cannot follow the log in etcd; trying the next endpoint"
                );
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn session(&mut self, endpoint: &str) -> Result<std::convert::Infallible, SessionEnd> {
        let shared = self.shared.clone();
        let store = EtcdStore::connect(&shared.settings, endpoint).await?;
        // After a restore of etcd, a snapshot at exactly `applied` may hold another state. A member
        // that has kept its term knows that nobody else wrote one.
        let known = match shared.term() {
            Some(_) => self.applied,
            None => self.applied.saturating_sub(1),
        };
        let loaded = store.load(known).await?;
        let from = loaded.revision;
        if from < *shared.applied_revision.borrow() || !self.is_known(&loaded) {
            return Err(SessionEnd::WentBack);
        }
        self.adopt(loaded)?;
        let mut events = store.watch(from).await?;
        shared.store.send_replace(Some(store.clone()));
        if shared.last_error.lock().take().is_some() {
            tracing::info!(endpoint, "the metadata log follows etcd again");
        }
        let mut failure = std::pin::pin!(detect_failure(&shared, &store));
        loop {
            let next = tokio::select! {
                next = events.message() => next.map_err(StoreError::from)?,
                why = &mut failure => return Err(why),
            };
            let next = next.ok_or_else(|| SessionEnd::Ended("closed".to_owned()))?;
            if next.compact_revision() > 0 {
                return Err(SessionEnd::Compacted);
            }
            if next.canceled() {
                return Err(SessionEnd::Ended(next.cancel_reason().to_owned()));
            }
            for event in next.events() {
                self.on_event(event, &store.keys)?;
            }
            if let Some(last) = next.events().last().and_then(Event::kv) {
                shared
                    .applied_revision
                    .send_replace(unsigned(last.mod_revision()));
            }
            self.snapshot_if_due(&store);
        }
    }

    /// Returns true if etcd still has the last applied command, as an entry or in a snapshot.
    fn is_known(&self, loaded: &LoadedLog) -> bool {
        let covered = loaded.snapshot.map_or(0, |snapshot| snapshot.index);
        let is_last_applied = |entry: &KeyValue| Some(fingerprint(entry)) == self.last_command;
        self.applied <= covered || loaded.entries.iter().any(is_last_applied)
    }

    /// Brings the state up to the revision that was loaded.
    fn adopt(&mut self, loaded: LoadedLog) -> Result<(), SessionEnd> {
        if let (Some(snapshot), Some(image)) = (loaded.snapshot, &loaded.image) {
            self.state.restore(snapshot.index, image)?;
            self.applied = snapshot.index;
            self.last_command = None;
        }
        self.entries.clear();
        self.uncovered = 0;
        self.shared.status.lock().log_bytes = 0;
        for entry in &loaded.entries {
            self.apply(entry);
        }
        if let Some(snapshot) = loaded.snapshot {
            self.note_snapshot(snapshot);
        }
        self.shared.first_revision.get_or_init(|| loaded.revision);
        self.shared.note_leader(loaded.revision, loaded.leader);
        self.shared.applied_revision.send_replace(loaded.revision);
        Ok(())
    }

    fn on_event(&mut self, event: &Event, keys: &Keys) -> Result<(), SessionEnd> {
        let Some(kv) = event.kv() else { return Ok(()) };
        let is_put = event.event_type() == EventType::Put;
        let is_entry = kv.key().starts_with(keys.entries.as_bytes());
        if kv.key() == keys.leader.as_bytes() {
            let leader = is_put.then(|| LeaderKey::of(kv));
            self.shared.note_leader(unsigned(kv.mod_revision()), leader);
        } else if is_put && kv.key() == keys.snapshot.as_bytes() {
            self.note_snapshot(SnapshotKey::of(kv)?);
        } else if is_put && is_entry {
            self.apply(kv);
        } else if is_entry && let Some(at) = self.entries.iter().position(|e| e.key == kv.key()) {
            self.entries.remove(at);
        }
        Ok(())
    }

    fn apply(&mut self, entry: &KeyValue) {
        let index = unsigned(entry.mod_revision());
        let key = entry.key().to_vec();
        let bytes = entry.value().len() as u64;
        if index > self.applied {
            let response = self.state.apply(index, entry.value());
            self.applied = index;
            self.last_command = Some(fingerprint(entry));
            if let Some(proposer) = self.shared.proposers.lock().remove(&key) {
                drop(proposer.send(response));
            }
        }
        self.entries.push_back(EntryInEtcd { index, key, bytes });
        self.uncovered += 1;
        let mut status = self.shared.status.lock();
        status.log_bytes += bytes;
        status.last_index = self.applied;
        status.applied_index = self.applied;
    }

    /// Updates the log's figures for a new snapshot. The leader that took it deletes the entries.
    fn note_snapshot(&mut self, snapshot: SnapshotKey) {
        let mut status = self.shared.status.lock();
        status.snapshot_index = snapshot.index;
        status.purged_index = snapshot.index;
        status.snapshot_bytes = snapshot.bytes;
        let newer = || self.entries.iter().filter(|e| e.index > snapshot.index);
        self.uncovered = newer().count() as u64;
        status.log_bytes = newer().map(|entry| entry.bytes).sum();
    }

    /// Starts a snapshot if this member leads and the log has grown past its limits.
    fn snapshot_if_due(&mut self, store: &EtcdStore) {
        while self.saving.try_join_next().is_some() {}
        let limits = self.shared.settings.limits;
        let log_bytes = self.shared.status.lock().log_bytes;
        let is_long =
            self.uncovered >= limits.snapshot_log_entries || log_bytes >= limits.snapshot_log_bytes;
        if !is_long || !self.saving.is_empty() {
            return;
        }
        // Wait until all writes of earlier terms are applied: they may include a newer snapshot.
        let applied_revision = *self.shared.applied_revision.borrow();
        let Some(term) = self.shared.term().filter(|term| *term <= applied_revision) else {
            return;
        };
        let index = self.applied;
        let image = self.state.snapshot();
        let keys: Vec<Vec<u8>> = self.entries.iter().map(|entry| entry.key.clone()).collect();
        let store = store.clone();
        self.saving.spawn(async move {
            match store.save(term, index, &image, &keys).await {
                Ok(()) => tracing::debug!(index, bytes = image.len(), "saved a metadata snapshot"),
                Err(StoreError::Rejected) => {}
                Err(why) => tracing::warn!(index, %why, "cannot save a snapshot; will try again"),
            }
        });
    }
}

/// Returns a command's index and checksum. The index alone does not identify it, because a restored
/// etcd gives its revisions out again.
fn fingerprint(entry: &KeyValue) -> (u64, u32) {
    (
        unsigned(entry.mod_revision()),
        crc32c::crc32c(entry.value()),
    )
}

/// Returns when the endpoint fails a quorum read, or when its watch misses a change for half a
/// lease. An etcd member with a hung disk does both, but keeps its connections open.
async fn detect_failure(shared: &MemberState, store: &EtcdStore) -> SessionEnd {
    loop {
        let expected = shared.last_written.load(Ordering::Relaxed);
        let before = shared.election().leader;
        let by_quorum = match tokio::time::timeout(shared.settings.lease, store.leader()).await {
            Ok(Ok(leader)) => leader,
            Ok(Err(why)) => return why.into(),
            Err(_) => return StoreError::Timeout.into(),
        };
        tokio::time::sleep(shared.settings.lease / 2).await;
        let now = shared.election();
        let missed = match by_quorum {
            Some(leader) => now.revision < leader.term,
            // The key was deleted, and the watch still shows the same leader.
            None => now.leader.is_some() && now.leader == before,
        };
        if missed || *shared.applied_revision.borrow() < expected {
            return SessionEnd::Stuck;
        }
    }
}
