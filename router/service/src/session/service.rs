//! Starts a session for each client that a listener has verified.

use super::handle::Session;
use crate::append::ranges::ActiveRanges;
use crate::cluster::state::Cluster;
use crate::read::state::Reads;
use crate::tenants::client::{Client, Login};
use crate::tenants::credential::{Credential, LoginFailure};
use crate::tenants::state::Tenants;
use seamlog_service::audit::Source;
use seamlog_transport::identity::{IdentityError, is_nameless};
use seamlog_wire::access::{Action, Principal, Resource, permit};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::watch;

/// A listener's handle on the router.
#[derive(Clone)]
pub struct Service {
    pub(crate) tenants: Arc<Tenants>,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) ranges: Arc<ActiveRanges>,
    pub(crate) reads: Arc<Reads>,
}

impl Service {
    /// Starts the router's own session, for work that belongs to no single client. It passes every
    /// check of this router. metad lets it change nothing but the logs of groups.
    pub fn own_session(&self) -> Session {
        self.session(Principal::client(&self.cluster.process.name), None)
    }

    /// Starts a session for the holder of a verified certificate, or for an anonymous client. After
    /// a refusal the listener must close the connection. Audits both outcomes.
    pub fn admit(&self, principal: Principal, addr: SocketAddr) -> Result<Session, LoginFailure> {
        let is_anonymous = principal == Principal::anonymous();
        let mechanism = if is_anonymous { "none" } else { "certificate" };
        let principal = self.tenants.access.policy().named(principal);
        let refusal = match permit(&principal, Action::UseRouter, Resource::Cluster) {
            Err(denied) => denied.to_string(),
            Ok(()) if is_nameless(&principal) => {
                self.require_policy()?;
                IdentityError::Nameless.to_string()
            }
            Ok(()) => {
                self.audit_login(&principal, addr, mechanism, None);
                return Ok(self.client_session(principal, addr, Credential::Connection));
            }
        };
        self.cluster.process.metrics.not_authorized.inc();
        self.audit_login(&principal, addr, mechanism, Some(&refusal));
        Err(LoginFailure::Refused(refusal))
    }

    /// A router that has just started knows no users and names, and must refuse nobody for that.
    pub(super) fn require_policy(&self) -> Result<(), LoginFailure> {
        let why = "the router has no current users and ACLs from metad; try again shortly";
        let policy = self.tenants.access.current_policy();
        policy.map(drop).or(Err(LoginFailure::Unavailable(why)))
    }

    /// Returns the zone in which this router runs.
    pub fn zone(&self) -> &str {
        &self.cluster.process.zone
    }

    pub(super) fn audit_login(
        &self,
        who: &Principal,
        addr: SocketAddr,
        mechanism: &str,
        failure: Option<&str>,
    ) {
        let source = Source {
            principal: &who.user,
            addr: Some(addr),
            router: Some(&self.cluster.process.name),
        };
        self.tenants.access.audit.login(source, mechanism, failure);
        let metrics = &self.cluster.process.metrics;
        failure
            .map_or(&metrics.logins, |_| &metrics.logins_refused)
            .inc();
    }

    pub(super) fn client_session(
        &self,
        principal: Principal,
        addr: SocketAddr,
        credential: Credential,
    ) -> Session {
        let credential = watch::Sender::new(credential);
        self.session(principal, Some(Login { addr, credential }))
    }

    fn session(&self, principal: Principal, login: Option<Login>) -> Session {
        Session {
            client: Client::new(&self.tenants, principal, login),
            cluster: self.cluster.clone(),
            ranges: self.ranges.clone(),
            reads: self.reads.clone(),
            used: Arc::default(),
        }
    }
}
