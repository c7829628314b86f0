//! The policy for clients: ACLs, users, quotas and the mode (ADR 70). The mode (`off`, `warn` or
//! `enforce`) decides what happens to a request that no ACL allows.
//!
//! metad commits each [`PolicyChange`], and its watch carries them to the routers. Both then ask
//! [`Policy::decide`]. What the services may do depends on their [roles](crate::access) alone.

mod acl;
mod admin;
mod decide;
mod index;
mod quota;
mod subject;
mod user;

pub use acl::{
    ANY_NAME, Acl, AclFilter, CLUSTER_NAME, Effect, MAX_NAME_BYTES, Mode, Operation, Pattern,
    ResourceType,
};
pub use admin::{
    AccessInfo, AccessRequest, PolicyChanged, REPORT_EVERY_MS, RouterReport, WouldRefuse,
};
pub use decide::{AccessDecision, Refusal};
pub use quota::{ByteRate, Quota, StorageUse};
pub use subject::{CertificateNames, by_common_name, parse_subject, write_attribute};
pub use user::{
    EVERYBODY, SaltKey, ScramHash, User, Verifier, check_principal, check_user_name, is_token_name,
};

use crate::access::Principal;
use crate::choice::UnknownWord;
use crate::meta::{MetaItem, MetaUpdate};
use index::AclIndex;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use thiserror::Error;
use user::check_new_principal;

/// The most ACLs of a cluster.
pub const MAX_ACLS: usize = 100_000;
/// The most users of a cluster, and also the most quotas.
pub const MAX_USERS: usize = 10_000;
/// The most changes in one request.
pub const MAX_CHANGES: usize = 1_000;

/// Why a change of the policy is refused.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum InvalidPolicy {
    #[error(
        "write the principal as User:CN=NAME for a certificate, User:NAME for a password or \
         a token, or User:* for everybody, in at most 255 printable bytes"
    )]
    Principal,
    #[error(
        "no client can log in as this principal: write User:CN=NAME for a certificate, or \
         User:NAME for a password or a token; the only wildcard is User:*"
    )]
    NoSuchLogin,
    #[error(
        "no client can log in as this principal: write User:CN=NAME with only the certificate's \
         common name, unescaped; for whole subjects, see `seam access certificate-names --help`"
    )]
    WholeSubject,
    #[error(
        "no client can log in as this principal: write the subject as Kafka does, like \
         User:CN=reports,OU=guests,O=Shop; `seam access whoami --certificate FILE` prints it"
    )]
    SubjectText,
    #[error(
        "the ACL `{0}` could stop denying: name the certificates that it is meant for in the same \
         change, or remove it; see `seam access certificate-names --help`"
    )]
    DenyWouldLapse(Box<Acl>),
    #[error("the name in an ACL needs 1 to 255 printable bytes")]
    Name,
    #[error("no ACL matches a topic under `seam.`; give the ACL to the group instead")]
    InternalTopic,
    #[error("an ACL for the cluster needs the name kafka-cluster")]
    ClusterName,
    #[error("write an ACL like `allow User:CN=app read topic:orders`")]
    AclText,
    #[error(transparent)]
    Word(#[from] UnknownWord),
    #[error("a user's name needs 1 to 128 of `a-z A-Z 0-9 . _ - @`, and cannot be ANONYMOUS")]
    UserName,
    #[error("a SCRAM verifier is malformed; create the user with `seam user create`")]
    Verifier,
    #[error("a rate must be above 0; to stop a principal, remove its ACLs")]
    ZeroRate,
    #[error("the mode can be set to warn or enforce only")]
    ModeOff,
    #[error("only metad sets the key for salts")]
    SaltKey,
    #[error("a request holds at most {} changes; send them in parts", MAX_CHANGES)]
    TooManyChanges,
    #[error("a cluster holds at most {most} {what}; remove some first")]
    Full { most: usize, what: &'static str },
}

/// One change of the policy. Making it twice is the same as making it once.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum PolicyChange {
    #[serde(rename = "AddRule")]
    AddAcl(Acl),
    #[serde(rename = "RemoveRule")]
    RemoveAcl(Acl),
    /// Creates the user, or replaces its password.
    SetUser(Box<User>),
    /// Removes the user with this name. Its ACLs and its quota stay.
    RemoveUser(String),
    /// Replaces the quota of `principal`, or the default for [`EVERYBODY`]. An empty quota removes
    /// the entry.
    SetQuota { principal: String, quota: Quota },
    /// Only an admin may ask for it.
    SetMode(Mode),
    /// metad makes this change itself, with the first mode.
    SetSaltKey(SaltKey),
    /// Sets or removes the user's verifier for one mechanism. That invalidates a password from
    /// `SetUser` for both mechanisms. A user exists while it has a verifier.
    SetVerifier {
        name: String,
        hash: ScramHash,
        verifier: Option<Box<Verifier>>,
    },
    /// Sets or removes one limit of a quota, and keeps the others.
    SetByteRate {
        principal: String,
        rate: ByteRate,
        per_s: Option<u64>,
    },
    /// Only an admin may ask for it, and only from format level 5 on.
    SetCertificateNames(CertificateNames),
}

impl PolicyChange {
    /// Refuses a change that no client may ask for while certificates have these `names`. A client
    /// may remove what is stored for a principal that never matches.
    pub fn check(&self, names: CertificateNames) -> Result<(), InvalidPolicy> {
        let check_new_principal = |principal| check_new_principal(principal, names);
        match self {
            Self::AddAcl(acl) => acl.check().and(check_new_principal(&acl.principal)),
            Self::RemoveAcl(acl) => acl.check(),
            Self::SetUser(user) => user.check(),
            Self::RemoveUser(name) => check_user_name(name),
            Self::SetQuota { principal, quota } if *quota == Quota::default() => {
                check_principal(principal)
            }
            Self::SetQuota { principal, quota } => {
                check_new_principal(principal).and(quota.check())
            }
            Self::SetMode(Mode::Off) => Err(InvalidPolicy::ModeOff),
            Self::SetMode(Mode::Warn | Mode::Enforce) | Self::SetCertificateNames(_) => Ok(()),
            Self::SetSaltKey(_) => Err(InvalidPolicy::SaltKey),
            Self::SetVerifier {
                hash,
                verifier: Some(it),
                ..
            } if !it.fits(*hash) => Err(InvalidPolicy::Verifier),
            Self::SetVerifier { name, .. } => check_user_name(name),
            Self::SetByteRate { per_s: Some(0), .. } => Err(InvalidPolicy::ZeroRate),
            Self::SetByteRate {
                principal,
                per_s: None,
                ..
            } => check_principal(principal),
            Self::SetByteRate { principal, .. } => check_new_principal(principal),
        }
    }
}

/// All ACLs, users and quotas, and the mode. A clone copies them all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Policy {
    version: u64,
    mode: Mode,
    certificate_names: CertificateNames,
    salt_key: SaltKey,
    acls: AclIndex,
    users: BTreeMap<String, User>,
    /// By principal. No quota is empty.
    quotas: BTreeMap<String, Quota>,
}

impl Policy {
    /// Returns the version of the last update in which [`Self::follow`] found something, or 0.
    pub fn version(&self) -> u64 {
        self.version
    }

    pub fn mode(&self) -> Mode {
        self.mode
    }

    pub fn certificate_names(&self) -> CertificateNames {
        self.certificate_names
    }

    /// Returns the name that `principal` has in ACLs, quotas and the audit.
    pub fn user_of<'p>(&self, principal: &'p Principal) -> &'p Arc<str> {
        principal.user_by(self.certificate_names)
    }

    /// Returns `principal` with [`Self::user_of`] in its field `user`.
    pub fn named(&self, principal: Principal) -> Principal {
        Principal {
            user: self.user_of(&principal).clone(),
            ..principal
        }
    }

    /// Returns the bytes of the [`SaltKey`]. They are empty while the mode is `off`.
    pub fn salt_key(&self) -> &[u8] {
        &self.salt_key.0
    }

    /// Lists the ACLs, ordered by resource type, pattern, principal and name.
    pub fn acls(&self) -> impl Iterator<Item = Acl> {
        self.acls.all()
    }

    pub fn acl_count(&self) -> usize {
        self.acls.count
    }

    /// Returns up to `most` principals that have an ACL or a quota, but that no client can have.
    pub fn unmatchable_principals(&self, most: usize) -> Vec<String> {
        let with_quota = self
            .quotas
            .keys()
            .filter(|it| check_new_principal(it, self.certificate_names).is_err());
        let with_acls = self.acls.unmatchable(self.certificate_names).take(most);
        let found = BTreeSet::from_iter(with_acls.chain(with_quota.take(most)));
        found.into_iter().take(most).cloned().collect()
    }

    pub fn user(&self, name: &str) -> Option<&User> {
        self.users.get(name)
    }

    /// Returns the users by name.
    pub fn users(&self) -> &BTreeMap<String, User> {
        &self.users
    }

    /// Returns the quotas as they were set, by principal.
    pub fn quotas(&self) -> &BTreeMap<String, Quota> {
        &self.quotas
    }

    /// Returns the limits of the principal `user`: its own, and the default's for the rest.
    pub fn quota_of(&self, user: &str) -> Quota {
        self.own_quota(user).or(self.own_quota(EVERYBODY))
    }

    /// Like [`Self::quota_of`], over the built-in limits. These apply only in the mode `enforce`,
    /// so that an upgrade takes nothing from anybody. They exempt a principal with its own ACL
    /// `all topic:*`: that is the only client of a small cluster, not one tenant among many.
    pub fn limits_of(&self, user: &str) -> Quota {
        let all_topics = || Acl::allow(user, Operation::All, ResourceType::Topic, ANY_NAME);
        match self.mode() {
            Mode::Enforce if !self.acls.contains(&all_topics()) => {
                self.quota_of(user).or(Quota::BUILT_IN)
            }
            Mode::Off | Mode::Warn | Mode::Enforce => self.quota_of(user),
        }
    }

    fn own_quota(&self, principal: &str) -> Quota {
        self.quotas.get(principal).copied().unwrap_or_default()
    }

    /// Returns whether `change` is in force already.
    pub fn holds(&self, change: &PolicyChange) -> bool {
        match change {
            PolicyChange::AddAcl(acl) => self.acls.contains(acl),
            PolicyChange::RemoveAcl(acl) => !self.acls.contains(acl),
            PolicyChange::SetUser(user) => self.user(&user.name) == Some(&**user),
            PolicyChange::RemoveUser(name) => !self.users.contains_key(name),
            PolicyChange::SetQuota { principal, quota } => self.own_quota(principal) == *quota,
            PolicyChange::SetMode(mode) => self.mode == *mode,
            PolicyChange::SetCertificateNames(names) => self.certificate_names == *names,
            PolicyChange::SetSaltKey(key) => self.salt_key == *key,
            PolicyChange::SetVerifier {
                name,
                hash,
                verifier,
            } => {
                let old = self.user(name);
                User::with_verifier(old, name, *hash, verifier.as_deref()).as_ref() == old
            }
            PolicyChange::SetByteRate {
                principal,
                rate,
                per_s,
            } => self.own_quota(principal).byte_rate(*rate) == per_s,
        }
    }

    /// Returns how certificates are named after `changes`.
    pub fn certificate_names_after(&self, changes: &[PolicyChange]) -> CertificateNames {
        let last = changes.iter().rev().find_map(|change| match change {
            PolicyChange::SetCertificateNames(names) => Some(*names),
            _ => None,
        });
        last.unwrap_or(self.certificate_names)
    }

    /// Refuses `changes` that this policy cannot take together.
    pub fn admit(&self, changes: &[PolicyChange]) -> Result<(), InvalidPolicy> {
        self.check_room(changes)?;
        self.check_denials(changes)
    }

    /// Refuses a switch of the certificates' names that leaves out an ACL which denies something to
    /// a certificate. Only the operator knows whom that ACL means, so `changes` must remove it, or
    /// confirm it by adding it again.
    fn check_denials(&self, changes: &[PolicyChange]) -> Result<(), InvalidPolicy> {
        if self.certificate_names_after(changes) == self.certificate_names {
            return Ok(());
        }
        let settled = BTreeSet::from_iter(changes.iter().filter_map(|change| match change {
            PolicyChange::AddAcl(acl) | PolicyChange::RemoveAcl(acl) => Some(acl),
            _ => None,
        }));
        let could_lapse = |acl: &Acl| {
            acl.effect == Effect::Deny
                && acl.principal.contains('=')
                && check_new_principal(&acl.principal, self.certificate_names).is_ok()
                && !settled.contains(acl)
        };
        let first = self.acls().find(could_lapse);
        first.map_or(Ok(()), |acl| Err(InvalidPolicy::DenyWouldLapse(acl.into())))
    }

    /// Refuses `changes` if their additions exceed a limit. Their removals make no room.
    fn check_room(&self, changes: &[PolicyChange]) -> Result<(), InvalidPolicy> {
        use PolicyChange::*;
        let mut acls = self.acls.count;
        let mut users = self.users.len();
        let mut quotas = self.quotas.len();
        for change in changes.iter().filter(|change| !self.holds(change)) {
            match change {
                AddAcl(_) => acls += 1,
                SetUser(user) => users += usize::from(!self.users.contains_key(&user.name)),
                SetVerifier { name, .. } => users += usize::from(!self.users.contains_key(name)),
                SetQuota { principal, .. } | SetByteRate { principal, .. } => {
                    quotas += usize::from(!self.quotas.contains_key(principal))
                }
                RemoveAcl(_) | RemoveUser(_) | SetMode(_) | SetSaltKey(_) => {}
                SetCertificateNames(_) => {}
            }
        }
        let counts = [
            (acls, MAX_ACLS, "ACLs"),
            (users, MAX_USERS, "users"),
            (quotas, MAX_USERS, "quotas"),
        ];
        let full = counts.into_iter().find(|(count, most, _)| count > most);
        full.map_or(Ok(()), |(_, most, what)| {
            Err(InvalidPolicy::Full { most, what })
        })
    }

    /// Makes `change` without checking it. Returns false if it was in force already.
    pub fn apply(&mut self, change: &PolicyChange) -> bool {
        use PolicyChange::*;
        match change {
            AddAcl(acl) => self.acls.set(acl, true),
            RemoveAcl(acl) => self.acls.set(acl, false),
            SetUser(user) => {
                let old = self.users.insert(user.name.clone(), User::clone(user));
                old.as_ref() != Some(&**user)
            }
            RemoveUser(name) => self.users.remove(name).is_some(),
            SetQuota { principal, quota } if *quota == Quota::default() => {
                self.quotas.remove(principal).is_some()
            }
            SetQuota { principal, quota } => {
                self.quotas.insert(principal.clone(), *quota) != Some(*quota)
            }
            SetMode(mode) => std::mem::replace(&mut self.mode, *mode) != *mode,
            SetCertificateNames(names) => {
                std::mem::replace(&mut self.certificate_names, *names) != *names
            }
            SetSaltKey(key) => std::mem::replace(&mut self.salt_key, key.clone()) != *key,
            SetVerifier {
                name,
                hash,
                verifier,
            } => match User::with_verifier(self.user(name), name, *hash, verifier.as_deref()) {
                Some(user) => self.apply(&SetUser(Box::new(user))),
                None => self.users.remove(name).is_some(),
            },
            SetByteRate {
                principal,
                rate,
                per_s,
            } => {
                let mut quota = self.own_quota(principal);
                let principal = principal.clone();
                *quota.byte_rate(*rate) = *per_s;
                self.apply(&SetQuota { principal, quota })
            }
        }
    }

    /// Applies a whole update of the watch. Returns true if it is a snapshot or holds a change.
    pub fn follow(&mut self, update: &MetaUpdate) -> bool {
        if update.reset {
            *self = Policy::default();
        }
        let mut is_touched = update.reset;
        for item in &update.items {
            if let MetaItem::Policy(change) = item {
                self.apply(change);
                is_touched = true;
            }
        }
        if is_touched {
            self.version = update.version;
        }
        is_touched
    }

    /// Lists the changes that turn the default policy into this one.
    pub fn as_changes(&self) -> Vec<PolicyChange> {
        use PolicyChange::*;
        let mut changes = vec![
            SetMode(self.mode),
            SetSaltKey(self.salt_key.clone()),
            SetCertificateNames(self.certificate_names),
        ];
        changes.retain(|change| !Policy::default().holds(change));
        changes.extend(self.acls().map(AddAcl));
        changes.extend(self.users.values().cloned().map(Box::new).map(SetUser));
        let quotas = self.quotas.clone().into_iter();
        changes.extend(quotas.map(|(principal, quota)| SetQuota { principal, quota }));
        changes
    }
}

#[cfg(test)]
mod tests;
