//! Starts a session for each client that a listener has verified, and tells when it must end.

use super::admin::ADMIN_CALLS_PER_SESSION;
use super::{Meter, Service, Session};
use crate::quotas::Traffic;
use seam_service::audit::Source;
use seam_wire::access::{Action, Denied, Principal, Resource, permit};
use seam_wire::policy::{Policy, User};
use seam_wire::{ErrorCode, WireError};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// How a client got its session.
pub(super) struct Login {
    addr: SocketAddr,
    /// The verifiers that the client's password matched. `None` if it gave no password.
    user: Option<User>,
}

impl Service {
    /// Starts the router's own session, for work that belongs to no single client. It passes every
    /// check of this router. metad lets it change nothing but the logs of groups.
    pub fn own_session(&self) -> Session {
        self.session(Principal::client(&self.router.name), None)
    }

    /// Starts a session for the holder of a verified certificate, or for an anonymous client. After
    /// a refusal the listener must close the connection. Audits both outcomes.
    pub fn admit(&self, principal: Principal, addr: SocketAddr) -> Result<Session, Denied> {
        let is_anonymous = principal == Principal::anonymous();
        let mechanism = if is_anonymous { "none" } else { "certificate" };
        if let Err(denied) = permit(&principal, Action::UseRouter, Resource::Cluster) {
            self.router.metrics.not_authorized.inc();
            self.audit_login(&principal, addr, mechanism, Some(&denied.to_string()));
            return Err(denied);
        }
        self.audit_login(&principal, addr, mechanism, None);
        Ok(self.session(principal, Some(Login { addr, user: None })))
    }

    /// Starts a session for a client whose password has matched the verifiers in `user`.
    pub fn admit_user(&self, user: User, addr: SocketAddr, mechanism: &str) -> Session {
        let (principal, user) = (Principal::user(&user.name), Some(user));
        self.audit_login(&principal, addr, mechanism, None);
        self.session(principal, Some(Login { addr, user }))
    }

    /// Audits that a client has failed to log in as the user `name`.
    pub fn refuse_login(&self, name: &str, addr: SocketAddr, mechanism: &str, why: &str) {
        self.audit_login(&Principal::user(name), addr, mechanism, Some(why));
    }

    /// Calls `read` with the policy. Updates wait for it, so it must be quick.
    pub fn with_policy<T>(&self, read: impl FnOnce(&Policy) -> T) -> T {
        read(&self.router.access.policy())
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
            router: Some(&self.router.name),
        };
        self.router.access.audit.login(source, mechanism, failure);
    }

    fn session(&self, principal: Principal, login: Option<Login>) -> Session {
        let (router, user) = (&self.router, &principal.user);
        let shares = router.pools.shares_of(user);
        let requests = Meter::new(router, user, Traffic::Request, &shares.connections);
        Session {
            router: router.clone(),
            shares,
            requests: Arc::new(requests),
            principal,
            login: login.map(Arc::new),
            admin_turns: Arc::new(Semaphore::new(ADMIN_CALLS_PER_SESSION)),
        }
    }
}

impl Session {
    /// Waits until the listener must close the client's connection, and returns why. Cancel safe.
    pub async fn until_closed(&self) -> WireError {
        let access = &self.router.access;
        tokio::select! {
            biased;
            error = access.until_fails(|| self.check_login(&access.policy())) => error,
            error = self.until_evicted() => error,
        }
    }

    /// Fails if the client's user was deleted, or has another password now. Also fails while the
    /// router cannot know that, because its rules are too old.
    pub(super) fn check_login(&self, policy: &Policy) -> Result<(), WireError> {
        self.router.access.check_age()?;
        let user = self.login.as_ref().and_then(|login| login.user.as_ref());
        if user.is_none_or(|user| policy.user(&user.name) == Some(user)) {
            return Ok(());
        }
        let who = &self.principal.user;
        let why = format!("{who} was deleted or has a new password; log in again");
        self.router
            .access
            .audit
            .refusal(self.source(), "stay logged in", &why, true);
        Err(WireError::refused(ErrorCode::NotAuthorized, why))
    }

    /// Returns a session with this one's rights, whose work and memory count against `payer`.
    pub fn paid_by(&self, payer: &Session) -> Session {
        Session {
            principal: self.principal.clone(),
            login: self.login.clone(),
            ..payer.clone()
        }
    }

    /// Whether this is the [router's own](Service::own_session) session.
    pub(super) fn is_own(&self) -> bool {
        self.login.is_none()
    }

    /// Names the client for the audit.
    pub(super) fn source(&self) -> Source<'_> {
        Source {
            principal: &self.principal.user,
            addr: self.login.as_ref().map(|login| login.addr),
            router: Some(&self.router.name),
        }
    }
}
