//! The three clients that every cluster starts with, and their initial ACLs (ADR 74).

use crate::error::{Result, require};
use toml::{Table, Value};

/// A holder of a certificate with the role `client`.
pub struct Client {
    /// The name of its settings file and of its archive, without the extension.
    pub stem: &'static str,
    /// The name in its certificate.
    pub name: &'static str,
    pub dials_metad: bool,
}

pub const ALL: [Client; 3] = [
    Client {
        stem: "admin",
        name: "admin",
        dials_metad: true,
    },
    Client {
        stem: "client",
        name: "client-1",
        dials_metad: false,
    },
    Client {
        stem: "monitor",
        name: "monitor",
        dials_metad: true,
    },
];

/// Adds the admin and the initial ACLs to metad's `settings`. Keeps the operator's own entries.
pub fn add_access(settings: &mut Table) -> Result<()> {
    let ours = include_str!("access.toml").parse();
    merge(settings, ours.expect("access.toml is TOML"))
}

fn merge(into: &mut Table, from: Table) -> Result<()> {
    for (key, value) in from {
        match (into.get_mut(&key), value) {
            (Some(Value::Table(theirs)), Value::Table(ours)) => merge(theirs, ours)?,
            (Some(Value::Array(theirs)), Value::Array(mut ours)) => {
                ours.retain(|item| !theirs.contains(item));
                theirs.extend(ours);
            }
            (theirs, ours) => {
                let kind = ours.type_str();
                require(
                    theirs.is_none(),
                    format!("write {key} in hosts.toml as a TOML {kind}"),
                )?;
                into.insert(key, ours);
            }
        }
    }
    Ok(())
}

#[test]
fn kafka_tools_may_read_the_brokers_settings_as_each_client() {
    use seamlog_wire::access::{Principal, Resource};
    use seamlog_wire::policy::{Mode, Operation, Policy, PolicyChange};
    let mut settings = Table::new();
    let mut policy = Policy::default();
    assert!(add_access(&mut settings).is_ok());
    policy.apply(&PolicyChange::SetMode(Mode::Enforce));
    for acl in settings["access"]["first_rules"]
        .as_array()
        .expect("a list")
    {
        let acl = acl.as_str().expect("text").parse().expect("an ACL");
        policy.apply(&PolicyChange::AddAcl(acl));
    }
    for client in ALL.map(|it| Principal::client(it.name)) {
        let may = |operation| {
            policy
                .decide(&client, operation, Resource::Cluster)
                .allows()
        };
        assert!(may(Operation::DescribeConfigs) && !may(Operation::Alter));
    }
}
