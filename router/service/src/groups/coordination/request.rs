//! What the handlers of clients' requests ask of a group's task.

use router_core::group::Action;
use router_kafka_core::consumer::Heartbeat;
use router_kafka_core::group::{
    Description, GroupState, Identity, Join, JoinAnswer, Outcome, ResponseError, SyncRequest,
    Synced,
};
use seamlog_group::kafka::{PendingCommits, TopicCommits};
use seamlog_group::member::{Caller, MemberAction, MemberAnswer, MemberRequest};
use seamlog_group::membership::Membership;
use seamlog_group::state::ApplyOutcome;
use seamlog_transport::pool::Held;
use seamlog_wire::policy::Operation;
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::txn::{Instance, Origin};
use seamlog_wire::{ErrorCode, Offset, TopicId, WireError};
use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::oneshot;

/// Takes the answer to a request. A task that gives up drops it, and the client asks again.
pub type Reply<T> = oneshot::Sender<Outcome<T>>;

/// A copy of a group's state, and the memory to hold until the answer is built.
pub type Copied<T> = (T, Held);

/// The producer in whose transaction offsets are, where its request comes from, and the
/// transaction's number.
pub type Transaction = (Instance, Origin, Option<u64>);

/// A group's members, by Kafka's name for its type.
pub enum Described {
    Classic(Description),
    /// Routers assign the ranges.
    Consumer(Membership),
}

pub struct Summary {
    pub state: GroupState,
    pub protocol_type: String,
    pub is_classic: bool,
}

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

/// Like [`Reply`], for a member whose ranges routers assign. The error is `TopicDeleted` if the
/// group is gone, and `Fenced` below format level 5.
pub type MemberReply = oneshot::Sender<Result<MemberAnswer, WireError>>;

/// A request of a member whose ranges routers assign.
pub enum MemberCall {
    Kafka(Heartbeat),
    /// It names the id of the group's log.
    Sdk(TopicId, MemberRequest),
    /// Offsets in a transaction of the SDK.
    Pending(Caller, PendingCommits),
}

impl MemberCall {
    pub(super) fn caller(&self) -> &Caller {
        match self {
            MemberCall::Kafka(Heartbeat { from, .. })
            | MemberCall::Sdk(_, MemberRequest { from, .. })
            | MemberCall::Pending(from, _) => from,
        }
    }

    pub(super) fn is_join(&self) -> bool {
        match self {
            MemberCall::Kafka(heartbeat) => heartbeat.action == Action::Join,
            MemberCall::Sdk(_, request) => matches!(request.action, MemberAction::Join { .. }),
            MemberCall::Pending(..) => false,
        }
    }

    /// Estimates the memory that the call can add to its group.
    fn memory_bytes(&self) -> usize {
        const MEMBER_BYTES: usize = 1024;
        let names = match self {
            MemberCall::Kafka(it) => texts_bytes(it.names.iter().flatten().chain(&it.pattern)),
            MemberCall::Sdk(_, it) => match &it.action {
                MemberAction::Join { topics, .. } => texts_bytes(topics),
                MemberAction::Heartbeat { .. }
                | MemberAction::Commit { .. }
                | MemberAction::Seek { .. }
                | MemberAction::Leave
                | MemberAction::Watch { .. } => 0,
            },
            MemberCall::Pending(_, pending) => commits_bytes(&pending.topics),
        };
        names + if self.is_join() { MEMBER_BYTES } else { 0 }
    }
}

const ITEM_BYTES: usize = 64;

fn texts_bytes<'a>(texts: impl IntoIterator<Item = &'a String>) -> usize {
    texts.into_iter().map(|it| ITEM_BYTES + it.len()).sum()
}

fn commits_bytes(topics: &[TopicCommits]) -> usize {
    let commits = topics.iter().flat_map(|it| &it.commits);
    texts_bytes(commits.map(|it| &it.metadata))
}

pub enum Request {
    Member(MemberCall, MemberReply),
    /// Offsets in a transaction of the SDK, for a group without members.
    AddOffsets(PendingCommits, oneshot::Sender<ApplyOutcome>),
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
        transaction: Option<Transaction>,
        reply: Reply<()>,
    },
    /// A member of KIP-848 names itself.
    FetchCommits(Option<Caller>, Reply<Copied<Commits>>),
    /// The answer names the topics that keep their commits, because members subscribe to them.
    DeleteCommits(Vec<TopicCommits>, Reply<BTreeSet<String>>),
    /// The answer is `None` if there is no such group.
    Describe(Reply<Copied<Option<Described>>>),
    List(Reply<Copied<Option<Summary>>>),
    Delete(Reply<()>),
}

impl Request {
    /// Returns what the client must be allowed to do on the group.
    pub(super) fn operation(&self) -> Operation {
        match self {
            Request::Member(..)
            | Request::AddOffsets(..)
            | Request::Join(..)
            | Request::Sync(..)
            | Request::Heartbeat { .. }
            | Request::Leave(..)
            | Request::Commit { .. } => Operation::Read,
            Request::FetchCommits(..) | Request::Describe(_) | Request::List(_) => {
                Operation::Describe
            }
            Request::DeleteCommits(..) | Request::Delete(_) => Operation::Delete,
        }
    }

    /// Returns the error after which all clients repeat this request. librdkafka gives up a
    /// partition if OffsetFetch finds no coordinator, and the Java client stops if a heartbeat
    /// finds a coordinator that is still loading.
    pub(super) fn unavailable(&self) -> ResponseError {
        if matches!(self, Request::FetchCommits(..)) && !traps::active(Trap::ReaderGivesUp) {
            return ResponseError::CoordinatorLoadInProgress;
        }
        ResponseError::CoordinatorNotAvailable
    }

    pub(super) fn refuse(self, error: ResponseError) {
        match self {
            Request::Member(_, reply) => {
                let code = match error {
                    ResponseError::GroupAuthorizationFailed => ErrorCode::NotAuthorized,
                    ResponseError::PolicyViolation => ErrorCode::Overloaded,
                    _ => return,
                };
                let detail = "metad refuses to create the group; the router's log says why";
                drop(reply.send(Err(WireError::refused(code, detail))));
            }
            Request::AddOffsets(..) => {}
            Request::Join(_, reply) => answer(reply, Err(error)),
            Request::Sync(_, reply) => answer(reply, Err(error)),
            Request::Heartbeat { reply, .. }
            | Request::Commit { reply, .. }
            | Request::Delete(reply) => answer(reply, Err(error)),
            Request::Leave(_, reply) => answer(reply, Err(error)),
            Request::FetchCommits(_, reply) => answer(reply, Err(error)),
            Request::DeleteCommits(_, reply) => answer(reply, Err(error)),
            Request::Describe(reply) => answer(reply, Err(error)),
            Request::List(reply) => answer(reply, Err(error)),
        }
    }

    /// Estimates the memory that the request can add to its group.
    pub(super) fn memory_bytes(&self) -> usize {
        match self {
            Request::Member(call, _) => call.memory_bytes(),
            Request::AddOffsets(pending, _) => commits_bytes(&pending.topics),
            Request::Join(join, _) => join.member.memory_bytes(),
            Request::Sync(sync, _) => {
                let assignments = sync.assignments.iter();
                assignments
                    .map(|(id, bytes)| ITEM_BYTES + id.len() + bytes.len())
                    .sum()
            }
            Request::Commit { topics, .. } => commits_bytes(topics),
            Request::Heartbeat { .. }
            | Request::Leave(..)
            | Request::FetchCommits(..)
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
            || matches!(self, Request::Member(call @ MemberCall::Kafka(_), _) if call.is_join())
    }

    /// Whether any router may serve this request, and not only the group's Kafka coordinator.
    pub(super) fn is_native(&self) -> bool {
        matches!(
            self,
            Request::Member(MemberCall::Sdk(..) | MemberCall::Pending(..), _)
                | Request::AddOffsets(..)
        )
    }

    /// Whether the answer must reflect all that others have written to the log.
    pub(super) fn needs_latest(&self) -> bool {
        matches!(self, Request::FetchCommits(..) | Request::Delete(_))
    }
}

/// Sends an answer. Nobody takes it if the client has closed its connection.
pub(super) fn answer<T>(reply: Reply<T>, outcome: Outcome<T>) {
    let _ = reply.send(outcome);
}
