//! The table `[access]`: the admins, and the ACLs with which a cluster starts.

use seamlog_service::settings::Mistakes;
use seamlog_wire::access::{Principal, Role, USER_PREFIX};
use seamlog_wire::policy::{Acl, MAX_CHANGES, Mode, PolicyChange, SaltKey, check_principal};
use serde::Deserialize;

/// The table `[access]`.
#[derive(Clone, Debug, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct AccessConfig {
    /// The common names of the client certificates that may make every admin call when they dial
    /// metad. A new cluster and `seam cluster finish-upgrade` need one. Give all members the same.
    pub admins: Vec<String>,
    /// Up to 1,000 ACLs such as `allow User:CN=app read topic:orders`. The cluster gets them once,
    /// when it is bootstrapped. After that, use `seam acl`.
    pub first_rules: Vec<String>,
}

impl AccessConfig {
    pub(super) fn check(&self, mistakes: &mut Mistakes) {
        for name in &self.admins {
            let is_bare = !name.starts_with(USER_PREFIX) && !name.starts_with("CN=") && name != "*";
            mistakes.require(
                "access.admins",
                is_bare && check_principal(&Principal::user_of_certificate(name)).is_ok(),
                format!("{name:?} is no common name; write only the name, such as \"ops\""),
            );
        }
        let key = "access.first_rules";
        let fits = self.first_rules.len() <= MAX_CHANGES;
        mistakes.require(key, fits, "they are too many; add them with `seam acl add`");
        for text in &self.first_rules {
            if let Err(why) = text.parse::<Acl>() {
                mistakes.add(key, format!("{text:?}: {why}"));
            }
        }
    }

    /// Returns whether `peer`, which has dialed this member, is an admin.
    pub(crate) fn is_admin(&self, peer: &Principal) -> bool {
        let is_listed = |name: &str| self.admins.iter().any(|admin| admin == name);
        peer.role == Role::Client && peer.common_name().is_some_and(is_listed)
    }

    /// Returns the admins in an order that is the same on all members.
    pub(crate) fn sorted_admins(&self) -> Vec<String> {
        let mut admins = self.admins.clone();
        admins.sort();
        admins.dedup();
        admins
    }

    /// Returns the changes that take a cluster from the ACL mode `off` to `mode`.
    pub(crate) fn first_changes(&self, mode: Mode) -> Vec<PolicyChange> {
        let key = SaltKey(rand::random::<[u8; 32]>().to_vec());
        let parse = |text: &String| text.parse::<Acl>().expect("the settings are checked");
        let acls = self.first_rules.iter().map(parse).map(PolicyChange::AddAcl);
        acls.chain([PolicyChange::SetSaltKey(key), PolicyChange::SetMode(mode)])
            .collect()
    }
}
