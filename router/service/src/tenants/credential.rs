//! What a client has shown to get its session, and until when that holds.

use router_token::{Holder, Key};
use seamlog_service::settings::Mistakes;
use seamlog_wire::policy::User;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use thiserror::Error;
use tokio::time::Instant;

/// A client must show a token again after this time, however long that lasts.
const MAX_LIFETIME: Duration = Duration::from_secs(3_600);

/// A way in which a listener lets a client prove who it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum LoginMethod {
    Certificate,
    Password,
    Token,
}

impl LoginMethod {
    /// Adds what is wrong with the setting `key`, which lists these `methods`.
    pub fn check(methods: &[LoginMethod], key: &str, has_oidc: bool, mistakes: &mut Mistakes) {
        let remedy = "it is empty; list \"certificate\", \"password\" or \"token\"";
        mistakes.require(key, !methods.is_empty(), remedy);
        let can_judge = has_oidc || !methods.contains(&LoginMethod::Token);
        let remedy = "a token needs a provider; add [oidc] with its issuer and an audience";
        mistakes.require(key, can_judge, remedy);
    }
}

/// Why a client is not logged in. The client and the log get the text, so it holds no secret.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum LoginFailure {
    #[error("{0}")]
    Refused(String),
    /// The router cannot judge the login now, and the client may try again.
    #[error("{0}")]
    Unavailable(&'static str),
}

impl LoginFailure {
    pub fn refused(why: impl ToString) -> LoginFailure {
        LoginFailure::Refused(why.to_string())
    }
}

#[derive(Clone)]
pub(crate) enum Credential {
    /// A certificate or nothing. The listener watches a certificate.
    Connection,
    /// The verifiers that the client's password has matched.
    Password(User),
    Token {
        key: Arc<Key>,
        term: Term,
    },
}

/// The time for which a token holds. A step of the wall clock does not move it.
#[derive(Clone, Copy)]
pub(crate) struct Term {
    /// The client is asked to show a token again before this.
    renew_by: Instant,
    /// No record moves after this. The time between both absorbs delays and skew.
    pub deadline: Instant,
}

impl Term {
    /// `now_ms` is the wall clock, in milliseconds since 1970.
    fn new(expires_ms: u64, skew_ms: u64, now_ms: u64) -> Term {
        let now = Instant::now();
        let expires_ms = expires_ms.min(now_ms + MAX_LIFETIME.as_millis() as u64);
        let after = |ms: u64| now + Duration::from_millis(ms.saturating_sub(now_ms));
        let deadline = after(expires_ms + skew_ms);
        let renew_by = Some(after(expires_ms)).filter(|at| *at > now);
        Term {
            renew_by: renew_by.unwrap_or(deadline),
            deadline,
        }
    }

    /// Returns the lifetime that the client is told. It is never 0, which Kafka reads as for ever.
    pub fn lifetime_ms(self) -> u64 {
        let left = self.renew_by.saturating_duration_since(Instant::now());
        (left.as_millis() as u64).max(1)
    }
}

impl Credential {
    pub fn of_token(holder: Holder, skew_ms: u64, now_ms: u64) -> Credential {
        Credential::Token {
            key: holder.key,
            term: Term::new(holder.expires_ms, skew_ms, now_ms),
        }
    }

    pub fn term(&self) -> Option<Term> {
        match self {
            Credential::Connection | Credential::Password(_) => None,
            Credential::Token { term, .. } => Some(*term),
        }
    }
}

#[cfg(test)]
#[tokio::test(start_paused = true)]
async fn a_lifetime_is_at_most_an_hour_never_zero_and_ends_before_the_deadline() {
    for (expires_ms, lifetime_ms, deadline_ms) in [
        (110_000, 10_000, 40_000),
        (u64::MAX, 3_600_000, 3_630_000),
        (90_000, 20_000, 20_000),
        (70_000, 1, 0),
    ] {
        let term = Term::new(expires_ms, 30_000, 100_000);
        let left = term.deadline - Instant::now();
        assert_eq!(
            (term.lifetime_ms(), left.as_millis()),
            (lifetime_ms, deadline_ms)
        );
    }
}
