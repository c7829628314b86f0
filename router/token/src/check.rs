//! Checks an access token in the form of a JWT (RFC 7519, RFC 8725).

use crate::keys::{Key, KeySet};
use jsonwebtoken::{Algorithm, Validation, dangerous};
use seamlog_wire::access::ANONYMOUS;
use seamlog_wire::policy::is_token_name;
use serde_json::{Map, Value};
use std::sync::Arc;
use thiserror::Error;

/// What a token must say, and how it names its holder.
#[derive(Clone, Debug)]
pub struct Rules {
    pub issuer: String,
    pub audience: String,
    /// The first of these claims that a token has is its holder's name.
    pub name_claims: Vec<String>,
    /// Stands between `User:` and that name.
    pub prefix: String,
    /// By how much the provider's clock may differ from ours.
    pub clock_skew_ms: u64,
}

/// The holder of a valid token.
#[derive(Clone, Debug)]
pub struct Holder {
    /// Its principal without `User:`.
    pub name: String,
    /// The claim `exp`, in milliseconds since 1970. It may have passed by less than the skew.
    pub expires_ms: u64,
    /// The key that has signed the token.
    pub key: Arc<Key>,
}

/// Why a token logs nobody in. The client and the log get the text, so it quotes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum TokenError {
    #[error("the token is no signed JWT; have the provider issue access tokens in that form")]
    Malformed,
    #[error("the token's algorithm is not its key's; the router takes RS256, PS256 and ES256")]
    Algorithm,
    #[error("the token's header brings a key or demands an extension; the router takes neither")]
    Header,
    #[error("the provider does not publish the token's key for signatures; get a new token")]
    UnknownKey,
    #[error("the token's signature is wrong")]
    Signature,
    #[error("the token's `iss` is missing, or differs from the router's oidc.issuer")]
    Issuer,
    #[error("the token's `aud` lacks the router's oidc.audience; have the provider add it")]
    Audience,
    #[error("this is an ID token or a refresh token; show the access token")]
    Kind,
    #[error("the token has expired, or has no `exp`; get a new one, and check the clocks")]
    Expired,
    #[error("the token is not valid yet; check the clocks")]
    Early,
    #[error("the token has none of the router's oidc.name_claims")]
    Nameless,
    #[error(
        "the token's name cannot be a principal: it must be a short, printable text without \
         spaces, `=`, `*` and `,`, and not ANONYMOUS; choose other oidc.name_claims"
    )]
    Name,
}

type Claims = Map<String, Value>;

/// Returns the holder of `token` at the time `now_ms`, in milliseconds since 1970.
///
/// Only [`TokenError::UnknownKey`] may pass with newer `keys`.
pub fn check(token: &str, keys: &KeySet, rules: &Rules, now_ms: u64) -> Result<Holder, TokenError> {
    crate::signature::install();
    let header = jsonwebtoken::decode_header(token).map_err(|_| TokenError::Malformed)?;
    let brings_key = header.jku.is_some() || header.jwk.is_some() || header.x5u.is_some();
    if brings_key || header.crit.is_some() {
        return Err(TokenError::Header);
    }
    if ![Algorithm::RS256, Algorithm::PS256, Algorithm::ES256].contains(&header.alg) {
        return Err(TokenError::Algorithm);
    }
    let mut named = keys.named(header.kid.as_deref()).peekable();
    if named.peek().is_none() {
        // The token of another provider is no reason to fetch keys.
        let unverified = dangerous::insecure_decode_claims(token);
        check_issuer(&unverified.map_err(|_| TokenError::Malformed)?, rules)?;
        return Err(TokenError::UnknownKey);
    }
    let key = named.find(|key| key.algorithms.contains(&header.alg));
    let key = key.ok_or(TokenError::Algorithm)?;
    let claims = verify(token, key, header.alg)?;
    check_issuer(&claims, rules)?;
    check_purpose(&claims, rules)?;
    Ok(Holder {
        expires_ms: check_times(&claims, rules, now_ms)?,
        name: name_in(&claims, rules)?,
        key: key.clone(),
    })
}

/// Checks only the signature. The library would read the clock, and lets some claims be missing.
fn verify(token: &str, key: &Key, algorithm: Algorithm) -> Result<Claims, TokenError> {
    let mut validation = Validation::new(algorithm);
    validation.required_spec_claims.clear();
    validation.validate_exp = false;
    validation.validate_aud = false;
    let decoded = jsonwebtoken::decode(token, &key.decoding, &validation);
    decoded.map(|it| it.claims).map_err(|why| match why.kind() {
        jsonwebtoken::errors::ErrorKind::InvalidSignature => TokenError::Signature,
        _ => TokenError::Malformed,
    })
}

fn check_issuer(claims: &Claims, rules: &Rules) -> Result<(), TokenError> {
    let is_ours = claims.get("iss").is_some_and(|it| *it == *rules.issuer);
    is_ours.then_some(()).ok_or(TokenError::Issuer)
}

fn check_purpose(claims: &Claims, rules: &Rules) -> Result<(), TokenError> {
    // Keycloak names the kind in `typ` and Cognito in `token_use`. Only ID tokens have `at_hash`.
    let kind = claims.get("typ").or(claims.get("token_use"));
    let kind = kind.and_then(Value::as_str).unwrap_or_default();
    let others = ["id", "refresh", "offline", "logout"];
    if others.iter().any(|it| it.eq_ignore_ascii_case(kind)) || claims.contains_key("at_hash") {
        return Err(TokenError::Kind);
    }
    let is_ours = |it: &Value| *it == *rules.audience;
    let has_ours =
        |it: &Value| is_ours(it) || it.as_array().is_some_and(|all| all.iter().any(is_ours));
    let is_for_us = claims.get("aud").is_some_and(has_ours);
    is_for_us.then_some(()).ok_or(TokenError::Audience)
}

/// Returns when the token expires.
fn check_times(claims: &Claims, rules: &Rules, now_ms: u64) -> Result<u64, TokenError> {
    let millis = |it: &Value| it.as_f64().map(|seconds| (seconds * 1000.0) as u64);
    let skewed = |ms: u64| ms.saturating_add(rules.clock_skew_ms);
    let has_begun = |it| millis(it).is_some_and(|ms| ms <= skewed(now_ms));
    if !claims.get("nbf").is_none_or(has_begun) {
        return Err(TokenError::Early);
    }
    let expires_ms = claims.get("exp").and_then(millis);
    let expires_ms = expires_ms.filter(|ms| now_ms < skewed(*ms));
    expires_ms.ok_or(TokenError::Expired)
}

fn name_in(claims: &Claims, rules: &Rules) -> Result<String, TokenError> {
    let claimed = rules.name_claims.iter().find_map(|it| claims.get(it));
    let own = claimed.ok_or(TokenError::Nameless)?.as_str();
    // An invisible character would let one name look like another.
    let is_printable = |it: &str| !it.escape_debug().to_string().contains("\\u{");
    let own = own.filter(|it| !["", ANONYMOUS].contains(it) && is_printable(it));
    let name = own.map(|own| [&rules.prefix, own].concat());
    name.filter(|it| is_token_name(it)).ok_or(TokenError::Name)
}
