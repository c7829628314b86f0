//! How segd, routers and the SDK talk to metad: any member is asked, the leader is found and
//! remembered.
//!
//! Calls go to the leader, as last seen; a member that is not the leader says who is. A call has
//! one deadline and a bounded number of attempts inside it. All calls of the control plane are
//! idempotent, so one whose answer was lost is simply made again. [`MetaClient::watch`] follows the
//! state by version, over the death of any member.

mod call;
mod config;
mod error;
mod members;
mod session;
mod watch;

pub use config::{MetaClientConfig, MetaMember};
pub use error::{MetaError, RETRY_KEY};
pub use members::LEADER_KEY;
pub use session::MetaSession;
pub use watch::MetaWatch;

use crate::grpc::{ChannelError, GrpcConfig, MAX_MESSAGE_BYTES};
use crate::telemetry::{inject, inject_context};
use crate::tls::TlsMaterial;
use members::Members;
use seam_grpc as rpc;
use seam_grpc::admin_client::AdminClient;
use seam_grpc::metadata_client::MetadataClient;
use seam_wire::admin::{AdminChange, AdminRequest, TopicInfo};
use seam_wire::report::Report;
use seam_wire::topic::TopicConfig;
use seam_wire::{Incarnation, NodeId, TraceContext};
use serde::de::DeserializeOwned;
use std::sync::Arc;
use tonic::transport::Channel;
use tonic::{Code, Request, Status};

/// A client of the metadata cluster. Clones share connections and the knowledge of the leader.
#[derive(Clone)]
pub struct MetaClient {
    members: Arc<Members>,
    config: MetaClientConfig,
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

/// A request that carries the trace of whoever makes it.
fn traced<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    inject(request.metadata_mut());
    request
}

macro_rules! calls {
    ($($(#[$doc:meta])* $service:ident.$name:ident($request:ty) -> $response:ty;)*) => {$(
        $(#[$doc])*
        ///
        /// # Errors
        /// [`MetaError::Refused`] with the member's reason, or [`MetaError::Deadline`].
        pub async fn $name(&self, request: $request) -> Result<$response, MetaError> {
            self.call(stringify!($name), &request, |channel, request| async move {
                $service(channel).$name(traced(request)).await
            })
            .await
        }
    )*};
}

impl MetaClient {
    /// Prepares connections to `members`; none is made before it is used.
    ///
    /// # Errors
    /// An address or a name that cannot be dialed, or no member at all.
    pub fn new(
        members: &[MetaMember],
        tls: &TlsMaterial,
        grpc: &GrpcConfig,
        config: MetaClientConfig,
    ) -> Result<MetaClient, ChannelError> {
        let members = Arc::new(Members::new(members, tls, grpc)?);
        Ok(MetaClient { members, config })
    }

    /// The leader's name, as last seen.
    pub fn leader(&self) -> Option<String> {
        self.members.leader_name()
    }

    calls! {
        /// A node came up.
        metadata.register(rpc::RegisterRequest) -> rpc::RegisterResponse;
        /// The state of the member that answers: the leader where one is known.
        admin.status(rpc::StatusRequest) -> rpc::StatusResponse;
    }

    /// Opens a session with the leader: `first` is its first heartbeat, whose answer is the next
    /// thing to take.
    ///
    /// # Errors
    /// [`MetaError::Refused`] with the member's reason, or [`MetaError::Deadline`].
    pub async fn open_session(
        &self,
        first: rpc::HeartbeatRequest,
    ) -> Result<MetaSession, MetaError> {
        let open = |channel: Channel, first| async move { session::open(channel, first).await };
        let (beats, answers) = self.call("session", &first, open).await?;
        Ok(MetaSession::new(
            self.members.clone(),
            self.config.attempt_timeout(),
            beats,
            answers,
        ))
    }

    /// Reports to the leader. `done == false`: try again later.
    ///
    /// # Errors
    /// [`MetaError::Refused`] with the member's reason, or [`MetaError::Deadline`].
    pub async fn report(
        &self,
        node: NodeId,
        incarnation: Incarnation,
        report: &Report,
        trace: Option<TraceContext>,
    ) -> Result<rpc::ReportResponse, MetaError> {
        let body = postcard::to_allocvec(report).map_err(|why| {
            MetaError::Refused(Status::internal(format!(
                "the report does not encode: {why}"
            )))
        })?;
        let request = rpc::ReportRequest {
            node_id: node.0,
            incarnation: incarnation.0,
            report: body.into(),
        };
        self.call("report", &request, |channel, request| async move {
            let mut request = traced(request);
            inject_context(request.metadata_mut(), trace.as_ref());
            metadata(channel).report(request).await
        })
        .await
    }

    /// Sends an admin request to the leader. `A` is the answer type that the request's variant
    /// names.
    pub async fn admin<A: DeserializeOwned>(
        &self,
        request: impl Into<AdminRequest>,
    ) -> Result<A, MetaError> {
        self.admin_noting(request.into(), &mut false).await
    }

    /// Like [`Self::admin`]. Sets `unsure` if an attempt may have taken effect without an answer.
    async fn admin_noting<A: DeserializeOwned>(
        &self,
        request: AdminRequest,
        unsure: &mut bool,
    ) -> Result<A, MetaError> {
        let request = rpc::AdminMessage::pack(&request);
        let attempt = |channel, request| async move { admin(channel).call(traced(request)).await };
        let answer = self.call_noting("admin", &request, attempt, unsure).await?;
        answer.unpack().map_err(MetaError::Undecodable)
    }

    /// Creates a topic. Also succeeds if the answer to an attempt was lost and the topic now exists
    /// with this `config`.
    pub async fn create_topic(
        &self,
        name: &str,
        config: TopicConfig,
    ) -> Result<TopicInfo, MetaError> {
        let mut unsure = false;
        let create = AdminChange::CreateTopic {
            name: name.to_owned(),
            config: config.clone(),
        };
        match self.admin_noting(create.into(), &mut unsure).await {
            Err(MetaError::Refused(status)) if unsure && status.code() == Code::AlreadyExists => {
                let topic: TopicInfo = self.admin(AdminRequest::DescribeTopic(name.into())).await?;
                let same = (topic.config == config).then_some(topic);
                same.ok_or(MetaError::Refused(status))
            }
            outcome => outcome,
        }
    }

    /// Follows the state: everything after `after_version`, or a snapshot first (`reset`) where
    /// that is too old or 0. Never ends and never fails: it goes from member to member, and prefers
    /// the leader, who knows first.
    pub fn watch(&self, after_version: u64, who: &str) -> MetaWatch {
        MetaWatch::start(
            self.members.clone(),
            self.config.clone(),
            after_version,
            who.to_owned(),
        )
    }
}
