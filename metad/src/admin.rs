//! The gRPC service `Admin`, for operators and clients.
//!
//! Changes go to the planner. Reads are linearizable: the leader answers them from its state after
//! a read barrier.

use crate::engine::{Engine, View};
use crate::status::{bad, failed, name_leader, not_leader, unexpected, unread};
use crate::views::{node_info, topic_info};
use metad_core::{Answer, Input};
use seam_grpc::admin_server::Admin;
use seam_grpc::{AdminMessage, StatusRequest, StatusResponse};
use seam_transport::Role;
use seam_transport::grpc::require_role;
use seam_wire::admin::{AcceptedLoss, AdminChange, AdminRequest};
use seam_wire::meta::TopicView;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tonic::{Request, Response, Status};

/// One metad member's implementation of the service.
pub struct AdminService {
    pub engine: Arc<Engine>,
    /// The name of this member.
    pub name: String,
    /// The names of all members, including this one.
    pub members: Vec<String>,
}

impl AdminService {
    /// Returns the request's message if the caller has a client certificate. Counts refusals.
    fn admit<T>(&self, request: Request<T>) -> Result<T, Status> {
        let refusals = &self.engine.counts.bad_requests;
        require_role(&request, &[Role::Client]).inspect_err(|_| {
            refusals.fetch_add(1, Ordering::Relaxed);
        })?;
        Ok(request.into_inner())
    }

    /// Returns a view that includes every committed command. Fails unless this member leads.
    async fn current_view(&self) -> Result<View<'_>, Status> {
        let barrier = self.engine.log().barrier().await;
        barrier.map_err(|why| unread(&self.engine, &why))?;
        let view = Some(self.engine.view()).filter(|view| view.planner().leads());
        view.ok_or_else(|| not_leader(&self.engine))
    }

    /// Hands a change to the planner and waits for the outcome.
    async fn change(&self, change: AdminChange) -> Result<AdminMessage, Status> {
        let request = change.clone();
        let answer = self.engine.ask(|reply| Input::Admin { request, reply });
        Ok(match answer.await {
            Answer::Topic(id) => {
                let view = self.engine.view();
                let missing = || Status::internal(format!("{id} is missing: this is a bug"));
                let topic = view.meta().topic(id).ok_or_else(missing)?;
                AdminMessage::pack(&topic_info(&view, topic))
            }
            Answer::Deleted | Answer::Drained => AdminMessage::pack(&()),
            Answer::Rolling(segments) => AdminMessage::pack(&segments),
            Answer::LossAccepted { epoch, candidate } => {
                tracing::warn!(?change, %epoch, %candidate, "an operator accepted a loss");
                let (epoch, candidate) = (epoch.0, candidate.0);
                AdminMessage::pack(&AcceptedLoss { epoch, candidate })
            }
            Answer::NotLeader => return Err(not_leader(&self.engine)),
            Answer::Failed(error) => return Err(failed(error)),
            answer => return Err(unexpected(&answer)),
        })
    }
}

fn find_topic(view: &View<'_>, name: &str) -> Result<TopicView, Status> {
    let topic = view.meta().topic_named(name);
    topic.ok_or_else(|| Status::not_found(format!("topic {name:?} does not exist")))
}

#[tonic::async_trait]
impl Admin for AdminService {
    async fn call(&self, request: Request<AdminMessage>) -> Result<Response<AdminMessage>, Status> {
        let request = self.admit(request)?.unpack();
        let request = request.map_err(|status| bad(&self.engine, status.message()))?;
        Ok(Response::new(match request {
            AdminRequest::Change(change) => self.change(change).await?,
            AdminRequest::ListTopics => {
                let view = self.current_view().await?;
                let topics = view.meta().topics().map(|topic| topic_info(&view, topic));
                AdminMessage::pack(&Vec::from_iter(topics))
            }
            AdminRequest::DescribeTopic(name) => {
                let view = self.current_view().await?;
                AdminMessage::pack(&topic_info(&view, find_topic(&view, &name)?))
            }
            AdminRequest::ListNodes => {
                let view = self.current_view().await?;
                let nodes = view.planner().nodes(view.now, view.meta());
                AdminMessage::pack(&Vec::from_iter(nodes.into_iter().map(node_info)))
            }
            AdminRequest::RollHistory { name, last } => {
                let view = self.current_view().await?;
                let ranges = find_topic(&view, &name)?.ranges.into_iter();
                let rolls = ranges.flat_map(|range| view.meta().history(range, last as usize));
                let trace = |segment| view.meta().segment(segment)?.trace;
                let rolls = rolls.map(|roll| (roll, trace(roll.segment)));
                AdminMessage::pack(&Vec::from_iter(rolls))
            }
        }))
    }

    async fn status(
        &self,
        request: Request<StatusRequest>,
    ) -> Result<Response<StatusResponse>, Status> {
        self.admit(request)?;
        let log = self.engine.log().status();
        let leader = self.engine.log().leadership().borrow().leader.clone();
        let (version, counters) = {
            let view = self.engine.view();
            (view.meta().version(), view.meta().counters())
        };
        let mut response = Response::new(StatusResponse {
            name: self.name.clone(),
            leader: leader.unwrap_or_default(),
            term: log.term,
            version,
            log_bytes: log.log_bytes,
            candidates_made: counters.made,
            candidates_used: counters.used,
            candidates_reclaimed: counters.reclaimed,
            candidates_open: counters.open,
            members: self.members.clone(),
        });
        name_leader(&self.engine, response.metadata_mut());
        Ok(response)
    }
}
