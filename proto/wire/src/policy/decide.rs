//! Decides a client's request by the ACLs, for routers and metad and for both protocols.

use super::acl::MAX_NAME_BYTES;
use super::{
    ANY_NAME, Acl, CLUSTER_NAME, EVERYBODY, Effect, Mode, Operation, Pattern, Policy, ResourceType,
    check_principal,
};
use crate::access::{Principal, Resource};
use crate::topic::{GROUP_PREFIX, HASHED_PREFIX, is_internal};
use crate::{ErrorCode, WireError, txn};
use std::fmt;
use std::sync::Arc;

/// The answer of [`Policy::decide`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub enum AccessDecision {
    Allowed,
    /// Only the mode `warn` allows the request. The caller serves and audits it.
    WouldRefuse(Refusal),
    Refused(Refusal),
}

impl AccessDecision {
    /// Returns whether the request is served.
    pub fn allows(&self) -> bool {
        !matches!(self, AccessDecision::Refused(_))
    }

    /// Fails unless the request is served.
    pub fn into_result(self) -> Result<(), Refusal> {
        match self {
            AccessDecision::Allowed | AccessDecision::WouldRefuse(_) => Ok(()),
            AccessDecision::Refused(refusal) => Err(refusal),
        }
    }
}

/// A permission that a principal lacks. Its text names the command that would grant it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    pub principal: Arc<str>,
    pub operation: Operation,
    pub resource_type: ResourceType,
    /// The first 255 characters of the resource's name, with `?` for each control character.
    pub name: String,
    /// The ACL that denies it, or `None` if no ACL allows it.
    pub acl: Option<Box<Acl>>,
}

impl Refusal {
    fn of(who: &Arc<str>, asked: Question<'_>, acl: Option<Box<Acl>>) -> Self {
        let (operation, resource_type, name) = asked;
        let printable = |it: char| if it.is_control() { '?' } else { it };
        Refusal {
            principal: who.clone(),
            operation,
            resource_type,
            name: name.chars().take(MAX_NAME_BYTES).map(printable).collect(),
            acl,
        }
    }
}

impl std::error::Error for Refusal {}

impl From<Refusal> for WireError {
    fn from(refusal: Refusal) -> Self {
        WireError::refused(ErrorCode::NotAuthorized, refusal.to_string())
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let principal = &self.principal;
        let operation = self.operation;
        let kind = self.resource_type;
        let (resource, flag) = match kind {
            ResourceType::Cluster => ("the cluster".to_owned(), "--cluster".to_owned()),
            ResourceType::Topic | ResourceType::Group | ResourceType::TransactionalId => {
                let name = quoted(&self.name);
                (format!("the {kind} {name}"), format!("--{kind} {name}"))
            }
        };
        write!(f, "{principal} may not {operation} {resource}; ")?;
        if let Some(acl) = &self.acl {
            write!(
                f,
                "the ACL `{acl}` denies it, and an admin can end that with "
            )?;
            f.write_str("`seam acl remove`")
        } else if principal.len() > MAX_NAME_BYTES {
            f.write_str("an ACL's principal has at most 255 bytes, so issue a shorter subject")
        } else if check_principal(principal).is_err() {
            f.write_str("ACLs need a certificate with exactly one printable common name")
        } else if kind == ResourceType::Topic && is_internal(&self.name) {
            f.write_str("the topic is internal, so only an admin that dials metad may change it")
        } else {
            f.write_str("an admin can allow it with `seam acl add --principal ")?;
            write!(f, "{} --operation {operation} {flag}`", quoted(principal))
        }
    }
}

/// Quotes `word` for a shell if it needs that: an admin may paste a name that a client has chosen.
fn quoted(word: &str) -> String {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "._-:=@".contains(it);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// An operation on one resource, in the terms of ACLs.
type Question<'a> = (Operation, ResourceType, &'a str);

/// Returns the group whose log is `topic`. A log that is named by a hash may belong to any group.
fn group_of(topic: &str) -> Option<&str> {
    let any = topic.starts_with(HASHED_PREFIX).then_some(ANY_NAME);
    topic.strip_prefix(GROUP_PREFIX).or(any)
}

/// Turns the use of a group's log into the use of that group.
fn question(operation: Operation, resource: Resource<'_>) -> Question<'_> {
    use Operation::{Delete, Describe, Read, Write};
    match resource {
        Resource::Cluster | Resource::ProcessName(_) => {
            (operation, ResourceType::Cluster, CLUSTER_NAME)
        }
        Resource::Group(name) => (operation, ResourceType::Group, name),
        Resource::TransactionalId(name) => (operation, ResourceType::TransactionalId, name),
        Resource::Topic(name) => match (group_of(name), operation) {
            (Some(group), Write) => (Read, ResourceType::Group, group),
            (Some(group), Read | Describe) => (Describe, ResourceType::Group, group),
            (Some(group), Delete) => (Delete, ResourceType::Group, group),
            (_, _) => (operation, ResourceType::Topic, name),
        },
    }
}

impl Policy {
    /// Decides whether `principal` may do `operation` to `resource`, which need not exist. An ACL
    /// that denies wins, and without an ACL that allows, the answer is no. The role plays no part.
    ///
    /// No ACL for topics matches an internal one. A group's ACLs stand in for its log: Read lets
    /// a member append, Describe lets it read, and Delete deletes the log. The log of
    /// transactions holds those of all tenants, so no mode lets a client do more than see it.
    pub fn decide(
        &self,
        principal: &Principal,
        operation: Operation,
        resource: Resource<'_>,
    ) -> AccessDecision {
        let asked = question(operation, resource);
        if resource == Resource::Topic(txn::LOG_TOPIC) && operation != Operation::Describe {
            return AccessDecision::Refused(Refusal::of(self.user_of(principal), asked, None));
        }
        if self.mode == Mode::Off {
            return AccessDecision::Allowed;
        }
        match self.judge(self.user_of(principal), asked) {
            Ok(()) => AccessDecision::Allowed,
            Err(acl) => self.refuse(principal, asked, acl),
        }
    }

    /// Decides whether `principal` may get a producer id. It needs Write on some topic, or
    /// IdempotentWrite on the cluster (KIP-679).
    pub fn decide_any_write(&self, principal: &Principal) -> AccessDecision {
        let user = &**self.user_of(principal);
        let write = Operation::Write;
        let topic = ResourceType::Topic;
        let lets_write = |acl: Acl| {
            // No literal ACL has a line break, so this name stands for the rest of a prefix.
            let rest = if acl.pattern == Pattern::Prefixed {
                "\n"
            } else {
                ""
            };
            (acl.resource_type, acl.effect) == (topic, Effect::Allow)
                && acl.effect.covers(acl.operation, write)
                && self
                    .judge(user, (write, topic, &format!("{}{rest}", acl.name)))
                    .is_ok()
        };
        let mut own = self.acls.of(user).chain(self.acls.of(EVERYBODY));
        let on_cluster = question(Operation::IdempotentWrite, Resource::Cluster);
        if own.any(lets_write) || self.judge(user, on_cluster).is_ok() {
            return AccessDecision::Allowed;
        }
        self.refuse(principal, (write, topic, ANY_NAME), None)
    }

    /// Succeeds if the ACLs allow what is asked. Fails with the ACL that denies it, if one does.
    fn judge(&self, user: &str, asked: Question<'_>) -> Result<(), Option<Box<Acl>>> {
        let (operation, kind, name) = asked;
        if check_principal(user).is_err() || (kind == ResourceType::Topic && is_internal(name)) {
            return Err(None);
        }
        let mut found = Vec::new();
        for principal in [user, EVERYBODY] {
            self.acls.find(principal, kind, name, &mut found);
        }
        if (kind, name) == (ResourceType::Group, ANY_NAME) && !found.is_empty() {
            // The question is about all groups, so each ACL that denies one counts.
            let own = self.acls.of(user).chain(self.acls.of(EVERYBODY));
            found.extend(own.filter(|it| (it.resource_type, it.effect) == (kind, Effect::Deny)));
        }
        found.retain(|acl| acl.effect.covers(acl.operation, operation));
        if let Some(acl) = found.iter().find(|acl| acl.effect == Effect::Deny) {
            return Err(Some(Box::new(acl.clone())));
        }
        let may_create_any = || {
            (operation, kind) == (Operation::Create, ResourceType::Topic)
                && self
                    .judge(user, question(operation, Resource::Cluster))
                    .is_ok()
        };
        (!found.is_empty() || may_create_any())
            .then_some(())
            .ok_or(None)
    }

    fn refuse(
        &self,
        who: &Principal,
        asked: Question<'_>,
        acl: Option<Box<Acl>>,
    ) -> AccessDecision {
        let refusal = Refusal::of(self.user_of(who), asked, acl);
        match self.mode {
            Mode::Off => AccessDecision::Allowed,
            Mode::Warn => AccessDecision::WouldRefuse(refusal),
            Mode::Enforce => AccessDecision::Refused(refusal),
        }
    }
}

#[test]
fn a_hashed_log_needs_a_acl_for_all_groups_and_none_against_any() {
    let mut policy = Policy::default();
    policy.apply(&super::PolicyChange::SetMode(Mode::Enforce));
    let who = Principal::user("a");
    let log = Resource::Topic("seam.kgroup.00");
    for (acl, is_allowed) in [
        ("allow User:a all group:seam*", false),
        ("allow User:a all group:*", true),
        ("deny User:* all group:pay-*", false),
    ] {
        policy.apply(&super::PolicyChange::AddAcl(acl.parse().expect("valid")));
        assert_eq!(
            policy.decide(&who, Operation::Read, log).allows(),
            is_allowed
        );
    }
}

#[test]
fn no_mode_lets_a_client_use_the_log_of_transactions() {
    let who = Principal::user("a");
    let log = Resource::Topic(txn::LOG_TOPIC);
    for mode in [Mode::Off, Mode::Warn, Mode::Enforce] {
        let mut policy = Policy::default();
        policy.apply(&super::PolicyChange::SetMode(mode));
        for acl in Acl::everything(&who.user) {
            policy.apply(&super::PolicyChange::AddAcl(acl));
        }
        for operation in [Operation::Read, Operation::Write, Operation::Delete] {
            assert!(!policy.decide(&who, operation, log).allows());
        }
    }
}
