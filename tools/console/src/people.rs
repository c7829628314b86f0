//! The sessions of people who have logged in at the identity provider (ADR 126).
//!
//! Each session has a [`Console`] of its own, whose clients show the person's token to the routers.
//! So the ACLs, the quotas and the audit name the person, and no page gets another's readings.
//! The page holds only a random key; the provider's tokens stay in this process.

use crate::console::{Console, Options};
use crate::failure::Failure;
use crate::oidc::{Callback, Oidc, TICKET_LIFE, claims_of, refusal};
use axum::http::StatusCode;
use parking_lot::Mutex;
use ring::digest;
use seamlog::{ClientConfig, Login, TokenError};
use seamlog_transport::oidc::{ProviderError, Tokens};
use serde::Serialize;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

const MAX_SESSIONS: usize = 64;
/// One more session of a person ends their oldest.
const MAX_SESSIONS_OF_ONE: usize = 4;
const SESSION_LIFE: Duration = Duration::from_secs(8 * 3_600);
/// A session ends when no page has used it for this long, so it keeps nobody logged in for nothing.
const IDLE_LIFE: Duration = Duration::from_secs(3_600);
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);
/// The most codes that the console redeems at once. Strangers can make it try wrong ones.
const MAX_REDEEMING: usize = 8;
const REDEEMING_WAIT: Duration = Duration::from_secs(5);

/// Who uses a session.
#[derive(Serialize)]
pub struct Person {
    /// Their name in ACLs, as a router has told it.
    pub principal: String,
    /// Their name for the page.
    pub name: String,
}

/// What a request gets for its key.
#[derive(Clone)]
pub struct Visit {
    pub console: Arc<Console>,
    /// Cancelled when the session ends. Open streams end with it.
    pub ended: CancellationToken,
}

struct Session {
    visit: Visit,
    principal: String,
    id_token: String,
    began: Instant,
    used: Instant,
}

impl Session {
    fn is_over(&self) -> bool {
        self.visit.ended.is_cancelled()
            || self.began.elapsed() >= SESSION_LIFE
            || self.used.elapsed() >= IDLE_LIFE
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.visit.ended.cancel();
    }
}

pub struct People {
    pub oidc: Arc<Oidc>,
    /// Names the routers and the CA, and has no credentials.
    config: ClientConfig,
    options: Options,
    /// By the digest of their keys, so the time of a look-up tells nothing about a key.
    sessions: Mutex<BTreeMap<Vec<u8>, Session>>,
    /// The tickets whose codes the provider has taken, and when.
    used_tickets: Mutex<BTreeMap<String, Instant>>,
    redeeming: Semaphore,
}

impl People {
    pub fn new(oidc: Oidc, config: ClientConfig, options: Options) -> People {
        People {
            oidc: Arc::new(oidc),
            config,
            options,
            sessions: Mutex::default(),
            used_tickets: Mutex::default(),
            redeeming: Semaphore::new(MAX_REDEEMING),
        }
    }

    /// Finishes a login, and returns the key of its new session.
    pub async fn log_in(&self, callback: &Callback) -> Result<String, Failure> {
        let tokens = self.redeem(callback).await?;
        let id_token = tokens.id_token.clone().unwrap_or_default();
        let ended = CancellationToken::new();
        let source = Arc::new(TokenSource {
            oidc: self.oidc.clone(),
            current: Current::of(tokens, None).into(),
            ended: ended.clone(),
        });
        let mut config = self.config.clone();
        // A task refreshes, because a provider may take each refresh token only once.
        config.login = Some(Login::token_from(move || {
            let refreshing = tokio::spawn(source.clone().access_token());
            async move { refreshing.await? }
        }));
        let mut console =
            Console::new(&config, self.options.clone()).map_err(Failure::unavailable)?;
        let principal = console.client.principal().await?;
        let claims = claims_of(&id_token);
        let names = ["preferred_username", "name", "email"].map(|it| claims[it].as_str());
        console.person = Some(Person {
            name: names
                .into_iter()
                .flatten()
                .next()
                .unwrap_or(&principal)
                .to_owned(),
            principal: principal.clone(),
        });
        self.add(Session {
            visit: Visit {
                console: Arc::new(console),
                ended,
            },
            principal,
            id_token,
            began: Instant::now(),
            used: Instant::now(),
        })
    }

    /// Takes each ticket once. It notes only those that the provider has honoured, so strangers
    /// fill no list.
    async fn redeem(&self, callback: &Callback) -> Result<Tokens, Failure> {
        self.oidc.check(callback)?;
        let replayed = || refusal("this login has been used; log in again");
        if self.used_tickets.lock().contains_key(&callback.ticket) {
            return Err(replayed());
        }
        let turn = timeout(REDEEMING_WAIT, self.redeeming.acquire()).await;
        let _turn = turn.map_err(|_| Failure::unavailable("too many logins wait; try again"))?;
        let tokens = self.oidc.redeem(callback).await?;
        let earlier = self
            .used_tickets
            .lock()
            .insert(callback.ticket.clone(), Instant::now());
        earlier.map_or(Ok(tokens), |_| Err(replayed()))
    }

    fn add(&self, session: Session) -> Result<String, Failure> {
        let mut sessions = self.sessions.lock();
        sessions.retain(|_, it| !it.is_over());
        let own = sessions
            .iter()
            .filter(|(_, it)| it.principal == session.principal);
        let mut own = Vec::from_iter(own.map(|(digest, it)| (it.began, digest.clone())));
        own.sort();
        let is_full = sessions.len() >= MAX_SESSIONS;
        match own.first() {
            Some((_, oldest)) if is_full || own.len() >= MAX_SESSIONS_OF_ONE => {
                sessions.remove(oldest);
            }
            None if is_full => {
                let why = "the console has 64 sessions; try again later, or start another console";
                return Err(Failure::unavailable(why));
            }
            Some(_) | None => {}
        }
        let key = format!("{:032x}", rand::random::<u128>());
        sessions.insert(digest_of(&key), session);
        Ok(key)
    }

    pub fn visit(&self, key: &str) -> Result<Visit, Failure> {
        let mut sessions = self.sessions.lock();
        let session = sessions.get_mut(&digest_of(key)).filter(|it| !it.is_over());
        let why = "you are not logged in, or your session has ended";
        let session = session.ok_or_else(|| Failure::new(StatusCode::UNAUTHORIZED, why))?;
        session.used = Instant::now();
        Ok(session.visit.clone())
    }

    /// Ends a session. Returns where the browser can end the one at the provider.
    pub async fn log_out(&self, key: &str) -> Option<String> {
        let id_token = self
            .sessions
            .lock()
            .remove(&digest_of(key))?
            .id_token
            .clone();
        self.oidc.logout_url(&id_token).await
    }

    /// Drops the sessions and tickets whose time is over. Never returns.
    pub async fn sweep(&self) {
        loop {
            sleep(SWEEP_INTERVAL).await;
            self.sessions.lock().retain(|_, it| !it.is_over());
            self.used_tickets
                .lock()
                .retain(|_, at| at.elapsed() < TICKET_LIFE);
        }
    }
}

fn digest_of(key: &str) -> Vec<u8> {
    digest::digest(&digest::SHA256, key.as_bytes())
        .as_ref()
        .to_vec()
}

/// Keeps one session's access token fresh.
struct TokenSource {
    oidc: Arc<Oidc>,
    current: tokio::sync::Mutex<Current>,
    ended: CancellationToken,
}

struct Current {
    access_token: String,
    refresh_token: Option<String>,
    refresh_at: Instant,
    expires_at: Instant,
}

impl Current {
    /// A provider that sends no new refresh token keeps the `earlier` one valid.
    fn of(tokens: Tokens, earlier: Option<String>) -> Current {
        let exp_s = claims_of(&tokens.access_token)["exp"].as_u64().unwrap_or(0);
        let by_claim = exp_s.saturating_sub(seamlog_transport::clock::unix_ms() / 1000);
        let told = Some(tokens.lifetime()).filter(|it| !it.is_zero());
        let life = told
            .unwrap_or(Duration::from_secs(by_claim))
            .min(SESSION_LIFE);
        Current {
            refresh_at: Instant::now() + life / 3,
            expires_at: Instant::now() + life,
            access_token: tokens.access_token,
            refresh_token: tokens.refresh_token.or(earlier),
        }
    }
}

impl TokenSource {
    /// Ends the session when the provider refuses the person. While it only fails, the last token
    /// serves until it expires.
    async fn access_token(self: Arc<Self>) -> Result<String, TokenError> {
        let mut current = self.current.lock().await;
        let is_due = Instant::now() >= current.refresh_at && !self.ended.is_cancelled();
        match current.refresh_token.clone() {
            Some(token) if is_due => match self.oidc.refresh(&token).await {
                Ok(tokens) => *current = Current::of(tokens, Some(token)),
                Err(ProviderError::Refused(_)) => self.ended.cancel(),
                Err(error) if Instant::now() >= current.expires_at => return Err(error.into()),
                Err(ProviderError::Failed(_)) => {}
            },
            None if Instant::now() >= current.expires_at => self.ended.cancel(),
            Some(_) | None => {}
        }
        if self.ended.is_cancelled() {
            return Err("the session has ended; log in again".into());
        }
        Ok(current.access_token.clone())
    }
}
