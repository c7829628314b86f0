//! Calls an identity provider of OpenID Connect: its discovery document, its keys, and its token
//! endpoint (RFC 6749). It checks no token; only routers do that (ADR 121).
//!
//! Each call has a limit of time and size, and uses TLS unless the provider is on this machine.

use crate::web;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::future::BoxFuture;
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use hyper::{Request, Response, StatusCode, Uri};
use rustls::ClientConfig;
use serde::Deserialize;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use thiserror::Error;
use tokio::sync::Semaphore;

/// The time for one call.
pub const CALL_LIMIT: Duration = Duration::from_secs(5);
/// The most bytes of an answer.
pub const MAX_ANSWER_BYTES: usize = 256 << 10;
/// An error quotes this many characters of what the provider has sent.
const MAX_QUOTED: usize = 200;
/// One thread at a time reads the CAs. A read outlasts a cancelled call, so strangers who begin
/// logins and leave could otherwise fill the blocking pool.
static READING_CAS: Semaphore = Semaphore::const_new(1);

/// Why a call to the provider has failed. No text holds a token or a secret.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ProviderError {
    /// The provider has judged the request, so a repetition fails too.
    #[error("the identity provider refuses the login: {0}")]
    Refused(String),
    #[error("{0}")]
    Failed(String),
}

/// The addresses in a provider's discovery document.
#[derive(Clone, Debug, Deserialize)]
pub struct Endpoints {
    issuer: String,
    pub jwks_uri: String,
    pub authorization_endpoint: Option<String>,
    pub token_endpoint: Option<String>,
    pub end_session_endpoint: Option<String>,
}

/// An application, as the provider knows it. A public one has no secret.
#[derive(Clone, Copy)]
pub struct Application<'a> {
    pub id: &'a str,
    pub secret: Option<&'a str>,
}

/// The answer of the token endpoint.
#[derive(Clone, Deserialize)]
pub struct Tokens {
    pub access_token: String,
    /// Some providers write this number as a string.
    #[serde(default)]
    expires_in: serde_json::Value,
    pub refresh_token: Option<String>,
    pub id_token: Option<String>,
}

impl Tokens {
    /// Returns how long the access token lasts, or zero if the provider does not tell.
    pub fn lifetime(&self) -> Duration {
        let text = self.expires_in.as_str().and_then(|it| it.parse().ok());
        let seconds = self.expires_in.as_u64().or(text).unwrap_or(0);
        Duration::from_secs(seconds.min(u32::MAX.into()))
    }
}

#[derive(Deserialize)]
struct Refusal {
    error: String,
    #[serde(default)]
    error_description: String,
}

/// One identity provider.
#[derive(Clone, Debug)]
pub struct Provider {
    issuer: String,
    ca_file: Option<PathBuf>,
}

impl Provider {
    /// Checks the address `issuer` and the file of its CAs, and calls nobody. Without a file it
    /// trusts the CAs of the system. It reads them at each call, so they may change.
    pub fn new(issuer: &str, ca_file: Option<&Path>) -> Result<Provider, String> {
        check_url(issuer)?;
        let provider = Provider {
            issuer: issuer.to_owned(),
            ca_file: ca_file.map(Path::to_owned),
        };
        if ca_file.is_some() {
            provider.tls().map_err(|why| why.to_string())?;
        }
        Ok(provider)
    }

    pub fn issuer(&self) -> &str {
        &self.issuer
    }

    /// Fetches the discovery document. Fails if it names another issuer.
    pub async fn discover(&self) -> Result<Endpoints, ProviderError> {
        let base = self.issuer.trim_end_matches('/');
        let url = format!("{base}/.well-known/openid-configuration");
        let found = serde_json::from_slice::<Endpoints>(&self.get(&url).await?);
        let found = found.map_err(|_| failed(&url, "the answer is no discovery document"))?;
        if found.issuer != self.issuer {
            let why = format!("it names the issuer {}; set exactly that", found.issuer);
            return Err(failed(&url, why));
        }
        Ok(found)
    }

    /// Returns the body of the document at `url`.
    pub async fn get(&self, url: &str) -> Result<Bytes, ProviderError> {
        let answer = self.call(url, Request::get("/"), Bytes::new()).await?;
        match answer.status() {
            StatusCode::OK => Ok(answer.into_body()),
            status => Err(failed(url, format!("the answer is {status}"))),
        }
    }

    /// Trades the grant in the fields `form` for tokens.
    pub async fn request_tokens(
        &self,
        endpoints: &Endpoints,
        application: Application<'_>,
        form: &[(&str, &str)],
    ) -> Result<Tokens, ProviderError> {
        let url = endpoints.token_endpoint.as_deref();
        let url = url.ok_or_else(|| failed(&self.issuer, "it names no token endpoint"))?;
        let mut form = form.to_vec();
        let mut head = Request::post("/").header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        match application.secret {
            Some(secret) => {
                let escape =
                    |it: &str| String::from_iter(form_urlencoded::byte_serialize(it.as_ref()));
                let pair = format!("{}:{}", escape(application.id), escape(secret));
                head = head.header(AUTHORIZATION, format!("Basic {}", STANDARD.encode(pair)));
            }
            None => form.push(("client_id", application.id)),
        }
        let answer = self.call(url, head, encode_form(&form).into()).await?;
        let status = answer.status();
        let is_judged = matches!(status, StatusCode::BAD_REQUEST | StatusCode::UNAUTHORIZED);
        if status == StatusCode::OK {
            let tokens = serde_json::from_slice(answer.body());
            tokens.map_err(|_| failed(url, "the answer has no access token"))
        } else if is_judged && let Ok(it) = serde_json::from_slice::<Refusal>(answer.body()) {
            let why = format!("{} {}", it.error, it.error_description);
            Err(ProviderError::Refused(quotable(why.trim_end())))
        } else {
            Err(failed(url, format!("the answer is {status}")))
        }
    }

    fn tls(&self) -> Result<Arc<ClientConfig>, web::Failure> {
        let builder = web::trusting(self.ca_file.as_deref(), "ca_file")?;
        Ok(Arc::new(builder.with_no_client_auth()))
    }

    // The future is boxed so that only this crate compiles it.
    fn call<'a>(
        &'a self,
        url: &'a str,
        head: hyper::http::request::Builder,
        body: Bytes,
    ) -> BoxFuture<'a, Result<Response<Bytes>, ProviderError>> {
        let exchange = async move {
            let uri = check_url(url)?;
            let tls = match uri.scheme_str() {
                Some("https") => {
                    let (provider, turn) = (self.clone(), READING_CAS.acquire().await?);
                    let read = seamlog_work::blocking(move || {
                        let _turn = turn;
                        provider.tls()
                    });
                    Some(read.await??)
                }
                _ => None,
            };
            let stream = web::dial(&uri, tls).await.map_err(with_remedy)?;
            let request = head
                .uri(uri)
                .header(ACCEPT, "application/json")
                .body(body)?;
            web::exchange(stream, request, MAX_ANSWER_BYTES).await
        };
        Box::pin(async move {
            let answer = tokio::time::timeout(CALL_LIMIT, exchange).await;
            let answer = answer.map_err(|_| failed(url, "no answer came within 5 s"))?;
            answer.map_err(|why| failed(url, why))
        })
    }
}

/// Rewords rustls's `UnknownIssuer`, which reads as if the setting `issuer` were wrong.
fn with_remedy(failure: web::Failure) -> web::Failure {
    let cause = failure.downcast_ref().and_then(std::io::Error::get_ref);
    match cause.and_then(|it| it.downcast_ref()) {
        Some(rustls::Error::InvalidCertificate(rustls::CertificateError::UnknownIssuer)) => {
            "an unknown CA has signed its certificate; name that CA in ca_file".into()
        }
        _ => failure,
    }
}

/// Refuses an address over which a secret would cross a network without TLS.
pub fn check_url(url: &str) -> Result<Uri, String> {
    let is_safe = |uri: &Uri| {
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let is_local = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        let has_user = uri.authority().is_some_and(|it| it.as_str().contains('@'));
        let scheme = uri.scheme_str();
        !has_user && (scheme == Some("https") || (scheme == Some("http") && is_local))
    };
    let remedy = "write the address like https://host/path; only loopback may use http";
    let uri = url.parse().ok().filter(is_safe);
    uri.ok_or_else(|| remedy.to_owned())
}

/// Encodes `fields` for a query or a form.
pub fn encode_form(fields: &[(&str, &str)]) -> String {
    let mut form = form_urlencoded::Serializer::new(String::new());
    form.extend_pairs(fields).finish()
}

fn failed(url: &str, why: impl ToString) -> ProviderError {
    ProviderError::Failed(format!("{}: {}", quotable(url), quotable(&why.to_string())))
}

fn quotable(text: &str) -> String {
    let printable = text.chars().filter(|it| !it.is_control());
    printable.take(MAX_QUOTED).collect()
}

#[test]
fn only_loopback_may_do_without_tls() {
    for sound in ["https://id.example/a", "http://127.0.0.1:1", "http://[::1]"] {
        assert!(check_url(sound).is_ok(), "{sound}");
    }
    for wrong in [
        "http://id.example",
        "http://localhost.evil.example",
        "http://localhost@evil.example",
        "javascript:alert(1)",
        "id.example",
    ] {
        assert!(check_url(wrong).is_err(), "{wrong}");
    }
}
