//! A [`MetaLog`] in an etcd cluster, for operators who run one already.
//!
//! The leader writes each command as a key of its own, on the condition that it still leads. The
//! revision of that write is the command's index. Every member watches these keys and applies them
//! in revision order.
//!
//! This is a separate crate because building `etcd-client` needs `protoc`.

mod election;
mod fill;
mod follow;
mod keys;
mod settings;
mod shared;
mod store;

pub use fill::fill_empty_log;
pub use settings::{EtcdSettings, SettingsError, TlsFiles};

use bytes::Bytes;
use follow::LogWatcher;
use futures::future::BoxFuture;
use metad_log::{Leadership, LogStatus, MetaLog, ProposeError, StateMachine};
use shared::MemberState;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use store::{EtcdStore, StoreError};
use thiserror::Error;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;

/// A starting member gives up if it has not read the log within this time.
const START_TIMEOUT: Duration = Duration::from_secs(20);

/// Why a member cannot start.
#[derive(Debug, Error)]
pub enum StartError {
    #[error(transparent)]
    Settings(#[from] SettingsError),
    /// The log was not read within the start timeout, or its snapshot cannot be restored. The text
    /// gives the last error.
    #[error("the metadata log cannot be read from etcd: {0}")]
    Unreachable(String),
    /// The fields are the prefixes of this log's keys. Other keys may lie beside them.
    #[error(
        "etcd has a log or a leader below this prefix; to replace that log, stop all members, \
         run `etcdctl del --prefix {log}` and `etcdctl del --prefix {images}`, and try again"
    )]
    NotEmpty { log: String, images: String },
}

/// One member of a log in etcd. Members talk only to etcd, never to each other.
pub struct EtcdLog {
    shared: Arc<MemberState>,
    /// One permit for each further proposal that may be in flight.
    in_flight: Semaphore,
    /// The number of the next proposal. With the term, it makes the proposal's key unique.
    next_proposal: AtomicU64,
    /// `shutdown` was called.
    stopping: AtomicBool,
    /// The task that applies the log and the task that runs elections.
    tasks: parking_lot::Mutex<JoinSet<()>>,
}

impl EtcdLog {
    /// Applies the log in etcd to the empty `state`, and then keeps following it. The member also
    /// starts to campaign; this call does not wait for a leader.
    ///
    /// # Errors
    /// The settings are invalid, or the log cannot be read from any endpoint.
    pub async fn start(
        settings: EtcdSettings,
        state: Box<dyn StateMachine>,
    ) -> Result<Arc<EtcdLog>, StartError> {
        settings.validate()?;
        let shared = Arc::new(MemberState::new(settings));
        let mut tasks = JoinSet::new();
        tasks.spawn(LogWatcher::new(shared.clone(), state).run());
        tasks.spawn(election::run(shared.clone()));
        let loaded = tokio::select! {
            () = shared.wait_until_applied(1) => true,
            _ = tasks.join_next() => false,
            () = tokio::time::sleep(START_TIMEOUT) => false,
        };
        if !loaded {
            let why = shared.last_error.lock().take();
            let why = why.unwrap_or_else(|| format!("no answer within {START_TIMEOUT:?}"));
            return Err(StartError::Unreachable(why));
        }
        Ok(Arc::new(EtcdLog {
            in_flight: Semaphore::new(shared.settings.limits.proposals),
            shared,
            next_proposal: AtomicU64::new(0),
            stopping: AtomicBool::new(false),
            tasks: parking_lot::Mutex::new(tasks),
        }))
    }

    fn not_leader(&self) -> ProposeError {
        let leader = self.shared.election().leader.map(|leader| leader.name);
        ProposeError::NotLeader { leader }
    }

    /// Returns the term in which this member leads, and its connection to etcd.
    fn as_leader(&self) -> Result<(u64, EtcdStore), ProposeError> {
        if self.stopping.load(Ordering::Acquire) {
            return Err(ProposeError::ShuttingDown);
        }
        let term = self.shared.term();
        let store = self.shared.store.borrow().clone();
        term.zip(store).ok_or_else(|| self.not_leader())
    }

    /// Converts the result of a write, and notes that the watch must deliver its revision.
    fn written(&self, result: Result<u64, StoreError>) -> Result<u64, ProposeError> {
        let index = result.map_err(|why| match why {
            StoreError::Rejected => self.not_leader(),
            why => ProposeError::Unknown(why.to_string()),
        })?;
        self.shared.last_written.fetch_max(index, Ordering::Relaxed);
        Ok(index)
    }
}

impl MetaLog for EtcdLog {
    fn propose(&self, command: Bytes) -> BoxFuture<'_, Result<(u64, Bytes), ProposeError>> {
        let limits = &self.shared.settings.limits;
        let commit = async move {
            let _permit = limits.admit(&command, &self.in_flight)?;
            let (term, store) = self.as_leader()?;
            let number = self.next_proposal.fetch_add(1, Ordering::Relaxed);
            let key = store.keys.entry(term, number);
            let response = self.shared.subscribe_to_response(&key);
            // Never retry: the first write may have been applied, snapshotted and deleted by then.
            let index = self.written(store.put(term, &key, &command).await)?;
            let stopped = |_| ProposeError::Unknown("this member is stopping".to_owned());
            Ok((index, response.await.map_err(stopped)?))
        };
        Box::pin(async { limits.in_time(commit).await? })
    }

    fn barrier(&self) -> BoxFuture<'_, Result<(), ProposeError>> {
        let barrier = async {
            let (term, store) = self.as_leader()?;
            let index = self.written(store.put(term, &store.keys.barrier, b"").await)?;
            self.shared.wait_until_applied(index).await;
            Ok(())
        };
        Box::pin(async { self.shared.settings.limits.in_time(barrier).await? })
    }

    fn caught_up(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {}) // `start` has applied the whole log.
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.shared.leadership.subscribe()
    }

    fn status(&self) -> LogStatus {
        LogStatus {
            term: self.shared.leadership.borrow().term,
            ..self.shared.status.lock().clone()
        }
    }

    fn transfer(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            let mut leadership = self.leadership();
            if leadership.borrow().is_leader {
                self.shared.resign.notify_one();
                let resigned = leadership.wait_for(|now| !now.is_leader);
                drop(tokio::time::timeout(self.shared.settings.lease, resigned).await);
            }
        })
    }

    fn shutdown(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            self.stopping.store(true, Ordering::Release);
            let mut tasks = std::mem::take(&mut *self.tasks.lock());
            tasks.shutdown().await;
            self.shared.set_own_term(None);
            self.shared.proposers.lock().clear();
        })
    }
}
