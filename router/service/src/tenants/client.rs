//! A client that has logged in: who it is, what it may do, and when it must leave.
//!
//! Each look-up checks the ACLs first, so a refusal does not reveal whether a topic exists.

use super::credential::Credential;
use super::meter::Meter;
use super::pools::Pools;
use super::quotas::Traffic;
use super::state::Tenants;
use crate::cluster::metadata::MetadataCache;
use crate::cluster::range_name::RangeName;
use crate::process::busy::Activity;
use seamlog_service::audit::Source;
use seamlog_transport::pool::{BarWatch, Share};
use seamlog_wire::access::{Principal, Resource};
use seamlog_wire::policy::{AccessDecision, CertificateNames, Operation, Policy};
use seamlog_wire::{ErrorCode, ProducerId, RangeId, WireError};
use std::mem::discriminant;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, timeout_at};

/// The most admin calls and unsent answers of one session, so that it cannot keep others waiting.
const ADMIN_CALLS_PER_SESSION: usize = 16;

/// How a client got its session.
pub(crate) struct Login {
    pub addr: SocketAddr,
    pub credential: watch::Sender<Credential>,
}

/// One client's rights, and the quotas and memory limits that its work counts against. Cheap to
/// clone.
#[derive(Clone)]
pub struct Client {
    pub(super) tenants: Arc<Tenants>,
    pub(super) principal: Principal,
    pub(super) shares: Arc<Pools<Share>>,
    pub(super) requests: Arc<Meter>,
    pub(super) activity: Arc<Activity>,
    /// Signals when the router evicts the principal (disconnects it to free memory).
    eviction: BarWatch,
    /// `None` in the router's own session.
    login: Option<Arc<Login>>,
    /// Holds one permit for each further admin call that the client may make.
    pub(crate) admin_turns: Arc<Semaphore>,
}

impl Client {
    pub(crate) fn new(tenants: &Arc<Tenants>, principal: Principal, login: Option<Login>) -> Self {
        let user = &principal.user;
        let shares = tenants.pools.shares_of(user);
        let requests = Meter::new(tenants, user, Traffic::Request, &shares.connections);
        Client {
            tenants: tenants.clone(),
            eviction: shares.total.clone().watch_bar(),
            shares,
            requests: Arc::new(requests),
            activity: tenants.process.busy.track(),
            principal,
            login: login.map(Arc::new),
            admin_turns: Arc::new(Semaphore::new(ADMIN_CALLS_PER_SESSION)),
        }
    }

    pub fn principal(&self) -> &Principal {
        &self.principal
    }

    /// Returns how the cluster's ACLs name certificates.
    pub fn certificate_names(&self) -> CertificateNames {
        self.tenants.access.policy().certificate_names()
    }

    /// Decides whether the client may do `operation` on `resource`, and audits a refusal.
    ///
    /// # Errors
    /// `NotAuthorized`, or `Unavailable` while the router has no current policy.
    pub fn check(&self, operation: Operation, resource: Resource<'_>) -> Result<(), WireError> {
        self.settle(|policy| policy.decide(&self.principal, operation, resource))
    }

    /// Like [`Self::check`], but audits no refusal. Use it to filter a list.
    pub fn may(&self, operation: Operation, resource: Resource<'_>) -> bool {
        let decision = self.decision(|policy| policy.decide(&self.principal, operation, resource));
        decision.is_ok_and(|decision| decision.allows())
    }

    /// Calls `read` with the policy, if the client may describe the cluster. Updates wait for it,
    /// so it must be quick.
    pub fn describe_policy<T>(&self, read: impl FnOnce(&Policy) -> T) -> Result<T, WireError> {
        self.check(Operation::Describe, Resource::Cluster)?;
        Ok(read(&self.tenants.access.policy()))
    }

    /// Waits until [`Self::check`] fails. Cancel safe.
    pub async fn until_refused(&self, operation: Operation, resource: Resource<'_>) -> WireError {
        let check = || self.check(operation, resource);
        self.tenants.access.until_fails(check).await
    }

    /// Draws one of the client's producer ids. Fails if the client may write to no topic.
    pub fn new_producer_id(&self) -> Result<ProducerId, WireError> {
        self.settle(|policy| policy.decide_any_write(&self.principal))?;
        Ok(ProducerId::of_principal(
            &self.principal.user,
            rand::random(),
        ))
    }

    fn decision(
        &self,
        decide: impl FnOnce(&Policy) -> AccessDecision,
    ) -> Result<AccessDecision, WireError> {
        if self.is_own() {
            return Ok(AccessDecision::Allowed);
        }
        let policy = self.tenants.access.current_policy()?;
        self.check_login_in(&policy)?;
        Ok(decide(&policy))
    }

    fn settle(&self, decide: impl FnOnce(&Policy) -> AccessDecision) -> Result<(), WireError> {
        let decision = self.decision(decide)?;
        Ok(self.tenants.access.audit.settle(self.source(), decision)?)
    }

    /// Returns the id of a range, if the client may do `operation` on its topic.
    pub(crate) fn resolve(
        &self,
        metadata: &MetadataCache,
        operation: Operation,
        name: RangeName,
    ) -> Result<RangeId, WireError> {
        self.check(operation, Resource::Topic(&name.topic))?;
        let chains = metadata.read();
        chains.resolve(&name.topic, name.topic_id, name.index)
    }

    /// Waits until the listener must close the client's connection, and returns why. Cancel safe.
    pub async fn until_closed(&self) -> WireError {
        let access = &self.tenants.access;
        tokio::select! {
            biased;
            error = access.until_fails(|| self.check_login()) => error,
            error = access.until_fails(|| self.check_name()) => error,
            error = self.until_evicted() => error,
        }
    }

    /// Fails once the ACLs name the client's certificate in another way. Its quotas and the audit
    /// need a new session then.
    fn check_name(&self) -> Result<(), WireError> {
        if *self.tenants.access.policy().user_of(&self.principal) == self.principal.user {
            return Ok(());
        }
        let why = "the cluster names certificates in another way now; connect again";
        Err(WireError::retry(ErrorCode::Unavailable, why))
    }

    /// Fails if the client's password or the key of its token no longer holds. Also fails while the
    /// router cannot know that, because its ACLs are too old.
    pub(crate) fn check_login(&self) -> Result<(), WireError> {
        self.check_login_in(&self.tenants.access.policy())
    }

    fn check_login_in(&self, policy: &Policy) -> Result<(), WireError> {
        self.tenants.access.check_age()?;
        let Some(login) = &self.login else {
            return Ok(());
        };
        let is_published = |key| self.tenants.issuer.iter().any(|it| it.publishes(key));
        let (what, retryable) = match &*login.credential.borrow() {
            Credential::Password(user) if policy.user(&user.name) != Some(user) => {
                ("was deleted or has a new password", false)
            }
            // The client may well have a token under the provider's next key.
            Credential::Token { key, .. } if !is_published(key) => (
                "has a token under a key that its provider has withdrawn",
                true,
            ),
            Credential::Token { .. } if policy.user(&self.principal.name).is_some() => {
                ("is a user with a password now", false)
            }
            Credential::Connection | Credential::Password(_) | Credential::Token { .. } => {
                return Ok(());
            }
        };
        let why = self.lose_access(what);
        Err(match retryable {
            true => WireError::retry(ErrorCode::Unavailable, why),
            false => WireError::refused(ErrorCode::NotAuthorized, why),
        })
    }

    /// Audits that the client `what`, and so must leave. Returns the sentence for the client.
    fn lose_access(&self, what: &str) -> String {
        let why = format!("{} {what}; log in again", self.principal.user);
        let audit = &self.tenants.access.audit;
        audit.refusal(self.source(), "stay logged in", &why, true);
        why
    }

    /// Returns whether the client has shown a password or a token.
    pub fn has_logged_in(&self) -> bool {
        let credential = self.login.as_ref().map(|it| it.credential.borrow());
        credential.is_some_and(|it| !matches!(*it, Credential::Connection))
    }

    /// Replaces the credential and returns true, if `new` is of the same kind.
    pub(crate) fn renew(&self, new: Credential) -> bool {
        let replace = |old: &mut Credential| {
            let is_like = discriminant(old) == discriminant(&new);
            if is_like {
                *old = new;
            }
            is_like
        };
        let login = self.login.as_ref();
        login.is_some_and(|it| it.credential.send_if_modified(replace))
    }

    /// Returns within how many milliseconds the client must show a token again, if it has one.
    pub fn lifetime_ms(&self) -> Option<u64> {
        let term = self.login.as_ref()?.credential.borrow().term()?;
        Some(term.lifetime_ms())
    }

    fn deadline(&self) -> Option<Instant> {
        Some(self.login.as_ref()?.credential.borrow().term()?.deadline)
    }

    /// Returns whether the client's token has expired. The listener must then move no record, and
    /// take no request but a renewal.
    pub fn is_expired(&self) -> bool {
        self.deadline().is_some_and(|at| at <= Instant::now())
    }

    /// Waits until [`Self::is_expired`]. Cancel safe.
    pub async fn until_expired(&self) {
        let Some(login) = self.login.as_ref().filter(|_| self.deadline().is_some()) else {
            return std::future::pending().await;
        };
        let mut renewals = login.credential.subscribe();
        while let Some(at) = self.deadline().filter(|at| *at > Instant::now()) {
            let _ = timeout_at(at, renewals.changed()).await;
        }
    }

    /// Audits that the listener closes the connection of an expired token, and returns why.
    pub fn end_expired(&self) -> String {
        self.lose_access("has not shown a new token before the last one expired")
    }

    /// Returns a client with this one's rights, whose work and memory count against `payer`.
    pub(crate) fn paid_by(&self, payer: &Client) -> Client {
        Client {
            principal: self.principal.clone(),
            login: self.login.clone(),
            ..payer.clone()
        }
    }

    /// Returns the router itself as a client.
    pub(crate) fn own(&self) -> Client {
        Client::new(
            &self.tenants,
            Principal::client(&self.tenants.process.name),
            None,
        )
    }

    /// Whether this is the router's own session.
    pub(crate) fn is_own(&self) -> bool {
        self.login.is_none()
    }

    /// Names the client for the audit.
    pub(crate) fn source(&self) -> Source<'_> {
        Source {
            principal: &self.principal.user,
            addr: self.login.as_ref().map(|login| login.addr),
            router: Some(&self.tenants.process.name),
        }
    }

    /// Returns true if the router has evicted the principal during this session.
    pub fn is_evicted(&self) -> bool {
        self.eviction.has_begun()
    }

    /// Waits until the router evicts the principal, and returns why. Cancel safe.
    pub async fn until_evicted(&self) -> WireError {
        self.eviction.until_begun().await;
        self.overloaded()
    }
}
