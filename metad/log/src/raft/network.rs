//! The calling side of Raft's gRPC service. Entries are pipelined on one long stream, so a proposal
//! never waits for the answer to the one before.

use super::peers::{Contact, Peers};
use super::rollback::{Confirmed, WENT_BACK};
use super::route::Route;
use super::types::{
    AppendRequest, AppendResult, RaftId, Snapshot, SnapshotMeta, Types, Vote, VoteRequest,
    VoteResponse, decode, encode,
};
use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use openraft::OptionalSend;
use openraft::async_runtime::WatchReceiver;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{self, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse};
use parking_lot::Mutex;
use seamlog_grpc::RaftMessage;
use seamlog_grpc::raft_client::RaftClient;
use seamlog_transport::grpc::Channel;
use seamlog_wire::members::MemberAddr;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::time::timeout;
use tonic::{Code, Response, Status, Streaming};

type RpcResult<T> = Result<T, RPCError<Types>>;

/// A snapshot is sent in messages of this size.
const CHUNK_BYTES: usize = 256 << 10;
/// A snapshot transfer that takes longer fails, and openraft starts it again.
pub const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(60);

/// The first message of a snapshot transfer. The serialized state follows in chunks.
#[derive(Serialize, Deserialize)]
pub struct SnapshotHead {
    /// The sending leader's vote.
    pub vote: Vote,
    /// The last entry that the snapshot covers, and the members at that entry.
    pub meta: SnapshotMeta,
    /// The total size of the chunks.
    pub bytes: u64,
}

/// Chooses one of a contact's connections.
type Lane = fn(&Contact) -> &RaftClient<Channel>;

/// Creates openraft's links to other members.
pub struct Network(pub Arc<Peers>);

impl Network {
    fn link(&self, target: RaftId, member: &MemberAddr, lane: Lane) -> MemberLink {
        MemberLink {
            peers: self.0.clone(),
            target,
            name: member.name.clone(),
            lane,
        }
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = MemberLink;

    async fn new_client(&mut self, target: RaftId, member: &MemberAddr) -> MemberLink {
        self.link(target, member, |contact| &contact.control)
    }

    async fn new_heartbeat_client(&mut self, target: RaftId, member: &MemberAddr) -> MemberLink {
        self.link(target, member, |contact| &contact.heartbeats)
    }

    async fn new_snapshot_client(&mut self, target: RaftId, member: &MemberAddr) -> MemberLink {
        self.link(target, member, |contact| &contact.snapshots)
    }
}

/// openraft's handle to one connection to the data folder `target` of the member `name`.
pub struct MemberLink {
    peers: Arc<Peers>,
    target: RaftId,
    name: String,
    lane: Lane,
}

impl MemberLink {
    /// Returns the connection and the header for the next call.
    fn client(&self) -> RpcResult<(RaftClient<Channel>, Route)> {
        if self.peers.went_back.load(Ordering::Acquire) {
            return Err(rpc_error(Status::unavailable(WENT_BACK)));
        }
        let from = self.peers.identity.id();
        let to = self.target;
        let missing = || rpc_error(Status::unavailable("the member has no known address yet"));
        let found = self
            .peers
            .find(to, &self.name)
            .zip(self.peers.identity.log());
        let (contact, log) = found.ok_or_else(missing)?;
        Ok(((self.lane)(&contact).clone(), Route { log, from, to }))
    }
}

/// Classifies a failure. openraft backs off after `Unreachable`, and retries other errors soon.
fn rpc_error(status: Status) -> RPCError<Types> {
    match status.code() {
        Code::Unavailable | Code::PermissionDenied | Code::Unauthenticated => {
            RPCError::Unreachable(Unreachable::new(&status))
        }
        _ => RPCError::Network(NetworkError::new(&status)),
    }
}

fn no_answer() -> RPCError<Types> {
    RPCError::Network(NetworkError::from_string("the member did not answer"))
}

/// Waits for `call` for at most `limit`, and decodes its answer.
async fn answer_within<T: DeserializeOwned>(
    limit: Duration,
    call: impl Future<Output = Result<Response<RaftMessage>, Status>>,
) -> RpcResult<T> {
    let answer = timeout(limit, call).await.map_err(|_| no_answer())?;
    decode(answer.map_err(rpc_error)?.get_ref()).map_err(rpc_error)
}

/// The receiving half of an append stream.
struct AppendAnswers {
    stream: Streaming<RaftMessage>,
    /// When each unanswered request was sent, oldest first.
    sent_at: Arc<Mutex<VecDeque<Instant>>>,
    /// How long a request may stay unanswered.
    limit: Duration,
}

impl AppendAnswers {
    /// Returns the next answer, or `None` at the end of the stream. An idle stream never times out.
    async fn next(mut self) -> RpcResult<Option<(raft::AppendResult<Types>, Self)>> {
        loop {
            if let Ok(message) = timeout(self.limit, self.stream.message()).await {
                self.sent_at.lock().pop_front();
                let answer = message.and_then(|message| message.as_ref().map(decode).transpose());
                let answer: Option<AppendResult> = answer.map_err(rpc_error)?;
                return Ok(answer.map(|answer| (answer.map_err(Into::into), self)));
            }
            if self.sent_at.lock().front().map(Instant::elapsed) >= Some(self.limit) {
                return Err(no_answer());
            }
        }
    }
}

impl RaftNetworkV2<Types> for MemberLink {
    type SnapshotData = Bytes;

    async fn append_entries(
        &mut self,
        rpc: AppendRequest,
        option: RPCOption,
    ) -> RpcResult<raft::AppendResult<Types>> {
        let mut answers = self.stream_append(stream::iter([rpc]), option).await?;
        answers.next().await.ok_or_else(no_answer)?
    }

    fn stream_append<'s, S>(
        &'s mut self,
        mut input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, RpcResult<BoxStream<'s, RpcResult<raft::AppendResult<Types>>>>>
    where
        S: Stream<Item = AppendRequest> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            // Take the first request before dialing. openraft's backoff after an error happens
            // inside `input`, so a dead member would otherwise be dialed in a tight loop.
            let Some(first) = input.next().await else {
                return Ok(stream::empty().boxed());
            };
            let sent_at = Arc::new(Mutex::new(VecDeque::new()));
            let send_times = sent_at.clone();
            let limit = Duration::from_millis(self.peers.settings.timing.election_max_ms);
            let requests = stream::iter([first]).chain(input.fuse()).map(move |rpc| {
                send_times.lock().push_back(Instant::now());
                encode(&rpc)
            });
            let (mut client, route) = self.client()?;
            let mut request = route.request(requests);
            if let Some(metrics) = self.peers.metrics.get()
                && let Some(confirmed) = Confirmed::by(self.target, &metrics.borrow_watched())
            {
                confirmed.name_in(&mut request);
            }
            let opened = timeout(limit, client.append(request)).await;
            let response = opened.map_err(|_| no_answer())?.map_err(rpc_error)?;
            let answers = AppendAnswers {
                stream: response.into_inner(),
                sent_at,
                limit,
            };
            Ok(stream::try_unfold(answers, AppendAnswers::next).boxed())
        })
    }

    async fn vote(
        &mut self,
        rpc: raft::VoteRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<VoteResponse> {
        let rpc = VoteRequest::from(rpc);
        let (mut client, route) = self.client()?;
        answer_within(option.hard_ttl(), client.vote(route.request(encode(&rpc)))).await
    }

    async fn pre_vote(
        &mut self,
        rpc: raft::VoteRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<VoteResponse> {
        let rpc = VoteRequest::from(rpc);
        let (mut client, route) = self.client()?;
        answer_within(
            option.hard_ttl(),
            client.pre_vote(route.request(encode(&rpc))),
        )
        .await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let (meta, mut rest) = (snapshot.meta, snapshot.snapshot);
        let bytes = rest.len() as u64;
        let mut messages = vec![encode(&SnapshotHead { vote, meta, bytes })];
        while !rest.is_empty() {
            let body = rest.split_to(rest.len().min(CHUNK_BYTES));
            messages.push(RaftMessage { body });
        }
        let (mut client, route) = self.client()?;
        let transfer = client.snapshot(route.request(stream::iter(messages)));
        tokio::select! {
            closed = cancel => Err(closed.into()),
            answer = answer_within(SNAPSHOT_TIMEOUT, transfer) => Ok(answer?),
        }
    }

    async fn transfer_leader(
        &mut self,
        rpc: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<TransferLeaderResponse<Types>> {
        let (mut client, route) = self.client()?;
        let call = client.transfer_leader(route.request(encode(&rpc)));
        answer_within(option.hard_ttl(), call).await
    }
}
