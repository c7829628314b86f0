//! The stable calls on ACLs, users and quotas, for programs that give applications their access.

use super::Admin;
use crate::error::Error;
use seamlog_transport::scram::new_user;
use seamlog_wire::policy::{self, AclFilter, PolicyChange};
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

/// Allows or denies one operation to one principal. It parses from a text such as
/// `allow User:CN=app read topic:orders`, and prints as that. The operations are those of
/// `seam acl add --help`. The last word may also be `topic:*`, a prefix such as `group:team-*`,
/// `transactional-id:NAME`, or `cluster`.
///
/// ```
/// # seamlog::example::run(async |client, topic| {
/// let admin = client.admin();
/// let acl: seamlog::Acl = format!("allow User:till write topic:{topic}").parse()?;
/// admin.set_user("till", "a long random password").await?;
/// assert_eq!(admin.add_acls([acl.clone()]).await?.changed, 1);
/// assert!(admin.list_users().await?.contains(&"till".to_owned()));
///
/// let mut acls = admin.list_acls().await?;
/// acls.retain(|it| it.principal() == "User:till");
/// assert_eq!(acls, [acl]);
/// assert_eq!(admin.remove_acls(acls).await?.changed, 1);
/// assert_eq!(admin.remove_user("till").await?.changed, 1);
/// # Ok(()) });
/// ```
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Acl(policy::Acl);

impl Acl {
    /// Returns `User:CN=NAME` for a certificate, `User:NAME` for a password, or `User:*` for
    /// everybody.
    pub fn principal(&self) -> &str {
        &self.0.principal
    }
}

impl FromStr for Acl {
    type Err = Error;

    fn from_str(text: &str) -> Result<Acl, Error> {
        let invalid = |why| Error::Setting(format!("{text:?}: {why}"));
        text.parse().map(Acl).map_err(invalid)
    }
}

impl fmt::Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A principal's limits. `None` leaves a limit to the quota of `User:*`.
///
/// ```
/// # seamlog::example::run(async |client, _| {
/// let mut quota = seamlog::Quota::default();
/// quota.producer_byte_rate = Some(10 << 20);
/// client.admin().set_quota("User:CN=billing", quota).await?;
/// assert_eq!(client.admin().list_quotas().await?["User:CN=billing"], quota);
/// # Ok(()) });
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Quota {
    /// The bytes a second that it may append through each router, after decompression.
    pub producer_byte_rate: Option<u64>,
    /// The bytes a second that it may read through each router.
    pub consumer_byte_rate: Option<u64>,
    /// The most ranges in the topics and groups that it has created.
    pub ranges: Option<u64>,
    /// The changes a second that it may ask of metad.
    pub changes_per_s: Option<u64>,
    /// The rolls a second in the topics that it has created.
    pub rolls_per_s: Option<u64>,
    /// The most bytes in the topics that it has created. Each record counts once, as it is stored.
    pub stored_bytes: Option<u64>,
}

/// Copies a quota into the struct `$to`, which has the same fields.
macro_rules! copy_quota {
    ($from:ident, $($to:ident)::+) => {
        $($to)::+ {
            producer_byte_rate: $from.producer_byte_rate,
            consumer_byte_rate: $from.consumer_byte_rate,
            ranges: $from.ranges,
            changes_per_s: $from.changes_per_s,
            rolls_per_s: $from.rolls_per_s,
            stored_bytes: $from.stored_bytes,
        }
    };
}

/// The answer to a change of ACLs, users or quotas.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PolicyChanged {
    /// How many of the changes were not in force before.
    pub changed: u32,
    /// The routers that did not confirm the change within a second. They are down, or still decide
    /// as before.
    pub lagging_routers: Vec<String>,
}

/// Each change applies whole or not at all, and is safe to repeat. It fails with `NotAuthorized`
/// unless the client may alter the cluster. In the mode `warn`, only an admin may make it.
impl Admin {
    /// Adds the ACLs that the cluster lacks.
    pub async fn add_acls(
        &self,
        acls: impl IntoIterator<Item = Acl>,
    ) -> Result<PolicyChanged, Error> {
        let changes = Vec::from_iter(acls.into_iter().map(|it| PolicyChange::AddAcl(it.0)));
        self.change_policy(changes).await
    }

    /// Removes the ACLs that equal one of `acls`.
    pub async fn remove_acls(
        &self,
        acls: impl IntoIterator<Item = Acl>,
    ) -> Result<PolicyChanged, Error> {
        let changes = Vec::from_iter(acls.into_iter().map(|it| PolicyChange::RemoveAcl(it.0)));
        self.change_policy(changes).await
    }

    /// Returns all ACLs.
    pub async fn list_acls(&self) -> Result<Vec<Acl>, Error> {
        let acls = self.operator.list_acls(AclFilter::default()).await?;
        Ok(acls.into_iter().map(Acl).collect())
    }

    /// Creates a user who logs in with a password, or replaces that. The cluster gets only salted
    /// hashes of the password.
    pub async fn set_user(&self, name: &str, password: &str) -> Result<PolicyChanged, Error> {
        let user = Box::new(new_user(name, password));
        self.change_policy(vec![PolicyChange::SetUser(user)]).await
    }

    /// Removes a user. Its ACLs and its quota stay.
    pub async fn remove_user(&self, name: &str) -> Result<PolicyChanged, Error> {
        let change = PolicyChange::RemoveUser(name.to_owned());
        self.change_policy(vec![change]).await
    }

    /// Returns the names of the users who log in with a password.
    pub async fn list_users(&self) -> Result<Vec<String>, Error> {
        self.operator.list_users().await
    }

    /// Replaces the quota of `principal`, such as `User:CN=billing`, also for its open streams.
    /// `Quota::default()` removes it.
    pub async fn set_quota(&self, principal: &str, quota: Quota) -> Result<PolicyChanged, Error> {
        let (principal, quota) = (principal.to_owned(), copy_quota!(quota, policy::Quota));
        let change = PolicyChange::SetQuota { principal, quota };
        self.change_policy(vec![change]).await
    }

    /// Returns the quotas by their principals.
    pub async fn list_quotas(&self) -> Result<BTreeMap<String, Quota>, Error> {
        let quotas = self.operator.list_quotas().await?.into_iter();
        let quotas = quotas.map(|(principal, quota)| (principal, copy_quota!(quota, Quota)));
        Ok(quotas.collect())
    }

    async fn change_policy(&self, changes: Vec<PolicyChange>) -> Result<PolicyChanged, Error> {
        let answer = self.operator.change_policy(changes).await?;
        Ok(PolicyChanged {
            changed: answer.changed,
            lagging_routers: answer.lagging_routers,
        })
    }
}
