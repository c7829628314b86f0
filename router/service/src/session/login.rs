//! Checks the passwords and tokens of all listeners, and starts or renews their sessions.
//!
//! A listener gives a client that has not logged in one attempt, [`LOGIN_LIMIT`] and a handshake
//! slot, and passes on no other request of it (ADR 72, ADR 124).

use super::handle::Session;
use super::service::Service;
use crate::tenants::credential::{Credential, LoginFailure};
use futures::future::BoxFuture;
use router_kafka_core::sasl::LoginError;
use seamlog_transport::clock::unix_ms;
use seamlog_transport::handshake_slots::Queue;
use seamlog_transport::scram;
use seamlog_wire::access::Principal;
use seamlog_wire::policy::{ScramHash, User, Verifier};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// The time that a client has for its login.
pub const LOGIN_LIMIT: Duration = Duration::from_secs(10);
/// A client waits this long for its refusal, because most try again at once.
const REFUSAL_DELAY: Duration = Duration::from_millis(100);

/// The process checks one password or signature at a time, so strangers cannot take all its cores.
static HASHING: Semaphore = Semaphore::const_new(1);

/// A client that has proved who it is.
pub struct Verified {
    principal: Principal,
    credential: Credential,
}

impl Verified {
    /// Stands for a client that has proved by SCRAM that it has the password of `user`.
    pub fn user(user: User) -> Verified {
        Verified {
            principal: Principal::user(&user.name),
            credential: Credential::Password(user),
        }
    }
}

impl Service {
    /// Returns the user `name` and its verifier. For an unknown user, or one without this hash, it
    /// returns a stand-in after the same work.
    pub fn verifier(&self, name: &str, hash: ScramHash) -> (Option<User>, Verifier) {
        let policy = self.tenants.access.policy();
        let unknown = scram::stand_in(hash, name, policy.salt_key());
        let user = policy.user(name);
        let known = user.and_then(|it| it.verifier(hash));
        (user.cloned(), known.unwrap_or(&unknown).clone())
    }

    /// Checks the password of the user `name`. `queue` belongs to the client's address.
    pub fn verify_password<'a>(
        &'a self,
        name: &'a str,
        password: &'a str,
        queue: &'a Queue,
    ) -> BoxFuture<'a, Result<Verified, LoginFailure>> {
        Box::pin(async move {
            self.require_policy()?;
            let lacks_sha256 = |user: &User| user.sha256.is_none();
            let hash = match self
                .tenants
                .access
                .policy()
                .user(name)
                .is_some_and(lacks_sha256)
            {
                true => ScramHash::Sha512,
                false => ScramHash::Sha256,
            };
            let (user, verifier) = self.verifier(name, hash);
            let password = password.to_owned();
            let fits = in_turn(queue, move || {
                scram::is_password(hash, &verifier, &password)
            })
            .await;
            let verified = user.filter(|_| fits).map(Verified::user);
            verified.ok_or_else(|| LoginFailure::refused(LoginError::Credentials))
        })
    }

    /// Checks an access token. `acts_as` is empty, or the name that the client claims beside it.
    pub fn verify_token<'a>(
        &'a self,
        token: &'a str,
        acts_as: &'a str,
        queue: &'a Queue,
    ) -> BoxFuture<'a, Result<Verified, LoginFailure>> {
        Box::pin(async move {
            self.require_policy()?;
            let missing = || LoginFailure::refused("this router has no section [oidc]");
            let issuer = self.tenants.issuer.as_ref().ok_or_else(missing)?;
            let token = Arc::<str>::from(token);
            let check = || {
                let (issuer, token) = (issuer.clone(), token.clone());
                in_turn(queue, move || issuer.check(&token))
            };
            let holder = issuer.with_fresh_keys(check).await?;
            let name = holder.name.as_str();
            if !["", name, &name[issuer.rules.prefix.len()..]].contains(&acts_as) {
                return Err(LoginFailure::refused(LoginError::OtherUser));
            }
            if self.tenants.access.policy().user(name).is_some() {
                return Err(LoginFailure::refused(
                    "a user with a password has the token's name; delete it, or set oidc.prefix",
                ));
            }
            Ok(Verified {
                principal: Principal::user(name),
                credential: Credential::of_token(holder, issuer.rules.clock_skew_ms, unix_ms()),
            })
        })
    }

    /// Starts the session of a client that has logged in, and audits that.
    pub fn admit_login(&self, verified: Verified, addr: SocketAddr, mechanism: &str) -> Session {
        self.audit_login(&verified.principal, addr, mechanism, None);
        self.client_session(verified.principal, addr, verified.credential)
    }

    /// Replaces the credential of `session`. Refuses another principal or kind of login.
    pub fn renew_login(&self, session: &Session, verified: Verified) -> Result<(), LoginFailure> {
        if verified.principal != *session.principal() || !session.renew(verified.credential) {
            let why = "a connection can log in again only in the same way, as the same principal";
            return Err(LoginFailure::refused(why));
        }
        self.cluster.process.metrics.login_renewals.inc();
        Ok(())
    }

    /// Audits a failed login of a client that claims to be the user `name`, and lets it wait.
    pub async fn refuse_login(&self, name: &str, addr: SocketAddr, mechanism: &str, why: &str) {
        // A client may have typed its password in place of its name.
        let is_known = self.tenants.access.policy().user(name).is_some();
        let name = if is_known { name } else { "" };
        self.audit_login(&Principal::user(name), addr, mechanism, Some(why));
        tokio::time::sleep(REFUSAL_DELAY).await;
    }
}

/// Runs `work` off the network threads. Each other address goes first at most once.
async fn in_turn<T: Send + 'static>(queue: &Queue, work: impl FnOnce() -> T + Send + 'static) -> T {
    let turn = {
        let _first = queue.lock().await;
        HASHING
            .acquire()
            .await
            .expect("nobody closes the semaphore")
    };
    let done = seamlog_work::blocking(move || {
        let _turn = turn;
        work()
    });
    match done.await {
        Ok(outcome) => outcome,
        // The task fails only if the runtime ends.
        Err(_) => std::future::pending().await,
    }
}

#[cfg(test)]
#[tokio::test]
async fn another_address_does_not_wait_behind_a_flood_of_passwords() {
    let slots = &seamlog_transport::handshake_slots::HandshakeSlots::new(8);
    let order = &Arc::new(parking_lot::Mutex::new(Vec::new()));
    let held = HASHING.acquire().await;
    let logins = [1_u8, 1, 1, 1, 1, 2].map(|host| async move {
        let slot = slots.enter(std::net::IpAddr::from([10, 0, 0, host]));
        let order = order.clone();
        in_turn(&slot.queue, move || order.lock().push(host)).await;
    });
    tokio::join!(biased; futures::future::join_all(logins), async { drop(held) });
    assert_eq!(*order.lock(), [1, 2, 1, 1, 1, 1]);
}
