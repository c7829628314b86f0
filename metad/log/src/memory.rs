//! A metadata log for tests, whose members share one list of commands in one process.
//!
//! There is no network or disk: every running member applies a command at once. Quorums,
//! leadership, restarts and snapshots follow the contract of [`MetaLog`].

use crate::{Leadership, LogStatus, MetaLog, ProposeError, StateMachine};
use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::watch;

/// A cluster of in-memory members. A member is identified by its position in the list of names.
#[derive(Clone)]
pub struct MemoryCluster(Arc<Mutex<SharedLog>>);

#[derive(Default)]
struct SharedLog {
    /// The name of each member, by position.
    names: Vec<String>,
    /// The leadership channel of each member, running or not.
    channels: Vec<watch::Sender<Leadership>>,
    /// The state of each running member, by position.
    running: BTreeMap<usize, Box<dyn StateMachine>>,
    /// The number of elections that produced a leader.
    term: u64,
    /// The leader's position. `None` unless a majority is running.
    leader: Option<usize>,
    /// The last index used. As in Raft, each election uses one index without a command.
    last_index: u64,
    /// The commands after the snapshot, by index.
    commands: BTreeMap<u64, Bytes>,
    /// The serialized state at `snapshot_index`. Empty if there is no snapshot.
    snapshot: Vec<u8>,
    /// 0 if there is no snapshot.
    snapshot_index: u64,
    /// The number of indexes after which the next snapshot is taken.
    snapshot_every: u64,
}

impl SharedLog {
    fn has_quorum(&self) -> bool {
        self.running.len() * 2 > self.names.len()
    }

    /// Makes `preferred`, or else the first running member, the leader if there is a quorum.
    fn elect(&mut self, preferred: Option<usize>) {
        let choice = preferred.or(self.running.keys().next().copied());
        self.leader = choice.filter(|_| self.has_quorum());
        if self.leader.is_some() {
            self.term += 1;
            self.last_index += 1;
        }
        for (at, channel) in self.channels.iter().enumerate() {
            channel.send_replace(Leadership {
                term: self.term,
                is_leader: self.leader == Some(at),
                leader: self.leader.map(|at| self.names[at].clone()),
            });
        }
    }

    fn check_leads(&self, at: usize) -> Result<(), ProposeError> {
        if !self.running.contains_key(&at) {
            return Err(ProposeError::ShuttingDown);
        }
        if self.leader != Some(at) {
            let leader = self.leader.map(|at| self.names[at].clone());
            return Err(ProposeError::NotLeader { leader });
        }
        Ok(())
    }

    fn commit(&mut self, proposer: usize, command: Bytes) -> Result<(u64, Bytes), ProposeError> {
        self.check_leads(proposer)?;
        self.last_index += 1;
        let mut response = Bytes::new(); // All members give the same response.
        for state in self.running.values_mut() {
            response = state.apply(self.last_index, &command);
        }
        self.commands.insert(self.last_index, command);
        if self.last_index - self.snapshot_index >= self.snapshot_every {
            self.snapshot = self.running[&proposer].snapshot();
            self.snapshot_index = self.last_index;
            self.commands.clear();
        }
        Ok((self.last_index, response))
    }
}

impl MemoryCluster {
    /// Creates a cluster in which no member runs yet. It takes a snapshot every `snapshot_every`
    /// log indexes.
    pub fn new(names: Vec<String>, snapshot_every: u64) -> Self {
        MemoryCluster(Arc::new(Mutex::new(SharedLog {
            channels: names.iter().map(|_| Default::default()).collect(),
            names,
            snapshot_every,
            ..SharedLog::default()
        })))
    }

    /// Starts or restarts the member at position `at`, and brings the empty `state` up to date. If
    /// that completes a majority, the first running member becomes the leader.
    pub fn join(&self, at: usize, mut state: Box<dyn StateMachine>) -> Arc<MemoryLog> {
        let mut log = self.0.lock();
        if log.snapshot_index > 0 {
            let restored = state.restore(log.snapshot_index, &log.snapshot);
            restored.expect("a snapshot from this process is readable");
        }
        for (index, command) in &log.commands {
            state.apply(*index, command);
        }
        log.running.insert(at, state);
        if log.leader.is_none() {
            log.elect(None);
        }
        let log = self.0.clone();
        Arc::new(MemoryLog { at, log })
    }
}

/// One member of a [`MemoryCluster`].
pub struct MemoryLog {
    /// The member's position in the cluster.
    at: usize,
    log: Arc<Mutex<SharedLog>>,
}

impl MetaLog for MemoryLog {
    fn propose(&self, command: Bytes) -> BoxFuture<'_, Result<(u64, Bytes), ProposeError>> {
        Box::pin(async { self.log.lock().commit(self.at, command) })
    }

    fn barrier(&self) -> BoxFuture<'_, Result<(), ProposeError>> {
        Box::pin(async { self.log.lock().check_leads(self.at) })
    }

    fn caught_up(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {}) // `join` has applied everything.
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.log.lock().channels[self.at].subscribe()
    }

    fn status(&self) -> LogStatus {
        let log = self.log.lock();
        LogStatus {
            term: log.term,
            last_index: log.last_index,
            applied_index: log.running.get(&self.at).map_or(0, |_| log.last_index),
            snapshot_index: log.snapshot_index,
            purged_index: log.snapshot_index,
            log_bytes: log.commands.values().map(Bytes::len).sum::<usize>() as u64,
            snapshot_bytes: log.snapshot.len() as u64,
            failed: None,
        }
    }

    fn transfer(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            let mut log = self.log.lock();
            let other = log.running.keys().copied().find(|at| *at != self.at);
            if log.leader == Some(self.at) && other.is_some() {
                log.elect(other);
            }
        })
    }

    fn shutdown(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            let mut log = self.log.lock();
            log.running.remove(&self.at);
            if log.leader == Some(self.at) || !log.has_quorum() {
                log.elect(None);
            }
        })
    }
}
