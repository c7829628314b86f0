//! The console as a client of the identity provider: the authorization code flow with PKCE, and
//! the refresh of a person's tokens (ADR 126).
//!
//! The console stores nothing about a login that has only begun. The browser's tab keeps a random
//! *ticket*, from which the console derives the `state`, the `nonce` and the verifier of PKCE.

use crate::console::StartError;
use crate::failure::Failure;
use axum::http::StatusCode;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::{digest, hmac};
use seamlog_transport::clock::unix_ms;
use seamlog_transport::config::load_toml;
use seamlog_transport::oidc::{
    Application, Endpoints, Provider, ProviderError, Tokens, check_url, encode_form,
};
use serde::Deserialize;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::time::Duration;
use subtle::ConstantTimeEq;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// The time that a person has at the provider's form.
pub const TICKET_LIFE: Duration = Duration::from_secs(600);
/// The console reuses the discovery document for this long, and a failure for [`FAILURE_LIFE`].
const ENDPOINTS_LIFE: Duration = Duration::from_secs(300);
const FAILURE_LIFE: Duration = Duration::from_secs(2);

/// The file of `--oidc`. `docs/guides/console.md` explains its keys.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Settings {
    issuer: String,
    audience: String,
    client_id: String,
    client_secret_file: Option<PathBuf>,
    url: String,
    #[serde(default)]
    scope: String,
    ca_file: Option<PathBuf>,
}

/// What the provider has sent a tab back with, and the tab's own ticket.
#[derive(Deserialize)]
pub struct Callback {
    pub ticket: String,
    state: String,
    code: String,
    /// Providers that follow RFC 9207 name themselves.
    iss: Option<String>,
}

pub struct Oidc {
    provider: Provider,
    client_id: String,
    secret: Option<String>,
    /// The console's address, with a slash at its end. The provider sends browsers only there.
    pub url: String,
    scope: String,
    key: hmac::Key,
    started: Instant,
    /// The last discovery, and when the next is due.
    endpoints: Mutex<Option<(Result<Endpoints, ProviderError>, Instant)>>,
}

impl Oidc {
    pub fn load(file: &Path) -> Result<Oidc, StartError> {
        let wrong = |why: &dyn ToString| StartError::Oidc(file.to_owned(), why.to_string());
        let it: Settings = load_toml(file).map_err(|why| StartError::OidcFile(why.to_string()))?;
        let base = file.parent().unwrap_or(Path::new(""));
        if it.client_id == it.audience {
            let why = "client_id is the audience, so routers could take the console's ID tokens; \
                       give the console a client of its own";
            return Err(wrong(&why));
        }
        check_url(&it.url).map_err(|why| wrong(&format!("url: {why}")))?;
        let ca_file = it.ca_file.map(|it| base.join(it));
        let provider = Provider::new(&it.issuer, ca_file.as_deref());
        let secret = it
            .client_secret_file
            .map(|it| std::fs::read_to_string(base.join(it)));
        let secret = secret
            .transpose()
            .map_err(|why| wrong(&format!("client_secret_file: {why}")))?;
        Ok(Oidc {
            provider: provider.map_err(|why| wrong(&format!("issuer or ca_file: {why}")))?,
            client_id: it.client_id,
            secret: secret.map(|it| it.trim_end().to_owned()),
            url: format!("{}/", it.url.trim_end_matches('/')),
            scope: format!("openid {}", it.scope).trim_end().to_owned(),
            key: hmac::Key::new(hmac::HMAC_SHA256, &rand::random::<[u8; 32]>()),
            started: Instant::now(),
            endpoints: Mutex::default(),
        })
    }

    /// Returns a new ticket, and the address of the provider's form for it.
    pub async fn begin(&self) -> Result<(String, String), Failure> {
        let form = self.endpoints().await?.authorization_endpoint;
        let form = form.filter(|it| check_url(it).is_ok());
        let form =
            form.ok_or_else(|| Failure::unavailable("the provider has no login form with https"))?;
        let ticket = format!(
            "{}.{:032x}",
            self.started.elapsed().as_secs(),
            rand::random::<u128>()
        );
        let challenge =
            digest::digest(&digest::SHA256, self.derive("verifier", &ticket).as_bytes());
        let fields = [
            ("response_type", "code"),
            ("client_id", &self.client_id),
            ("redirect_uri", &self.url),
            ("scope", &self.scope),
            ("state", &self.derive("state", &ticket)),
            ("nonce", &self.derive("nonce", &ticket)),
            ("code_challenge", &URL_SAFE_NO_PAD.encode(challenge)),
            ("code_challenge_method", "S256"),
        ];
        let url = with_query(&form, &fields);
        Ok((ticket, url))
    }

    /// Refuses a callback that is old, or belongs to another tab or provider. It calls nobody.
    pub fn check(&self, callback: &Callback) -> Result<(), Failure> {
        let state = self.derive("state", &callback.ticket);
        let issued_s = callback
            .ticket
            .split('.')
            .next()
            .and_then(|it| it.parse().ok());
        let age = issued_s.map(|it| {
            self.started
                .elapsed()
                .saturating_sub(Duration::from_secs(it))
        });
        let is_ours = bool::from(state.as_bytes().ct_eq(callback.state.as_bytes()))
            && age.is_some_and(|it| it < TICKET_LIFE)
            && callback.iss.iter().all(|it| it == self.provider.issuer());
        let why = "this login has begun in another tab, or too long ago; log in again";
        is_ours.then_some(()).ok_or_else(|| refusal(why))
    }

    /// Trades the code of a checked `callback` for the person's tokens.
    pub async fn redeem(&self, callback: &Callback) -> Result<Tokens, Failure> {
        let tokens = self
            .request_tokens(&[
                ("grant_type", "authorization_code"),
                ("code", &callback.code),
                ("redirect_uri", &self.url),
                ("code_verifier", &self.derive("verifier", &callback.ticket)),
            ])
            .await?;
        // The token has come over TLS from the provider itself, so its signature adds nothing
        // (OpenID Connect Core, 3.1.3.7).
        let claims = tokens
            .id_token
            .as_deref()
            .map(claims_of)
            .unwrap_or_default();
        let is_client = |it: &Value| *it == *self.client_id;
        let audiences = claims["aud"].as_array();
        let is_for_this_login = claims["iss"] == *self.provider.issuer()
            && (is_client(&claims["aud"])
                || audiences.is_some_and(|all| all.iter().any(is_client)))
            && claims["nonce"] == *self.derive("nonce", &callback.ticket)
            && claims["exp"].as_f64() > Some((unix_ms() / 1000 - TICKET_LIFE.as_secs()) as f64);
        let why = "the provider's ID token does not belong to this login; log in again";
        is_for_this_login
            .then_some(tokens)
            .ok_or_else(|| refusal(why))
    }

    pub async fn refresh(&self, refresh_token: &str) -> Result<Tokens, ProviderError> {
        let form = [
            ("grant_type", "refresh_token"),
            ("refresh_token", refresh_token),
        ];
        self.request_tokens(&form).await
    }

    /// Returns the address at which a browser ends its session at the provider, if there is one.
    pub async fn logout_url(&self, id_token: &str) -> Option<String> {
        let endpoint = self.endpoints().await.ok()?.end_session_endpoint?;
        check_url(&endpoint).ok()?;
        let fields = [
            ("client_id", self.client_id.as_str()),
            ("id_token_hint", id_token),
            ("post_logout_redirect_uri", &self.url),
        ];
        Some(with_query(&endpoint, &fields))
    }

    async fn request_tokens(&self, form: &[(&str, &str)]) -> Result<Tokens, ProviderError> {
        let application = Application {
            id: &self.client_id,
            secret: self.secret.as_deref(),
        };
        let endpoints = self.endpoints().await?;
        self.provider
            .request_tokens(&endpoints, application, form)
            .await
    }

    pub async fn endpoints(&self) -> Result<Endpoints, ProviderError> {
        let mut cached = self.endpoints.lock().await;
        if let Some((found, _)) = cached.as_ref().filter(|it| Instant::now() < it.1) {
            return found.clone();
        }
        let found = self.provider.discover().await;
        let life = found.as_ref().map_or(FAILURE_LIFE, |_| ENDPOINTS_LIFE);
        cached.insert((found, Instant::now() + life)).0.clone()
    }

    fn derive(&self, purpose: &str, ticket: &str) -> String {
        URL_SAFE_NO_PAD.encode(hmac::sign(
            &self.key,
            format!("{purpose} {ticket}").as_bytes(),
        ))
    }
}

/// Returns the claims of a JWT without checking it, or `null`.
pub fn claims_of(token: &str) -> Value {
    let json = token
        .split('.')
        .nth(1)
        .and_then(|it| URL_SAFE_NO_PAD.decode(it).ok());
    serde_json::from_slice(&json.unwrap_or_default()).unwrap_or_default()
}

fn with_query(url: &str, fields: &[(&str, &str)]) -> String {
    let separator = if url.contains('?') { '&' } else { '?' };
    format!("{url}{separator}{}", encode_form(fields))
}

pub fn refusal(why: impl ToString) -> Failure {
    Failure::new(StatusCode::FORBIDDEN, why)
}

impl From<ProviderError> for Failure {
    fn from(error: ProviderError) -> Failure {
        match error {
            ProviderError::Refused(_) => refusal(error),
            ProviderError::Failed(why) => {
                Failure::unavailable(format!("the identity provider does not serve: {why}"))
            }
        }
    }
}
