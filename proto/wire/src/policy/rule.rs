//! A rule, which is Kafka's ACL binding without a host, and the filter that selects rules.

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
/// The name of the cluster in a rule, as Kafka's tools write it.
pub const CLUSTER_NAME: &str = "kafka-cluster";
/// The longest principal, and the longest name in a rule.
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
    /// Roll a topic or add ranges to it. On the cluster, change rules, users and quotas.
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

/// The kind of thing that a rule is about.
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

/// How a rule's name matches.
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

/// What a matching rule does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[derive(Display, EnumMessage, EnumString, VariantArray, VariantNames)]
#[strum(serialize_all = "kebab-case")]
#[strum(parse_err_ty = UnknownWord, parse_err_fn = Self::unknown)]
pub enum Effect {
    /// It allows the operation, unless another rule denies it.
    Allow,
    /// It refuses the operation.
    Deny,
}

impl Choice for Effect {
    const SETTING: &str = "effect";
}

/// What happens to a request that the rules do not allow.
#[derive(
    Default, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "kebab-case")]
#[derive(Display, EnumMessage, EnumString, VariantArray, VariantNames)]
#[strum(serialize_all = "kebab-case")]
#[strum(parse_err_ty = UnknownWord, parse_err_fn = Self::unknown)]
pub enum Mode {
    /// It is served. The cluster has no rules until its upgrade from 0.1.0 is finished.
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
    /// Returns whether a rule with this effect and the operation `named` applies to `asked`.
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
pub struct Rule {
    /// `User:CN=NAME` for a certificate, `User:NAME` for a password, or `User:*` for everybody.
    pub principal: String,
    pub effect: Effect,
    pub operation: Operation,
    pub resource_type: ResourceType,
    pub pattern: Pattern,
    /// The name or prefix of the resource. The cluster has the name [`CLUSTER_NAME`].
    pub name: String,
}

impl Rule {
    /// Builds a rule for one name, for `*`, or for a prefix with a `*` behind it. It ignores `name`
    /// for the cluster, and does not [check](Self::check) the rule.
    pub fn allow(
        principal: &str,
        operation: Operation,
        resource_type: ResourceType,
        name: &str,
    ) -> Rule {
        let (pattern, name) = match name.strip_suffix(ANY_NAME) {
            _ if resource_type == ResourceType::Cluster => (Pattern::Literal, CLUSTER_NAME),
            None | Some("") => (Pattern::Literal, name),
            Some(prefix) => (Pattern::Prefixed, prefix),
        };
        Rule {
            principal: principal.to_owned(),
            effect: Effect::Allow,
            operation,
            resource_type,
            pattern,
            name: name.to_owned(),
        }
    }

    /// Returns the rules that allow `principal` all that rules can allow.
    pub fn everything(principal: &str) -> [Rule; 4] {
        [
            ResourceType::Topic,
            ResourceType::Group,
            ResourceType::Cluster,
            ResourceType::TransactionalId,
        ]
        .map(|kind| Rule::allow(principal, Operation::All, kind, ANY_NAME))
    }

    /// Refuses a malformed principal or name, and a name that no rule may match.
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

    /// Returns whether the rule's pattern matches `name`.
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

impl fmt::Display for Rule {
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

impl FromStr for Rule {
    type Err = InvalidPolicy;

    /// Parses and checks a rule. Only the principal may contain spaces.
    fn from_str(text: &str) -> Result<Rule, InvalidPolicy> {
        let (effect, rest) = text.split_once(' ').ok_or(InvalidPolicy::RuleText)?;
        let (rest, resource) = rest.rsplit_once(' ').ok_or(InvalidPolicy::RuleText)?;
        let (principal, operation) = rest.rsplit_once(' ').ok_or(InvalidPolicy::RuleText)?;
        let (kind, name) = resource.split_once(':').unwrap_or((resource, ""));
        let rule = Rule {
            effect: effect.parse()?,
            ..Rule::allow(principal.trim(), operation.parse()?, kind.parse()?, name)
        };
        rule.check().map(|()| rule)
    }
}

/// Selects the rules that agree with each field that is set. The default selects all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RuleFilter {
    pub principal: Option<String>,
    pub effect: Option<Effect>,
    pub operation: Option<Operation>,
    pub resource_type: Option<ResourceType>,
    pub pattern: Option<Pattern>,
    pub name: Option<String>,
    /// `name` also selects the prefixes and the `*` that match it, like Kafka's `MATCH`.
    pub covering: bool,
}

impl RuleFilter {
    pub fn matches(&self, rule: &Rule) -> bool {
        let has_name = |name: &str| name == rule.name || (self.covering && rule.covers(name));
        self.principal
            .as_ref()
            .is_none_or(|it| *it == rule.principal)
            && self.effect.is_none_or(|it| it == rule.effect)
            && self.operation.is_none_or(|it| it == rule.operation)
            && self.resource_type.is_none_or(|it| it == rule.resource_type)
            && self.pattern.is_none_or(|it| it == rule.pattern)
            && self.name.as_deref().is_none_or(has_name)
    }
}
