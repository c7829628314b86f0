//! Lists and sets the quotas of principals.

use super::Operator;
use crate::error::Error;
use seamlog_wire::admin::request;
use seamlog_wire::policy::{PolicyChange, PolicyChanged, Quota};

impl Operator {
    /// Returns each principal that has a quota, with that quota. The quota of `User:*` is the
    /// default for each limit that a principal's own quota lacks. Needs Describe on the cluster.
    pub async fn list_quotas(&self) -> Result<Vec<(String, Quota)>, Error> {
        self.read("list quotas", request::ListQuotas).await
    }

    /// Replaces the quota of `principal`, such as `User:CN=billing`, also for its open streams.
    /// `Quota::default()` removes it. Needs Alter on the cluster.
    pub async fn set_quota(&self, principal: &str, quota: Quota) -> Result<PolicyChanged, Error> {
        let what = format!("set the quota of {principal}");
        let principal = principal.to_owned();
        let changes = vec![PolicyChange::SetQuota { principal, quota }];
        self.change(&what, request::ChangePolicy { changes }).await
    }
}
