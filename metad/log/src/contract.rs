//! What every implementation of the metadata log guarantees, and what it needs from the state
//! machine. Commands are opaque bytes to the log.

use bytes::Bytes;
use futures::future::BoxFuture;
use seamlog_transport::cluster::KnownCluster;
use seamlog_wire::members::MemberAddr;
use thiserror::Error;
use tokio::sync::watch;

/// The state that the log's commands build. It must be deterministic: the same commands in the same
/// order give the same state and responses on every member (invariant R11).
pub trait StateMachine: Send + Sync + 'static {
    /// Applies the committed command at `index` and returns the response for its proposer.
    ///
    /// Indexes increase but may have gaps. After a restart, the commands since the last snapshot
    /// are applied again. This method must not wait for anything that waits for the log.
    fn apply(&mut self, index: u64, command: &[u8]) -> Bytes;

    /// Serializes the whole state for [`StateMachine::restore`]. Equal states give equal bytes.
    fn snapshot(&self) -> Vec<u8>;

    /// Replaces the state with a snapshot that covers the log up to and including `index`.
    ///
    /// # Errors
    /// The snapshot cannot be parsed. The log then stops.
    fn restore(&mut self, index: u64, snapshot: &[u8]) -> Result<(), RestoreError>;

    /// Returns a handle that names the state's cluster as soon as the state has one. Members of
    /// different clusters refuse each other's greetings. By default the state never has one.
    fn cluster(&self) -> KnownCluster {
        KnownCluster::default()
    }
}

/// The reason why the state machine cannot read a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("cannot read the metadata snapshot: {0}; it is corrupt or from a newer version")]
pub struct RestoreError(pub String);

/// Who leads, as far as this member knows. Only [`MetaLog::barrier`] proves that it is current.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// A number that rises with each election.
    pub term: u64,
    /// This member leads. Its state may still lack commands of earlier leaders until it has passed
    /// a barrier.
    pub is_leader: bool,
    /// The leader's name, if it is known. `None` also while the leader lacks a majority, even on
    /// that leader: it keeps its term, and goes on if the others return.
    pub leader: Option<String>,
}

impl Leadership {
    /// Returns whether this member leads, and a majority has answered it lately.
    pub fn has_majority(&self) -> bool {
        self.is_leader && self.leader.is_some()
    }

    /// Stores this value in `channel`, and wakes the receivers only if the value changed.
    pub fn publish(self, channel: &watch::Sender<Leadership>) {
        channel.send_if_modified(|current| std::mem::replace(current, self) != *current);
    }
}

/// One member's log figures, for status pages and metrics. An index of 0 means "none".
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogStatus {
    /// The latest election term that this member knows.
    pub term: u64,
    /// The index of the last stored entry, committed or not. The etcd log sees only applied
    /// entries.
    pub last_index: u64,
    /// The index of the last entry applied to this member's state.
    pub applied_index: u64,
    /// The last index that the newest snapshot covers.
    pub snapshot_index: u64,
    /// The last index whose entry was deleted. A member that needs it gets a snapshot instead.
    pub purged_index: u64,
    /// The total size of the entries that are kept.
    pub log_bytes: u64,
    /// The size of the newest snapshot.
    pub snapshot_bytes: u64,
    /// Why the log has stopped for good, for example a failed disk. The process should then exit.
    pub failed: Option<String>,
}

/// Why a proposal or a barrier failed. Only after `Unknown` can the command still be applied.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ProposeError {
    /// This member cannot commit. `leader` names the member to ask, if known. It can be this
    /// member's own name, if it is elected but has no valid lease: then retry here.
    #[error("not the leader of the metadata log{}; ask the leader", hint(.leader.as_deref()))]
    NotLeader { leader: Option<String> },
    /// The command may be committed, now or later. metad's commands check their preconditions, so
    /// proposing one again is safe. The text gives the cause.
    #[error("the proposal's outcome is unknown: {0}; look at the state or propose it again")]
    Unknown(String),
    /// The command has more `bytes` than the `limit` allows.
    #[error("a metadata command of {bytes} bytes exceeds the limit of {limit}; split it")]
    TooLarge { bytes: usize, limit: usize },
    /// This member has its maximum number of proposals in flight.
    #[error("too many metadata proposals in flight; try again later")]
    Overloaded,
    /// This member is stopping, or its log has failed.
    #[error("this metadata member is stopping; ask another member")]
    ShuttingDown,
}

fn hint(leader: Option<&str>) -> String {
    leader.map_or(String::new(), |name| format!(" ({name} is)"))
}

/// One member of a replicated command log, which applies the commands to a [`StateMachine`].
///
/// The suite in the crate `metad-rig` checks these guarantees for each implementation:
///
/// 1. All members apply the same commands at the same indexes.
/// 2. A proposal that returned `Ok` is durable on a quorum and applied on this member. It is never
///    lost or reordered.
/// 3. A proposal that failed with any error but `Unknown` is never applied.
/// 4. After a successful barrier, this member's state contains every command whose proposal
///    succeeded, on any member, before the barrier was called.
/// 5. A restarted member catches up, from entries or from a snapshot, to exactly the state of the
///    others.
///
/// A proposal is sent at once. It never waits for earlier proposals or for a batch to fill.
pub trait MetaLog: Send + Sync + 'static {
    /// Commits and applies `command`. Returns its index and the state machine's response.
    fn propose(&self, command: Bytes) -> BoxFuture<'_, Result<(u64, Bytes), ProposeError>>;

    /// Confirms with a quorum that this member leads, and waits until its state contains all
    /// commands that were committed before the call.
    fn barrier(&self) -> BoxFuture<'_, Result<(), ProposeError>>;

    /// Waits until this member's state is at least as new as before its restart. Has no timeout,
    /// and may need a leader.
    fn caught_up(&self) -> BoxFuture<'_, ()>;

    /// Subscribes to changes of leadership. A slow receiver sees only the latest value.
    fn leadership(&self) -> watch::Receiver<Leadership>;

    /// Returns the members as far as this one knows, sorted by name. Empty if the log keeps no
    /// list.
    fn members(&self) -> Vec<MemberAddr> {
        Vec::new()
    }

    /// Returns this member's own figures, without asking the others.
    fn status(&self) -> LogStatus;

    /// Tries to hand leadership to another member. Returns when this member no longer leads, or
    /// after a timeout. Does nothing on a member that does not lead.
    fn transfer(&self) -> BoxFuture<'_, ()>;

    /// Stops this member. Pending proposals fail, and nothing is applied afterwards. Idempotent.
    fn shutdown(&self) -> BoxFuture<'_, ()>;
}
