//! The names of principals, and the users that log in with a password.

use super::InvalidPolicy;
use super::rule::is_printable;
use crate::access::{ANONYMOUS, CERTIFICATE_PREFIX, USER_PREFIX};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The principal whose rules apply to all, and whose quota is the default.
pub const EVERYBODY: &str = "User:*";

/// What a server needs to check a password by SCRAM (RFC 5802). `Debug` shows none of it.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Verifier {
    /// From 4,096 to 16,384, as in Kafka. A router runs them for each login by PLAIN.
    pub iterations: u32,
    /// It has 1 to 64 bytes.
    pub salt: Vec<u8>,
    /// Both keys have the length of the hash.
    pub stored_key: Vec<u8>,
    pub server_key: Vec<u8>,
}

impl Verifier {
    fn fits(&self, hash_bytes: usize) -> bool {
        (4_096..=16_384).contains(&self.iterations)
            && (1..=64).contains(&self.salt.len())
            && self.stored_key.len() == hash_bytes
            && self.server_key.len() == hash_bytes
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
    pub sha256: Verifier,
    pub sha512: Verifier,
}

impl User {
    pub(super) fn check(&self) -> Result<(), InvalidPolicy> {
        check_user_name(&self.name)?;
        let fits = self.sha256.fits(32) && self.sha512.fits(64);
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
