//! Logs a client in by SASL: with a password by SCRAM or PLAIN (ADR 72), or with a token by
//! OAUTHBEARER. The same steps renew a login on an open connection (KIP-368).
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
use router_kafka_core::sasl::{
    BEARER_REFUSAL, Bearer, ClientFinal, ClientFirst, LoginError, MAX_LOGIN_BYTES, MAX_TOKEN_BYTES,
    Plain, server_final,
};
use router_service::{LOGIN_LIMIT, LoginFailure, LoginMethod, Service, Session, Verified};
use seamlog_transport::handshake_slots::Queue;
use seamlog_transport::scram;
use seamlog_wire::policy::ScramHash;
use std::net::SocketAddr;
use tokio::time::timeout;

/// A client may ask for the versions twice, and must then choose its mechanism.
const MAX_OPENING_REQUESTS: usize = 3;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mechanism {
    Scram(ScramHash),
    Plain,
    Bearer,
}

const MECHANISMS: [(&str, Mechanism, LoginMethod); 4] = [
    (
        "SCRAM-SHA-512",
        Mechanism::Scram(ScramHash::Sha512),
        LoginMethod::Password,
    ),
    (
        "SCRAM-SHA-256",
        Mechanism::Scram(ScramHash::Sha256),
        LoginMethod::Password,
    ),
    ("PLAIN", Mechanism::Plain, LoginMethod::Password),
    ("OAUTHBEARER", Mechanism::Bearer, LoginMethod::Token),
];

/// A client's SaslHandshake, which has no answer yet.
pub struct Handshake {
    pub head: Head,
    pub mechanism: StrBytes,
}

/// The connection on which a login runs.
pub struct Login<'c> {
    pub service: &'c Service,
    /// The logins that the listener takes.
    pub methods: &'c [LoginMethod],
    pub peer: SocketAddr,
    pub queue: &'c Queue,
    pub reader: &'c mut Reader,
    pub writer: &'c Writer,
}

impl Login<'_> {
    /// Runs the login of a new connection from its first request, and returns its session.
    pub async fn open(mut self, idle_limit: &mut IdleLimit) -> Result<Session, End> {
        in_time(async move {
            let handshake = self.until_handshake(idle_limit).await?;
            self.run(handshake, None).await
        })
        .await
    }

    /// Runs a login that has begun with `handshake`. It renews `session`, or else starts a new one.
    pub async fn run(
        self,
        handshake: Handshake,
        session: Option<&Session>,
    ) -> Result<Session, End> {
        let exchange = Exchange {
            wrapper: (handshake.head.version > 0).then_some(handshake.head),
            login: self,
            name: String::new(),
        };
        in_time(exchange.run(handshake, session)).await
    }

    async fn until_handshake(&mut self, idle_limit: &mut IdleLimit) -> Result<Handshake, End> {
        for _ in 0..MAX_OPENING_REQUESTS {
            let (head, request) = self.request(MAX_LOGIN_BYTES).await?;
            let versions = if let Request::SaslHandshake(asked) = request {
                let mechanism = asked.mechanism;
                return Ok(Handshake { head, mechanism });
            } else if matches!(request, Request::ApiVersions(_)) {
                idle_limit.note(&request);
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

    async fn request(&mut self, max_bytes: usize) -> Result<(Head, Request), End> {
        let request = Guarded::check(self.reader.read_login(max_bytes).await?)?;
        Ok((request.head(), request.decode()?.1))
    }

    /// Waits for `verdict`, unless the client leaves.
    async fn wait_for(
        &mut self,
        verdict: impl Future<Output = Result<Verified, LoginFailure>>,
    ) -> Result<Verified, Failure> {
        tokio::select! {
            biased;
            Err(end) = self.reader.until_request() => Err(end.into()),
            verdict = verdict => Ok(verdict?),
        }
    }
}

async fn in_time(login: impl Future<Output = Result<Session, End>>) -> Result<Session, End> {
    let outcome = timeout(LOGIN_LIMIT, Box::pin(login)).await;
    outcome.map_err(|_| End::cut("login", "the login timed out; check the client"))?
}

enum Failure {
    Refused(String),
    Ended(End),
}

impl From<LoginError> for Failure {
    fn from(why: LoginError) -> Self {
        Failure::Refused(why.to_string())
    }
}

impl From<LoginFailure> for Failure {
    fn from(why: LoginFailure) -> Self {
        match why {
            LoginFailure::Refused(why) => Failure::Refused(why),
            // A refusal is fatal to Java's clients, and they retry after a closed connection.
            LoginFailure::Unavailable(why) => Failure::Ended(End::cut("login", why)),
        }
    }
}

impl From<End> for Failure {
    fn from(end: End) -> Self {
        Failure::Ended(end)
    }
}

/// The messages of one mechanism.
struct Exchange<'c> {
    login: Login<'c>,
    /// The client's last request. `None` after SaslHandshake 0, whose messages travel bare.
    wrapper: Option<Head>,
    /// The user that the client claims to be, for the audit.
    name: String,
}

impl Exchange<'_> {
    async fn run(mut self, handshake: Handshake, old: Option<&Session>) -> Result<Session, End> {
        let (service, peer) = (self.login.service, self.login.peer);
        let (word, mechanism) = self.choose(handshake).await?;
        let outcome = match mechanism {
            Mechanism::Scram(hash) => self.by_scram(hash).await,
            Mechanism::Plain => self.by_plain().await.map(|it| (it, String::new())),
            Mechanism::Bearer => self.by_token().await.map(|it| (it, String::new())),
        };
        let admitted = outcome.and_then(|(verified, last_message)| {
            let session = match old {
                Some(old) => service.renew_login(old, verified).map(|()| old.clone())?,
                None => service.admit_login(verified, peer, word),
            };
            Ok((session, last_message))
        });
        match admitted {
            Ok((session, last_message)) => {
                self.send(last_message, session.lifetime_ms()).await?;
                Ok(session)
            }
            Err(Failure::Ended(end)) => Err(end),
            Err(Failure::Refused(why)) => {
                service.refuse_login(&self.name, peer, word, &why).await;
                // The client may leave before it has the reason.
                let _ = self.refuse(mechanism, &why).await;
                Err(End::cut("login", why))
            }
        }
    }

    async fn choose(&mut self, asked: Handshake) -> Result<(&'static str, Mechanism), End> {
        let mut offered = MECHANISMS.to_vec();
        offered.retain(|(_, _, method)| self.login.methods.contains(method));
        let chosen = offered.iter().find(|it| it.0 == asked.mechanism.as_str());
        let names = Vec::from_iter(offered.iter().map(|it| it.0));
        let response = SaslHandshakeResponse::default()
            .with_error_code(chosen.map_or(UnsupportedSaslMechanism.code(), |_| 0))
            .with_mechanisms(
                names
                    .iter()
                    .map(|it| StrBytes::from_static_str(it))
                    .collect(),
            );
        let writer = self.login.writer;
        writer.write_login(asked.head, Box::new(response)).await?;
        chosen.map(|it| (it.0, it.1)).ok_or_else(|| {
            let names = names.join(", ");
            let remedy = format!("set the client's sasl.mechanism to one of {names}");
            End::cut(
                "login",
                remedy + ", or add its way to the listener's `logins`",
            )
        })
    }

    /// Also returns the router's last message.
    async fn by_scram(&mut self, hash: ScramHash) -> Result<(Verified, String), Failure> {
        let first = self.receive(MAX_LOGIN_BYTES).await?;
        let first = ClientFirst::parse(&first)?;
        first.user.clone_into(&mut self.name);
        let (user, verifier) = self.login.service.verifier(first.user, hash);
        let challenge = first.challenge(&verifier.salt, verifier.iterations, rand::random());
        self.send(challenge.message.clone(), None).await?;
        let last = self.receive(MAX_LOGIN_BYTES).await?;
        let last = ClientFinal::parse(&last)?;
        let signature =
            scram::check_proof(hash, &verifier, &challenge.transcript(&last)?, &last.proof);
        let (user, signature) = user.zip(signature).ok_or(LoginError::Credentials)?;
        Ok((Verified::user(user), server_final(&signature)))
    }

    async fn by_plain(&mut self) -> Result<Verified, Failure> {
        let message = self.receive(MAX_LOGIN_BYTES).await?;
        let Plain { user, password } = Plain::parse(&message)?;
        user.clone_into(&mut self.name);
        let login = &mut self.login;
        let verdict = login.service.verify_password(user, password, login.queue);
        login.wait_for(verdict).await
    }

    async fn by_token(&mut self) -> Result<Verified, Failure> {
        let message = self.receive(MAX_TOKEN_BYTES).await?;
        let Bearer { token, acts_as } = Bearer::parse(&message)?;
        let login = &mut self.login;
        let verdict = login.service.verify_token(token, acts_as, login.queue);
        login.wait_for(verdict).await
    }

    async fn refuse(&mut self, mechanism: Mechanism, why: &str) -> Result<(), End> {
        if mechanism == Mechanism::Bearer {
            self.send(BEARER_REFUSAL.to_owned(), None).await?;
            self.receive(MAX_LOGIN_BYTES).await?;
        }
        let Some(head) = self.wrapper else {
            return Ok(());
        };
        let refusal = SaslAuthenticateResponse::default()
            .with_error_code(SaslAuthenticationFailed.code())
            .with_error_message(Some(StrBytes::from_string(why.to_owned())));
        self.login.writer.write_login(head, Box::new(refusal)).await
    }

    /// Returns the client's next message of its mechanism.
    async fn receive(&mut self, max_bytes: usize) -> Result<Bytes, End> {
        if self.wrapper.is_none() {
            return self.login.reader.read_login(max_bytes).await;
        }
        let (head, Request::SaslAuthenticate(request)) = self.login.request(max_bytes).await?
        else {
            return Err(no_login());
        };
        self.wrapper = Some(head);
        Ok(request.auth_bytes)
    }

    /// Older clients cannot be told a lifetime. Their connection ends with it all the same.
    async fn send(&mut self, message: String, lifetime_ms: Option<u64>) -> Result<(), End> {
        let writer = self.login.writer;
        let Some(head) = self.wrapper else {
            return writer.write_bare(message.as_bytes()).await;
        };
        let lifetime_ms = lifetime_ms.filter(|_| head.version > 0).unwrap_or(0);
        let response = SaslAuthenticateResponse::default()
            .with_error_message(None)
            .with_session_lifetime_ms(lifetime_ms as i64)
            .with_auth_bytes(message.into());
        writer.write_login(head, Box::new(response)).await
    }
}

fn no_login() -> End {
    let remedy = "give it a certificate, or a password or token and security.protocol=SASL_SSL";
    End::cut("login", format!("the client has not logged in; {remedy}"))
}
