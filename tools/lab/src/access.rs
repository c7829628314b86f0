//! Gives metad the admin and the first rules of a local cluster (ADR 74).

use seamlog_wire::{access::Principal, policy::Rule};
use toml::Table;

/// The name in the certificate of `client.toml`.
pub const CLIENT: &str = "client";

/// Returns metad's table `[access]`. Kafka clients need no login, because only this machine
/// reaches their listeners.
///
/// It keeps the first rules of an `earlier` settings file. They count only at the founding, and the
/// release that founded the cluster may refuse today's.
pub fn settings(earlier: Option<&Table>) -> Table {
    let trusted = [Principal::client(CLIENT), Principal::anonymous()];
    let rules = trusted.iter().flat_map(|one| Rule::everything(&one.user));
    let rules = Vec::from_iter(rules.map(|rule| rule.to_string()));
    let mut table = Table::new();
    table.insert("admins".to_owned(), vec![CLIENT].into());
    let kept = earlier.and_then(|file| file.get("access")?.get("first_rules").cloned());
    table.insert("first_rules".to_owned(), kept.unwrap_or(rules.into()));
    table
}

#[test]
fn a_cluster_keeps_the_first_rules_of_its_founding() {
    let earlier = toml::toml! { access = { first_rules = ["allow User:a all topic:*"] } };
    let rules = |earlier| settings(earlier)["first_rules"].to_string();
    assert!(rules(None).contains("transactional-id"));
    assert_eq!(rules(Some(&earlier)), r#"["allow User:a all topic:*"]"#);
}
