//! What the handlers of Kafka's requests ask of a group's task.

use router_kafka_core::group::{
    Description, GroupState, Identity, Join, JoinAnswer, Outcome, ResponseError, SyncRequest,
    Synced,
};
use seamlog_group::kafka::TopicCommits;
use seamlog_transport::pool::Held;
use seamlog_wire::Offset;
use seamlog_wire::policy::Operation;
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::txn::{Instance, Origin};
use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::oneshot;

/// Takes the answer to a request. A task that gives up drops it, and the client asks again.
pub type Reply<T> = oneshot::Sender<Outcome<T>>;

/// A copy of a group's state, and the memory to hold until the answer is built.
pub type Copied<T> = (T, Held);

#[derive(Clone, Default)]
pub struct Commit {
    pub offset: Offset,
    pub metadata: String,
    pub leader_epoch: Option<i32>,
}

#[derive(Default)]
pub struct Commits {
    /// By topic and partition.
    pub committed: BTreeMap<String, BTreeMap<i32, Commit>>,
    /// The partitions in which an open transaction has offsets, by topic.
    pub pending: BTreeMap<String, BTreeSet<i32>>,
}

pub enum Request {
    Join(Join, Reply<JoinAnswer>),
    Sync(SyncRequest, Reply<Synced>),
    Heartbeat {
        who: Identity,
        generation: i32,
        reply: Reply<()>,
    },
    Leave(Vec<Identity>, Reply<Vec<Outcome<()>>>),
    Commit {
        who: Identity,
        generation: i32,
        topics: Vec<TopicCommits>,
        /// The producer in whose transaction the offsets are, where its request comes from, and
        /// the transaction's number.
        transaction: Option<(Instance, Origin, Option<u64>)>,
        reply: Reply<()>,
    },
    FetchCommits(Reply<Copied<Commits>>),
    /// The answer names the topics that keep their commits, because members subscribe to them.
    DeleteCommits(Vec<TopicCommits>, Reply<BTreeSet<String>>),
    /// The answer is `None` if there is no such group.
    Describe(Reply<Copied<Option<Description>>>),
    /// Like `Describe`, but the answer has only the state and the protocol type.
    List(Reply<Copied<Option<(GroupState, String)>>>),
    Delete(Reply<()>),
}

impl Request {
    /// Returns what the client must be allowed to do on the group.
    pub(super) fn operation(&self) -> Operation {
        match self {
            Request::Join(..)
            | Request::Sync(..)
            | Request::Heartbeat { .. }
            | Request::Leave(..)
            | Request::Commit { .. } => Operation::Read,
            Request::FetchCommits(_) | Request::Describe(_) | Request::List(_) => {
                Operation::Describe
            }
            Request::DeleteCommits(..) | Request::Delete(_) => Operation::Delete,
        }
    }

    /// Returns the error after which all clients repeat this request. librdkafka gives up a
    /// partition if OffsetFetch finds no coordinator, and the Java client stops if a heartbeat
    /// finds a coordinator that is still loading.
    pub(super) fn unavailable(&self) -> ResponseError {
        if matches!(self, Request::FetchCommits(_)) && !traps::active(Trap::ReaderGivesUp) {
            return ResponseError::CoordinatorLoadInProgress;
        }
        ResponseError::CoordinatorNotAvailable
    }

    pub(super) fn refuse(self, error: ResponseError) {
        match self {
            Request::Join(_, reply) => answer(reply, Err(error)),
            Request::Sync(_, reply) => answer(reply, Err(error)),
            Request::Heartbeat { reply, .. }
            | Request::Commit { reply, .. }
            | Request::Delete(reply) => answer(reply, Err(error)),
            Request::Leave(_, reply) => answer(reply, Err(error)),
            Request::FetchCommits(reply) => answer(reply, Err(error)),
            Request::DeleteCommits(_, reply) => answer(reply, Err(error)),
            Request::Describe(reply) => answer(reply, Err(error)),
            Request::List(reply) => answer(reply, Err(error)),
        }
    }

    /// Estimates the memory that the request can add to its group.
    pub(super) fn memory_bytes(&self) -> usize {
        const ITEM_BYTES: usize = 64;
        match self {
            Request::Join(join, _) => join.member.memory_bytes(),
            Request::Sync(sync, _) => {
                let assignments = sync.assignments.iter();
                assignments
                    .map(|(id, bytes)| ITEM_BYTES + id.len() + bytes.len())
                    .sum()
            }
            Request::Commit { topics, .. } => {
                let commits = topics.iter().flat_map(|it| &it.commits);
                commits.map(|it| ITEM_BYTES + it.metadata.len()).sum()
            }
            Request::Heartbeat { .. }
            | Request::Leave(..)
            | Request::FetchCommits(_)
            | Request::DeleteCommits(..)
            | Request::Describe(_)
            | Request::List(_)
            | Request::Delete(_) => 0,
        }
    }

    /// Whether a group without members would take this request and store something for it.
    pub(super) fn creates_group(&self) -> bool {
        matches!(self, Request::Join(join, _) if join.member.id.is_empty() && join.check().is_ok())
            || matches!(self, Request::Commit { generation, .. } if *generation < 0)
    }

    /// Whether the answer must reflect all that others have written to the log.
    pub(super) fn needs_latest(&self) -> bool {
        matches!(self, Request::FetchCommits(_) | Request::Delete(_))
    }
}

/// Sends an answer. Nobody takes it if the client has closed its connection.
pub(super) fn answer<T>(reply: Reply<T>, outcome: Outcome<T>) {
    let _ = reply.send(outcome);
}
