//! The state that one member's two tasks and its callers share.

use super::settings::EtcdSettings;
use super::store::{EtcdStore, LeaderKey};
use bytes::Bytes;
use metad_log::{Leadership, LogStatus};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::sync::atomic::AtomicU64;
use tokio::sync::{Notify, oneshot, watch};

#[derive(Default)]
pub struct MemberState {
    pub settings: EtcdSettings,
    /// The connection to the current endpoint. `None` until the log is read, while the member
    /// reconnects, and after a fatal error.
    pub store: watch::Sender<Option<EtcdStore>>,
    /// The last etcd revision that the member has processed, or 0 before its first read.
    pub applied_revision: watch::Sender<u64>,
    /// The revision of this process's first read. A leader key up to this revision cannot be this
    /// process's own.
    pub first_revision: OnceLock<u64>,
    /// The highest revision of this member's proposals and barriers, or 0. If the watch does not
    /// reach it soon, the member changes to the next endpoint.
    pub last_written: AtomicU64,
    /// Publishes who leads, derived from `election`. While nobody leads, it keeps the last term.
    pub leadership: watch::Sender<Leadership>,
    /// Why the member cannot follow the log at the moment, if it cannot.
    pub last_error: Mutex<Option<String>>,
    /// Asks the election task to give up leadership.
    pub resign: Notify,
    /// The log's figures, except for the term.
    pub status: Mutex<LogStatus>,
    /// Where to send the state machine's response to each pending proposal, by its etcd key.
    pub proposers: Mutex<BTreeMap<Vec<u8>, oneshot::Sender<Bytes>>>,
    election: Mutex<Election>,
}

/// What a member knows about the leader key.
#[derive(Clone, Default)]
pub struct Election {
    /// The revision as of which `leader` is known, or 0 before the first read.
    pub revision: u64,
    /// `None` if the key does not exist.
    pub leader: Option<LeaderKey>,
    /// The term that this process has won, until it resigns or fails to renew its lease.
    own_term: Option<u64>,
}

impl MemberState {
    pub fn new(settings: EtcdSettings) -> Self {
        MemberState {
            settings,
            ..MemberState::default()
        }
    }

    /// Records the leader key as of `revision`, unless a later revision is known, and publishes it.
    pub fn note_leader(&self, revision: u64, leader: Option<LeaderKey>) {
        let mut election = self.election.lock();
        if revision >= election.revision {
            election.revision = revision;
            election.leader = leader;
            self.publish(&election);
        }
    }

    /// Records the term that this process has won. With `None` it stops leading at once, even if
    /// the leader key still names it. It leads only while the known leader key has this term.
    /// Publishes the result.
    pub fn set_own_term(&self, term: Option<u64>) {
        let mut election = self.election.lock();
        election.own_term = term;
        self.publish(&election);
    }

    /// Returns a copy of what the member knows now, without asking etcd.
    pub fn election(&self) -> Election {
        self.election.lock().clone()
    }

    /// Returns the current term if this member leads.
    pub fn term(&self) -> Option<u64> {
        let leadership = self.leadership.borrow();
        leadership.is_leader.then_some(leadership.term)
    }

    fn publish(&self, election: &Election) {
        let leader = election.leader.as_ref();
        let last_term = self.leadership.borrow().term;
        let leadership = Leadership {
            term: leader.map_or(last_term, |leader| leader.term),
            is_leader: leader.is_some_and(|leader| election.own_term == Some(leader.term)),
            leader: leader.map(|leader| leader.name.clone()),
        };
        leadership.publish(&self.leadership);
    }

    /// Returns a receiver for the state machine's response to the command at `key`. Also forgets
    /// the proposals whose callers have stopped waiting.
    pub fn subscribe_to_response(&self, key: &str) -> oneshot::Receiver<Bytes> {
        let (sender, receiver) = oneshot::channel();
        let mut proposers = self.proposers.lock();
        proposers.retain(|_, proposer| !proposer.is_closed());
        proposers.insert(key.into(), sender);
        receiver
    }

    /// Waits until the member has processed all changes up to and including `revision`. Has no
    /// timeout.
    pub async fn wait_until_applied(&self, revision: u64) {
        let mut applied = self.applied_revision.subscribe();
        drop(applied.wait_for(|applied| *applied >= revision).await);
    }
}
