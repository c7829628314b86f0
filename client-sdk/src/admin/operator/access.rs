//! Reads and changes who may do what: the ACLs, the users and the enforcement mode (`off`, `warn`
//! or `enforce`).

use super::Operator;
use crate::error::Error;
use seamlog_wire::admin::request;
use seamlog_wire::policy::{AccessInfo, Acl, AclFilter, PolicyChange, PolicyChanged};

impl Operator {
    /// Makes all `changes` or none, and waits up to a second until the routers have them. It is
    /// safe to repeat the call. It takes up to `MAX_CHANGES`.
    ///
    /// Fails with `NotAuthorized` unless the caller may alter the cluster. Only an admin may set
    /// the mode, or change anything in the mode `warn`.
    ///
    /// ```
    /// # seamlog::example::run(async |client, topic| {
    /// use seamlog::unstable::policy::{self, Operation, PolicyChange, ResourceType, Acl};
    /// let password = policy::draw_password();
    /// let user = Box::new(policy::new_user("shop", &password));
    /// let acl = Acl::allow("User:shop", Operation::Write, ResourceType::Topic, topic);
    /// let changes = vec![PolicyChange::SetUser(user), PolicyChange::AddAcl(acl.clone())];
    /// client.operator().change_policy(changes).await?;
    /// assert!(client.operator().list_acls(Default::default()).await?.contains(&acl));
    /// # Ok(()) });
    /// ```
    pub async fn change_policy(&self, changes: Vec<PolicyChange>) -> Result<PolicyChanged, Error> {
        self.change("change the policy", request::ChangePolicy { changes })
            .await
    }

    /// Returns the ACLs that `filter` selects. The default filter selects all.
    pub async fn list_acls(&self, filter: AclFilter) -> Result<Vec<Acl>, Error> {
        self.read("list ACLs", request::ListAcls { filter }).await
    }

    /// Returns the names of the users who log in with a password.
    pub async fn list_users(&self) -> Result<Vec<String>, Error> {
        self.read("list users", request::ListUsers).await
    }

    /// Returns the mode, the admins, and the principals whose recent requests `warn` has allowed
    /// but `enforce` would have refused.
    pub async fn describe_access(&self) -> Result<AccessInfo, Error> {
        self.read("describe the policy", request::DescribeAccess)
            .await
    }
}
