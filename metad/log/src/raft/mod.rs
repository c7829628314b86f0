//! The embedded Raft log: openraft, with Seamlog's journal as storage and gRPC between members. No
//! code outside this folder depends on openraft.
//!
//! | module | contents |
//! | --- | --- |
//! | `settings`, `types` | configuration; openraft's types and their encoding |
//! | `record`, `image`, `store` | the log on disk, in memory, and as openraft uses it |
//! | `machine`, `snapshot` | the applied state and its snapshot file |
//! | `peers`, `network`, `service` | connections; the calling and the answering side |
//! | `member_file`, `route` | the identity of a data folder, on disk and in each call |
//! | `greeting`, `greeter` | which folder is behind each address |
//! | `leader_probe`, `takeover` | noticing a lost leader, and replacing it early |
//! | `roster`, `membership` | adding, replacing and removing members |
//! | `bootstrap`, `bootstrap_again` | the first start, restarts, and the start after a disaster |
//! | `ready` | whether this member does its share, and its wait after a removal |
//! | `corruption`, `rollback` | cut, changed or deleted files; an older copy of the folder |
//! | `upkeep`, `space` | background tasks; a full disk |

mod bootstrap;
mod bootstrap_again;
mod corruption;
#[cfg(test)]
mod golden;
mod greeter;
mod greeting;
mod image;
mod leader_probe;
mod machine;
mod member_file;
mod membership;
mod network;
mod peers;
mod ready;
mod record;
mod rollback;
mod roster;
mod route;
mod service;
mod settings;
mod snapshot;
mod space;
mod store;
mod stored;
mod takeover;
#[cfg(test)]
mod tests;
mod types;
mod upkeep;

pub use bootstrap::{Bootstrap, check_bootstrap};
pub use bootstrap_again::StoppedMember;
pub use corruption::{CHECK_FILES_EVERY, give_up_folder};
pub use membership::MembersError;
pub use peers::Dialer;
pub use service::RaftService;
pub use settings::{RaftMember, RaftSettings, RaftStorageLimits, RaftTiming, SettingsError};

use crate::contract::{Leadership, LogStatus, MetaLog, ProposeError, StateMachine};
use bootstrap::{campaign_after_restart, form_cluster};
use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt};
use machine::{AppliedProgress, RaftMachine};
use member_file::{FolderIdentity, MemberFile};
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ClientWriteError, ForwardReason, ForwardToLeader, RaftError};
use openraft::{Config, ReadPolicy, SnapshotPolicy};
use peers::Peers;
use seamlog_grpc::raft_server::RaftServer;
use seamlog_wire::members::MemberAddr;
use snapshot::SnapshotFile;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use store::LogStore;
use thiserror::Error;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;
use types::{EncodedCommand, Raft, Types};
use upkeep::{publish_leadership, purge_by_bytes, snapshot_by_bytes};

/// Why a member cannot start.
#[derive(Debug, Error)]
pub enum StartError {
    #[error(transparent)]
    Settings(#[from] SettingsError),
    #[error("cannot open the metadata log: {0}")]
    Storage(#[from] io::Error),
    #[error("the data folder belongs to {0}; give each member its own")]
    OtherMember(String),
    /// A part of the data folder is lost, so the member may have forgotten a vote.
    #[error(
        "{0}. If most members are intact, empty the whole data folder, and this member copies \
         their log. Otherwise bootstrap the cluster again (see docs/operating/metad-members.md)"
    )]
    Incomplete(&'static str),
    /// The journal or the snapshot has lost something. Call [`give_up_folder`] next.
    #[error(
        "{0}; this folder must not vote again. If the other members can never be a majority, empty \
         it and bootstrap the cluster again (see docs/operating/metad-members.md)"
    )]
    Corrupt(String),
    #[error("`metad --force-new-cluster` was interrupted in this data folder; run it again")]
    HalfBootstrapped,
    /// openraft rejects the configuration that was derived from the settings.
    #[error("raft settings: {0}")]
    Config(#[from] openraft::ConfigError),
    /// openraft failed to start, for this reason.
    #[error("cannot start the metadata log: {0}")]
    Raft(String),
}

/// How often `caught_up` checks whether the entries found at startup have been applied.
const CATCH_UP_POLL: Duration = Duration::from_millis(2);

/// One member of an embedded Raft log.
pub struct RaftLog {
    settings: RaftSettings,
    raft: Raft,
    store: LogStore,
    peers: Arc<Peers>,
    progress: Arc<AppliedProgress>,
    disk: space::Reading,
    /// The log's last index at startup, or 0. `caught_up` waits until it is applied or
    /// truncated.
    startup_index: u64,
    leadership: watch::Receiver<Leadership>,
    /// One permit for each further proposal that may be in flight.
    in_flight: Semaphore,
    /// `shutdown` was called. Proposals are refused, and the status does not show the stop as a
    /// failure.
    stopping: AtomicBool,
    /// Set once `readiness` has seen that this member has applied all that a leader has committed.
    was_current: AtomicBool,
    /// The background tasks. They are aborted at shutdown.
    tasks: parking_lot::Mutex<JoinSet<()>>,
}

fn config_of(settings: &RaftSettings) -> Result<Config, openraft::ConfigError> {
    let (timing, limits) = (settings.timing, settings.limits);
    Config {
        cluster_name: "seamlog".to_owned(),
        heartbeat_interval: timing.heartbeat_ms,
        election_timeout_min: timing.election_min_ms,
        election_timeout_max: timing.election_max_ms,
        install_snapshot_timeout: network::SNAPSHOT_TIMEOUT.as_secs() * 1000,
        // The store limits each read in bytes. This limits the number of small entries.
        max_payload_entries: 1024,
        replication_lag_threshold: limits.snapshot_log_entries.saturating_mul(2),
        snapshot_policy: SnapshotPolicy::LogsSinceLast(limits.snapshot_log_entries),
        max_in_snapshot_log_to_keep: settings.storage.keep_log_entries,
        // Send each entry before it is durable here, so that all members sync at the same time.
        broadcast_submitted_on_append: Some(true),
        // Followers may therefore hold entries that the leader lost in a crash. If it continued in
        // its old term, it would reuse their indexes.
        enable_leader_restore: Some(false),
        enable_pre_vote: Some(true),
        backoff: Some("100ms 200ms ..1s".to_owned()),
        ..Config::default()
    }
    .validate()
}

impl RaftLog {
    /// Opens the member's data folder, restores the empty `state` from the newest snapshot, and
    /// joins the cluster. The caller must serve [`RaftLog::service`] so that other members can
    /// reach it. Does not wait for the other members or for a leader.
    ///
    /// # Errors
    /// The settings are invalid, or the data folder cannot be used.
    pub async fn start(
        settings: RaftSettings,
        state: Box<dyn StateMachine>,
        dial: Dialer,
    ) -> Result<Arc<RaftLog>, StartError> {
        settings.validate()?;
        let config = Arc::new(config_of(&settings)?);
        let home =
            seamlog_journal::open_shared_dir(&settings.data_dir).map_err(io::Error::other)?;
        corruption::finish_giving_up(&settings, &*home)?;
        let snapshot = SnapshotFile::new(home.clone());
        let cluster = state.cluster();
        let opening = seamlog_work::blocking(move || RaftMachine::open(state, snapshot));
        let machine = opening.await.map_err(io::Error::other)?;
        let machine = machine.map_err(corruption::classify)?;
        let progress = machine.progress.clone();
        let covered = progress.snapshot_index.load(Ordering::Relaxed);
        let store = LogStore::open(&settings, covered).await;
        let store = store.map_err(corruption::classify)?;
        let file = MemberFile::claim(&home, &settings.own().name, &store).await?;
        if file.bootstrapping_again {
            return Err(StartError::HalfBootstrapped);
        }
        let purged = store.image().purged;
        if purged.is_some_and(|last| last.index > covered) {
            store.close().await;
            let why = "the file `snapshot` is missing, or older than the journal";
            return Err(StartError::Corrupt(why.to_owned()));
        }
        if file.has_gone_back(&*home)? {
            store.close().await;
            return Err(StartError::Corrupt(rollback::WENT_BACK.to_owned()));
        }
        let id = file.id;
        let peers = Peers::new(
            cluster,
            settings.clone(),
            FolderIdentity::new(file, home.clone()),
            dial,
        );
        let startup_index = store.last_index();
        let was_leader = store.was_led_by(id);
        let network = network::Network(peers.clone());
        let raft = Raft::new(id, config, network, store.clone(), machine).await;
        let raft = raft.map_err(|why| StartError::Raft(why.to_string()))?;
        peers.metrics.get_or_init(|| raft.metrics());

        let (leaders, leadership) = watch::channel(Leadership::default());
        let mut tasks = JoinSet::new();
        tasks.spawn(seamlog_work::task(publish_leadership(
            raft.clone(),
            peers.clone(),
            leaders,
        )));
        tasks.spawn(seamlog_work::task(greeter::greet_all(
            raft.clone(),
            peers.clone(),
        )));
        tasks.spawn(seamlog_work::task(takeover::replace_lost_leaders(
            raft.clone(),
            peers.clone(),
        )));
        tasks.spawn(seamlog_work::task(form_cluster(
            raft.clone(),
            peers.clone(),
        )));
        tasks.spawn(seamlog_work::task(membership::replace_folders(
            raft.clone(),
            peers.clone(),
        )));
        if was_leader {
            tasks.spawn(seamlog_work::task(campaign_after_restart(
                raft.clone(),
                settings.timing.retry_pause(),
            )));
        }
        let keep_bytes = settings.storage.keep_log_bytes;
        tasks.spawn(seamlog_work::task(snapshot_by_bytes(
            raft.clone(),
            store.clone(),
        )));
        tasks.spawn(seamlog_work::task(purge_by_bytes(
            raft.clone(),
            store.clone(),
            keep_bytes,
        )));
        tasks.spawn(seamlog_work::task(corruption::watch_files(
            store.clone(),
            progress.clone(),
            peers.clone(),
        )));
        let disk = space::Reading::default();
        let watch = space::SpaceWatch {
            raft: raft.clone(),
            store: store.clone(),
            progress: progress.clone(),
            home,
            journal_file_bytes: settings.storage.journal_file_bytes,
            reading: disk.clone(),
        };
        tasks.spawn(seamlog_work::task(watch.run()));
        Ok(Arc::new(RaftLog {
            disk,
            in_flight: Semaphore::new(settings.limits.proposals),
            settings,
            raft,
            store,
            peers,
            progress,
            startup_index,
            leadership,
            stopping: AtomicBool::new(false),
            was_current: AtomicBool::new(false),
            tasks: parking_lot::Mutex::new(tasks),
        }))
    }

    /// Returns the free bytes and the condition of this member's disk, once they are known.
    pub fn disk(&self) -> Option<(u64, seamlog_wire::space::DiskSpace)> {
        *self.disk.lock()
    }

    /// Returns the gRPC service that the other members call.
    pub fn service(&self) -> RaftServer<RaftService> {
        let raft = self.raft.clone();
        let peers = self.peers.clone();
        let store = self.store.clone();
        let progress = self.progress.clone();
        RaftServer::new(RaftService {
            raft,
            peers,
            store,
            progress,
        })
        .max_decoding_message_size(peers::MESSAGE_BYTES)
        .max_encoding_message_size(peers::MESSAGE_BYTES)
    }

    /// Returns the name of each other member with its last measured round trip, or 0 if it has not
    /// been reached yet.
    pub fn round_trips_us(&self) -> Vec<(String, u64)> {
        let mut by_name = std::collections::BTreeMap::new();
        for contact in self.peers.contacts() {
            let longest = by_name.entry(contact.member.name.clone()).or_insert(0);
            *longest = contact.round_trip_us.load(Ordering::Relaxed).max(*longest);
        }
        by_name.into_iter().collect()
    }

    fn refused(&self, forward: &ForwardToLeader<Types>) -> ProposeError {
        let leader = match forward.reason {
            // This member leads but has had no recent answer from a quorum. Retry here.
            ForwardReason::LeaseExpired => Some(self.peers.identity.id()),
            ForwardReason::NotLeader | ForwardReason::LeadershipTransfer => forward.leader_id,
        };
        let members = self
            .raft
            .server_metrics()
            .borrow_watched()
            .membership_config
            .clone();
        let leader = leader.and_then(|id| Some(members.get_node(&id)?.name.clone()));
        ProposeError::NotLeader { leader }
    }

    /// Returns the other voter with the longest log; of several, the one that answered last.
    fn best_follower(&self) -> Option<u64> {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let matched = metrics.replication?;
        let acked = metrics.heartbeat?;
        let others = metrics
            .membership_config
            .voter_ids()
            .filter(|id| *id != metrics.id);
        others.max_by_key(|id| (matched.get(id), acked.get(id).map(|at| at.as_deref())))
    }
}

impl MetaLog for RaftLog {
    fn propose(&self, command: Bytes) -> BoxFuture<'_, Result<(u64, Bytes), ProposeError>> {
        Box::pin(async move {
            let _permit = self.settings.limits.admit(&command, &self.in_flight)?;
            if self.stopping.load(Ordering::Acquire) {
                return Err(ProposeError::ShuttingDown);
            }
            let write = self.raft.client_write(EncodedCommand(command));
            match self.settings.limits.in_time(write).await? {
                Ok(done) => Ok((done.log_id.index, done.data)),
                Err(RaftError::APIError(ClientWriteError::ForwardToLeader(forward))) => {
                    Err(self.refused(&forward))
                }
                Err(RaftError::APIError(ClientWriteError::LogEntryDiscarded(_))) => {
                    Err(ProposeError::Unknown("leadership changed".to_owned()))
                }
                Err(why) => Err(ProposeError::Unknown(why.to_string())),
            }
        })
    }

    fn barrier(&self) -> BoxFuture<'_, Result<(), ProposeError>> {
        use openraft::errors::LinearizableReadError::ForwardToLeader;
        let read = self.raft.ensure_linearizable(ReadPolicy::ReadIndex);
        Box::pin(async {
            match self.settings.limits.in_time(read).await? {
                Ok(_) => Ok(()),
                Err(RaftError::APIError(ForwardToLeader(forward))) => Err(self.refused(&forward)),
                Err(RaftError::APIError(why)) => Err(ProposeError::Unknown(why.to_string())),
                Err(RaftError::Fatal(_)) => Err(ProposeError::ShuttingDown),
            }
        })
    }

    fn caught_up(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            // A new folder knows less than the one that it replaces, until it has got its vote.
            let id = self.peers.identity.id();
            membership::wait_for_members(&self.raft, |now| membership::votes(now.membership(), id))
                .await;
            let joined = membership::committed(&self.raft)
                .log_id()
                .map_or(0, |id| id.index);
            // A new leader may truncate uncommitted entries that were found at startup.
            let target = || self.startup_index.min(self.store.last_index()).max(joined);
            while target() > self.progress.applied_index.load(Ordering::Acquire) {
                tokio::time::sleep(CATCH_UP_POLL).await;
            }
        })
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.clone()
    }

    fn members(&self) -> Vec<MemberAddr> {
        let committed = membership::committed(&self.raft);
        let mut members = Vec::from_iter(committed.nodes().map(|(_, member)| member.clone()));
        members.sort_by(|a, b| a.name.cmp(&b.name));
        members.dedup_by(|a, b| a.name == b.name);
        members
    }

    fn status(&self) -> LogStatus {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let failure = metrics.running_state.err().map(|why| why.to_string());
        let failure = failure.or(self.peers.reason_to_stop.get().cloned());
        let image = self.store.image();
        LogStatus {
            term: metrics.current_term,
            last_index: metrics.last_log_index.unwrap_or(0),
            applied_index: self.progress.applied_index.load(Ordering::Relaxed),
            snapshot_index: self.progress.snapshot_index.load(Ordering::Relaxed),
            purged_index: image.purged.map_or(0, |id| id.index),
            log_bytes: image.bytes,
            snapshot_bytes: self.progress.snapshot_bytes.load(Ordering::Relaxed),
            failed: failure.filter(|_| !self.stopping.load(Ordering::Acquire)),
        }
    }

    fn transfer(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            let mut leadership = self.leadership();
            let limit = Duration::from_millis(self.settings.timing.election_min_ms) * 2;
            // Try twice, because the first follower may not respond.
            for _ in 0..2 {
                let leads = leadership.borrow().is_leader;
                if let Some(to) = self.best_follower().filter(|_| leads)
                    && self.raft.trigger().transfer_leader(to).await.is_ok()
                {
                    drop(timeout(limit, leadership.wait_for(|now| !now.is_leader)).await);
                }
            }
        })
    }

    fn shutdown(&self) -> BoxFuture<'_, ()> {
        async move {
            self.stopping.store(true, Ordering::Release);
            self.tasks.lock().abort_all();
            if let Err(why) = self.raft.shutdown().await {
                tracing::warn!(%why, "the metadata log did not shut down cleanly");
            }
            self.store.close().await;
        }
        .boxed()
    }
}
