//! The background task of a group member: the shell around a [`Member`]. It reads and writes the
//! group's log, also while the application is busy.

use super::log;
use super::ownership::{MemberShared, Ownership};
use crate::{Client, CommitError, ConsumeError, ConsumedRecord, Consumer, Error, GroupError};
use crate::{Producer, Record, SendHandle};
use client_core::group::member::{Claims, Effect, Input, Member, MemberSettings};
use client_core::group::topic_of;
use futures::stream::{FuturesUnordered, StreamExt};
use seam_transport::clock::sleep_until;
use seam_transport::runner::Runner;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

/// The pause before the task reopens a log that a router did not know.
const REOPEN_PAUSE: Duration = Duration::from_millis(100);

/// A request from the application.
pub enum MemberRequest {
    /// Commit these offsets. The reply comes when the group's log confirms them, or at the timeout.
    Commit(Claims),
    /// Leave the group. With auto commit, first commit all delivered records.
    Close,
}

/// Takes the result of a [`MemberRequest`] to the application, which may have stopped waiting.
pub type CommitReply = oneshot::Sender<Result<(), CommitError>>;

pub struct MemberLoop {
    client: Client,
    settings: MemberSettings,
    /// The state that this task shares with the application's consumer: ranges, progress, lease.
    pub shared: Arc<MemberShared>,
    runner: Runner<Member>,
    log_reader: Consumer,
    log_writer: Producer,
    /// The entries that `log_writer` has not yet acknowledged.
    appends: FuturesUnordered<SendHandle>,
    /// The application's unanswered commits, each with its start time, by ticket. A ticket is the
    /// number that matches the machine's answer to its commit.
    commits: BTreeMap<u64, (CommitReply, Instant)>,
    next_ticket: u64,
    /// Set while the member is leaving: when to stop waiting for the confirmation.
    leave_deadline: Option<Instant>,
    /// The reply to the application's pending `Close`. `None` also if the consumer was just
    /// dropped.
    close_reply: Option<CommitReply>,
    /// The member has left or failed, and the loop ends.
    stopped: bool,
}

impl MemberLoop {
    /// Opens the group's log, which must exist, for reading and writing. Does not join yet.
    pub async fn connect(client: &Client, settings: MemberSettings) -> Result<Self, Error> {
        let topic = topic_of(&settings.group);
        let deadline_us = settings.commit_deadline_us.max(settings.session_timeout_us);
        let member = Member::new(rand::random(), settings.clone());
        Ok(MemberLoop {
            client: client.clone(),
            settings,
            shared: Arc::default(),
            runner: Runner::new(member, client.inner.clock),
            log_reader: log::reader(client, &topic).await?,
            log_writer: log::writer(client, &topic, Duration::from_micros(deadline_us)).await?,
            appends: FuturesUnordered::new(),
            commits: BTreeMap::new(),
            next_ticket: 0,
            leave_deadline: None,
            close_reply: None,
            stopped: false,
        })
    }

    /// Joins the group, and runs until the member has left or failed. The member leaves at a
    /// `Close` request, or when `requests` closes.
    pub async fn run(mut self, mut requests: mpsc::Receiver<(MemberRequest, CommitReply)>) {
        let group = self.settings.group.clone();
        self.step(Input::Start);
        while !self.stopped {
            tokio::select! {
                biased;
                next = requests.recv(), if self.leave_deadline.is_none() => self.on_request(next),
                record = self.log_reader.next() => self.on_log(record).await,
                () = self.shared.progressed.notified() => self.step(Input::Tick),
                // The machine repeats a lost entry where that matters, or times its commit out.
                Some(outcome) = self.appends.next() => if let Err(error) = outcome {
                    tracing::warn!(%group, %error, "an append to the group's log failed");
                },
                () = self.runner.alarm.rings() => self.step(Input::Tick),
                () = sleep_until(self.leave_deadline) => {
                    tracing::warn!(%group, "left without confirmation; the session will time out");
                    let waited_ms = self.settings.commit_deadline_us / 1_000;
                    self.on_left(Err(CommitError::Unknown { waited_ms }));
                }
            }
        }
        // The dropped `log_writer` still sends its queued entries.
    }

    /// `None` means that the application has dropped the consumer.
    fn on_request(&mut self, request: Option<(MemberRequest, CommitReply)>) {
        if let Some((MemberRequest::Commit(claims), reply)) = request {
            let ticket = self.next_ticket;
            self.next_ticket += 1;
            self.commits.insert(ticket, (reply, Instant::now()));
            return self.step(Input::Commit { ticket, claims });
        }
        let all_processed = request.is_some();
        self.close_reply = request.map(|(_, reply)| reply);
        let timeout = Duration::from_micros(self.settings.commit_deadline_us);
        self.leave_deadline = Some(Instant::now() + timeout);
        self.step(Input::Close { all_processed });
    }

    async fn on_log(&mut self, next: Option<Result<ConsumedRecord, ConsumeError>>) {
        let error = match next {
            Some(Ok(record)) => return self.step(Input::Record(record.offset, record.value)),
            Some(Err(error)) => error,
            None => return self.fail_log("the stream ended"),
        };
        match error {
            ConsumeError::Lost { from, next, .. } => {
                if self.runner.machine.replay.skip(from, next) {
                    return;
                }
            }
            ConsumeError::NoCopy { mut error, .. } => {
                let group = &self.settings.group;
                error.detail = format!("in the log of group {group:?}, {}", error.detail);
                self.shared.ownership.lock().log_unreadable = Some(error);
                return self.shared.consumer_waker.wake();
            }
            ConsumeError::OffsetOutOfRange { .. } | ConsumeError::Trimmed { .. } => {}
            // Either the group was deleted, or the router's metadata lags.
            ConsumeError::UnknownTopic { ref topic, .. }
            | ConsumeError::TopicDeleted { ref topic, .. } => {
                if let Ok(false) = log::exists(&self.client, topic).await {
                    let group = self.settings.group.clone();
                    return self.fail(GroupError::Deleted { group });
                }
                tokio::time::sleep(REOPEN_PAUSE).await;
            }
            _ => return self.fail_log(&error.to_string()),
        }
        let group = &self.settings.group;
        tracing::warn!(%group, why = %error, "cannot continue in the group's log; joining again");
        self.restart().await;
    }

    /// Drops all ranges, rereads the log and joins under a new session. The old one gets evicted.
    async fn restart(&mut self) {
        {
            let mut ownership = self.shared.ownership.lock();
            let evictions = std::mem::take(&mut *ownership).status.evictions;
            ownership.status.evictions = evictions + 1;
            ownership.ranges_changed = true;
        }
        self.shared.consumer_waker.wake();
        // These commits may still apply, but the new session cannot recognize them.
        for (reply, since) in std::mem::take(&mut self.commits).into_values() {
            let waited_ms = since.elapsed().as_millis() as u64;
            let _ = reply.send(Err(CommitError::Unknown { waited_ms }));
        }
        if self.leave_deadline.is_some() {
            return self.on_left(Err(CommitError::Unknown { waited_ms: 0 }));
        }
        match log::reader(&self.client, &topic_of(&self.settings.group)).await {
            Ok(reader) => self.log_reader = reader,
            Err(error) => return self.fail_log(&error.to_string()),
        }
        self.runner.machine = Member::new(rand::random(), self.settings.clone());
        self.step(Input::Start);
    }

    /// Steps the machine, carries out its effects, and then publishes the member's status.
    fn step(&mut self, input: Input) {
        let positions = self.ownership().positions.clone();
        self.runner.step(input, &positions);
        while let Some(effect) = self.runner.next_effect() {
            self.carry_out(effect);
        }
        let (member, mut ownership) = (&self.runner.machine, self.ownership());
        let next_owners = member.shares().iter().filter_map(|share| share.next_owner);
        ownership.status.waiting = next_owners.filter(|id| *id == member.id()).count() as u32;
        ownership.status.joined = member.is_joined();
        ownership.status.generation = member.generation();
        ownership.lease_until = member.lease_until();
        drop(ownership);
        self.shared.consumer_waker.wake();
    }

    fn carry_out(&mut self, effect: Effect) {
        match effect {
            Effect::Append(entry) => self
                .appends
                .push(self.log_writer.submit(Record::new(entry))),
            Effect::Begin { range, term, from } => self.ownership().begin(range, term, from),
            Effect::Pause { range } => self.ownership().set_paused(range, true),
            Effect::Resume { range } => self.ownership().set_paused(range, false),
            Effect::End { range } => self.ownership().end(range),
            Effect::Answer { ticket, result } => {
                let (reply, _) = self.commits.remove(&ticket).expect("one answer per commit");
                let _ = reply.send(result);
            }
            Effect::Evicted => {
                self.ownership().status.evictions += 1;
                tracing::warn!(group = %self.settings.group, "evicted as silent; joining again");
            }
            Effect::Left(result) => self.on_left(result),
            Effect::Failed(failure) => self.fail(failure),
        }
    }

    fn ownership(&self) -> parking_lot::MutexGuard<'_, Ownership> {
        self.shared.ownership.lock()
    }

    fn on_left(&mut self, result: Result<(), CommitError>) {
        self.stopped = true;
        let _ = self.close_reply.take().map(|reply| reply.send(result));
    }

    fn fail_log(&mut self, why: &str) {
        let group = self.settings.group.clone();
        let detail = format!("cannot read the group's log: {why}");
        self.fail(GroupError::Log { group, detail });
    }

    fn fail(&mut self, failure: GroupError) {
        self.stopped = true;
        let mut ownership = self.ownership();
        ownership.ranges.clear();
        ownership.positions.clear();
        ownership.failure = Some(failure);
        drop(ownership);
        self.shared.consumer_waker.wake();
    }
}
