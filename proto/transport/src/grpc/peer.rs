//! Identifies the sender of a gRPC request and checks its permission.

use seamlog_wire::access::{Action, Principal, Resource, permit};
use std::net::SocketAddr;
use tonic::{Request, Status};

/// The sender of a request, as TLS verified it. The server puts it into the request's extensions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    pub principal: Principal,
    pub addr: SocketAddr,
}

/// Returns the sender of a request. Fails only if the service is not behind a `GrpcServer`.
pub fn peer<T>(request: &Request<T>) -> Result<&Peer, Status> {
    request.extensions().get::<Peer>().ok_or_else(|| {
        Status::unauthenticated("no verified peer; connect with a certificate of the cluster's CA")
    })
}

/// Returns the sender of a request if it may take `action` on the cluster. Fails with
/// `PermissionDenied` otherwise.
pub fn authorize<T>(request: &Request<T>, action: Action) -> Result<Principal, Status> {
    let principal = &peer(request)?.principal;
    match permit(principal, action, Resource::Cluster) {
        Ok(()) => Ok(principal.clone()),
        Err(denied) => Err(Status::permission_denied(denied.to_string())),
    }
}
