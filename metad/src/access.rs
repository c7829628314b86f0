//! Asks [`permit`] about metad's callers, and names the permission that each admin request needs.
//!
//! Every refusal of a permission is `PermissionDenied`, and counts as a bad request.

use crate::engine::Engine;
use crate::status::bad_request;
use seam_transport::meta_client::{client_named_in, level_named_in};
use seam_wire::NodeId;
use seam_wire::access::{Action, Denied, Principal, Resource, permit, permit_forwarded};
use seam_wire::admin::{AdminChange, AdminRequest, TopicInfo};
use seam_wire::codec::LEVEL_OF_0_2;
use seam_wire::members::MembersRequest;
use std::net::SocketAddr;
use tonic::{Request, Status};

/// Returns the sender of `call` if it may take `action` on the cluster, and names no other cluster.
pub fn authorize<T>(
    engine: &Engine,
    call: &Request<T>,
    action: Action,
) -> Result<Principal, Status> {
    crate::history::check_cluster(engine, call.metadata())?;
    seam_transport::grpc::authorize(call, action).inspect_err(|_| {
        engine.metrics.bad_requests.inc();
    })
}

/// Refuses unless `principal` may take `action` on `resource`.
pub fn check(
    engine: &Engine,
    principal: &Principal,
    action: Action,
    resource: Resource<'_>,
) -> Result<(), Status> {
    permit(principal, action, resource).map_err(|denied| refusal(engine, &denied))
}

fn refusal(engine: &Engine, denied: &Denied) -> Status {
    engine.metrics.bad_requests.inc();
    Status::permission_denied(denied.to_string())
}

/// The one who asks for an admin call: its sender, or the client of a router (ADR 51).
#[derive(Clone)]
pub struct Caller {
    pub principal: Principal,
    /// The router that has forwarded the call.
    pub via: Option<Principal>,
    /// The address of the sender, which may be that router.
    pub addr: SocketAddr,
    /// The newest format level that the sender knows.
    level: u32,
}

impl Caller {
    /// Fails if `call` names another cluster, or names a client and does not come from a router.
    pub fn of<T>(engine: &Engine, call: &Request<T>) -> Result<Caller, Status> {
        crate::history::check_cluster(engine, call.metadata())?;
        let peer = seam_transport::grpc::peer(call)?;
        let (sender, addr) = (peer.principal.clone(), peer.addr);
        let (principal, via) = match client_named_in(call.metadata()) {
            Ok(None) => (sender, None),
            Ok(Some(client)) => {
                check(engine, &sender, Action::Forward, Resource::Cluster)?;
                (client, Some(sender))
            }
            Err(status) => return Err(bad_request(engine, status.message())),
        };
        Ok(Caller {
            principal,
            via,
            addr,
            level: level_named_in(call.metadata()),
        })
    }

    /// Leaves out the settings that the caller's release cannot decode.
    pub fn readable(&self, mut topic: TopicInfo) -> TopicInfo {
        if self.level < LEVEL_OF_0_2 {
            topic.config = topic.config.without_additions();
        }
        topic
    }

    /// Refuses unless the caller may take `action` on `resource` in the way that the call came.
    pub fn check(
        &self,
        engine: &Engine,
        action: Action,
        resource: Resource<'_>,
    ) -> Result<(), Status> {
        let verdict = match self.via {
            Some(_) => permit_forwarded(&self.principal, action, resource),
            None => permit(&self.principal, action, resource),
        };
        verdict.map_err(|denied| refusal(engine, &denied))
    }
}

/// Refuses if `node` is registered under a name that `principal` does not have. An unknown node
/// passes, and the planner tells it to register. Takes the engine's lock.
pub fn check_node(engine: &Engine, principal: &Principal, node: NodeId) -> Result<(), Status> {
    let guard = engine.lock();
    let Some(known) = guard.meta().node(node) else {
        return Ok(());
    };
    let name = Resource::ProcessName(&known.name);
    check(engine, principal, Action::ActAsNode, name)
}

/// Returns the permission that the sender of `request` needs.
pub fn needed_for(request: &AdminRequest) -> (Action, Resource<'_>) {
    match request {
        AdminRequest::Change(change) => needed_for_change(change),
        AdminRequest::Members(MembersRequest::Add(_) | MembersRequest::Remove(_))
        | AdminRequest::FinishUpgrade => (Action::Operate, Resource::Cluster),
        AdminRequest::Members(MembersRequest::List)
        | AdminRequest::ListTopics
        | AdminRequest::ListNodes
        | AdminRequest::ListRouters
        | AdminRequest::ListOrphans
        | AdminRequest::CheckZone(_)
        | AdminRequest::Health => (Action::Describe, Resource::Cluster),
        AdminRequest::DescribeTopic(name)
        | AdminRequest::SealedLoss { name, .. }
        | AdminRequest::RollHistory { name, .. } => (Action::Describe, Resource::Topic(name)),
        AdminRequest::DescribeHeads(name) => (Action::DescribeHeads, Resource::Topic(name)),
    }
}

fn needed_for_change(change: &AdminChange) -> (Action, Resource<'_>) {
    match change {
        AdminChange::CreateTopic { name, .. } => (Action::Create, Resource::Topic(name)),
        AdminChange::AlterTopic { name, .. }
        | AdminChange::AddRanges { name, .. }
        | AdminChange::RollTopic { name, .. } => (Action::Alter, Resource::Topic(name)),
        AdminChange::DeleteTopic { name } | AdminChange::RaiseStarts { name, .. } => {
            (Action::Delete, Resource::Topic(name))
        }
        AdminChange::CheckNode { reserve: false, .. } => (Action::Describe, Resource::Cluster),
        AdminChange::RegisterRouter(router) => {
            (Action::ActAsRouter, Resource::ProcessName(&router.name))
        }
        AdminChange::CheckNode { reserve: true, .. }
        | AdminChange::DrainNode { .. }
        | AdminChange::RemoveNode { .. }
        | AdminChange::RemoveRouter(_)
        | AdminChange::EndReservation { .. }
        | AdminChange::AcceptLoss { .. }
        | AdminChange::AcceptSealedLoss { .. }
        | AdminChange::AcknowledgeLosses => (Action::Operate, Resource::Cluster),
    }
}
