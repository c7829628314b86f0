//! An ACL, which is Kafka's ACL binding without a host, and the filter that selects ACLs.

use super::InvalidPolicy;
use super::user::check_principal;
use crate::choice::{Choice, UnknownWord};
use crate::topic::is_internal;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;
use strum::{Display, EnumMessage, EnumString, VariantArray, VariantNames};

/// The literal name that stands for all resources of a type.
pub const ANY_NAME: &str = "*";
/// The name of the cluster in an ACL, as Kafka's tools write it.
pub const CLUSTER_NAME: &str = "kafka-cluster";
/// The longest principal, and the longest name in an ACL.
pub const MAX_NAME_BYTES: usize = 255;

/// What a principal does to a resource. These are Kafka's operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[derive(Display, EnumMessage, EnumString, VariantArray, VariantNames)]
#[strum(serialize_all = "kebab-case")]
#[strum(parse_err_ty = UnknownWord, parse_err_fn = Self::unknown)]
pub enum Operation {
    /// Stands for every operation.
    All,
    /// Read a topic's records, or join a group and commit for it.
    Read,
    /// Append records to a topic, or run transactions under a transactional id.
    Write,
    /// Create a topic. On the cluster, create any topic.
    Create,
    /// Delete a topic, its oldest records, or a group.
    Delete,
    /// Roll a topic or add ranges to it. On the cluster, change ACLs, users and quotas.
    Alter,
    /// See a topic, a group, a transactional id, or the state of the cluster.
    Describe,
    /// Gives nothing. Kafka's brokers need it among themselves.
    ClusterAction,
    /// Read settings through Kafka's protocol.
    DescribeConfigs,
    /// Change a topic's settings.
    AlterConfigs,
    /// Get a producer id. Writing to any topic allows that too.
    IdempotentWrite,
}

impl Choice for Operation {
    const SETTING: &str = "operation";
}

/// The kind of thing that an ACL is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[derive(Display, EnumMessage, EnumString, VariantArray, VariantNames)]
#[strum(serialize_all = "kebab-case")]
#[strum(parse_err_ty = UnknownWord, parse_err_fn = Self::unknown)]
pub enum ResourceType {
    /// A topic that is not internal.
    Topic,
    /// A consumer group.
    Group,
    /// The cluster as a whole.
    Cluster,
    /// The name under which a producer runs transactions.
    TransactionalId,
}

impl Choice for ResourceType {
    const SETTING: &str = "resource";
}

/// How an ACL's name matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[derive(Display, EnumMessage, EnumString, VariantArray, VariantNames)]
#[strum(serialize_all = "kebab-case")]
#[strum(parse_err_ty = UnknownWord, parse_err_fn = Self::unknown)]
pub enum Pattern {
    /// It is the whole name, or `*` for all names.
    Literal,
    /// It is the start of the name.
    Prefixed,
}

impl Choice for Pattern {
    const SETTING: &str = "pattern";
}

/// What a matching ACL does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[derive(Display, EnumMessage, EnumString, VariantArray, VariantNames)]
#[strum(serialize_all = "kebab-case")]
#[strum(parse_err_ty = UnknownWord, parse_err_fn = Self::unknown)]
pub enum Effect {
    /// It allows the operation, unless another ACL denies it.
    Allow,
    /// It refuses the operation.
    Deny,
}

impl Choice for Effect {
    const SETTING: &str = "effect";
}

/// What happens to a request that the ACLs do not allow.
#[derive(
    Default, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "kebab-case")]
#[derive(Display, EnumMessage, EnumString, VariantArray, VariantNames)]
#[strum(serialize_all = "kebab-case")]
#[strum(parse_err_ty = UnknownWord, parse_err_fn = Self::unknown)]
pub enum Mode {
    /// It is served. The cluster has no ACLs until its upgrade from 0.1.0 is finished.
    #[default]
    Off,
    /// It is served and audited.
    Warn,
    /// It is refused and audited.
    Enforce,
}

impl Choice for Mode {
    const SETTING: &str = "mode";
}

impl Effect {
    /// Returns whether an ACL with this effect and the operation `named` applies to `asked`.
    pub(super) fn covers(self, named: Operation, asked: Operation) -> bool {
        use Operation::*;
        let is_implied = matches!(
            (named, asked),
            (Read | Write | Delete | Alter, Describe) | (AlterConfigs, DescribeConfigs)
        );
        named == All || named == asked || (self == Effect::Allow && is_implied)
    }
}

/// Allows or denies one operation to one principal.
///
/// Its text is `allow User:CN=app read topic:orders`. The last word may also be `topic:*`, a prefix
/// such as `group:team-*`, or `cluster`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Acl {
    /// `User:CN=NAME` for a certificate, `User:NAME` for a password or a token, or `User:*` for
    /// everybody.
    pub principal: String,
    pub effect: Effect,
    pub operation: Operation,
    pub resource_type: ResourceType,
    pub pattern: Pattern,
    /// The name or prefix of the resource. The cluster has the name [`CLUSTER_NAME`].
    pub name: String,
}

impl Acl {
    /// Builds an ACL for one name, for `*`, or for a prefix followed by `*`. It ignores `name`
    /// for the cluster, and does not [check](Self::check) the ACL.
    pub fn allow(
        principal: &str,
        operation: Operation,
        resource_type: ResourceType,
        name: &str,
    ) -> Acl {
        let (pattern, name) = match name.strip_suffix(ANY_NAME) {
            _ if resource_type == ResourceType::Cluster => (Pattern::Literal, CLUSTER_NAME),
            None | Some("") => (Pattern::Literal, name),
            Some(prefix) => (Pattern::Prefixed, prefix),
        };
        Acl {
            principal: principal.to_owned(),
            effect: Effect::Allow,
            operation,
            resource_type,
            pattern,
            name: name.to_owned(),
        }
    }

    /// Returns the ACLs that allow `principal` all that ACLs can allow.
    pub fn everything(principal: &str) -> [Acl; 4] {
        [
            ResourceType::Topic,
            ResourceType::Group,
            ResourceType::Cluster,
            ResourceType::TransactionalId,
        ]
        .map(|kind| Acl::allow(principal, Operation::All, kind, ANY_NAME))
    }

    /// Refuses a malformed principal or name, and a name that no ACL may match.
    pub fn check(&self) -> Result<(), InvalidPolicy> {
        check_principal(&self.principal)?;
        if !is_printable(&self.name) {
            return Err(InvalidPolicy::Name);
        }
        match self.resource_type {
            ResourceType::Topic if is_internal(&self.name) => Err(InvalidPolicy::InternalTopic),
            ResourceType::Cluster if self.name != CLUSTER_NAME => Err(InvalidPolicy::ClusterName),
            ResourceType::Topic
            | ResourceType::Group
            | ResourceType::Cluster
            | ResourceType::TransactionalId => Ok(()),
        }
    }

    /// Returns whether the ACL's pattern matches `name`.
    pub fn covers(&self, name: &str) -> bool {
        match self.pattern {
            Pattern::Literal => self.name == name || self.name == ANY_NAME,
            Pattern::Prefixed => name.starts_with(&self.name),
        }
    }
}

/// Returns whether `name` has 1 to [`MAX_NAME_BYTES`] bytes and no control character.
pub(super) fn is_printable(name: &str) -> bool {
    (1..=MAX_NAME_BYTES).contains(&name.len()) && !name.contains(char::is_control)
}

impl fmt::Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} ", self.effect, self.principal)?;
        write!(f, "{} {}", self.operation, self.resource_type)?;
        match (self.resource_type, self.pattern) {
            (ResourceType::Cluster, _) => Ok(()),
            (_, Pattern::Literal) => write!(f, ":{}", self.name),
            (_, Pattern::Prefixed) => write!(f, ":{}*", self.name),
        }
    }
}

impl FromStr for Acl {
    type Err = InvalidPolicy;

    /// Parses and checks an ACL. Only the principal may contain spaces.
    fn from_str(text: &str) -> Result<Acl, InvalidPolicy> {
        let (effect, rest) = text.split_once(' ').ok_or(InvalidPolicy::AclText)?;
        let (rest, resource) = rest.rsplit_once(' ').ok_or(InvalidPolicy::AclText)?;
        let (principal, operation) = rest.rsplit_once(' ').ok_or(InvalidPolicy::AclText)?;
        let (kind, name) = resource.split_once(':').unwrap_or((resource, ""));
        let acl = Acl {
            effect: effect.parse()?,
            ..Acl::allow(principal.trim(), operation.parse()?, kind.parse()?, name)
        };
        acl.check().map(|()| acl)
    }
}

/// Selects the ACLs that agree with each field that is set. The default selects all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AclFilter {
    pub principal: Option<String>,
    pub effect: Option<Effect>,
    pub operation: Option<Operation>,
    pub resource_type: Option<ResourceType>,
    pub pattern: Option<Pattern>,
    pub name: Option<String>,
    /// `name` also selects the prefixes and the `*` that match it, like Kafka's `MATCH`.
    pub covering: bool,
}

impl AclFilter {
    pub fn matches(&self, acl: &Acl) -> bool {
        let has_name = |name: &str| name == acl.name || (self.covering && acl.covers(name));
        self.principal
            .as_ref()
            .is_none_or(|it| *it == acl.principal)
            && self.effect.is_none_or(|it| it == acl.effect)
            && self.operation.is_none_or(|it| it == acl.operation)
            && self.resource_type.is_none_or(|it| it == acl.resource_type)
            && self.pattern.is_none_or(|it| it == acl.pattern)
            && self.name.as_deref().is_none_or(has_name)
    }
}
