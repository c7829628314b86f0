//! Gets the password or the token for one login: from the settings, a file, an identity provider or
//! the application.

use super::login::LoginSettings;
use futures::future::BoxFuture;
use seamlog_transport::oidc::{Application, Provider, ProviderError};
use seamlog_wire::{ErrorCode, WireError};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// Why an application has no token for [`Login::token_from`](crate::Login::token_from).
pub type TokenError = Box<dyn std::error::Error + Send + Sync>;

/// After a failure, no connection of the client calls the provider for this long.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(1);

type Callback = Box<dyn Fn() -> BoxFuture<'static, Result<String, TokenError>> + Send + Sync>;

pub(crate) enum SecretSource {
    /// The settings name no login. Holds the remedy.
    Invalid(String),
    Stored(Stored),
    Provider(Arc<ClientCredentials>),
    Callback(Callback),
}

pub(crate) enum Stored {
    Text(String),
    File(PathBuf),
}

impl Stored {
    /// Takes the setting `name` or its twin with the suffix `_file`.
    fn of(name: &str, text: &Option<String>, file: &Option<PathBuf>) -> Result<Stored, String> {
        match (text.clone(), file.clone()) {
            (Some(text), None) => Ok(Stored::Text(text)),
            (None, Some(file)) => Ok(Stored::File(file)),
            _ => Err(format!("login: set either {name} or {name}_file")),
        }
    }

    /// A file may be missing or empty for a moment while another program replaces it.
    async fn read(&self) -> Result<String, WireError> {
        let path = match self {
            Stored::Text(text) => return Ok(text.clone()),
            Stored::File(path) => path.clone(),
        };
        let read = seamlog_work::blocking(move || match std::fs::read_to_string(&path) {
            Ok(text) if text.trim().is_empty() => Err(format!("{path:?} is empty")),
            Ok(text) => Ok(text.trim_end_matches(['\r', '\n']).to_owned()),
            Err(why) => Err(format!("cannot read {path:?}: {why}")),
        });
        read.await.map_err(unavailable)?.map_err(unavailable)
    }
}

impl SecretSource {
    pub fn of(it: &LoginSettings) -> Result<SecretSource, String> {
        let by_password = it.user.is_some() || it.password.is_some() || it.password_file.is_some();
        let by_token = it.token.is_some() || it.token_file.is_some();
        let texts = [&it.issuer, &it.client_id, &it.client_secret, &it.scope];
        let by_provider = texts.iter().any(|it| it.is_some())
            || it.client_secret_file.is_some()
            || it.ca_file.is_some();
        match (by_password, by_token, by_provider) {
            (true, false, false) => {
                it.user.as_ref().ok_or("login: a password needs its user")?;
                Stored::of("password", &it.password, &it.password_file).map(SecretSource::Stored)
            }
            (false, true, false) => {
                Stored::of("token", &it.token, &it.token_file).map(SecretSource::Stored)
            }
            (false, false, true) => Ok(SecretSource::Provider(ClientCredentials::of(it)?.into())),
            _ => Err("login: set exactly one of user, token, token_file and issuer".to_owned()),
        }
    }

    /// Returns what to show now. The error is final only if the provider refuses the client.
    pub async fn get(&self) -> Result<String, WireError> {
        match self {
            SecretSource::Invalid(why) => Err(WireError::refused(ErrorCode::InvalidArgument, why)),
            SecretSource::Stored(stored) => stored.read().await,
            SecretSource::Callback(fetch) => fetch().await.map_err(unavailable),
            // A task asks, so a slow provider's answer serves the next caller if this one gives up.
            SecretSource::Provider(client) => {
                let fetched = tokio::spawn(client.clone().token()).await;
                fetched.map_err(unavailable)?
            }
        }
    }
}

/// Begins the text of an error that no router has caused.
pub const NO_SECRET: &str = "the client has nothing to log in with";

fn unavailable(why: impl ToString) -> WireError {
    let detail = format!("{NO_SECRET}: {}", why.to_string());
    WireError::retry(ErrorCode::Unavailable, detail)
}

/// A client of an identity provider, and its last token.
pub(crate) struct ClientCredentials {
    provider: Provider,
    id: String,
    secret: Stored,
    scope: Option<String>,
    cache: Mutex<Cache>,
}

#[derive(Default)]
struct Cache {
    /// The last token, and when it expires.
    token: Option<(String, Instant)>,
    /// The last call's outcome, and when the next call is due.
    last: Option<(Result<String, WireError>, Instant)>,
}

impl ClientCredentials {
    fn of(it: &LoginSettings) -> Result<ClientCredentials, String> {
        let named = it.issuer.as_ref().zip(it.client_id.clone());
        let (issuer, id) = named.ok_or("login: a provider needs both issuer and client_id")?;
        let provider = Provider::new(issuer, it.ca_file.as_deref());
        Ok(ClientCredentials {
            provider: provider.map_err(|why| format!("login: issuer or ca_file: {why}"))?,
            id,
            secret: Stored::of("client_secret", &it.client_secret, &it.client_secret_file)?,
            scope: it.scope.clone(),
            cache: Mutex::default(),
        })
    }

    /// Gets a new token after a third of the last one's life, so before a connection renews. While
    /// the provider fails, the last token serves until it expires.
    async fn token(self: Arc<Self>) -> Result<String, WireError> {
        let mut cache = self.cache.lock().await;
        let asked_at = Instant::now();
        let outcome = match cache.last.clone() {
            Some((outcome, due)) if asked_at < due => outcome,
            Some(_) | None => {
                let fetched = self.fetch().await;
                let mut due = Instant::now() + PAUSE_AFTER_FAILURE;
                if let Ok((token, lifetime)) = &fetched {
                    due = due.max(asked_at + *lifetime / 3);
                    cache.token = Some((token.clone(), asked_at + *lifetime));
                }
                let outcome = fetched.map(|(token, _)| token);
                cache.last.insert((outcome, due)).0.clone()
            }
        };
        let valid = cache.token.clone().filter(|it| Instant::now() < it.1);
        outcome.or_else(|error| valid.map(|(token, _)| token).ok_or(error))
    }

    async fn fetch(&self) -> Result<(String, Duration), WireError> {
        let secret = self.secret.read().await?;
        let application = Application {
            id: &self.id,
            secret: Some(&secret),
        };
        let mut form = vec![("grant_type", "client_credentials")];
        form.extend(self.scope.as_deref().map(|scope| ("scope", scope)));
        let provider = &self.provider;
        let asking = async {
            let endpoints = provider.discover().await?;
            provider
                .request_tokens(&endpoints, application, &form)
                .await
        };
        match asking.await {
            Ok(tokens) => Ok((tokens.access_token.clone(), tokens.lifetime())),
            Err(ProviderError::Failed(why)) => Err(unavailable(why)),
            Err(refusal @ ProviderError::Refused(_)) => {
                let detail = format!("{refusal}; check client_id, client_secret and scope");
                Err(WireError::refused(ErrorCode::NotAuthorized, detail))
            }
        }
    }
}
