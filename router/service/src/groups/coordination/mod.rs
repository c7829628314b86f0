//! Passes each request for a group to that group's task, and starts the task if needed (ADR 62).

mod commits;
mod members;
mod native;
mod peers;
mod request;
mod shared;
mod subscription;
mod task;

pub use request::{Commits, Copied, Described, Reply, Request, Summary};

use crate::session::handle::Session;
use parking_lot::Mutex;
use request::MemberCall;
use router_kafka_core::consumer::Heartbeat;
use router_kafka_core::group::{Outcome, ResponseError};
use seamlog_group::kafka::MAX_NAME_BYTES;
use seamlog_group::member::MemberAnswer;
use seamlog_wire::access::Resource;
use seamlog_wire::policy::Operation;
use seamlog_wire::topic::TopicConfig;
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{ErrorCode, RangeId, WireError};
use shared::Shared;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;
use task::{GroupTask, INBOX_REQUESTS, QueuedRequest, task_bytes};
use tokio::sync::{mpsc, oneshot};
use tokio::task::coop::consume_budget;

/// The delay between a change of the live routers and the next pass of [`Groups::adopt`].
const ADOPT_AFTER: Duration = Duration::from_secs(10);

/// The groups that this router serves: those of its SDK clients, and those that it coordinates for
/// Kafka's.
pub struct Groups {
    /// The router's own session, because a group outlives each of its clients.
    session: Session,
    shared: Shared,
    /// The inbox of each group's task, by the group's name.
    inboxes: Mutex<HashMap<String, mpsc::Sender<QueuedRequest>>>,
    /// Caches the group's name for each log that is named by a hash, so a listing reads it once.
    hashed_names: Mutex<BTreeMap<RangeId, String>>,
}

impl Groups {
    pub(crate) fn new(session: Session) -> Arc<Groups> {
        Arc::new(Groups {
            session,
            shared: Shared::default(),
            inboxes: Mutex::default(),
            hashed_names: Mutex::default(),
        })
    }

    /// Starts to coordinate for Kafka's clients, until the router stops. Call it once, when the
    /// router is a broker. A new group's log is replicated like a topic with the settings `model`.
    pub fn serve_kafka(self: &Arc<Self>, model: TopicConfig) {
        self.shared.model.get_or_init(|| model);
        let own = self.clone();
        seamlog_work::spawn(async move {
            own.session.stop().run_until_cancelled(own.adopt()).await;
        });
    }

    /// Like [`Self::ask`], for a heartbeat of KIP-848. The inner error is one that the client must
    /// see: `InvalidArgument` for a bad pattern, `Fenced` below format level 5, and `NotAuthorized`
    /// or `Overloaded` if metad does not create the group.
    pub async fn heartbeat(
        self: &Arc<Self>,
        session: &Session,
        name: &str,
        heartbeat: Heartbeat,
    ) -> Outcome<Result<MemberAnswer, WireError>> {
        let (reply, answer) = oneshot::channel();
        let request = Request::Member(MemberCall::Kafka(heartbeat), reply);
        let answer = async {
            let answer = answer.await.ok()?;
            (!answer.as_ref().is_err_and(|error| error.retryable)).then_some(Ok(answer))
        };
        self.exchange(session, name, request, answer).await
    }

    /// Sends a request to the task of the group `name`, and waits for the answer. A change that
    /// fails with `NotCoordinator` or `CoordinatorNotAvailable` may have applied.
    ///
    /// It first checks the client's permission. A waiting join or sync fails if that is revoked.
    pub async fn ask<T>(
        self: &Arc<Self>,
        session: &Session,
        name: &str,
        request: impl FnOnce(Reply<T>) -> Request,
    ) -> Outcome<T> {
        let (reply, answer) = oneshot::channel();
        let answer = async { answer.await.ok() };
        self.exchange(session, name, request(reply), answer).await
    }

    /// `answer` yields `None` if the task has given the request up.
    async fn exchange<T>(
        self: &Arc<Self>,
        session: &Session,
        name: &str,
        request: Request,
        answer: impl Future<Output = Option<Outcome<T>>>,
    ) -> Outcome<T> {
        // A refusal never yields, so a request that names many groups could starve other tasks.
        consume_budget().await;
        if matches!(request, Request::Commit { .. }) {
            session.wait_for_group_quota(request.memory_bytes()).await;
        }
        let operation = request.operation();
        let group = Resource::Group(name);
        let unavailable = request.unavailable();
        let forbidden = |error: WireError| {
            if error.code == ErrorCode::NotAuthorized {
                return ResponseError::GroupAuthorizationFailed;
            }
            unavailable
        };
        session.check(operation, group).map_err(forbidden)?;
        // One Kafka request can name thousands of groups, unless it comes from a member.
        if operation != Operation::Read {
            session.pay_for_call().await;
        }
        let waits = matches!(request, Request::Join(..) | Request::Sync(..));
        self.send(session, name, request)?;
        let answer = tokio::select! {
            biased;
            error = session.until_refused(operation, group), if waits => {
                return Err(forbidden(error));
            }
            answer = answer => answer,
            () = session.until_group_withdrawn(name) => return Err(ResponseError::NotCoordinator),
        };
        match answer {
            Some(outcome) => outcome,
            None if self.shared.coordinates(&self.session, name) => Err(unavailable),
            None => Err(ResponseError::NotCoordinator),
        }
    }

    /// Returns the router's own session, which passes every check.
    pub fn own_session(&self) -> &Session {
        &self.session
    }

    /// Returns the names of the groups that this router coordinates, including the SDK's groups.
    pub async fn names(&self) -> Outcome<Vec<String>> {
        let names = self.session.group_names(&self.hashed_names).await;
        let mut names = names.map_err(|_| ResponseError::CoordinatorNotAvailable)?;
        let brokers = self.session.brokers();
        names.retain(|name| brokers.coordinates(name));
        Ok(names)
    }

    fn send(self: &Arc<Self>, client: &Session, name: &str, request: Request) -> Outcome<()> {
        if name.len() > MAX_NAME_BYTES || (name.is_empty() && matches!(request, Request::Join(..)))
        {
            return Err(ResponseError::InvalidGroupId);
        }
        if !request.is_native() && !self.shared.coordinates(&self.session, name) {
            return Err(ResponseError::NotCoordinator);
        }
        let mut inboxes = self.inboxes.lock();
        let is_new = !inboxes.contains_key(name);
        let bytes = request.memory_bytes() + if is_new { task_bytes(name) } else { 0 };
        // A heartbeat counts as 0 bytes, so members stay when their principal is out of memory.
        let held = match bytes {
            0 => Ok(client.keep_empty()),
            _ => client.keep_open(bytes),
        };
        let held = held.map_err(|_| ResponseError::CoordinatorLoadInProgress)?;
        if is_new {
            let (sender, inbox) = mpsc::channel(INBOX_REQUESTS);
            inboxes.insert(name.to_owned(), sender);
            self.session.tasks().spawn(seamlog_work::task(
                self.clone().serve(name.to_owned(), inbox),
            ));
        }
        inboxes[name]
            .try_send((client.clone(), request, held))
            .map_err(|_| ResponseError::CoordinatorLoadInProgress)
    }

    /// Runs the group's task. If it ends while requests wait, restarts it from the group's log.
    async fn serve(self: Arc<Self>, name: String, mut inbox: mpsc::Receiver<QueuedRequest>) {
        loop {
            if let Err(error) = GroupTask::run(&self.session, &self.shared, &name, &mut inbox).await
            {
                self.shared.warn(&name, &error.to_string());
            }
            if traps::active(Trap::GroupTaskStaysDown) {
                return;
            }
            // Senders hold this lock, so no request arrives between the check and the removal.
            let mut inboxes = self.inboxes.lock();
            if inbox.is_empty() || self.session.stop().is_cancelled() {
                inboxes.remove(&name);
                return;
            }
        }
    }

    /// Opens each group that this router must coordinate, whenever the live routers change.
    /// Otherwise members that died together with their coordinator would stay in their group.
    async fn adopt(self: &Arc<Self>) {
        let mut brokers = self.session.watch_brokers();
        loop {
            tokio::time::sleep(ADOPT_AFTER).await;
            brokers.mark_unchanged();
            for name in self.names().await.unwrap_or_default() {
                // The task warns of a failure, and the next request for the group tries again.
                let _ = self.ask(&self.session, &name, Request::List).await;
            }
            if brokers.changed().await.is_err() {
                return;
            }
        }
    }
}
