//! Decides what each role may do. Routers, metad and segd all ask [`permit`] (ADR 42).
//!
//! What a client may do to topics, groups and the cluster is up to the [policy](crate::policy).
//! This module verifies no certificate: `seamlog-transport` does that, and builds the
//! [`Principal`].

use crate::policy::CertificateNames;
use crate::{ErrorCode, WireError};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::Arc;
use thiserror::Error;

/// The start of every principal in an ACL.
pub const USER_PREFIX: &str = "User:";
/// The start of a certificate's principal. Its common name follows.
pub const CERTIFICATE_PREFIX: &str = "User:CN=";
/// The name of a Kafka client that has not logged in.
pub const ANONYMOUS: &str = "ANONYMOUS";

/// The kind of a process. It determines which requests the process may make.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    Metad,
    Segd,
    Router,
    Client,
}

impl Role {
    pub const ALL: [Role; 4] = [Role::Metad, Role::Segd, Role::Router, Role::Client];

    /// Returns the role whose DNS name is `name`, if there is one.
    pub fn named(name: &str) -> Option<Role> {
        Role::ALL.into_iter().find(|role| role.as_str() == name)
    }

    /// Returns the role's DNS name. Clients may dial any process of the role under that name.
    pub fn as_str(self) -> &'static str {
        match self {
            Role::Metad => "metad",
            Role::Segd => "segd",
            Role::Router => "router",
            Role::Client => "client",
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The sender of a request: the holder of a verified certificate, password or token. Cheap to
/// clone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Principal {
    /// The one of `names` that stands for the holder in messages: the shortest that begins with the
    /// role, or else the shortest.
    pub name: Arc<str>,
    /// All DNS names but the role and `localhost`, or the role's name if there is no other. Their
    /// order does not depend on the certificate's.
    pub names: Arc<[Arc<str>]>,
    pub role: Role,
    /// Its name in ACLs, quotas and the audit: `User:CN=billing`, or `User:billing`.
    pub user: Arc<str>,
    /// Both names of a certificate whose subject is more than its common name. The
    /// [policy](crate::policy::Policy::user_of) chooses which of them is `user`.
    pub certificate: Option<Arc<CertificateUsers>>,
}

/// The two names that a certificate can have in ACLs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CertificateUsers {
    /// Such as `User:CN=billing`.
    pub by_common_name: Arc<str>,
    /// Such as `User:CN=billing,O=Shop`.
    pub by_subject: Arc<str>,
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.name, self.role)
    }
}

impl Principal {
    /// Returns the client whose certificate has this common name.
    pub fn client(name: &str) -> Principal {
        let name: Arc<str> = name.into();
        Principal {
            user: Principal::user_of_certificate(&name),
            names: [name.clone()].into(),
            name,
            role: Role::Client,
            certificate: None,
        }
    }

    /// Adds `by_subject` to a principal that is named by its certificate's common name.
    #[must_use]
    pub fn with_subject(mut self, by_subject: &str) -> Principal {
        let users = CertificateUsers {
            by_common_name: self.user.clone(),
            by_subject: by_subject.into(),
        };
        self.certificate = (users.by_common_name != users.by_subject).then(|| Arc::new(users));
        self
    }

    /// Returns the holder's name in ACLs that name certificates in this way.
    pub fn user_by(&self, names: CertificateNames) -> &Arc<str> {
        match (&self.certificate, names) {
            (None, _) => &self.user,
            (Some(it), CertificateNames::CommonName) => &it.by_common_name,
            (Some(it), CertificateNames::Subject) => &it.by_subject,
        }
    }

    /// Returns the client that has logged in as `name`, with a password or a token.
    pub fn user(name: &str) -> Principal {
        Principal {
            user: [USER_PREFIX, name].concat().into(),
            ..Principal::client(name)
        }
    }

    /// Returns the Kafka client that has not logged in.
    pub fn anonymous() -> Principal {
        Principal::user(ANONYMOUS)
    }

    /// Returns the field `user` for a certificate. No ACL matches an empty `common_name`.
    pub fn user_of_certificate(common_name: &str) -> Arc<str> {
        [CERTIFICATE_PREFIX, common_name].concat().into()
    }

    /// Returns the common name, if the principal has shown a certificate with one.
    pub fn common_name(&self) -> Option<&str> {
        let user = self.user_by(CertificateNames::CommonName);
        let name = user.strip_prefix(CERTIFICATE_PREFIX);
        name.filter(|name| !name.is_empty())
    }

    /// Returns true if `name` is one of [`Self::names`].
    pub fn has_name(&self, name: &str) -> bool {
        self.names.iter().any(|own| **own == *name)
    }
}

/// What a principal asks to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Keep a connection to a router. Each request on it needs its own permission.
    UseRouter,
    /// Make the admin calls that the policy allows.
    Administer,
    /// See a topic's open segments. A router does so before it refuses an offset as too high.
    DescribeHeads,
    /// Ask one metad member for its status.
    AskStatus,
    /// Follow all changes of the metadata.
    Watch,
    /// Tell metad which nodes do not answer.
    ReportUnreachable,
    /// Make an admin call to metad in the name of a client.
    Forward,
    /// Append to, read and query the segments on a node, and ping it.
    UseSegments,
    /// At metad: register as a broker for Kafka clients. At another router: exchange heartbeats.
    ActAsRouter,
    /// At metad: register, send heartbeats and reports, give up a journal, and fetch backups. At
    /// another node: replicate, recover and fetch segments.
    ActAsNode,
    /// At metad: take part in Raft. At a node: collect its backup of metad's state.
    ActAsMember,
}

impl Action {
    /// Returns the roles that may take this action, and the words for it in a refusal.
    fn rule(self) -> (&'static [Role], &'static str) {
        use Role::{Client, Metad, Router, Segd};
        match self {
            Action::UseRouter => (&[Client], "use a router"),
            Action::Administer => (&[Client], "make admin calls"),
            Action::DescribeHeads => (&[Router, Client], "describe a topic's heads"),
            Action::AskStatus => (&[Metad, Client], "ask for a member's status"),
            Action::Watch => (&[Segd, Router], "watch the metadata"),
            Action::ReportUnreachable => (&[Router], "report unreachable nodes"),
            Action::Forward => (&[Router], "forward a client's call"),
            Action::UseSegments => (&[Router], "use a node's segments"),
            Action::ActAsRouter => (&[Router], "act as a router"),
            Action::ActAsNode => (&[Segd], "act as a node"),
            Action::ActAsMember => (&[Metad], "act as a metad member"),
        }
    }
}

/// What an [`Action`] or a client's operation applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource<'a> {
    /// The cluster as a whole.
    Cluster,
    /// The topic with this name. It need not exist.
    Topic(&'a str),
    /// The consumer group with this name. It need not exist.
    Group(&'a str),
    /// The transactional id with this name. It need not exist.
    TransactionalId(&'a str),
    /// The name of the node, router or metad member that the principal claims to be.
    ProcessName(&'a str),
}

/// A refusal by [`permit`]. Its text names the principal and the certificate that it lacks.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct Denied(String);

impl From<Denied> for WireError {
    fn from(denied: Denied) -> Self {
        WireError::refused(ErrorCode::NotAuthorized, denied.0)
    }
}

/// Decides whether `principal` may take `action` on `resource`.
///
/// # Errors
/// Refuses a principal that has the wrong role, or claims a name that is not in its certificate.
pub fn permit(principal: &Principal, action: Action, resource: Resource<'_>) -> Result<(), Denied> {
    let (roles, words) = action.rule();
    if !roles.contains(&principal.role) {
        let roles = Vec::from_iter(roles.iter().map(|role| role.as_str())).join(" or ");
        return Err(Denied(format!(
            "{principal} may not {words}; that needs a certificate of role {roles}"
        )));
    }
    match resource {
        Resource::ProcessName(name) if !principal.has_name(name) => Err(Denied(format!(
            "{principal} may not act as {name:?}; that needs a certificate with this name"
        ))),
        Resource::Cluster
        | Resource::Topic(_)
        | Resource::Group(_)
        | Resource::TransactionalId(_)
        | Resource::ProcessName(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::Action::*;
    use super::*;

    fn principal(role: Role) -> Principal {
        let name: Arc<str> = format!("{role}-1").into();
        let names = [name.clone(), "db.example.com".into()].into();
        Principal {
            names,
            role,
            ..Principal::client(&name)
        }
    }

    #[test]
    fn each_role_may_take_its_own_actions_and_no_others() {
        let client = [UseRouter, Administer, DescribeHeads, AskStatus];
        let router = [
            DescribeHeads,
            Watch,
            ReportUnreachable,
            Forward,
            UseSegments,
            ActAsRouter,
        ];
        let allowed: [(Role, &[Action]); 4] = [
            (Role::Client, &client),
            (Role::Router, &router),
            (Role::Segd, &[Watch, ActAsNode]),
            (Role::Metad, &[AskStatus, ActAsMember]),
        ];
        for (role, own) in allowed {
            for action in allowed.iter().flat_map(|(_, actions)| *actions) {
                for resource in [Resource::Cluster, Resource::Topic("orders")] {
                    let verdict = permit(&principal(role), *action, resource);
                    assert_eq!(verdict.is_ok(), own.contains(action), "{role}: {action:?}");
                }
            }
        }
    }

    #[test]
    fn a_process_needs_both_the_role_and_the_name_that_it_claims() {
        let claim = |role, name| permit(&principal(role), ActAsNode, Resource::ProcessName(name));
        assert_eq!(claim(Role::Segd, "segd-1"), Ok(()));
        assert_eq!(claim(Role::Segd, "db.example.com"), Ok(()));
        assert!(claim(Role::Segd, "segd-2").is_err());
        assert!(claim(Role::Client, "db.example.com").is_err());
    }
}
