//! Starts a session for each client that a listener has verified.

use super::handle::Session;
use crate::append::ranges::ActiveRanges;
use crate::cluster::state::Cluster;
use crate::read::state::Reads;
use crate::tenants::client::{Client, Login};
use crate::tenants::state::Tenants;
use seamlog_service::audit::Source;
use seamlog_wire::access::{Action, Denied, Principal, Resource, permit};
use seamlog_wire::policy::{Policy, User};
use std::net::SocketAddr;
use std::sync::Arc;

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
    pub fn admit(&self, principal: Principal, addr: SocketAddr) -> Result<Session, Denied> {
        let is_anonymous = principal == Principal::anonymous();
        let mechanism = if is_anonymous { "none" } else { "certificate" };
        if let Err(denied) = permit(&principal, Action::UseRouter, Resource::Cluster) {
            self.cluster.process.metrics.not_authorized.inc();
            self.audit_login(&principal, addr, mechanism, Some(&denied.to_string()));
            return Err(denied);
        }
        self.audit_login(&principal, addr, mechanism, None);
        Ok(self.session(principal, Some(Login { addr, user: None })))
    }

    /// Starts a session for a client whose password has matched the verifiers in `user`.
    pub fn admit_user(&self, user: User, addr: SocketAddr, mechanism: &str) -> Session {
        let principal = Principal::user(&user.name);
        let user = Some(user);
        self.audit_login(&principal, addr, mechanism, None);
        self.session(principal, Some(Login { addr, user }))
    }

    /// Audits that a client has failed to log in as the user `name`.
    pub fn refuse_login(&self, name: &str, addr: SocketAddr, mechanism: &str, why: &str) {
        self.audit_login(&Principal::user(name), addr, mechanism, Some(why));
    }

    /// Returns the zone in which this router runs.
    pub fn zone(&self) -> &str {
        &self.cluster.process.zone
    }

    /// Calls `read` with the policy. Updates wait for it, so it must be quick.
    pub fn with_policy<T>(&self, read: impl FnOnce(&Policy) -> T) -> T {
        read(&self.tenants.access.policy())
    }

    fn audit_login(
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
