//! Logs in a client that shows a password or a token, and renews its login (ADR 124).
//!
//! Until then the connection has one stream and a small window, holds a handshake slot, and gets
//! one attempt. It has no session, so nothing that it sends can reach the service.

use super::finish::finish;
use bytes::Bytes;
use router_kafka_listener::{MAX_LOGIN_BYTES, MAX_TOKEN_BYTES};
use router_service::{LOGIN_LIMIT, LoginFailure, LoginMethod, Service, Session, Verified};
use seamlog_transport::handshake::HandshakeFailures;
use seamlog_transport::handshake_slots::{HandshakeSlots, Queue};
use seamlog_transport::quic::{self, Connection, code};
use seamlog_transport::stream::{FrameReader, FrameWriter};
use seamlog_wire::frame::{Frame, MAX_CLIENT_MESSAGE_BYTES};
use seamlog_wire::msg::{FromRouter, ToRouter};
use seamlog_wire::{ErrorCode, WireError};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::time::timeout;

/// The listener has one handshake slot for each this many bytes of `limits.memory_bytes`. A
/// stranger can make it hold about a twentieth of that.
const SLOT_BYTES: usize = 2 << 20;
const MAX_SLOTS: usize = 4096;

/// What the logins of one listener share.
pub struct Logins {
    pub service: Service,
    pub methods: Vec<LoginMethod>,
    slots: HandshakeSlots,
    failures: Arc<HandshakeFailures>,
}

/// Why a connection ends before its login: the code and the text of the close.
type Rejection = (quic::CloseCode, String);

impl Logins {
    pub fn new(
        service: Service,
        methods: Vec<LoginMethod>,
        failures: Arc<HandshakeFailures>,
    ) -> Self {
        let slots = service.own_session().limits().memory_bytes / SLOT_BYTES;
        Logins {
            slots: HandshakeSlots::new(slots.min(MAX_SLOTS)),
            service,
            methods,
            failures,
        }
    }

    /// Runs the login of a new connection. Closes the connection if that fails.
    pub async fn open(&self, connection: &Connection) -> Option<Session> {
        let peer = connection.remote_address();
        let slot = self.slots.enter(peer.ip());
        let queue = slot.queue.clone();
        let attempt = slot.hold(timeout(LOGIN_LIMIT, self.first_stream(connection, &queue)));
        let outcome = tokio::select! {
            biased;
            _ = connection.closed() => return None,
            outcome = attempt => outcome,
        };
        let (code, why) = match outcome {
            Ok(Ok(Ok(session))) => return Some(session),
            Ok(Ok(Err(rejection))) => rejection,
            Ok(Err(_)) => (code::CANCELLED, "the login timed out".to_owned()),
            Err(ousted) => (code::OVERLOADED, ousted.to_string()),
        };
        self.failures.record("login", peer.ip(), &why);
        quic::close(connection, code, &why);
        None
    }

    async fn first_stream(
        &self,
        connection: &Connection,
        queue: &Queue,
    ) -> Result<Session, Rejection> {
        let no_login = || {
            (
                code::NOT_AUTHORIZED,
                "the first frame must be a login of at most 32 KiB".to_owned(),
            )
        };
        let (send, recv) = connection.accept_bi().await.map_err(|_| no_login())?;
        let mut reader = FrameReader::new(recv);
        let header = reader.peek(MAX_CLIENT_MESSAGE_BYTES, MAX_TOKEN_BYTES).await;
        header.map_err(|_| no_login())?;
        let Ok(Some(Frame {
            msg: ToRouter::Login { user },
            payload,
            ..
        })) = reader.read().await
        else {
            return Err(no_login());
        };
        let peer = connection.remote_address();
        let verified = self.verify(user.as_deref(), &payload, queue).await;
        let verified = match verified {
            Ok(verified) => verified,
            Err(failure) => return Err(self.reject(user.as_deref(), peer, failure).await),
        };
        let mechanism = mechanism(user.as_deref());
        let session = self.service.admit_login(verified, peer, mechanism);
        let mut writer = FrameWriter::new(send);
        // If the client has left, its connection ends anyway.
        if writer.write(&Frame::new(logged_in(&session))).await.is_ok() {
            finish(&mut writer).await;
        }
        Ok(session)
    }

    /// Serves a later `Login`. A refusal closes the connection, so a client gets no second guess.
    pub async fn renew(
        &self,
        session: &Session,
        connection: &Connection,
        user: Option<&str>,
        secret: Bytes,
    ) -> Result<FromRouter, WireError> {
        let peer = connection.remote_address();
        // The check has a copy of the secret, and may wait for its turn or for a key.
        let _held = session.keep_open(2 * secret.len())?;
        let slot = self.slots.enter(peer.ip());
        let verified = tokio::select! {
            biased;
            _ = connection.closed() => Err(LoginFailure::Unavailable("the connection has ended")),
            verified = self.verify(user, &secret, &slot.queue) => verified,
        };
        drop(slot);
        match verified.and_then(|it| self.service.renew_login(session, it)) {
            Ok(()) => Ok(logged_in(session)),
            Err(LoginFailure::Unavailable(why)) => {
                Err(WireError::retry(ErrorCode::Unavailable, why))
            }
            Err(failure) => {
                let (code, why) = self.reject(user, peer, failure).await;
                quic::close(connection, code, &why);
                Err(WireError::refused(ErrorCode::NotAuthorized, why))
            }
        }
    }

    async fn verify(
        &self,
        user: Option<&str>,
        secret: &[u8],
        queue: &Queue,
    ) -> Result<Verified, LoginFailure> {
        let (method, max_bytes) = match user {
            Some(_) => (LoginMethod::Password, MAX_LOGIN_BYTES),
            None => (LoginMethod::Token, MAX_TOKEN_BYTES),
        };
        let word = mechanism(user);
        if !self.methods.contains(&method) {
            let why = format!("this router takes no {word}; add \"{word}\" to its `logins`");
            return Err(LoginFailure::Refused(why));
        }
        let secret = str::from_utf8(secret)
            .ok()
            .filter(|it| it.len() <= max_bytes);
        let malformed = || LoginFailure::Refused(format!("the {word} is too long, or no text"));
        let secret = secret.ok_or_else(malformed)?;
        match user {
            Some(user) => self.service.verify_password(user, secret, queue).await,
            None => self.service.verify_token(secret, "", queue).await,
        }
    }

    async fn reject(
        &self,
        user: Option<&str>,
        peer: SocketAddr,
        failure: LoginFailure,
    ) -> Rejection {
        match failure {
            // This code sends the client to another router.
            LoginFailure::Unavailable(why) => (code::SHUTDOWN, why.to_owned()),
            LoginFailure::Refused(why) => {
                let name = user.unwrap_or_default();
                self.service
                    .refuse_login(name, peer, mechanism(user), &why)
                    .await;
                (code::NOT_AUTHORIZED, why)
            }
        }
    }
}

fn mechanism(user: Option<&str>) -> &'static str {
    user.map_or("token", |_| "password")
}

/// Returns the answer to `Login` and `WhoAmI`.
pub fn logged_in(session: &Session) -> FromRouter {
    FromRouter::LoggedIn {
        principal: session.principal().user.to_string(),
        lifetime_ms: session.lifetime_ms(),
    }
}
