//! The section `[oidc]`, and the keys with which its identity provider signs tokens (ADR 121).
//!
//! One task fetches the keys, so no number of logins causes more than one fetch in ten seconds. A
//! provider that is down ends no session.

use super::credential::LoginFailure;
use crate::cluster::state::Cluster;
use router_token::{Holder, KeySet, Rules, TokenError};
use seamlog_service::metrics::Registry;
use seamlog_service::settings::Mistakes;
use seamlog_transport::clock::unix_ms;
use seamlog_transport::oidc::Provider;
use seamlog_wire::policy::is_token_name;
use seamlog_wire::routers::IssuerFailure;
use serde::Deserialize;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep_until, timeout_at};

/// The shortest time between two fetches, and the interval for a file or after a failure.
const FETCH_GAP: Duration = Duration::from_secs(10);
const FETCH_INTERVAL: Duration = Duration::from_secs(300);
/// The router takes tokens under keys that the provider has confirmed within this time.
const KEYS_LAST: Duration = Duration::from_secs(86_400);
/// How long a login waits for newer keys. It must end within its own limit.
const KEYS_WAIT: Duration = Duration::from_secs(7);
/// The same while the provider fails. It only spaces the client's attempts.
const FAILING_WAIT: Duration = Duration::from_secs(1);

/// The identity provider whose access tokens log clients in.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct OidcConfig {
    /// The claim `iss` of the tokens, and the address below which the router discovers their keys.
    /// It needs https, except on loopback.
    pub issuer: String,
    /// The claim `aud` of a token must contain this. Choose a name that only this cluster has.
    pub audience: String,
    /// The first of these claims that a token has names its holder. Choose claims that the holder
    /// cannot edit.
    #[serde(default = "default_name_claims")]
    pub name_claims: Vec<String>,
    /// The principal is `User:`, this prefix, and the name. With an empty prefix, the ACLs from
    /// Kafka fit.
    #[serde(default = "default_prefix")]
    pub prefix: String,
    /// A token stays valid for this long after its `exp`, because clocks differ: up to 300,000.
    #[serde(default = "default_clock_skew_ms")]
    pub clock_skew_ms: u64,
    /// The PEM file with the CAs of the provider's https. If unset, the system's CAs count.
    pub ca_file: Option<PathBuf>,
    /// A file with the provider's keys as a JSON Web Key Set. The router reads it every ten
    /// seconds, and does not call the provider.
    pub keys_file: Option<PathBuf>,
}

fn default_name_claims() -> Vec<String> {
    vec!["sub".to_owned()]
}

fn default_prefix() -> String {
    "oidc:".to_owned()
}

fn default_clock_skew_ms() -> u64 {
    30_000
}

impl OidcConfig {
    /// Adds all that is wrong with this section. It does not call the provider.
    pub fn check(&self, mistakes: &mut Mistakes) {
        let (key, fault) = match self.source() {
            Ok(Source::File(path)) => ("oidc.keys_file", read_keys(&path).err()),
            Ok(Source::Provider(_)) => ("oidc.issuer", None),
            Err(why) if Provider::new(&self.issuer, None).is_ok() => ("oidc.ca_file", Some(why)),
            Err(why) => ("oidc.issuer", Some(why)),
        };
        fault.into_iter().for_each(|why| mistakes.add(key, why));
        let remedy = "it is empty; name the audience that the provider puts into the tokens";
        mistakes.require("oidc.audience", !self.audience.is_empty(), remedy);
        let remedy = "it is empty; name a claim, such as \"sub\"";
        mistakes.require("oidc.name_claims", !self.name_claims.is_empty(), remedy);
        let fits = is_token_name(&format!("{}name", self.prefix));
        mistakes.require("oidc.prefix", fits, "leave out spaces, `=`, `*` and `,`");
        mistakes.within("oidc.clock_skew_ms", self.clock_skew_ms, 0..=300_000);
    }

    fn source(&self) -> Result<Source, String> {
        match &self.keys_file {
            Some(path) => Ok(Source::File(path.clone())),
            None => Provider::new(&self.issuer, self.ca_file.as_deref()).map(Source::Provider),
        }
    }
}

enum Source {
    File(PathBuf),
    Provider(Provider),
}

impl Source {
    async fn fetch(&self) -> Result<KeySet, String> {
        match self {
            Source::File(path) => {
                let path = path.clone();
                let read = seamlog_work::blocking(move || read_keys(&path)).await;
                read.map_err(|why| why.to_string())?
            }
            Source::Provider(provider) => {
                let endpoints = provider.discover().await.map_err(|why| why.to_string())?;
                let json = provider.get(&endpoints.jwks_uri).await;
                let keys = KeySet::parse(&json.map_err(|why| why.to_string())?);
                keys.map_err(|why| format!("its jwks_uri is not usable: {why}"))
            }
        }
    }
}

fn read_keys(path: &Path) -> Result<KeySet, String> {
    let unusable = |why: &dyn ToString| format!("cannot use {path:?}: {}", why.to_string());
    let json = std::fs::read(path).map_err(|why| unusable(&why))?;
    KeySet::parse(&json).map_err(|why| unusable(&why))
}

seamlog_service::metric_struct! {
    struct IssuerMetrics {
        /// Attempts to get the identity provider's keys.
        oidc_fetches: Counter,
        /// Those attempts that have failed.
        oidc_fetch_failures: Counter,
        /// The keys under which this router takes tokens.
        oidc_keys: Gauge,
    }
}

/// The times are those at which fetches began.
#[derive(Clone, Default)]
struct Keys {
    set: KeySet,
    confirmed_at: Option<Instant>,
    attempted_at: Option<Instant>,
}

impl Keys {
    /// Returns for how long the router still takes new tokens under these keys.
    fn time_left(&self) -> Duration {
        let left = |at: Instant| KEYS_LAST.saturating_sub(at.elapsed());
        self.confirmed_at.map(left).unwrap_or_default()
    }
}

pub struct Issuer {
    source: Source,
    pub rules: Rules,
    keys: watch::Sender<Keys>,
    /// A login waits for keys that the router lacks.
    wanted: Notify,
    metrics: IssuerMetrics,
}

impl Issuer {
    /// Fails if `config` has not passed its check.
    pub fn new(config: &OidcConfig, registry: &Registry) -> Result<Issuer, String> {
        Ok(Issuer {
            source: config.source()?,
            rules: Rules {
                issuer: config.issuer.clone(),
                audience: config.audience.clone(),
                name_claims: config.name_claims.clone(),
                prefix: config.prefix.clone(),
                clock_skew_ms: config.clock_skew_ms,
            },
            keys: watch::Sender::default(),
            wanted: Notify::new(),
            metrics: IssuerMetrics::new(registry),
        })
    }

    /// Returns false once the provider has withdrawn `key`.
    pub(super) fn publishes(&self, key: &router_token::Key) -> bool {
        self.keys.borrow().set.contains(key)
    }

    /// Checks `token` with the keys at hand. This computes a signature.
    pub(crate) fn check(&self, token: &str) -> Result<Holder, TokenError> {
        let keys = Some(self.keys.borrow().clone()).filter(|it| !it.time_left().is_zero());
        router_token::check(token, &keys.unwrap_or_default().set, &self.rules, unix_ms())
    }

    /// Repeats `check` with newer keys while it lacks the token's. It refuses a token for that only
    /// after a fetch that has begun since, because clients give up at a refusal.
    pub(crate) async fn with_fresh_keys<F>(
        &self,
        check: impl Fn() -> F,
    ) -> Result<Holder, LoginFailure>
    where
        F: Future<Output = Result<Holder, TokenError>>,
    {
        let asked_at = Instant::now();
        let mut changes = self.keys.subscribe();
        loop {
            let keys = changes.borrow_and_update().clone();
            match check().await {
                Err(TokenError::UnknownKey) if keys.confirmed_at <= Some(asked_at) => {}
                verdict => return verdict.map_err(LoginFailure::refused),
            }
            self.wanted.notify_one();
            let has_failed = keys.attempted_at > Some(asked_at);
            let is_failing = keys.attempted_at > keys.confirmed_at;
            let limit = if is_failing { FAILING_WAIT } else { KEYS_WAIT };
            if has_failed
                || timeout_at(asked_at + limit, changes.changed())
                    .await
                    .is_err()
            {
                let why = "the router does not have the token's key yet; see `seam status`";
                return Err(LoginFailure::Unavailable(why));
            }
        }
    }

    /// Keeps the keys current, and has the sessions `recheck` after a withdrawal. Never returns.
    pub(crate) async fn run(self: Arc<Self>, cluster: Arc<Cluster>, recheck: impl Fn()) {
        loop {
            let began = Instant::now();
            let fetched = self.source.fetch().await;
            let is_calm = fetched.is_ok() && matches!(self.source, Source::Provider(_));
            let (has_lost_key, failure) = self.note(began, fetched);
            if has_lost_key {
                recheck();
            }
            match (cluster.loads.set_issuer_failure(failure.clone()), failure) {
                (None, Some(IssuerFailure { error, .. })) => {
                    tracing::warn!(%error, "cannot get the identity provider's keys; retrying");
                }
                (Some(_), None) => tracing::info!("the identity provider answers again"),
                (None, None) | (Some(_), Some(_)) => {}
            }
            sleep_until(began + FETCH_GAP).await;
            if is_calm {
                let _ = timeout_at(began + FETCH_INTERVAL, self.wanted.notified()).await;
            }
        }
    }

    /// Notes the outcome of a fetch. Returns whether a key is gone, and what health must show.
    fn note(
        &self,
        began: Instant,
        fetched: Result<KeySet, String>,
    ) -> (bool, Option<IssuerFailure>) {
        let mut keys = self.keys.borrow().clone();
        let has_lost_key = fetched.as_ref().is_ok_and(|new| !new.includes(&keys.set));
        keys.attempted_at = Some(began);
        let failure = match fetched {
            Ok(new) => {
                (keys.set, keys.confirmed_at) = (new, Some(began));
                None
            }
            Err(error) => Some(IssuerFailure {
                issuer: self.rules.issuer.clone(),
                error,
                keys_left_s: keys.time_left().as_secs(),
            }),
        };
        let usable = if keys.time_left().is_zero() {
            0
        } else {
            keys.set.count()
        };
        self.metrics.oidc_keys.set(usable as i64);
        self.metrics.oidc_fetches.inc();
        self.metrics
            .oidc_fetch_failures
            .inc_by(failure.is_some().into());
        self.keys.send_replace(keys);
        (has_lost_key, failure)
    }
}

#[cfg(test)]
#[tokio::test(start_paused = true)]
async fn failed_fetches_keep_the_keys_for_a_day_and_end_no_session() {
    use serde_json::json;
    let signer = router_token::signer::Signer::new("a");
    let config = json!({ "issuer": "https://id.example", "audience": "seamlog" });
    let config = serde_json::from_value(config).expect("valid settings");
    let issuer = Issuer::new(&config, &Registry::default()).expect("valid settings");
    let set = KeySet::parse(json!({ "keys": [signer.public()] }).to_string().as_bytes());
    issuer.note(Instant::now(), set.map_err(|why| why.to_string()));
    let claims = json!({ "iss": config.issuer, "aud": "seamlog", "sub": "ann", "exp": 1e12 });
    let token = signer.sign(&claims);
    let key = issuer.check(&token).expect("a valid token").key;
    for (hours, keys_left_s) in [(23, 3_600), (2, 0)] {
        tokio::time::advance(Duration::from_secs(hours * 3_600)).await;
        let (has_lost_key, failure) = issuer.note(Instant::now(), Err("down".to_owned()));
        assert_eq!(failure.map(|it| it.keys_left_s), Some(keys_left_s));
        assert_eq!(issuer.check(&token).is_ok(), keys_left_s > 0);
        assert!(!has_lost_key && issuer.publishes(&key));
    }
}
