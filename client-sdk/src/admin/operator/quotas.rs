//! Lists and sets the quotas of principals.

use super::Operator;
use crate::error::Error;
use seamlog_wire::admin::request;
use seamlog_wire::policy::{PolicyChange, PolicyChanged, Quota, StorageUse};

impl Operator {
    /// Returns each principal that has a quota, with that quota. The quota of `User:*` is the
    /// default for each limit that a principal's own quota lacks. Needs Describe on the cluster.
    pub async fn list_quotas(&self) -> Result<Vec<(String, Quota)>, Error> {
        self.read("list quotas", request::ListQuotas).await
    }

    /// Returns what each principal stores that has a quota of stored bytes, and has created a
    /// topic. The figures are up to two seconds old. Needs Describe on the cluster.
    pub async fn list_storage_use(&self) -> Result<Vec<(String, StorageUse)>, Error> {
        self.read("list stored bytes", request::ListStorageUse)
            .await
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
