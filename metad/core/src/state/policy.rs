//! The access policy in the state: the ACLs, users, quotas and the enforcement mode (ADR 70).
//!
//! Snapshots leave the policy out until its first change.

use super::{CommandResult, Meta};
use crate::{Outcome, Refusal};
use seamlog_wire::policy::{Policy, PolicyChange};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "StoredPolicy", into = "StoredPolicy")]
pub(super) struct PolicyRecord {
    /// The state's version at the last change, or 0.
    version: u64,
    /// Clones of the state share it. A change copies it only while such a clone lives.
    current: Arc<Policy>,
}

impl PolicyRecord {
    pub(super) fn is_unused(&self) -> bool {
        self.version == 0
    }
}

/// The form in a snapshot, which does not depend on how the ACLs are indexed.
#[derive(Serialize, Deserialize)]
struct StoredPolicy {
    version: u64,
    changes: Vec<PolicyChange>,
}

impl From<PolicyRecord> for StoredPolicy {
    fn from(PolicyRecord { version, current }: PolicyRecord) -> Self {
        let changes = current.as_changes();
        StoredPolicy { version, changes }
    }
}

impl From<StoredPolicy> for PolicyRecord {
    fn from(StoredPolicy { version, changes }: StoredPolicy) -> Self {
        let mut policy = Policy::default();
        for change in changes {
            policy.apply(&change);
        }
        let current = Arc::new(policy);
        PolicyRecord { version, current }
    }
}

impl Meta {
    /// Returns the policy. [`Meta::into_items`] leaves it out, because only routers may get it.
    pub fn policy(&self) -> &Arc<Policy> {
        &self.policy.current
    }

    /// Returns the state's version at the policy's last change, or 0.
    pub fn policy_version(&self) -> u64 {
        self.policy.version
    }

    pub(super) fn change_policy(&mut self, changes: &[PolicyChange]) -> CommandResult {
        self.policy().admit(changes).map_err(Refusal::BadPolicy)?;
        let policy = Arc::make_mut(&mut self.policy.current);
        for change in changes {
            if policy.apply(change) {
                self.policy.version = self.version;
                self.changed.policy.push(change.clone());
            }
        }
        Ok(Outcome::Done)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Command;
    use seamlog_wire::meta::MetaItem;
    use seamlog_wire::policy::{Acl, MAX_USERS, Mode, Quota};

    #[test]
    fn watchers_get_only_what_has_changed_and_a_snapshot_keeps_all() {
        let mut meta = Meta::default();
        assert!(!String::from_utf8_lossy(&meta.snapshot()).contains("policy"));
        let mut changes = Acl::everything("User:a").map(PolicyChange::AddAcl).to_vec();
        meta.apply(&Command::ChangePolicy(changes.clone()));
        changes.push(PolicyChange::SetMode(Mode::Warn));
        let command = Command::ChangePolicy(changes.clone());
        assert_eq!(
            meta.apply(&command).items,
            [MetaItem::Policy(changes[4].clone())]
        );
        assert!(meta.apply(&command).items.is_empty());
        assert_eq!(meta.policy_version(), 2);
        assert_eq!(Meta::restore(&meta.snapshot()).expect("it is valid"), meta);
    }

    #[test]
    fn a_command_beyond_a_limit_changes_nothing() {
        let quota = Quota {
            ranges: Some(1),
            ..Quota::default()
        };
        let principals = (0..=MAX_USERS).map(|number| format!("User:{number}"));
        let changes = principals.map(|principal| PolicyChange::SetQuota { principal, quota });
        let mut meta = Meta::default();
        let applied = meta.apply(&Command::ChangePolicy(changes.collect()));
        assert!(applied.outcome.refusal().is_some() && meta.policy().quotas().is_empty());
    }
}
