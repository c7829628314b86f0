//! The gRPC service `Metadata`: nodes register, send heartbeats and report here, and nodes, routers
//! and clients watch the metadata. A node may act only under the name in its certificate.

mod copies;
mod releases;
mod session;
mod watch;

use crate::api::access::{authorize, check, check_node};
use crate::api::history;
use crate::api::status::{bad_request, name_leader, not_leader, rejection};
use crate::engine::Engine;
use futures::StreamExt;
use futures::stream::BoxStream;
use metad_core::{Answer, HistoryMismatch, Input, Registration};
use seamlog_grpc::metadata_server::Metadata;
use seamlog_grpc::{
    GiveUpJournalRequest, GiveUpJournalResponse, HeartbeatRequest, HeartbeatResponse,
    RegisterRequest, RegisterResponse, ReportRequest, ReportResponse, WatchRequest, WatchUpdate,
};
use seamlog_transport::telemetry::{OpenSpan, extract};
use seamlog_wire::access::{Action, Resource};
use seamlog_wire::health::CheckAnswer;
use seamlog_wire::identity::{Admission, DiskClaim, MAX_EARLIER_INCARNATIONS};
use seamlog_wire::message::{Body, Form};
use seamlog_wire::report::Report;
use seamlog_wire::{Incarnation, NodeId, RangeId};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

/// A member refuses further watch streams while this many are open. Each node and router has one.
const MAX_WATCHERS: usize = 4096;

pub struct NodesService {
    pub engine: Arc<Engine>,
    /// An idle watch stream sends a keep-alive at this interval.
    pub watch_idle: Duration,
}

#[tonic::async_trait]
impl Metadata for NodesService {
    async fn register(
        &self,
        request: Request<RegisterRequest>,
    ) -> Result<Response<RegisterResponse>, Status> {
        let engine = &self.engine;
        let principal = authorize(engine, &request, Action::ActAsNode)?;
        let seen = history::seen_by(engine, request.metadata())?;
        let request = request.into_inner();
        let id = NodeId(request.node_id);
        let name = request.name;
        check_node(engine, &principal, id)?;
        let claimed = Resource::ProcessName(&name);
        check(engine, &principal, Action::ActAsNode, claimed)?;
        let node = Registration {
            id,
            name,
            addr: request.addr,
            zone: request.zone,
            incarnation: Incarnation(request.incarnation),
            disk: DiskClaim {
                earlier: request
                    .earlier_incarnations
                    .into_iter()
                    .map(Incarnation)
                    .collect(),
                journal_end: request.journal_end,
            },
        };
        if id.0 == 0 || node.addr.is_empty() || node.zone.is_empty() || node.incarnation.0 == 0 {
            let why = "node_id, addr, zone and incarnation must be given";
            return Err(bad_request(engine, why));
        }
        if node.disk.earlier.len() > MAX_EARLIER_INCARNATIONS {
            return Err(bad_request(engine, "too many earlier incarnations"));
        }
        let admission = match history::leaders_mismatch(engine, seen).await? {
            Some(HistoryMismatch::BootstrappedAgain(at)) => Admission::BootstrappedAgain { at },
            Some(why) => {
                let refusal = history::refuse(engine, &why);
                engine.handle(Input::Refused(node, why));
                return Err(refusal);
            }
            None => {
                releases::check_caller(engine, request.release.as_ref())?;
                match engine.ask(|reply| Input::Register(node, reply)).await {
                    Answer::Registration(admission) => admission,
                    answer => return Err(rejection(engine, answer)),
                }
            }
        };
        let admission = admission.encode(Form::Named).into();
        Ok(Response::new(RegisterResponse { admission }))
    }

    /// Reserves the calling node for a wipe if the other nodes can do without its journal, and
    /// answers whether it did.
    async fn give_up_journal(
        &self,
        request: Request<GiveUpJournalRequest>,
    ) -> Result<Response<GiveUpJournalResponse>, Status> {
        let engine = &self.engine;
        let node = NodeId(request.get_ref().node_id);
        let principal = authorize(engine, &request, Action::ActAsNode)?;
        check_node(engine, &principal, node)?;
        match history::leaders_mismatch(engine, history::seen_by(engine, request.metadata())?)
            .await?
        {
            None | Some(HistoryMismatch::BootstrappedAgain(_)) => {}
            Some(why) => return Err(history::refuse(engine, &why)),
        }
        match engine.ask(|reply| Input::GiveUpJournal(node, reply)).await {
            Answer::Checked(check) => Ok(Response::new(GiveUpJournalResponse {
                allowed: check.answer == CheckAnswer::Yes,
                why: check.reasons.join("; "),
                unprotected: check.unprotected,
            })),
            answer => Err(rejection(engine, answer)),
        }
    }

    type SessionStream = ReceiverStream<Result<HeartbeatResponse, Status>>;

    async fn session(
        &self,
        request: Request<Streaming<HeartbeatRequest>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        let principal = authorize(&self.engine, &request, Action::ActAsNode)?;
        if !*self.engine.leads.borrow() {
            return Err(not_leader(&self.engine));
        }
        history::check_caller(&self.engine, request.metadata()).await?;
        let (answers, stream) = mpsc::channel(session::ANSWER_CAPACITY);
        let engine = self.engine.clone();
        let heartbeats = request.into_inner();
        seamlog_work::spawn(session::serve(engine, principal, heartbeats, answers));
        let mut response = Response::new(ReceiverStream::new(stream));
        name_leader(&self.engine, response.metadata_mut());
        Ok(response)
    }

    async fn report(
        &self,
        request: Request<ReportRequest>,
    ) -> Result<Response<ReportResponse>, Status> {
        let principal = authorize(&self.engine, &request, Action::ActAsNode)?;
        let node = NodeId(request.get_ref().node_id);
        check_node(&self.engine, &principal, node)?;
        history::check_caller(&self.engine, request.metadata()).await?;
        let parent = extract(request.metadata());
        let span =
            parent.and_then(|parent| OpenSpan::child("metad.report", &parent, Instant::now()));
        let request = request.into_inner();
        let report = Report::decode(&request.report).map_err(|why| {
            let why = format!("the report does not parse: {why}");
            bad_request(&self.engine, why)
        })?;
        let input = |reply| Input::Report {
            node,
            incarnation: Incarnation(request.incarnation),
            report,
            reply,
        };
        let answer = self.engine.ask(input).await;
        if let Some(mut span) = span {
            span.attribute("node", node);
            span.end();
        }
        match answer {
            Answer::Report { done, why } => Ok(Response::new(ReportResponse { done, why })),
            answer => Err(rejection(&self.engine, answer)),
        }
    }

    async fn unreachable(
        &self,
        request: Request<seamlog_grpc::UnreachableRequest>,
    ) -> Result<Response<seamlog_grpc::UnreachableResponse>, Status> {
        authorize(&self.engine, &request, Action::ReportUnreachable)?;
        if !*self.engine.leads.borrow() {
            return Err(not_leader(&self.engine));
        }
        let report = request.into_inner();
        if !report.node_ids.is_empty() {
            let nodes = report.node_ids.into_iter().map(NodeId).collect();
            self.engine.handle(Input::Unreachable { nodes });
        }
        if !report.awaited_range_ids.is_empty() {
            let ranges = report.awaited_range_ids.into_iter().map(RangeId).collect();
            self.engine.handle(Input::Awaited { ranges });
        }
        Ok(Response::new(Default::default()))
    }

    type WatchStream = BoxStream<'static, Result<WatchUpdate, Status>>;

    async fn watch(
        &self,
        request: Request<WatchRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let principal = authorize(&self.engine, &request, Action::Watch)?;
        if self.engine.metrics.watchers.get() as usize >= MAX_WATCHERS {
            let why = "this member has too many watchers; ask another member";
            return Err(Status::resource_exhausted(why));
        }
        let seen = history::seen_by(&self.engine, request.metadata())?;
        let WatchRequest {
            after_version,
            who,
            release,
        } = request.into_inner();
        tracing::debug!(%principal, who, after_version, "watch");
        // A member that is still replaying its log would give a new watcher an outdated snapshot.
        let caught_up =
            tokio::time::timeout(watch::CATCH_UP_TIMEOUT, self.engine.log().caught_up());
        if caught_up.await.is_err() {
            let why = "this member is still catching up with its own log; ask another member";
            return Err(Status::unavailable(why));
        }
        history::check_watcher(&self.engine, seen).await?;
        releases::check_caller(&self.engine, release.as_ref())?;
        let updates = watch::watch(
            self.engine.clone(),
            principal.role,
            after_version,
            self.watch_idle,
        );
        let updates = releases::track(self.engine.clone(), principal, release, updates);
        let updates =
            crate::api::member_list::announce_changes(self.engine.clone(), updates).boxed();
        let mut response = Response::new(updates);
        name_leader(&self.engine, response.metadata_mut());
        Ok(response)
    }
}
