//! Logs a client in by its password, with SCRAM or PLAIN (ADR 72).
//!
//! Until then the client is not authenticated. It gets one attempt, a few small requests and a
//! short time, and no handler sees what it sends.

use super::end::End;
use super::frames::{Reader, Writer};
use bytes::Bytes;
use kafka_protocol::ResponseError::{SaslAuthenticationFailed, UnsupportedSaslMechanism};
use kafka_protocol::messages::{SaslAuthenticateResponse, SaslHandshakeResponse};
use kafka_protocol::protocol::StrBytes;
use router_kafka_core::apis::{self, Request};
use router_kafka_core::guard::{Guarded, Head};
use router_kafka_core::idle::IdleLimit;
use router_kafka_core::sasl::{ClientFinal, ClientFirst, LoginError, Plain, server_final};
use router_service::{Service, Session};
use seamlog_transport::handshake_slots::Queue;
use seamlog_transport::scram;
use seamlog_wire::policy::{ScramHash, User, Verifier, check_user_name};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{sleep, timeout};

const LOGIN_LIMIT: Duration = Duration::from_secs(10);
/// A client waits this long for its refusal, because most try again at once.
const REFUSAL_DELAY: Duration = Duration::from_millis(100);
/// A client may ask for the versions twice, and must then choose its mechanism.
const MAX_OPENING_REQUESTS: usize = 3;

/// The name of a SASL mechanism, and its hash if it is SCRAM.
type Mechanism = (&'static str, Option<ScramHash>);

const MECHANISMS: [Mechanism; 3] = [
    ("SCRAM-SHA-512", Some(ScramHash::Sha512)),
    ("SCRAM-SHA-256", Some(ScramHash::Sha256)),
    ("PLAIN", None),
];

/// The process hashes one password at a time, so unauthenticated clients cannot take all its cores.
static HASHING: Semaphore = Semaphore::const_new(1);

/// Runs the login of a new connection, audits it, and returns the user's session.
pub async fn log_in(
    service: &Service,
    peer: SocketAddr,
    queue: &Queue,
    reader: &mut Reader,
    writer: &Writer,
    idle_limit: &mut IdleLimit,
) -> Result<Session, End> {
    let login = Login {
        service,
        queue,
        reader,
        writer,
        idle_limit,
        wrapper: None,
        name: String::new(),
    };
    let outcome = timeout(LOGIN_LIMIT, Box::pin(login.run(peer))).await;
    outcome.map_err(|_| End::cut("login", "the login timed out; check the client"))?
}

enum Failure {
    Refused(LoginError),
    Ended(End),
}

impl From<LoginError> for Failure {
    fn from(why: LoginError) -> Self {
        Failure::Refused(why)
    }
}

impl From<End> for Failure {
    fn from(end: End) -> Self {
        Failure::Ended(end)
    }
}

struct Login<'c> {
    service: &'c Service,
    queue: &'c Queue,
    reader: &'c mut Reader,
    writer: &'c Writer,
    idle_limit: &'c mut IdleLimit,
    /// The client's last request. `None` after SaslHandshake 0, whose messages travel bare.
    wrapper: Option<Head>,
    /// The name that the client claims, for the audit. Empty unless a user could have it.
    name: String,
}

impl Login<'_> {
    async fn run(mut self, peer: SocketAddr) -> Result<Session, End> {
        let (mechanism, hash) = self.agree_on_mechanism().await?;
        let outcome = match hash {
            Some(hash) => self.by_scram(hash).await,
            None => self.by_plain().await,
        };
        let why = match outcome {
            Ok(user) => return Ok(self.service.admit_user(user, peer, mechanism)),
            Err(Failure::Ended(end)) => return Err(end),
            Err(Failure::Refused(why)) => why.to_string(),
        };
        self.service.refuse_login(&self.name, peer, mechanism, &why);
        sleep(REFUSAL_DELAY).await;
        if let Some(head) = self.wrapper {
            let refusal = SaslAuthenticateResponse::default()
                .with_error_code(SaslAuthenticationFailed.code())
                .with_error_message(Some(StrBytes::from_string(why.clone())));
            self.writer.write_login(head, Box::new(refusal)).await?;
        }
        Err(End::cut("login", why))
    }

    async fn agree_on_mechanism(&mut self) -> Result<Mechanism, End> {
        for _ in 0..MAX_OPENING_REQUESTS {
            let (head, request) = self.request().await?;
            let versions = if let Request::SaslHandshake(asked) = &request {
                return self.choose(head, asked.mechanism.as_str()).await;
            } else if matches!(request, Request::ApiVersions(_)) {
                self.idle_limit.note(&request);
                apis::offered()
            } else if matches!(request, Request::UnknownApiVersions) {
                apis::ask_again()
            } else {
                break;
            };
            self.writer.write_login(head, Box::new(versions)).await?;
        }
        Err(no_login())
    }

    async fn choose(&mut self, head: Head, asked: &str) -> Result<Mechanism, End> {
        let chosen = MECHANISMS.into_iter().find(|(name, _)| *name == asked);
        let names = MECHANISMS.map(|(name, _)| name);
        let response = SaslHandshakeResponse::default()
            .with_error_code(chosen.map_or(UnsupportedSaslMechanism.code(), |_| 0))
            .with_mechanisms(names.map(StrBytes::from_static_str).to_vec());
        self.writer.write_login(head, Box::new(response)).await?;
        self.wrapper = (head.version > 0).then_some(head);
        chosen.ok_or_else(|| {
            let names = names.join(", ");
            End::cut(
                "login",
                format!("set the client's sasl.mechanism to one of {names}"),
            )
        })
    }

    async fn by_scram(&mut self, hash: ScramHash) -> Result<User, Failure> {
        let first = self.receive().await?;
        let first = ClientFirst::parse(&first)?;
        let user = self.find_user(first.user);
        let verifier = self.verifier_of(user.as_ref(), first.user, hash);
        let challenge = first.challenge(&verifier.salt, verifier.iterations, rand::random());
        self.send(challenge.message.clone()).await?;
        let last = self.receive().await?;
        let last = ClientFinal::parse(&last)?;
        let signature =
            scram::check_proof(hash, &verifier, &challenge.transcript(&last)?, &last.proof);
        let (user, signature) = user.zip(signature).ok_or(LoginError::Credentials)?;
        self.send(server_final(&signature)).await?;
        Ok(user)
    }

    async fn by_plain(&mut self) -> Result<User, Failure> {
        let message = self.receive().await?;
        let plain = Plain::parse(&message)?;
        let user = self.find_user(plain.user);
        let password = plain.password.to_owned();
        let hash = match &user {
            Some(user) if user.sha256.is_none() => ScramHash::Sha512,
            Some(_) | None => ScramHash::Sha256,
        };
        let verifier = self.verifier_of(user.as_ref(), plain.user, hash);
        let turn = tokio::select! {
            biased;
            Err(end) = self.reader.until_request() => return Err(end.into()),
            turn = turn_to_hash(self.queue) => turn,
        };
        let checked = seamlog_work::blocking(move || {
            let _turn = turn;
            scram::is_password(hash, &verifier, &password).then_some(user)?
        });
        // The task fails only if the runtime ends.
        let user = checked.await.map_err(|_| End::Quiet)?;
        let user = user.ok_or(LoginError::Credentials)?;
        self.send(String::new()).await?;
        Ok(user)
    }

    /// Returns the user `name`, and notes the name.
    fn find_user(&mut self, name: &str) -> Option<User> {
        if check_user_name(name).is_ok() {
            self.name = name.to_owned();
        }
        self.service
            .with_policy(|policy| policy.user(name).cloned())
    }

    /// Returns the user's verifier, or else a stand-in, after the same work.
    fn verifier_of(&self, user: Option<&User>, name: &str, hash: ScramHash) -> Verifier {
        let unknown = self
            .service
            .with_policy(|policy| scram::stand_in(hash, name, policy.salt_key()));
        user.and_then(|it| it.verifier(hash))
            .unwrap_or(&unknown)
            .clone()
    }

    /// Returns the client's next message of its mechanism.
    async fn receive(&mut self) -> Result<Bytes, End> {
        if self.wrapper.is_none() {
            return self.reader.read_login().await;
        }
        let (head, Request::SaslAuthenticate(request)) = self.request().await? else {
            return Err(no_login());
        };
        self.wrapper = Some(head);
        Ok(request.auth_bytes)
    }

    async fn send(&mut self, message: String) -> Result<(), End> {
        let Some(head) = self.wrapper else {
            return self.writer.write_bare(message.as_bytes()).await;
        };
        let response = SaslAuthenticateResponse::default()
            .with_error_message(None)
            .with_auth_bytes(message.into());
        self.writer.write_login(head, Box::new(response)).await
    }

    async fn request(&mut self) -> Result<(Head, Request), End> {
        let request = Guarded::check(self.reader.read_login().await?)?;
        Ok((request.head(), request.decode()?.1))
    }
}

async fn turn_to_hash(queue: &Queue) -> SemaphorePermit<'static> {
    let _first = queue.lock().await;
    let turn = HASHING.acquire().await;
    turn.expect("nobody closes the semaphore")
}

fn no_login() -> End {
    let remedy = "give it a certificate, or a password and security.protocol=SASL_SSL";
    End::cut("login", format!("the client has not logged in; {remedy}"))
}

#[cfg(test)]
#[tokio::test]
async fn another_address_does_not_wait_behind_a_flood_of_passwords() {
    let slots = &seamlog_transport::handshake_slots::HandshakeSlots::new(8);
    let order = &parking_lot::Mutex::new(Vec::new());
    let logins = [1_u8, 1, 1, 1, 1, 2].map(|host| async move {
        let slot = slots.enter(std::net::IpAddr::from([10, 0, 0, host]));
        let _turn = turn_to_hash(&slot.queue).await;
        order.lock().push(host);
        tokio::task::yield_now().await;
    });
    futures::future::join_all(logins).await;
    assert_eq!(*order.lock(), [1, 1, 2, 1, 1, 1]);
}
