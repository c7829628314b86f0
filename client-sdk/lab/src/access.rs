//! Gives metad the admin and the first rules of a local cluster (ADR 74).

use seam_wire::{access::Principal, policy::Rule};
use toml::Table;

/// The name in the certificate of `client.toml`.
pub const CLIENT: &str = "client";

/// Returns metad's table `[access]`. Kafka clients need no login, because only this machine
/// reaches their listeners.
pub fn settings() -> Table {
    let trusted = [Principal::client(CLIENT), Principal::anonymous()];
    let rules = trusted.iter().flat_map(|one| Rule::everything(&one.user));
    let rules = Vec::from_iter(rules.map(|rule| rule.to_string()));
    let mut table = Table::new();
    table.insert("admins".to_owned(), vec![CLIENT].into());
    table.insert("first_rules".to_owned(), rules.into());
    table
}
