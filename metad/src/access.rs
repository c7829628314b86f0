//! Asks [`permit`] about metad's callers, and names the permission that each admin request needs.
//!
//! Every refusal of a permission is `PermissionDenied`, and counts as a bad request.

use crate::engine::Engine;
use seam_wire::NodeId;
use seam_wire::access::{Action, Principal, Resource, permit};
use seam_wire::admin::{AdminChange, AdminRequest};
use seam_wire::members::MembersRequest;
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
    permit(principal, action, resource).map_err(|denied| {
        engine.metrics.bad_requests.inc();
        Status::permission_denied(denied.to_string())
    })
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
        AdminChange::AlterTopic { name, .. } | AdminChange::RollTopic { name, .. } => {
            (Action::Alter, Resource::Topic(name))
        }
        AdminChange::DeleteTopic { name } => (Action::Delete, Resource::Topic(name)),
        AdminChange::CheckNode { reserve: false, .. } => (Action::Describe, Resource::Cluster),
        AdminChange::CheckNode { reserve: true, .. }
        | AdminChange::DrainNode { .. }
        | AdminChange::RemoveNode { .. }
        | AdminChange::EndReservation { .. }
        | AdminChange::AcceptLoss { .. }
        | AdminChange::AcceptSealedLoss { .. }
        | AdminChange::AcknowledgeLosses => (Action::Operate, Resource::Cluster),
    }
}
