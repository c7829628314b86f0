//! Drives one group's coordinators and its log. The classic coordinator has members only on the
//! router that Kafka's clients are sent to.
//!
//! The task takes all waiting requests, writes what they changed in one append, and confirms the
//! changes afterwards. After any failure it ends, and the next task starts from the log.

mod classic;
mod offsets;
mod operators;

use super::members::Members;
use super::request::{Copied, MemberCall, MemberReply, Reply, Request, answer};
use super::shared::Shared;
use crate::groups::failure::{GroupLogError, final_without_copy};
use crate::groups::log::GroupLog;
use crate::process::error::unavailable;
use crate::session::handle::Session;
use router_kafka_core::group::{Coordinator, JoinAnswer, Outcome, ResponseError, Synced};
use seamlog_group::kafka::{KafkaChange, Round};
use seamlog_group::member::{MemberAnswer, Refusal};
use seamlog_group::membership::Membership;
use seamlog_group::state::Group;
use seamlog_transport::clock::Clock;
use seamlog_transport::pool::Held;
use seamlog_wire::admin::MAX_SESSION_MS;
use seamlog_wire::policy::Operation;
use seamlog_wire::{ErrorCode, Tick, WireError};
use std::collections::VecDeque;
use std::future::pending;
use tokio::sync::mpsc;

/// How long the task keeps a group without members open after its last use.
const LINGER_MS: u64 = 60_000;
/// How often the task counts the memory of a group whose members and ranges stay as they are.
const RECOUNT_MS: u64 = 1_000;
/// The most requests that wait for one group's task. Clients repeat further ones.
pub const INBOX_REQUESTS: usize = 4096;

/// A request with the session of its client, and the memory that it holds until its task has it.
pub type QueuedRequest = (Session, Request, Held);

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
    #[error("members of another protocol have joined first; give the classic ones another group")]
    NativeMembers,
}

pub struct GroupTask<'a> {
    /// The router's own session.
    own: &'a Session,
    shared: &'a Shared,
    name: &'a str,
    clock: Clock,
    /// Whether this router serves the group's Kafka clients. The task ends when that changes.
    is_coordinator: bool,
    /// The requests that the present step has yet to take.
    requests: VecDeque<QueuedRequest>,
    /// `None` while the group does not exist. The coordinators are empty then.
    log: Option<GroupLog>,
    coordinator: Coordinator<Reply<JoinAnswer>, Reply<Synced>>,
    members: Members,
    /// The admitted commits that the next append takes.
    commits: Vec<(KafkaChange, Reply<()>)>,
    /// When this task last wrote to the log. `None` makes a group with members write at once.
    written_at: Option<Tick>,
    /// When the task ends, if the group has no members then.
    idle_at: Tick,
    /// Whether Kafka clients have been members.
    had_members: bool,
    /// The generation whose memory `held` counts, and when to count it again.
    counted: (u64, Tick),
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
            is_coordinator: false,
            requests: VecDeque::new(),
            log: None,
            coordinator: Coordinator::new(clock.now(), Round::default()),
            members: Members::default(),
            commits: Vec::new(),
            written_at: None,
            idle_at: Tick(0),
            had_members: false,
            counted: (0, Tick(0)),
            held: None,
            payer: own.clone(),
        };
        let served = task.serve(inbox).await;
        if let Err(TaskError::Log(GroupLogError::Unavailable(error))) = &served {
            task.fail(error.clone());
        }
        served
    }

    async fn serve(&mut self, inbox: &mut mpsc::Receiver<QueuedRequest>) -> Result<(), TaskError> {
        let (own, shared, name) = (self.own, self.shared, self.name);
        let mut brokers = own.cluster.brokers.as_ref().map(|it| it.live());
        let mut requests = Vec::new();
        inbox.recv_many(&mut requests, INBOX_REQUESTS).await;
        self.is_coordinator = shared.coordinates(own, name);
        while !own.stop().is_cancelled() && shared.coordinates(own, name) == self.is_coordinator {
            self.requests.extend(requests.drain(..));
            self.step().await?;
            let (Some(wake_at), Some(log)) = (self.wake_at(), self.log.as_mut()) else {
                return self.delete_if_unused().await;
            };
            let has_moved = async {
                match &mut brokers {
                    Some(brokers) => brokers.changed().await,
                    None => pending().await,
                }
            };
            let is_due = (self.members.deadline()).is_some_and(|at| at <= self.clock.now());
            // The inbox comes before the timer: a heartbeat that waited for a write still counts.
            tokio::select! {
                biased;
                () = own.stop().cancelled() => {}
                _ = self.payer.until_evicted() => return Ok(()),
                followed = log.follow() => followed?,
                _ = inbox.recv_many(&mut requests, INBOX_REQUESTS) => {}
                Ok(()) = has_moved => {}
                () = tokio::task::coop::consume_budget(), if is_due => {}
                () = tokio::time::sleep_until(self.clock.instant(wake_at)) => {}
            }
            // Other routers' entries may never pause.
            let waiting = std::iter::from_fn(|| inbox.try_recv().ok());
            requests.extend(waiting.take(INBOX_REQUESTS - requests.len()));
        }
        Ok(())
    }

    /// Tells the SDK's members why the log has failed. Kafka clients only learn to ask again.
    fn fail(self, mut error: WireError) {
        error.retryable = true;
        let for_sdk = final_without_copy(error);
        for (_, request, _) in self.requests {
            if let Request::Member(MemberCall::Sdk(..), reply) = request {
                drop(reply.send(Err(for_sdk.clone())));
            }
        }
        self.members.fail(&for_sdk);
    }

    /// Returns when the next step is due, or `None` if the group is idle. A router that Kafka's
    /// clients are not sent to stays until its last member could have timed out.
    fn wake_at(&self) -> Option<Tick> {
        let now = self.clock.now();
        let is_wanted = self.is_coordinator || now < self.idle_at.after_ms(MAX_SESSION_MS);
        let classic = self.coordinator.deadline();
        let classic = classic.map(|at| self.alive_at().map_or(at, |alive| alive.min(at)));
        let members = self.members.deadline().filter(|_| is_wanted);
        let due = classic.into_iter().chain(members).min();
        due.or((now < self.idle_at).then_some(self.idle_at))
    }

    async fn step(&mut self) -> Result<(), TaskError> {
        let received_at = self.clock.now();
        if self.log.is_none() {
            let own = self.own;
            let client = self.requests.front().map_or(own, |it| &it.0);
            let log = own.open_group(client, self.name).await?;
            self.start_from(log);
        }
        if self.is_coordinator && self.requests.iter().any(|(_, it, _)| it.needs_latest()) {
            self.read_latest().await?;
        }
        self.had_members |= self.coordinator.has_members();
        // A list of all groups must not leave all their logs open.
        let is_use = |it: &Request| !matches!(it, Request::Describe(_) | Request::List(_));
        if self.coordinator.has_members() || self.requests.iter().any(|(_, it, _)| is_use(it)) {
            self.idle_at = received_at.after_ms(LINGER_MS);
        }
        let mut taken = Vec::new();
        while let Some((client, request, held)) = self.requests.pop_front() {
            if !self.is_coordinator && !request.is_native() {
                request.refuse(ResponseError::NotCoordinator);
                continue;
            }
            if self.held.is_none() || request.operation() == Operation::Read {
                let amount = self.held.as_ref().map_or(0, Held::amount);
                taken.extend(self.held.replace(held));
                self.held
                    .iter_mut()
                    .for_each(|it| it.resize(it.amount().max(amount)));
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
        if let Some(log) = &mut self.log {
            let cycle = self
                .members
                .run_cycle(self.clock, self.name, log, &self.payer);
            cycle.await?;
        }
        self.count_memory();
        drop(taken);
        Ok(())
    }

    /// A count visits all members, so heartbeats must not cause one each.
    fn count_memory(&mut self) {
        let now = self.clock.now();
        let assigned = self.state().filter(|it| it.has_membership());
        let (generation, due) = self.counted;
        if assigned.is_some_and(|it| it.generation() == generation && now < due) {
            return;
        }
        let generation = self.state().map_or(0, Group::generation);
        self.counted = (generation, now.after_ms(RECOUNT_MS));
        let bytes = task_bytes(self.name) + self.state_bytes();
        if let Some(held) = &mut self.held {
            held.resize(bytes);
        }
    }

    /// Creates the group. If metad refuses that for good, returns an error that clients show.
    async fn create(&mut self, client: &Session) -> Result<Outcome<()>, GroupLogError> {
        let (own, shared) = (self.own, self.shared);
        let model = shared
            .model
            .get()
            .expect("only Kafka clients create groups here");
        let refusal = match own.create_group(client, self.name, model).await {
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
        let coordinators = self.coordinator.memory_bytes() + self.members.memory_bytes();
        self.state().map_or(0, Group::memory_bytes) + coordinators
    }

    fn start_from(&mut self, log: Option<GroupLog>) {
        let round = log.as_ref().and_then(|it| it.state().round().cloned());
        let round = round.filter(|_| self.is_coordinator);
        self.coordinator = Coordinator::new(self.clock.now(), round.unwrap_or_default());
        self.members = Members::default();
        self.log = log;
    }

    fn state(&self) -> Option<&Group> {
        self.log.as_ref().map(GroupLog::state)
    }

    async fn take(&mut self, client: &Session, request: Request) -> Result<(), TaskError> {
        let now = self.clock.now();
        match request {
            Request::Member(call, reply) => self.take_member(client, call, reply).await?,
            Request::AddOffsets(pending, reply) if self.log.is_some() => {
                let outcomes = self.write(vec![KafkaChange::Pending(pending)]).await?;
                drop(reply.send(outcomes[0].clone()));
            }
            Request::AddOffsets(..) => {}
            Request::Commit {
                who,
                generation,
                topics,
                transaction,
                reply,
            } => self.commit(who, generation, topics, transaction, reply),
            Request::FetchCommits(from, reply) => {
                answer(reply, self.fetch_commits(client, from).await?);
            }
            Request::Join(join, reply) => self.join(join, reply).await?,
            Request::Sync(sync, reply) => self.coordinator.sync(now, sync, reply),
            Request::Heartbeat {
                who,
                generation,
                reply,
            } => answer(reply, self.coordinator.heartbeat(now, &who, generation)),
            Request::Leave(leaving, reply) => answer(reply, Ok(self.leave(&leaving).await?)),
            Request::DeleteCommits(topics, reply) => {
                answer(reply, self.delete_commits(topics).await?)
            }
            Request::Describe(reply) => answer(reply, self.describe(client)),
            Request::List(reply) => answer(reply, self.summarize(client)),
            Request::Delete(reply) => answer(reply, self.delete(client).await?),
        }
        Ok(())
    }

    async fn take_member(
        &mut self,
        client: &Session,
        call: MemberCall,
        reply: MemberReply,
    ) -> Result<(), GroupLogError> {
        let refused = |why| Ok(MemberAnswer::Refused(why));
        let gone = || WireError::refused(ErrorCode::TopicDeleted, "the group was deleted");
        let said = match (&mut self.log, &call) {
            (None, MemberCall::Sdk(..)) => Err(gone()),
            (None, MemberCall::Kafka(_) | MemberCall::Pending(..)) => {
                refused(Refusal::UnknownMember)
            }
            (Some(log), MemberCall::Sdk(id, _)) if *id < log.id.id => Err(gone()),
            (Some(log), MemberCall::Sdk(id, _)) if *id > log.id.id => {
                Err(unavailable("this router has not seen the group yet"))
            }
            (Some(_), _) if call.is_join() && self.coordinator.has_members() => {
                refused(Refusal::ClassicMembers)
            }
            (Some(log), _) => {
                self.had_members |= matches!(call, MemberCall::Kafka(_));
                return self.members.take(log, client, call, reply).await;
            }
        };
        drop(reply.send(said));
        Ok(())
    }

    /// Returns the members whose ranges routers assign, unless the group is a classic one.
    fn membership(&self) -> Option<&Membership> {
        let is_assigned = |it: &&Group| it.has_membership() && !self.coordinator.has_members();
        self.state().filter(is_assigned).map(Group::membership)
    }

    /// Whether the group has members whose ranges routers assign.
    fn has_assigned_members(&self) -> bool {
        let has_some = |it: &Group| !it.membership().members().is_empty();
        self.state().is_some_and(has_some)
    }

    async fn has_native_members(&mut self) -> Result<bool, GroupLogError> {
        match &mut self.log {
            Some(log) => log.has_native_members().await,
            None => Ok(false),
        }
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
