//! The client with which segd, routers and the SDK talk to metad.
//!
//! A call goes to the last known leader, and any other member redirects it. Each call has one
//! deadline and ends in an answer or a [`MetaError`]. All calls are idempotent, so the client
//! repeats one whose answer was lost. The futures are boxed so that only this crate compiles gRPC.

mod backup;
mod call;
mod config;
mod error;
mod forward;
mod level;
mod members;
mod seen;
mod session;
mod watch;

pub use backup::BackupParts;
pub use config::{MetaClientConfig, MetaMember};
pub use error::{MetaError, RETRY_KEY};
pub use forward::{LEVEL_KEY, client_named_in, level_named_in};
pub use level::WRONG_RELEASE_KEY;
pub use members::{LEADER_KEY, MEMBERS_KEY};
pub use seen::HISTORY_POINT_KEY;
pub use session::MetaSession;
pub use watch::MetaWatch;

use crate::cluster::KnownCluster;
use crate::grpc::Channel;
use crate::grpc::{ChannelError, GrpcConfig, MAX_MESSAGE_BYTES};
use crate::telemetry::{inject, inject_context};
use crate::tls::TlsMaterial;
use futures::future::BoxFuture;
use members::Members;
use seamlog_grpc as rpc;
use seamlog_grpc::admin_client::AdminClient;
use seamlog_grpc::metadata_client::MetadataClient;
use seamlog_wire::access::Principal;
use seamlog_wire::admin::request::{self, CreateTopic, DescribeTopic};
use seamlog_wire::admin::{AdminRequest, TopicInfo};
use seamlog_wire::identity::Admission;
use seamlog_wire::message::{Body, Form};
use seamlog_wire::report::Report;
use seamlog_wire::topic::NewTopic;
use seamlog_wire::{Incarnation, NodeId, RangeId, TraceContext};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::Semaphore;
use tonic::{Code, Request, Status};

/// The most reports that a node has in flight to metad. A connection carries 256 calls at once, and
/// the node's session must always find one free. A busy leader also ends a connection on which
/// hundreds of calls have timed out before it has read them.
const MAX_REPORTS: usize = 64;

/// A client of the metadata cluster. Clones share the connections and the known leader.
#[derive(Clone)]
pub struct MetaClient {
    members: Arc<Members>,
    config: MetaClientConfig,
    /// The client in whose name a router makes admin calls.
    forwards_for: Option<Principal>,
    /// Holds a permit for each further report that may be under way.
    report_turns: Arc<Semaphore>,
}

fn metadata(channel: Channel) -> MetadataClient<Channel> {
    MetadataClient::new(channel)
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES)
}

fn admin(channel: Channel) -> AdminClient<Channel> {
    AdminClient::new(channel)
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES)
}

/// Wraps `message` in a request that carries the current span's trace context.
fn traced<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    inject(request.metadata_mut());
    request
}

type EncodedAnswer = Result<rpc::AdminMessage, MetaError>;

fn decode_answer<R: request::Request>(answer: EncodedAnswer) -> Result<R::Answer, MetaError> {
    answer?.unpack().map_err(MetaError::Undecodable)
}

impl MetaClient {
    /// Creates a client that connects on first use. Fails if `members` is empty, or has an invalid
    /// address or name.
    pub fn new(
        members: &[MetaMember],
        tls: &TlsMaterial,
        grpc: &GrpcConfig,
        config: MetaClientConfig,
    ) -> Result<MetaClient, ChannelError> {
        MetaClient::new_in(KnownCluster::default(), members, tls, grpc, config)
    }

    /// Like [`MetaClient::new`], for a client that shares its `cluster` with others.
    pub fn new_in(
        cluster: KnownCluster,
        members: &[MetaMember],
        tls: &TlsMaterial,
        grpc: &GrpcConfig,
        config: MetaClientConfig,
    ) -> Result<MetaClient, ChannelError> {
        let members = Arc::new(Members::new(members, tls, grpc, cluster)?);
        Ok(MetaClient {
            members,
            config,
            forwards_for: None,
            report_turns: Arc::new(Semaphore::new(MAX_REPORTS)),
        })
    }

    /// Returns the name of the presumed leader, without a call. `None` before the first answer, and
    /// after that leader has failed.
    pub fn leader(&self) -> Option<String> {
        self.members.leader_name()
    }

    /// Announces a segd node to the leader after a start of its process, or when the leader no
    /// longer knows it.
    pub async fn register(
        &self,
        mut request: rpc::RegisterRequest,
    ) -> Result<Admission, MetaError> {
        request.release = Some(self.config.release.clone());
        let attempt = |channel, body| async {
            metadata(channel)
                .register(self.members.seen.attach(traced(body)))
                .await
        };
        let answer = self.call("register", &request, attempt).await?;
        Admission::decode(&answer.admission).map_err(|why| {
            MetaError::Undecodable(Status::internal(format!(
                "the answer does not parse: {why}"
            )))
        })
    }

    /// Asks the leader whether the other nodes can do without the corrupt journal of `node`. A yes
    /// also reserves `node` for a wipe, so that checks of other nodes count it as absent.
    pub fn give_up_journal(
        &self,
        node: NodeId,
    ) -> BoxFuture<'_, Result<rpc::GiveUpJournalResponse, MetaError>> {
        Box::pin(async move {
            let request = rpc::GiveUpJournalRequest { node_id: node.0 };
            let attempt = |channel, body| async move {
                let request = self.members.seen.attach(traced(body));
                metadata(channel).give_up_journal(request).await
            };
            self.call("give up a journal", &request, attempt).await
        })
    }

    /// Returns the status of the first member that answers, which is the leader if one is known.
    pub fn status(
        &self,
        request: rpc::StatusRequest,
    ) -> BoxFuture<'_, Result<rpc::StatusResponse, MetaError>> {
        Box::pin(async move {
            let attempt =
                |channel, body| async move { admin(channel).status(self.admin_call(body)).await };
            self.call("status", &request, attempt).await
        })
    }

    /// Opens a session with the leader and sends the heartbeat `first`. The caller must read its
    /// answer next.
    pub fn open_session(
        &self,
        first: rpc::HeartbeatRequest,
    ) -> BoxFuture<'_, Result<MetaSession, MetaError>> {
        Box::pin(async move {
            let open = |channel, first| session::open(channel, first, &self.members);
            let (beats, answers) = self.call("session", &first, open).await?;
            Ok(MetaSession::new(
                self.members.clone(),
                &self.config,
                beats,
                answers,
            ))
        })
    }

    /// Tells the leader that `nodes` do not answer this router, and which logs are `awaited`.
    pub fn unreachable<'a>(
        &'a self,
        nodes: &'a [NodeId],
        awaited: &'a [RangeId],
    ) -> BoxFuture<'a, Result<(), MetaError>> {
        Box::pin(async move {
            let node_ids = nodes.iter().map(|node| node.0).collect();
            let request = rpc::UnreachableRequest {
                node_ids,
                awaited_range_ids: awaited.iter().map(|range| range.0).collect(),
            };
            let attempt = |channel, request: rpc::UnreachableRequest| async move {
                metadata(channel)
                    .unreachable(self.cluster().request(request))
                    .await
            };
            self.call("unreachable", &request, attempt).await.map(drop)
        })
    }

    /// Sends a node's report to the leader, under `trace` if given and else under the current span.
    /// If the answer's `done` is false, the node must send the report again later. Many reports at
    /// once wait their turn, in order.
    pub async fn report(
        &self,
        node: NodeId,
        incarnation: Incarnation,
        report: &Report,
        trace: Option<TraceContext>,
    ) -> Result<rpc::ReportResponse, MetaError> {
        let _turn = self.report_turns.acquire().await;
        let body = report.encode(Form::Named);
        let request = rpc::ReportRequest {
            node_id: node.0,
            incarnation: incarnation.0,
            report: body.into(),
        };
        self.call("report", &request, |channel, request| async move {
            let mut request = self.members.seen.attach(traced(request));
            inject_context(request.metadata_mut(), trace.as_ref());
            metadata(channel).report(request).await
        })
        .await
    }

    /// Sends an admin request to the leader and returns its answer.
    pub async fn admin<R: request::Request>(&self, request: R) -> Result<R::Answer, MetaError> {
        decode_answer::<R>(self.send_admin(request.into(), &mut false).await)
    }

    /// Sends `request`, and sets `unsure` if an attempt may have taken effect without an answer.
    fn send_admin<'a>(
        &'a self,
        request: AdminRequest,
        unsure: &'a mut bool,
    ) -> BoxFuture<'a, EncodedAnswer> {
        let request = rpc::AdminMessage::pack_request(&request);
        let attempt = move |channel, request| async move {
            admin(channel).call(self.admin_call(request)).await
        };
        Box::pin(async move {
            self.call_noting(call::ADMIN_CALL, &request, attempt, unsure)
                .await
        })
    }

    /// Creates a topic. Also succeeds if the answer to an attempt was lost and the topic now exists
    /// with these settings.
    pub async fn create_topic(
        &self,
        name: &str,
        settings: impl Into<NewTopic>,
    ) -> Result<TopicInfo, MetaError> {
        let new = settings.into();
        let mut unsure = false;
        let create = CreateTopic {
            name: name.to_owned(),
            topic: new.clone(),
        };
        match self.send_admin(create.into(), &mut unsure).await {
            Err(MetaError::Refused(status)) if unsure && status.code() == Code::AlreadyExists => {
                let topic = self.admin(DescribeTopic { name: name.into() }).await?;
                let same = new.is_met_by(&topic.config).then_some(topic);
                same.ok_or(MetaError::Refused(status))
            }
            answer => decode_answer::<CreateTopic>(answer),
        }
    }

    /// Streams all updates after `after_version`. The stream starts with a snapshot if that version
    /// is 0 or too old. It never fails or ends, because it moves on to another member. `who` names
    /// this process in metad's log.
    pub fn watch(&self, after_version: u64, who: &str) -> MetaWatch {
        let members = self.members.clone();
        let config = self.config.clone();
        MetaWatch::start(members, config, after_version, who.to_owned())
    }

    /// Returns true from the end of a watch's stream until the next one has flowed for `stall_ms`.
    /// The process may lack any number of updates meanwhile.
    pub fn watch_may_lag(&self) -> bool {
        self.members.watch_may_lag.load(Ordering::Relaxed)
    }
}
