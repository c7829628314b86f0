//! The admin requests about the access policy, and their answers. The policy is the ACLs, users,
//! quotas and the mode (`off`, `warn` or `enforce`), which says whether the ACLs are enforced.

use super::{AclFilter, CertificateNames, Mode, PolicyChange};
use serde::{Deserialize, Serialize};

/// A router sends a [`RouterReport`] at this interval, and after each change of the policy.
pub const REPORT_EVERY_MS: u64 = 5_000;

/// A request about the policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccessRequest {
    /// Makes all of these changes, or none. A retry is safe. Refused in the mode `off`.
    Change(Vec<PolicyChange>),
    #[serde(rename = "ListRules")]
    ListAcls(AclFilter),
    /// Asks for the users' names.
    ListUsers,
    /// Asks for each principal that has a quota, with that quota.
    ListQuotas,
    Describe,
    /// Only a router may send this.
    Report(RouterReport),
    /// Asks for the newest [version](super::Policy::version). Only a router may send this.
    Version,
    /// Asks what each principal stores that has a quota of stored bytes, and has created a topic.
    ListStorageUse,
}

/// The answer to a change of the policy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PolicyChanged {
    /// How many of the changes were not in force when metad got the request.
    pub changed: u32,
    /// The routers that did not confirm the change within a second. They are down, or still decide
    /// by the earlier policy.
    pub lagging_routers: Vec<String>,
}

/// A summary of the policy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessInfo {
    pub mode: Mode,
    /// The common names in the `access.admins` of metad's leader.
    pub admins: Vec<String>,
    /// The number of ACLs.
    #[serde(rename = "rules")]
    pub acls: u64,
    /// The number of users.
    pub users: u64,
    /// Whom `enforce` would have refused in the last day. A process forgets these when it restarts.
    pub would_refuse: Vec<WouldRefuse>,
    #[serde(default)]
    pub certificate_names: CertificateNames,
}

/// A principal's latest request that only the mode `warn` allowed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WouldRefuse {
    pub principal: String,
    /// What the client would have been told.
    pub refusal: String,
    /// The seconds since that request.
    pub age_s: u64,
}

/// What a router tells metad's leader about its use of the policy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouterReport {
    pub router: String,
    /// The [version](super::Policy::version) of the router's policy.
    pub version: u64,
    pub would_refuse: Vec<WouldRefuse>,
}
