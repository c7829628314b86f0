//! The names of principals, and the users that log in with a password.

use super::InvalidPolicy;
use super::acl::{ANY_NAME, is_printable};
use super::subject::{CertificateNames, parse_subject};
use crate::access::{ANONYMOUS, CERTIFICATE_PREFIX, USER_PREFIX};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The principal whose ACLs apply to all, and whose quota is the default.
pub const EVERYBODY: &str = "User:*";

/// The hash function of a SCRAM mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ScramHash {
    Sha256,
    Sha512,
}

impl ScramHash {
    /// Returns the length of a hash.
    pub fn bytes(self) -> usize {
        match self {
            ScramHash::Sha256 => 32,
            ScramHash::Sha512 => 64,
        }
    }
}

/// What a server needs to check a password by SCRAM (RFC 5802). `Debug` shows none of it.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Verifier {
    /// The rounds of PBKDF2: 4,096 to 16,384, as in Kafka. Each login by PLAIN costs a router that
    /// many.
    pub iterations: u32,
    /// It has 1 to 64 bytes.
    pub salt: Vec<u8>,
    /// Both keys have the length of the hash.
    pub stored_key: Vec<u8>,
    pub server_key: Vec<u8>,
}

impl Verifier {
    pub(super) fn fits(&self, hash: ScramHash) -> bool {
        (4_096..=16_384).contains(&self.iterations)
            && (1..=64).contains(&self.salt.len())
            && self.stored_key.len() == hash.bytes()
            && self.server_key.len() == hash.bytes()
    }
}

impl fmt::Debug for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Verifier").finish_non_exhaustive()
    }
}

/// A secret of the cluster, from which all routers derive the same salt for an unknown user.
#[derive(Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SaltKey(pub Vec<u8>);

impl fmt::Debug for SaltKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SaltKey").finish_non_exhaustive()
    }
}

/// Somebody who logs in with a password, as the principal `User:NAME`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct User {
    pub name: String,
    /// A user has at least one verifier.
    pub sha256: Option<Verifier>,
    pub sha512: Option<Verifier>,
    /// Kafka's tools have set each verifier by itself. Otherwise both stem from one password.
    #[serde(default, skip_serializing_if = "crate::codec::is_default")]
    pub is_by_mechanism: bool,
}

impl User {
    /// Returns `None` if the user cannot log in with this mechanism.
    pub fn verifier(&self, hash: ScramHash) -> Option<&Verifier> {
        match hash {
            ScramHash::Sha256 => self.sha256.as_ref(),
            ScramHash::Sha512 => self.sha512.as_ref(),
        }
    }

    /// Returns what the user `name` is after a change of one verifier; `None` if it has none left.
    /// If both verifiers stem from one password, the other goes too, or that password would stay
    /// valid unnoticed.
    pub(super) fn with_verifier(
        old: Option<&User>,
        name: &str,
        hash: ScramHash,
        verifier: Option<&Verifier>,
    ) -> Option<User> {
        let kept = old.filter(|old| old.is_by_mechanism);
        let [sha256, sha512] = [ScramHash::Sha256, ScramHash::Sha512].map(|it| {
            if it == hash {
                verifier.cloned()
            } else {
                kept?.verifier(it).cloned()
            }
        });
        (sha256.is_some() || sha512.is_some()).then(|| User {
            name: name.to_owned(),
            sha256,
            sha512,
            is_by_mechanism: true,
        })
    }

    /// Checks a user that a client sets whole.
    pub(super) fn check(&self) -> Result<(), InvalidPolicy> {
        check_user_name(&self.name)?;
        let has = |hash| self.verifier(hash).is_some_and(|it| it.fits(hash));
        let fits = has(ScramHash::Sha256) && has(ScramHash::Sha512) && !self.is_by_mechanism;
        fits.then_some(()).ok_or(InvalidPolicy::Verifier)
    }
}

/// Refuses a name with which a user could pass for a certificate, for everybody, or for a client
/// that has not logged in.
pub fn check_user_name(name: &str) -> Result<(), InvalidPolicy> {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "._-@".contains(it);
    let fits = (1..=128).contains(&name.len()) && name.chars().all(is_plain) && name != ANONYMOUS;
    fits.then_some(()).ok_or(InvalidPolicy::UserName)
}

/// Refuses all but `User:` followed by a printable name.
pub fn check_principal(principal: &str) -> Result<(), InvalidPolicy> {
    let is_nameless = [USER_PREFIX, CERTIFICATE_PREFIX].contains(&principal);
    let fits = principal.starts_with(USER_PREFIX) && !is_nameless && is_printable(principal);
    fits.then_some(()).ok_or(InvalidPolicy::Principal)
}

/// Returns whether a token may give its holder `name`, which follows `User:`. Such a name passes
/// for no certificate, wildcard, anonymous client or principal of Kerberos.
pub fn is_token_name(name: &str) -> bool {
    let is_reserved = |it: char| it.is_whitespace() || "=*,".contains(it);
    check_principal(&[USER_PREFIX, name].concat()).is_ok()
        && !name.contains(is_reserved)
        && (name.contains(':') || !name.contains('/'))
        && name != ANONYMOUS
}

/// Refuses what [`check_principal`] refuses, and a form that no login has while certificates have
/// these `names`, such as a prefix. An ACL that denies something to it would deny nothing.
pub fn check_new_principal(principal: &str, names: CertificateNames) -> Result<(), InvalidPolicy> {
    check_principal(principal)?;
    let name = &principal[USER_PREFIX.len()..];
    if [ANY_NAME, ANONYMOUS].contains(&name) || is_token_name(name) {
        return Ok(());
    }
    let is_subject = parse_subject(name).is_some();
    let is_common_name = |it: &str| it.trim() == it && !has_subject_syntax(it);
    match names {
        _ if name.ends_with(ANY_NAME) || !name.contains('=') => Err(InvalidPolicy::NoSuchLogin),
        CertificateNames::Subject => is_subject.then_some(()).ok_or(InvalidPolicy::SubjectText),
        CertificateNames::CommonName => match principal.strip_prefix(CERTIFICATE_PREFIX) {
            Some(name) if is_common_name(name) => Ok(()),
            Some(_) | None if is_subject => Err(InvalidPolicy::WholeSubject),
            Some(_) | None => Err(InvalidPolicy::NoSuchLogin),
        },
    }
}

/// Returns whether a common name is followed by another attribute, or has an escaped comma
/// (RFC 2253). A plain comma is part of names such as `Shop, Inc.`.
fn has_subject_syntax(name: &str) -> bool {
    let is_type = |it: &str| it.chars().all(|it| it.is_ascii_alphanumeric() || it == '.');
    let is_attribute = |part: &str| part.split_once('=').is_some_and(|it| is_type(it.0.trim()));
    name.contains("\\,")
        || name.starts_with("CN=")
        || name.split([',', '+', ';', '/']).skip(1).any(is_attribute)
}
