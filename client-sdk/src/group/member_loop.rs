//! The background task of a group member: the shell around a [`Member`]. It talks to the routers,
//! also while the application is busy.

use super::log;
use super::ownership::{MemberShared, Ownership};
use crate::connection::{DialNumber, RouterConnector};
use crate::{Client, CommitError, ConsumeError};
use futures::future::{BoxFuture, FutureExt};
use parking_lot::Mutex;
use seamlog_group::admin::{GroupAction, GroupAnswer, GroupRequest};
use seamlog_group::entry::Subscription;
use seamlog_group::member::MemberRequest;
use seamlog_sdk_core::group::member::{Call, Effect, Failure, Input, Member, MemberSettings};
use seamlog_transport::runner::Runner;
use seamlog_wire::frame::Frame;
use seamlog_wire::msg::{FromRouter, ToRouter};
use seamlog_wire::{ErrorCode, WireError};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};

/// Takes a result to the application, which may have stopped waiting.
pub type Reply = oneshot::Sender<Result<(), CommitError>>;

/// A request from the application. `None` makes the member leave.
pub type Command = (Option<Call>, Reply);

/// Work that ends with an input for the machine. Replacing it cancels it.
type Job = Option<BoxFuture<'static, Input>>;

pub struct MemberLoop {
    /// The client whose connections live on this task's runtime.
    client: Client,
    /// The state that this task shares with the application's consumer: ranges, progress, lease.
    shared: Arc<MemberShared>,
    runner: Runner<Member>,
    request: Job,
    watch: Job,
    lookup: Job,
    /// The connection of the latest request.
    used: Arc<Mutex<Option<DialNumber>>>,
    /// The replies to the application's calls, by ticket.
    calls: BTreeMap<u64, Reply>,
    next_ticket: u64,
    close_reply: Option<Reply>,
    has_stopped: bool,
}

impl MemberLoop {
    /// Joins the group, and runs until the member has left or failed. The member also leaves when
    /// `commands` closes.
    pub async fn run(
        client: Client,
        settings: MemberSettings,
        shared: Arc<MemberShared>,
        mut commands: mpsc::Receiver<Command>,
    ) {
        let mut task = MemberLoop {
            client,
            runner: Runner::new(Member::new(settings), shared.clock),
            shared,
            request: None,
            watch: None,
            lookup: None,
            used: Arc::default(),
            calls: BTreeMap::new(),
            next_ticket: 0,
            close_reply: None,
            has_stopped: false,
        };
        // Even a member that closes at once joins first, and so commits where it starts.
        task.step(Input::Tick);
        let mut is_closing = false;
        while !task.has_stopped {
            let input = tokio::select! {
                biased;
                command = commands.recv(), if !is_closing => task.input_for(command),
                input = outcome(&mut task.request) => input,
                input = outcome(&mut task.watch) => input,
                input = outcome(&mut task.lookup) => input,
                () = task.shared.progressed.notified() => Input::Tick,
                () = task.runner.alarm.rings() => Input::Tick,
            };
            is_closing |= input == Input::Close;
            task.step(input);
        }
        task.shared.ownership.lock().has_stopped = true;
        task.shared.stopped.notify_all();
    }

    fn input_for(&mut self, command: Option<Command>) -> Input {
        let Some((Some(call), reply)) = command else {
            self.close_reply = command.map(|(_, reply)| reply);
            return Input::Close;
        };
        let ticket = self.next_ticket;
        self.next_ticket += 1;
        self.calls.insert(ticket, reply);
        Input::Call { ticket, call }
    }

    /// Steps the machine, carries out its effects, and then publishes the member's status.
    fn step(&mut self, input: Input) {
        let shared = Arc::clone(&self.shared);
        if let Input::Answer(Err(error)) = &input {
            tracing::debug!(group = %shared.group, %error, "a member's request has failed");
        }
        let mut ownership = shared.ownership.lock();
        self.runner.step(input, &ownership.positions);
        while let Some(effect) = self.runner.next_effect() {
            self.carry_out(effect, &mut ownership);
        }
        ownership.follow(&self.runner.machine);
        let has_news = std::mem::take(&mut ownership.awaits_task)
            || ownership.ranges_changed
            || ownership.error.is_some();
        drop(ownership);
        if has_news {
            shared.consumer_waker.wake();
        }
    }

    fn carry_out(&mut self, effect: Effect, ownership: &mut Ownership) {
        let group = &self.shared.group;
        match effect {
            Effect::Send { request, elsewhere } => {
                if elsewhere {
                    tracing::info!(%group, "a router fails a member, which tries another one");
                    self.watch = None;
                }
                self.request = None;
                let avoid = self.used.lock().filter(|_| elsewhere);
                let answer = self.ask(request, avoid, Arc::clone(&self.used));
                self.request = Some(answer.map(Input::Answer).boxed());
            }
            Effect::Watch(request) => {
                let ended = self.ask(request, None, Arc::default()).map(|answer| {
                    let has_failed = answer.is_err();
                    Input::WatchEnded { has_failed }
                });
                self.watch = Some(ended.boxed());
            }
            Effect::LookUp(topics) => {
                let start = || find_deleted(self.client.clone(), topics).boxed();
                self.lookup.get_or_insert_with(start);
            }
            Effect::Begin { range, term, from } => ownership.begin(range, term, from),
            Effect::Revoke { range } => ownership.revoke(range),
            Effect::End { range } => ownership.end(range, self.runner.machine.committed(range)),
            Effect::Done { ticket, result } => {
                let reply = self.calls.remove(&ticket).expect("a call has one result");
                let _ = reply.send(result);
            }
            Effect::Evicted => {
                ownership.status.evictions += 1;
                tracing::warn!(%group, "evicted as silent; joining again");
            }
            Effect::Waiting(wait) => drop(ownership.error.get_or_insert(wait.into())),
            Effect::Failed(failure) => {
                ownership.error.take_if(|error| error.is_passing());
                ownership.error.get_or_insert(consume_error(failure));
            }
            Effect::Stopped(result) => {
                if result.is_err() {
                    tracing::warn!(%group, "left without confirmation; the session will time out");
                }
                self.has_stopped = true;
                // Without a reply, `close` reports the member's error.
                let has_failed = ownership.error.as_ref().is_some_and(|it| !it.is_passing());
                if let Some(reply) = self.close_reply.take().filter(|_| !has_failed) {
                    let _ = reply.send(result);
                }
            }
        }
    }

    /// Makes one attempt, without a time limit. Notes its connection in `used`.
    fn ask(
        &self,
        request: MemberRequest,
        avoid: Option<DialNumber>,
        used: Arc<Mutex<Option<DialNumber>>>,
    ) -> impl Future<Output = Result<GroupAnswer, WireError>> + use<> {
        let client = self.client.clone();
        let request = GroupRequest {
            log: self.shared.log.clone(),
            action: GroupAction::Member(request),
        };
        async move {
            let mut note = UsedConnection { dial: None, used };
            exchange(client.connector()?, request, avoid, &mut note.dial).await
        }
    }
}

/// Publishes the connection of an attempt when that ends or is cancelled.
struct UsedConnection {
    dial: Option<DialNumber>,
    used: Arc<Mutex<Option<DialNumber>>>,
}

impl Drop for UsedConnection {
    fn drop(&mut self) {
        let mut used = self.used.lock();
        *used = self.dial.or(*used);
    }
}

async fn exchange(
    routers: &RouterConnector,
    request: GroupRequest,
    avoid: Option<DialNumber>,
    used: &mut Option<DialNumber>,
) -> Result<GroupAnswer, WireError> {
    let frame = Frame::new(ToRouter::Group).payload(request.encode().into());
    let (frame, stream) = routers.exchange(frame, avoid, used).await?;
    match frame.msg {
        FromRouter::AdminAnswer => GroupAnswer::decode(&frame.payload).map_err(|error| {
            let detail = format!("invalid answer: {error}; use the SDK of the routers' release");
            WireError::refused(ErrorCode::Internal, detail)
        }),
        FromRouter::Error { error } => Err(error),
        other => Err(stream.unexpected(&other)),
    }
}

/// Waits for the job, or for ever if there is none. Cancel safe.
async fn outcome(job: &mut Job) -> Input {
    let Some(running) = job else {
        return std::future::pending().await;
    };
    let input = running.await;
    *job = None;
    input
}

/// Reports the first of `topics` that is gone. The next assignment repeats a failed search.
async fn find_deleted(client: Client, topics: Vec<Subscription>) -> Input {
    for Subscription { topic, id, .. } in topics {
        // Only metad can confirm that. A router's answer may be as old as the assignment.
        if let Ok(found) = log::describe(&client, &topic).await
            && found.is_none_or(|it| it.id > id.0)
        {
            return Input::TopicDeleted(topic);
        }
    }
    Input::Tick
}

fn consume_error(failure: Failure) -> ConsumeError {
    match failure {
        Failure::Group(error) => error.into(),
        Failure::NotAuthorized(detail) => ConsumeError::NotAuthorized(detail),
        Failure::TopicDeleted(topic) => {
            let detail = "it was deleted; if it was created again, build a new consumer".into();
            ConsumeError::TopicDeleted { topic, detail }
        }
    }
}
