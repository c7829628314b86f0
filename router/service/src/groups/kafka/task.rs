//! Drives one group's coordinator and its log.
//!
//! The task takes all waiting requests, writes what they changed in one append, and confirms the
//! changes afterwards. After any failure it ends, and the next task starts from the log.

use super::commits::{commit_outcome, commits_of};
use super::request::{Copied, Reply, Request, answer};
use super::shared::Shared;
use crate::groups::failure::GroupLogError;
use crate::groups::log::GroupLog;
use crate::session::handle::Session;
use router_kafka_core::group::{
    Coordinator, Description, GroupState, JoinAnswer, Outcome, Output, ResponseError, Synced,
};
use seamlog_group::kafka::{
    CONSUMER_PROTOCOL, KafkaChange, KafkaMember, PendingCommits, Round, TopicCommits,
};
use seamlog_group::state::{ApplyOutcome, Group};
use seamlog_transport::clock::Clock;
use seamlog_transport::pool::Held;
use seamlog_wire::policy::Operation;
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{ErrorCode, Tick};
use std::collections::BTreeSet;
use tokio::sync::mpsc;

/// How long the task keeps a group without members open after its last use.
const LINGER_MS: u64 = 60_000;
/// The most requests that wait for one group's task. Clients repeat further ones.
pub const INBOX_REQUESTS: usize = 4096;

/// A request with the session of its client, and the memory that it holds until its task has it.
pub type QueuedRequest = (Session, Request, Held);

/// Returns whether the router of the session `own` must serve the group `name` now.
pub fn coordinates(own: &Session, name: &str) -> bool {
    !own.stop().is_cancelled() && own.brokers().coordinates(name)
}

/// Estimates the memory of an empty group's task, with its log's streams and its copies of `name`.
pub fn task_bytes(name: &str) -> usize {
    (48 << 10) + 4 * name.len()
}

/// Why a task ends early.
#[derive(Debug, thiserror::Error)]
pub enum TaskError {
    #[error(transparent)]
    Log(#[from] GroupLogError),
    #[error("the group has too many {0}; split it into several groups")]
    Full(&'static str),
    #[error("members of the Rust SDK have joined first; give the Kafka clients another group")]
    NativeMembers,
}

pub struct GroupTask<'a> {
    /// The router's own session.
    own: &'a Session,
    shared: &'a Shared,
    name: &'a str,
    clock: Clock,
    /// `None` while the group does not exist. The coordinator is empty then.
    log: Option<GroupLog>,
    coordinator: Coordinator<Reply<JoinAnswer>, Reply<Synced>>,
    /// The admitted commits that the next append takes.
    commits: Vec<(KafkaChange, Reply<()>)>,
    /// When this task last wrote to the log. `None` makes a group with members write at once.
    written_at: Option<Tick>,
    /// When the task ends, if the group has no members then.
    idle_at: Tick,
    had_members: bool,
    /// The group's memory. It counts against the principal that last acted as a member, or else
    /// against the first that asked.
    held: Option<Held>,
    /// A session of that principal, which also pays for the log's entries.
    payer: Session,
}

impl<'a> GroupTask<'a> {
    /// Serves the group until it is idle or moves to another router, or until this router evicts
    /// the principal in `payer` to free memory.
    pub async fn run(
        own: &'a Session,
        shared: &'a Shared,
        name: &'a str,
        inbox: &mut mpsc::Receiver<QueuedRequest>,
    ) -> Result<(), TaskError> {
        let clock = Clock::new();
        let mut task = GroupTask {
            own,
            shared,
            name,
            clock,
            log: None,
            coordinator: Coordinator::new(clock.now(), Round::default()),
            commits: Vec::new(),
            written_at: None,
            idle_at: Tick(0),
            had_members: false,
            held: None,
            payer: own.clone(),
        };
        let mut brokers = own.watch_brokers();
        let mut requests = Vec::new();
        inbox.recv_many(&mut requests, INBOX_REQUESTS).await;
        while coordinates(own, name) {
            task.step(std::mem::take(&mut requests)).await?;
            let (Some(wake_at), Some(log)) = (task.wake_at(), task.log.as_mut()) else {
                return task.delete_if_unused().await;
            };
            // The inbox comes before the timer: a heartbeat that waited for a write still counts.
            tokio::select! {
                biased;
                () = own.stop().cancelled() => {}
                _ = task.payer.until_evicted() => return Ok(()),
                followed = log.follow() => followed?,
                _ = inbox.recv_many(&mut requests, INBOX_REQUESTS) => {}
                Ok(()) = brokers.changed() => {}
                () = tokio::time::sleep_until(clock.instant(wake_at)) => {}
            }
        }
        Ok(())
    }

    /// Returns when the next step is due, or `None` if the group is idle.
    fn wake_at(&self) -> Option<Tick> {
        match self.coordinator.deadline() {
            Some(at) => Some(self.alive_at().map_or(at, |alive| alive.min(at))),
            None => (self.clock.now() < self.idle_at).then_some(self.idle_at),
        }
    }

    /// Returns when a log with members needs an entry, so that it does not expire. After a takeover
    /// that is at once: the entry also fences the old coordinator, before it can evict a member.
    fn alive_at(&self) -> Option<Tick> {
        let log = self.log.as_ref()?;
        let interval_ms = log.alive_interval().as_millis() as u64;
        let due = self
            .written_at
            .map_or(Tick(0), |at| at.after_ms(interval_ms));
        (!log.state().kafka_members().is_empty()).then_some(due)
    }

    async fn step(&mut self, requests: Vec<QueuedRequest>) -> Result<(), TaskError> {
        let received_at = self.clock.now();
        if self.log.is_none() {
            let own = self.own;
            let client = requests.first().map_or(own, |it| &it.0);
            let log = own.open_group(client, self.name).await?;
            self.start_from(log);
        }
        if requests.iter().any(|(_, it, _)| it.needs_latest()) {
            self.read_latest().await?;
        }
        self.had_members |= self.coordinator.has_members();
        // A list of all groups must not leave all their logs open.
        if self.coordinator.has_members()
            || requests
                .iter()
                .any(|(_, it, _)| !matches!(it, Request::Describe(_) | Request::List(_)))
        {
            self.idle_at = received_at.after_ms(LINGER_MS);
        }
        let mut taken = Vec::new();
        for (client, request, held) in requests {
            if self.held.is_none() || request.operation() == Operation::Read {
                taken.extend(self.held.replace(held));
                self.payer = client.clone();
            }
            if self.log.is_none()
                && request.creates_group()
                && let Err(error) = self.create(&client).await?
            {
                request.refuse(error);
                continue;
            }
            self.take(&client, request).await?;
        }
        for member in self.coordinator.tick(received_at) {
            tracing::info!(group = self.name, ?member, "a Kafka member has timed out");
        }
        self.flush().await?;
        let bytes = task_bytes(self.name) + self.state_bytes();
        if let Some(held) = &mut self.held {
            held.resize(bytes);
        }
        drop(taken);
        Ok(())
    }

    /// Reads all that others have confirmed. A group with members instead writes before it
    /// answers, which fails if another router has taken it over.
    async fn read_latest(&mut self) -> Result<(), GroupLogError> {
        let Some(log) = &mut self.log else {
            return Ok(());
        };
        if log.state().kafka_members().is_empty() {
            return self.shared.freshness.read_all(log).await;
        }
        if !traps::active(Trap::StaleCommitRead) {
            self.written_at = None;
        }
        log.refresh().await
    }

    /// Creates the group. If metad refuses that for good, returns an error that clients show.
    async fn create(&mut self, client: &Session) -> Result<Outcome<()>, GroupLogError> {
        let (own, shared) = (self.own, self.shared);
        let refusal = match own.create_group(client, self.name, &shared.model).await {
            Err(GroupLogError::Unavailable(error)) if !error.retryable => error,
            created => {
                self.start_from(Some(created?));
                return Ok(Ok(()));
            }
        };
        let lasting = [
            (ErrorCode::InvalidArgument, ResponseError::PolicyViolation),
            (
                ErrorCode::NotAuthorized,
                ResponseError::GroupAuthorizationFailed,
            ),
        ];
        let Some((code, error)) = lasting.into_iter().find(|it| it.0 == refusal.code) else {
            return Err(refusal.into());
        };
        client.count_error(code);
        shared.warn(self.name, &refusal.detail);
        Ok(Err(error))
    }

    fn state_bytes(&self) -> usize {
        self.state().map_or(0, Group::memory_bytes) + self.coordinator.memory_bytes()
    }

    fn start_from(&mut self, log: Option<GroupLog>) {
        let round = log.as_ref().and_then(|it| it.state().round().cloned());
        self.coordinator = Coordinator::new(self.clock.now(), round.unwrap_or_default());
        self.log = log;
    }

    fn state(&self) -> Option<&Group> {
        self.log.as_ref().map(GroupLog::state)
    }

    async fn take(&mut self, client: &Session, request: Request) -> Result<(), TaskError> {
        let now = self.clock.now();
        match request {
            Request::Join(join, reply) => {
                if self.has_native_members().await? {
                    answer(reply, Err(ResponseError::InconsistentGroupProtocol));
                } else {
                    self.coordinator.join(now, join, reply);
                }
            }
            Request::Sync(sync, reply) => self.coordinator.sync(now, sync, reply),
            Request::Heartbeat {
                who,
                generation,
                reply,
            } => answer(reply, self.coordinator.heartbeat(now, &who, generation)),
            Request::Leave(leaving, reply) => {
                let outcomes = self.coordinator.leave(now, &leaving);
                self.flush().await?;
                answer(reply, Ok(outcomes));
            }
            Request::Commit {
                who,
                generation,
                topics,
                transaction: Some((by, origin, number)),
                reply,
            } => match self.coordinator.admit_pending(now, &who, generation) {
                Ok(()) => {
                    let pending = PendingCommits {
                        by,
                        origin,
                        number,
                        topics,
                    };
                    self.commits.push((KafkaChange::Pending(pending), reply));
                }
                Err(error) => answer(reply, Err(error)),
            },
            Request::Commit {
                who,
                generation,
                topics,
                transaction: None,
                reply,
            } => match self.coordinator.admit_commit(now, &who, generation) {
                Ok(()) if traps::active(Trap::CommitConfirmedEarly) => {
                    answer(reply, Ok(()));
                    let (unheard, _) = tokio::sync::oneshot::channel();
                    self.commits.push((KafkaChange::Offsets(topics), unheard));
                }
                Ok(()) => self.commits.push((KafkaChange::Offsets(topics), reply)),
                Err(error) => answer(reply, Err(error)),
            },
            Request::FetchCommits(reply) => {
                self.flush().await?;
                let own = self.own;
                let state = self.state();
                if let Some(log) = &self.log
                    && log.state().pending().next().is_some()
                {
                    own.cluster
                        .open_ranges
                        .note(log.range(), log.state().next());
                }
                let commits = || state.map(|it| commits_of(own, it)).unwrap_or_default();
                let bytes = state.map_or(0, Group::memory_bytes);
                answer(reply, copy_for(client, bytes, commits));
            }
            Request::DeleteCommits(topics, reply) => {
                answer(reply, self.delete_commits(topics).await?)
            }
            Request::Describe(reply) => {
                let describe = || self.with_native_members(self.coordinator.describe());
                answer(reply, copy_for(client, self.state_bytes(), describe));
            }
            Request::List(reply) => {
                let summary = self.with_native_members(self.coordinator.summarize());
                let summary = summary.map(|it| (it.state, it.round.protocol_type));
                let bytes = summary.as_ref().map_or(0, |(_, kind)| kind.len());
                answer(reply, copy_for(client, bytes, || summary));
            }
            Request::Delete(reply) => answer(reply, self.delete(client).await?),
        }
        Ok(())
    }

    /// Writes the admitted commits and a rebalance's result, and then answers the waiting clients.
    async fn flush(&mut self) -> Result<(), TaskError> {
        let Output {
            round,
            joins,
            syncs,
        } = self.coordinator.take_output();
        let (mut changes, replies): (Vec<_>, Vec<_>) = self.commits.drain(..).unzip();
        changes.extend(round.map(KafkaChange::Round));
        if changes.is_empty() && self.alive_at().is_some_and(|at| at <= self.clock.now()) {
            changes.push(KafkaChange::Alive);
        }
        let outcomes = self.write(changes).await?;
        let (for_members, for_task) = match outcomes.get(replies.len()) {
            None | Some(ApplyOutcome::Applied) => (Ok(()), Ok(())),
            Some(&ApplyOutcome::Full(what)) => (
                Err(ResponseError::GroupMaxSizeReached),
                Err(TaskError::Full(what)),
            ),
            Some(ApplyOutcome::OtherKind) => (
                Err(ResponseError::InconsistentGroupProtocol),
                Err(TaskError::NativeMembers),
            ),
            Some(
                ApplyOutcome::Stale
                | ApplyOutcome::NotAMember
                | ApplyOutcome::Fenced(_)
                | ApplyOutcome::InUse(_)
                | ApplyOutcome::ProducerFenced
                | ApplyOutcome::AskAgain,
            ) => return Err(GroupLogError::Superseded.into()),
        };
        for (reply, applied) in replies.into_iter().zip(&outcomes) {
            answer(reply, commit_outcome(applied));
        }
        for (reply, outcome) in joins {
            answer(reply, for_members.and(outcome));
        }
        for (reply, outcome) in syncs {
            answer(reply, for_members.and(outcome));
        }
        for_task
    }

    async fn write(&mut self, changes: Vec<KafkaChange>) -> Result<Vec<ApplyOutcome>, TaskError> {
        if changes.is_empty() {
            return Ok(Vec::new());
        }
        self.written_at = Some(self.clock.now());
        let log = self.log.as_mut().expect("a join or a commit created it");
        let outcomes = log.write(changes).await;
        log.charge(&self.payer);
        Ok(outcomes?)
    }

    async fn has_native_members(&mut self) -> Result<bool, GroupLogError> {
        match &mut self.log {
            Some(log) => log.has_native_members().await,
            None => Ok(false),
        }
    }

    /// Shows the SDK's members as consumers without assignments, so that Kafka's tools show their
    /// lag.
    fn with_native_members(&self, mut description: Description) -> Option<Description> {
        for (id, native) in self.state()?.members() {
            description.state = GroupState::Stable;
            description.round.protocol_type = CONSUMER_PROTOCOL.into();
            description.round.members.push(KafkaMember {
                id: id.to_string(),
                client_id: native.label.clone(),
                ..KafkaMember::default()
            });
        }
        Some(description)
    }

    async fn delete_commits(
        &mut self,
        mut topics: Vec<TopicCommits>,
    ) -> Result<Outcome<BTreeSet<String>>, TaskError> {
        self.flush().await?;
        if self.log.is_none() {
            return Ok(Err(ResponseError::GroupIdNotFound));
        }
        if self.has_native_members().await? {
            return Ok(Err(ResponseError::NonEmptyGroup));
        }
        let subscribed = match self.coordinator.subscriptions() {
            Ok(subscribed) => subscribed,
            Err(error) => return Ok(Err(error)),
        };
        topics.retain(|it| !subscribed.contains(&it.topic.topic));
        let outcomes = self.write(vec![KafkaChange::Offsets(topics)]).await?;
        Ok(outcomes
            .iter()
            .try_for_each(commit_outcome)
            .map(|()| subscribed))
    }

    async fn delete(&mut self, client: &Session) -> Result<Outcome<()>, TaskError> {
        self.flush().await?;
        if self.coordinator.has_members() || self.has_native_members().await? {
            return Ok(Err(ResponseError::NonEmptyGroup));
        }
        let Some(log) = self.log.take() else {
            return Ok(Err(ResponseError::GroupIdNotFound));
        };
        log.delete(client).await?;
        self.start_from(None);
        Ok(Ok(()))
    }

    /// Deletes a group whose members have left without a commit, because each log is a topic.
    async fn delete_if_unused(self) -> Result<(), TaskError> {
        let is_unused = |it: &Group| !it.has_commits() && it.members().is_empty();
        if self.had_members
            && let Some(log) = self.log.filter(|it| is_unused(it.state()))
        {
            log.delete(self.own).await?;
        }
        Ok(())
    }
}

/// Runs `copy`, which copies about `bytes` of a group, if the client's principal has room for them.
fn copy_for<T>(client: &Session, bytes: usize, copy: impl FnOnce() -> T) -> Outcome<Copied<T>> {
    /// Copying a byte costs a router much less than serving one.
    const BYTES_PER_CHARGED_BYTE: usize = 32;
    let held = client.keep_open(bytes);
    let held = held.map_err(|_| ResponseError::CoordinatorLoadInProgress)?;
    client.requests().charge(bytes / BYTES_PER_CHARGED_BYTE);
    Ok((copy(), held))
}
