//! The answering side of Raft's gRPC service. It passes on only the calls that are meant for this
//! data folder and its log (invariant H8).

use super::greeter::own_greeting;
use super::greeting::Greeting;
use super::machine::AppliedProgress;
use super::network::SnapshotHead;
use super::peers::Peers;
use super::rollback::{Confirmed, WENT_BACK, retire_folder};
use super::route::Route;
use super::store::LogStore;
use super::takeover;
use super::types::{
    AppendRequest, AppendResult, Raft, Snapshot, Vote, VoteRequest, decode, encode,
};
use futures::stream::BoxStream;
use futures::{Stream, StreamExt, TryStreamExt};
use openraft::async_runtime::WatchReceiver;
use seamlog_grpc::RaftMessage;
use seamlog_transport::cluster::cluster_named_in;
use seamlog_transport::grpc::authorize;
use seamlog_wire::access::{Action, Resource, permit};
use serde::Serialize;
use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tonic::{Request, Response, Status, Streaming};

/// A member refuses to receive a larger snapshot.
const MAX_SNAPSHOT_BYTES: u64 = 1 << 30;

type Reply<T = RaftMessage> = Result<Response<T>, Status>;

/// Passes the calls of other members to this member's openraft instance.
#[derive(Clone)]
pub struct RaftService {
    pub(super) raft: Raft,
    pub(super) peers: Arc<Peers>,
    pub(super) store: LogStore,
    pub(super) progress: Arc<AppliedProgress>,
}

impl RaftService {
    fn own_vote(&self) -> Vote {
        self.raft.server_metrics().borrow_watched().vote
    }

    /// Returns the request's body if a metad sent it to this folder. The first such request binds a
    /// folder without a log to the sender's log. Refuses all once this member is known to have lost
    /// entries that it had confirmed.
    async fn authorize<T>(&self, request: Request<T>) -> Result<T, Status> {
        let caller = authorize(&request, Action::ActAsMember)?;
        let own = &self.peers.identity;
        let route = Route::of(&request);
        let failed = |why| Status::unavailable(format!("cannot write the file `member`: {why}"));
        if let Some(route) = route.filter(|route| route.to == own.id())
            && own.join(route.log).await.map_err(failed)?
        {
            let confirmed = Confirmed::named_in(&request);
            if confirmed.is_some_and(|it| it.is_lost(&self.store, &self.progress)) {
                retire_folder(&self.peers);
            }
            if self.peers.went_back.load(Ordering::Acquire) {
                return Err(Status::unavailable(WENT_BACK));
            }
            return Ok(request.into_inner());
        }
        tracing::debug!(%caller, ?route, "refused a Raft call");
        Err(Status::permission_denied(
            "this call is for another data folder or another log",
        ))
    }
}

/// Encodes openraft's answer. openraft returns an error only when it has stopped.
fn reply(answer: Result<impl Serialize, impl Display>) -> Reply {
    let stopped = |why| Status::unavailable(format!("this member's log has stopped: {why}"));
    Ok(Response::new(encode(&answer.map_err(stopped)?)))
}

/// Decodes an append stream. The result ends at the first message that is broken.
fn append_requests(stream: Streaming<RaftMessage>) -> impl Stream<Item = AppendRequest> {
    futures::stream::unfold(stream, |mut stream| async move {
        let broke = |status| tracing::debug!(%status, "a Raft append stream broke");
        let invalid = |why| tracing::warn!(%why, "closing a Raft append stream");
        let message = stream.message().await.map_err(broke).ok()??;
        Some((decode(&message).map_err(invalid).ok()?, stream))
    })
}

#[tonic::async_trait]
impl seamlog_grpc::raft_server::Raft for RaftService {
    async fn vote(&self, request: Request<RaftMessage>) -> Reply {
        let request: VoteRequest = decode(&self.authorize(request).await?)?;
        reply(self.raft.vote(request.for_voter(self.own_vote())).await)
    }

    async fn pre_vote(&self, request: Request<RaftMessage>) -> Reply {
        let request: VoteRequest = decode(&self.authorize(request).await?)?;
        match takeover::consent(&self.raft, &self.peers, &request) {
            Some(granted) => Ok(Response::new(encode(&granted))),
            None => reply(self.raft.pre_vote(request.for_voter(self.own_vote())).await),
        }
    }

    async fn greet(&self, request: Request<RaftMessage>) -> Reply {
        let caller = authorize(&request, Action::ActAsMember)?;
        if let Err(other) = self
            .peers
            .cluster
            .check(cluster_named_in(request.metadata()))
        {
            let why = format!("{other}; check the members' addresses");
            return Err(Status::failed_precondition(why));
        }
        let greeting: Greeting = decode(request.get_ref())?;
        let name = Resource::ProcessName(&greeting.member.name);
        if permit(&caller, Action::ActAsMember, name).is_err() || !greeting.member.is_valid() {
            let why = format!("{caller} must greet with its own name and a valid address");
            return Err(Status::permission_denied(why));
        }
        self.peers.note_caller(Greeting {
            leads: None,
            ..greeting
        });
        Ok(Response::new(encode(&own_greeting(
            &self.raft,
            &self.peers,
        ))))
    }

    type AppendStream = BoxStream<'static, Result<RaftMessage, Status>>;

    async fn append(&self, request: Request<Streaming<RaftMessage>>) -> Reply<Self::AppendStream> {
        let requests = append_requests(self.authorize(request).await?);
        let results = self.raft.stream_append(requests);
        let answers = results
            .map_ok(|result| -> AppendResult { result.map_err(Into::into) })
            .map(|result| reply(result).map(Response::into_inner));
        Ok(Response::new(answers.boxed()))
    }

    async fn snapshot(&self, request: Request<Streaming<RaftMessage>>) -> Reply {
        let mut stream = self.authorize(request).await?;
        let head = stream.message().await?.unwrap_or_default();
        let SnapshotHead { vote, meta, bytes } = decode(&head)?;
        if bytes > MAX_SNAPSHOT_BYTES {
            let text = format!("the snapshot has {bytes} bytes; the limit is {MAX_SNAPSHOT_BYTES}");
            return Err(Status::resource_exhausted(text));
        }
        let mut data = Vec::with_capacity(bytes as usize);
        while data.len() as u64 <= bytes
            && let Some(chunk) = stream.message().await?
        {
            data.extend_from_slice(&chunk.body);
        }
        if data.len() as u64 != bytes {
            let text = format!("expected a snapshot of {bytes} bytes, got {}", data.len());
            return Err(Status::invalid_argument(text));
        }
        let snapshot = Snapshot {
            meta,
            snapshot: data.into(),
        };
        reply(self.raft.install_full_snapshot(vote, snapshot).await)
    }

    async fn transfer_leader(&self, request: Request<RaftMessage>) -> Reply {
        let request = decode(&self.authorize(request).await?)?;
        reply(self.raft.handle_transfer_leader(request).await)
    }
}
