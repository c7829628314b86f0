//! Gives metad the admin and the initial ACLs of a local cluster (ADR 74).

use seamlog_wire::{access::Principal, policy::Acl};
use toml::Table;

/// The name in the certificate of `client.toml`.
pub const CLIENT: &str = "client";

/// Returns metad's table `[access]`. Kafka clients need no login, because only this machine
/// reaches their listeners.
///
/// It keeps the initial ACLs of an `earlier` settings file. They count only at the bootstrap, and
/// the release that bootstrapped the cluster may refuse today's.
pub fn settings(earlier: Option<&Table>) -> Table {
    let trusted = [Principal::client(CLIENT), Principal::anonymous()];
    let acls = trusted.iter().flat_map(|one| Acl::everything(&one.user));
    let acls = Vec::from_iter(acls.map(|acl| acl.to_string()));
    let mut table = Table::new();
    table.insert("admins".to_owned(), vec![CLIENT].into());
    let kept = earlier.and_then(|file| file.get("access")?.get("first_rules").cloned());
    table.insert("first_rules".to_owned(), kept.unwrap_or(acls.into()));
    table
}

#[test]
fn a_cluster_keeps_the_first_acls_of_its_bootstrap() {
    let earlier = toml::toml! { access = { first_rules = ["allow User:a all topic:*"] } };
    let acls = |earlier| settings(earlier)["first_rules"].to_string();
    assert!(acls(None).contains("transactional-id"));
    assert_eq!(acls(Some(&earlier)), r#"["allow User:a all topic:*"]"#);
}
