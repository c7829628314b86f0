//! Reads and changes who may do what: the rules, the users and the mode.

use super::Admin;
use crate::error::Error;
use seamlog_wire::admin::request;
use seamlog_wire::policy::{AccessInfo, PolicyChange, PolicyChanged, Rule, RuleFilter};

impl Admin {
    /// Makes all `changes` or none, and waits up to a second until the routers have them. It is
    /// safe to repeat the call. It takes up to [`MAX_CHANGES`](crate::policy::MAX_CHANGES).
    ///
    /// Fails with `NotAuthorized` unless the caller may alter the cluster. Only an admin may set
    /// the mode, or change anything in the mode `warn`.
    ///
    /// ```
    /// # seamlog::example::run(async |client, topic| {
    /// use seamlog::policy::{self, Operation, PolicyChange, ResourceType, Rule};
    /// let password = policy::draw_password();
    /// let user = Box::new(policy::new_user("shop", &password));
    /// let rule = Rule::allow("User:shop", Operation::Write, ResourceType::Topic, topic);
    /// let changes = vec![PolicyChange::SetUser(user), PolicyChange::AddRule(rule.clone())];
    /// client.admin().change_policy(changes).await?;
    /// assert!(client.admin().list_rules(Default::default()).await?.contains(&rule));
    /// # Ok(()) });
    /// ```
    pub async fn change_policy(&self, changes: Vec<PolicyChange>) -> Result<PolicyChanged, Error> {
        self.change("change the policy", request::ChangePolicy { changes })
            .await
    }

    /// Returns the rules that `filter` selects. The default filter selects all.
    pub async fn list_rules(&self, filter: RuleFilter) -> Result<Vec<Rule>, Error> {
        self.read("list rules", request::ListRules { filter }).await
    }

    /// Returns the names of the users who log in with a password.
    pub async fn list_users(&self) -> Result<Vec<String>, Error> {
        self.read("list users", request::ListUsers).await
    }

    /// Returns the mode, the admins, and whom only the mode `warn` has let through lately.
    pub async fn describe_access(&self) -> Result<AccessInfo, Error> {
        self.read("describe the policy", request::DescribeAccess)
            .await
    }
}
