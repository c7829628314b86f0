//! The background task of a group member: the shell around a [`Member`]. It reads and writes the
//! group's log, also while the application is busy.

use super::OtherRange;
use super::log::{self, GroupLog};
use super::ownership::{MemberShared, Ownership};
use super::upkeep::LogNeeds;
use crate::{CommitError, ConsumeError, ConsumedRecord, Consumer, Error, GroupError};
use crate::{GroupAdminError, Offset, Producer, Record, SendHandle, query};
use futures::FutureExt;
use futures::stream::{FuturesUnordered, StreamExt};
use seamlog_sdk_core::group::member::{Claims, Effect, Input, Member, MemberSettings};
use seamlog_transport::clock::sleep_until;
use seamlog_transport::runner::Runner;
use seamlog_wire::{ErrorCode, WireError};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

/// The pause before the task reopens a log that a router did not know.
const REOPEN_PAUSE: Duration = Duration::from_millis(100);
/// How often the owner of range 0 checks that the group's log has at least the topic's replicas and
/// ack quorum.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(60);
/// The most records of the log that the machine takes in one step.
const MAX_RECORDS_PER_STEP: usize = 512;

/// A request from the application.
pub enum MemberRequest {
    /// Commit these offsets. The reply comes when the group's log confirms them, or at the timeout.
    Commit(Claims),
    /// Move the range with this index. The reply is that of a commit.
    Seek { range: u32, to: Offset },
    /// Leave the group.
    Close,
}

/// Takes the result of a [`MemberRequest`] to the application, which may have stopped waiting.
pub type CommitReply = oneshot::Sender<Result<(), CommitError>>;

pub struct MemberLoop {
    needs: LogNeeds,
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
    /// Creates the group's log if it is missing, and reads it to its end. Does not join yet.
    pub async fn connect(needs: LogNeeds, settings: MemberSettings) -> Result<Self, Error> {
        needs.ensure().await?;
        let client = &needs.client;
        let failed = |error| match error {
            GroupAdminError::Cluster(error) => error,
            other => {
                Error::during("join")(WireError::retry(ErrorCode::Unavailable, other.to_string()))
            }
        };
        let mut read = GroupLog::read(client, &settings.group)
            .await
            .map_err(failed)?;
        if read.state().is_deleted() {
            // A router finishes the deletion when it reads the log.
            client.groups().view(&needs.log()).await?;
            needs.ensure().await?;
            let again = GroupLog::read(client, &settings.group).await;
            read = again.map_err(failed)?;
        }
        if !read.state().knows(&settings.subscription) {
            read.forget_deleted().await.map_err(failed)?;
        }
        read.add_ranges(&settings.subscription)
            .await
            .map_err(failed)?;
        let deadline_us = settings.commit_deadline_us.max(settings.session_timeout_us);
        let mut member = Member::new(rand::random(), settings.clone());
        member.replay = read.replay;
        let shared = MemberShared {
            group: read.group,
            log: read.reader.reader.source.found.id,
            clock: client.inner.clock,
            ownership: Default::default(),
            consumer_waker: Default::default(),
            progressed: Default::default(),
            stopped: Default::default(),
        };
        Ok(MemberLoop {
            settings,
            shared: Arc::new(shared),
            runner: Runner::new(member, client.inner.clock),
            log_reader: read.reader,
            log_writer: log::writer(client, &needs.log(), Duration::from_micros(deadline_us))
                .await?,
            // An operator's later change of the expiry stays.
            needs: LogNeeds {
                expire_ms: None,
                ..needs
            },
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
        let mut upkeep = std::pin::pin!(tokio::time::sleep(UPKEEP_INTERVAL));
        let routers = Arc::clone(&self.log_reader.reader.source.connector);
        let consumed = &self.settings.subscription;
        let mut range_counts = query::range_counts(routers, &consumed.topic, consumed.id);
        while !self.stopped {
            tokio::select! {
                biased;
                next = requests.recv(), if self.leave_deadline.is_none() => self.on_request(next),
                record = self.log_reader.next() => self.on_log(record).await,
                () = self.shared.progressed.notified() => self.step(Input::Tick),
                // The machine repeats a lost entry where that matters, or times its commit out.
                Some(outcome) = self.appends.next() => if let Err(error) = outcome {
                    tracing::warn!(%group, %error, "an append to the group's log failed");
                    if error.code == crate::ErrorCode::NotAuthorized {
                        self.refused(error.detail.to_string());
                    }
                },
                () = self.runner.alarm.rings() => self.step(Input::Tick),
                Some(count) = range_counts.next() => self.on_range_count(count),
                () = &mut upkeep => {
                    upkeep.as_mut().reset(Instant::now() + UPKEEP_INTERVAL);
                    if self.ownership().ranges.contains_key(&0) {
                        // A refusal also ends the streams, which report it.
                        tokio::spawn(self.needs.clone().raise());
                    }
                }
                () = sleep_until(self.leave_deadline) => {
                    tracing::warn!(%group, "left without confirmation; the session will time out");
                    let waited_ms = self.settings.commit_deadline_us / 1_000;
                    self.on_left(Err(CommitError::Unknown { waited_ms }));
                }
            }
        }
        let mut ownership = self.ownership();
        ownership.end_all();
        ownership.has_stopped = true;
        self.shared.stopped.notify_all();
        self.shared.consumer_waker.wake();
        // The dropped `log_writer` still sends its queued entries.
    }

    /// Asks the group to add the ranges that it lacks. The next count repeats a lost entry.
    fn on_range_count(&mut self, count: u32) {
        let topic = &mut self.settings.subscription;
        topic.ranges = topic.ranges.max(count);
        let Some(state) = self.runner.machine.replay.group() else {
            return;
        };
        match state.growth(topic) {
            Ok(Some(entry)) => {
                let append = self.log_writer.submit(Record::new(entry.encode()));
                self.appends.push(append);
            }
            Ok(None) => {}
            Err(what) => {
                let group = self.settings.group.clone();
                self.fail(GroupError::Full { group, what });
            }
        }
    }

    /// `None` means that the application has dropped the consumer.
    fn on_request(&mut self, request: Option<(MemberRequest, CommitReply)>) {
        let ticket = self.next_ticket;
        let (input, reply) = match request {
            Some((MemberRequest::Commit(claims), reply)) => {
                (Input::Commit { ticket, claims }, reply)
            }
            Some((MemberRequest::Seek { range, to }, reply)) => {
                (Input::Seek { ticket, range, to }, reply)
            }
            Some((MemberRequest::Close, _)) | None => {
                self.close_reply = request.map(|(_, reply)| reply);
                let timeout = Duration::from_micros(self.settings.commit_deadline_us);
                self.leave_deadline = Some(Instant::now() + timeout);
                return self.step(Input::Close);
            }
        };
        self.next_ticket += 1;
        self.commits.insert(ticket, (reply, Instant::now()));
        self.step(input);
    }

    /// Takes `first` and the records that have arrived with it.
    async fn on_log(&mut self, first: Option<Result<ConsumedRecord, ConsumeError>>) {
        let mut records = Vec::new();
        let mut next = Some(first);
        while let Some(Some(Ok(record))) = next {
            records.push(log::record(record));
            let has_room = records.len() < MAX_RECORDS_PER_STEP;
            next = has_room
                .then(|| self.log_reader.next().now_or_never())
                .flatten();
        }
        self.step(Input::Records(records));
        let error = match next.filter(|_| !self.stopped) {
            None | Some(Some(Ok(_))) => return,
            Some(Some(Err(error))) => error,
            Some(None) => return self.fail_log("the stream ended"),
        };
        let group = self.settings.group.clone();
        match error {
            ConsumeError::Lost { from, next, .. } => {
                if self.runner.machine.replay.skip(from, next) {
                    return;
                }
            }
            ConsumeError::NoCopy {
                error: crate::RequestError { detail, .. },
                ..
            } => {
                self.ownership()
                    .error
                    .get_or_insert(GroupError::NoCopy { group, detail }.into());
                return self.shared.consumer_waker.wake();
            }
            ConsumeError::OffsetOutOfRange { .. } | ConsumeError::Trimmed { .. } => {}
            ConsumeError::TopicDeleted { .. } => return self.fail(GroupError::Deleted { group }),
            ConsumeError::UnknownTopic { .. } => tokio::time::sleep(REOPEN_PAUSE).await,
            ConsumeError::NotAuthorized(detail) => return self.refused(detail),
            _ => return self.fail_log(&error.to_string()),
        }
        tracing::warn!(%group, why = %error, "cannot continue in the group's log; joining again");
        self.restart().await;
    }

    /// Drops all ranges, rereads the log and joins under a new session. The old one gets evicted.
    async fn restart(&mut self) {
        {
            let mut ownership = self.ownership();
            ownership.end_all();
            ownership.status.joined = false;
            ownership.status.evictions += 1;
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
        let group = self.settings.group.clone();
        match log::reader(&self.needs.client, &self.needs.log()).await {
            Ok(new) if new.reader.source.found.id == self.shared.log => self.log_reader = new,
            Err(error) if error.code() != Some(crate::ErrorCode::UnknownTopic) => {
                return self.fail_log(&error.to_string());
            }
            _ => return self.fail(GroupError::Deleted { group }),
        }
        self.runner.machine = Member::new(rand::random(), self.settings.clone());
        self.step(Input::Start);
    }

    /// Steps the machine, carries out its effects, and then publishes the member's status.
    fn step(&mut self, input: Input) {
        let shared = Arc::clone(&self.shared);
        let mut ownership = shared.ownership.lock();
        self.runner.step(input, &ownership.positions);
        while let Some(effect) = self.runner.next_effect() {
            self.carry_out(effect, &mut ownership);
        }
        let member = &self.runner.machine;
        let last_seen = |id| Some(member.replay.group()?.members().get(&id)?.last_seen);
        ownership.all_ranges.clear();
        ownership
            .all_ranges
            .extend(member.ownerships().iter().map(|it| OtherRange {
                committed: it.committed,
                owner_is_alive: it.owner.and_then(last_seen) >= Some(member.joined_at),
            }));
        ownership.awaits_progress = member.awaits_progress();
        let next_owners = member.ownerships().iter().filter_map(|it| it.next_owner);
        ownership.status.waiting = next_owners.filter(|id| *id == member.id()).count() as u32;
        ownership.status.joined = member.is_joined();
        ownership.status.generation = member.generation();
        ownership.lease_until = member.lease_until();
        let has_news = std::mem::take(&mut ownership.awaits_log) || ownership.ranges_changed;
        drop(ownership);
        if has_news {
            shared.consumer_waker.wake();
        }
    }

    fn carry_out(&mut self, effect: Effect, ownership: &mut Ownership) {
        match effect {
            Effect::Append(entry) => self
                .appends
                .push(self.log_writer.submit(Record::new(entry))),
            Effect::Begin { range, term, from } => ownership.begin(range, term, from),
            Effect::Pause { range } => ownership.set_moving(range, true),
            Effect::Resume { range } => ownership.set_moving(range, false),
            Effect::End { range } => ownership.end(range),
            Effect::Answer { ticket, result } => {
                let (reply, _) = self.commits.remove(&ticket).expect("one answer per commit");
                let _ = reply.send(result);
            }
            Effect::Evicted => {
                ownership.status.evictions += 1;
                tracing::warn!(group = %self.settings.group, "evicted as silent; joining again");
            }
            Effect::Left => self.on_left(Ok(())),
            Effect::TopicDeleted => {
                let topic = self.settings.subscription.topic.clone();
                let detail = "it was deleted; if it was created again, build a new consumer".into();
                ownership.error = Some(ConsumeError::TopicDeleted { topic, detail });
                self.stopped = true;
            }
            Effect::Failed(failure) => {
                (ownership.error, self.stopped) = (Some(failure.into()), true)
            }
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

    /// Stops the member, because the client may no longer use the group.
    fn refused(&mut self, detail: String) {
        self.stopped = true;
        self.ownership().error = Some(ConsumeError::NotAuthorized(detail));
    }

    fn fail(&mut self, failure: GroupError) {
        self.stopped = true;
        self.ownership().error = Some(failure.into());
    }
}
