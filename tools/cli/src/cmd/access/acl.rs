//! `seam acl`: adds, removes and lists ACLs.

use super::change;
use crate::global::Global;
use crate::output::{Out, warn};
use crate::session;
use crate::units::count;
use anyhow::{Result, ensure};
use clap::{Args, Subcommand};
use seamlog::unstable::Operator;
use seamlog::unstable::policy::{
    Acl, AclFilter, Effect, MAX_CHANGES, Operation, PolicyChange, ResourceType,
};
use serde_json::json;
use std::collections::BTreeSet;

#[derive(Debug, Subcommand)]
pub enum AclCommand {
    /// Add an ACL for each operation and resource. See docs/operating/access.md.
    #[command(after_help = "\
Examples:
  seam acl add --principal User:CN=shop --producer --topic orders
  seam acl add --principal User:CN=billing --consumer --topic orders --group billing
  seam acl add --principal User:ann --operation create,delete --topic 'ann-*'
  seam acl add --principal 'User:*' --deny --operation delete --topic orders")]
    Add(Acls),
    /// Remove the ACLs that the same flags have added. Streams that relied on them end.
    #[command(after_help = "\
Examples:
  seam acl remove --principal User:CN=shop --producer --topic orders
  seam acl remove --principal User:CN=shop --all")]
    Remove {
        #[command(flatten)]
        acls: Acls,
        /// Remove all ACLs that allow this principal something; with --deny, all that deny.
        #[arg(long, conflicts_with_all = ["operation", "producer", "consumer"])]
        #[arg(conflicts_with_all = ["topic", "group", "transactional_id", "cluster"])]
        all: bool,
    },
    /// Show the ACLs.
    #[command(after_help = "Examples:\n  seam acl list\n  seam acl list --topic orders")]
    List {
        /// Only the ACLs that name this principal. Those of User:* apply to it too.
        #[arg(long)]
        principal: Option<String>,
        /// Only the ACLs that apply to this topic.
        #[arg(long, conflicts_with = "group")]
        topic: Option<String>,
        /// Only the ACLs that apply to this consumer group.
        #[arg(long)]
        group: Option<String>,
        /// Only the ACLs that apply to this transactional id.
        #[arg(long, value_name = "ID", conflicts_with_all = ["topic", "group"])]
        transactional_id: Option<String>,
    },
}

#[derive(Debug, Args)]
pub struct Acls {
    /// User:CN=NAME for a certificate, User:NAME for a password, User:oidc:NAME for a token, or
    /// User:* for everybody. `seam access whoami` prints a client's own.
    #[arg(long)]
    principal: String,
    /// read, write, create, delete, alter, describe, describe-configs, alter-configs or all, with
    /// commas between them.
    #[arg(long, value_delimiter = ',')]
    operation: Vec<Operation>,
    /// What a producer needs: write on the topics and the transactional ids.
    #[arg(long, requires = "topic", conflicts_with = "cluster")]
    producer: bool,
    /// What a consumer needs: read on the topics and the groups.
    #[arg(long, requires = "topic", conflicts_with = "cluster")]
    consumer: bool,
    /// A topic, a prefix such as 'team-*', or '*' for all. Repeat the flag for several.
    #[arg(long)]
    topic: Vec<String>,
    /// A consumer group, written like --topic.
    #[arg(long)]
    group: Vec<String>,
    /// A transactional id, written like --topic.
    #[arg(long, value_name = "ID")]
    transactional_id: Vec<String>,
    /// The cluster itself.
    #[arg(long)]
    cluster: bool,
    /// Deny the operations. Such an ACL wins over all that allow.
    #[arg(long)]
    deny: bool,
}

impl Acls {
    fn effect(&self) -> Effect {
        if self.deny {
            Effect::Deny
        } else {
            Effect::Allow
        }
    }

    /// Returns the ACLs that the flags name. Fails if one is invalid, or if no operation applies to
    /// a named resource.
    fn expand(&self) -> Result<Vec<Acl>> {
        let cluster = Vec::from_iter(self.cluster.then(String::new));
        let mut acls = BTreeSet::new();
        for (kind, names) in [
            (ResourceType::Topic, &self.topic),
            (ResourceType::Group, &self.group),
            (ResourceType::TransactionalId, &self.transactional_id),
            (ResourceType::Cluster, &cluster),
        ] {
            let mut operations = self.operation.clone();
            if self.consumer && kind != ResourceType::TransactionalId {
                operations.push(Operation::Read);
            }
            if self.producer && kind != ResourceType::Group {
                operations.push(Operation::Write);
            }
            ensure!(
                names.is_empty() || !operations.is_empty(),
                "no operation applies to the {kind}; add --operation"
            );
            for operation in operations {
                acls.extend(allowing(&self.principal, operation, kind, names)?);
            }
        }
        ensure!(
            !acls.is_empty(),
            "add --topic, --group, --transactional-id or --cluster"
        );
        let effect = self.effect();
        Ok(Vec::from_iter(
            acls.into_iter().map(|acl| Acl { effect, ..acl }),
        ))
    }

    /// Returns the named ACLs, or `all` of the principal. Fails if one does not exist, because the
    /// operator would believe an access revoked while another ACL still grants it.
    async fn existing(&self, admin: &Operator, all: bool) -> Result<Vec<Acl>> {
        let principal = &self.principal;
        let filter = AclFilter {
            principal: Some(principal.clone()),
            effect: Some(self.effect()),
            ..AclFilter::default()
        };
        let existing = admin.list_acls(filter).await?;
        let remedy = "nothing was changed; see `seam acl list`";
        if all {
            ensure!(
                !existing.is_empty(),
                "{principal} has no such ACLs, and {remedy}"
            );
            return Ok(existing);
        }
        let named = self.expand()?;
        for acl in &named {
            ensure!(
                existing.contains(acl),
                "there is no ACL \"{acl}\", and {remedy}"
            );
        }
        Ok(named)
    }
}

/// Returns a checked ACL for each of the `names`.
pub fn allowing(
    principal: &str,
    operation: Operation,
    kind: ResourceType,
    names: &[String],
) -> Result<Vec<Acl>> {
    let mut acls = Vec::new();
    for name in names {
        let acl = Acl::allow(principal, operation, kind, name);
        acl.check()?;
        acls.push(acl);
    }
    Ok(acls)
}

impl AclCommand {
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        let admin = session::admin(global).await?;
        match self {
            AclCommand::Add(acls) => {
                let added = acls.expand()?;
                warn_of_unknown_user(&admin, &acls.principal).await?;
                apply(&admin, &added, PolicyChange::AddAcl, "added", out).await
            }
            AclCommand::Remove { acls, all } => {
                let removed = acls.existing(&admin, all).await?;
                apply(&admin, &removed, PolicyChange::RemoveAcl, "removed", out).await
            }
            AclCommand::List {
                principal,
                topic,
                group,
                transactional_id,
            } => {
                let topic = topic.map(|name| (ResourceType::Topic, name));
                let group = group.map(|name| (ResourceType::Group, name));
                let id = transactional_id.map(|name| (ResourceType::TransactionalId, name));
                let (resource_type, name) = topic.or(group).or(id).unzip();
                let filter = AclFilter {
                    principal,
                    resource_type,
                    name,
                    covering: true,
                    ..AclFilter::default()
                };
                let mut acls = admin.list_acls(filter).await?;
                acls.sort();
                out.json_or_line(&acls, lines(&acls) + &count(acls.len() as u64, "ACL"))
            }
        }
    }
}

/// Warns if `principal` needs a password that nobody has. The operator may have left out `CN=`.
pub async fn warn_of_unknown_user(admin: &Operator, principal: &str) -> Result<()> {
    if let Some(name) = principal.strip_prefix("User:")
        && seamlog_wire::policy::check_user_name(name).is_ok()
        && !admin.list_users().await?.iter().any(|user| user == name)
    {
        warn(&[format!(
            "there is no user {name}; for a certificate, write User:CN={name}, and for a token add \
             the routers' oidc.prefix"
        )]);
    }
    let last_part = principal.rsplit_once(',').unwrap_or_default().1;
    if last_part.starts_with("CN=") && !principal.starts_with("User:CN=") {
        warn(&[
            "Kafka writes a subject in the reverse of openssl's order, so CN usually comes first; \
             compare with `seam access whoami --certificate FILE`"
                .to_owned(),
        ]);
    }
    Ok(())
}

async fn apply(
    admin: &Operator,
    acls: &[Acl],
    to_change: fn(Acl) -> PolicyChange,
    verb: &str,
    out: &mut Out,
) -> Result<()> {
    let mut changed = 0;
    let mut lagging = Vec::new();
    for part in acls.chunks(MAX_CHANGES) {
        let done = change(admin, part.iter().cloned().map(to_change).collect()).await?;
        changed += u64::from(done.changed);
        lagging = done.lagging_routers;
    }
    let value =
        json!({ "acls": acls, "rules": acls, "changed": changed, "lagging_routers": lagging });
    out.json_or_line(
        &value,
        format!("{}{verb} {}", lines(acls), count(changed, "ACL")),
    )
}

/// Returns a line for each ACL, each with its newline.
pub fn lines(acls: &[Acl]) -> String {
    acls.iter().map(|acl| acl.to_string() + "\n").collect()
}

#[test]
fn flags_become_acls_and_none_is_lost() {
    use clap::FromArgMatches;
    let expand = |flags: &str| {
        let line = format!("add --principal User:a {flags}");
        let typed = Acls::augment_args(clap::Command::new("add"));
        let typed = typed.try_get_matches_from(line.split(' '))?;
        anyhow::Ok(lines(&Acls::from_arg_matches(&typed)?.expand()?))
    };
    assert_eq!(
        expand("--producer --consumer --topic t-* --group g").expect("valid"),
        "allow User:a read topic:t-*\nallow User:a read group:g\nallow User:a write topic:t-*\n"
    );
    assert_eq!(
        expand("--producer --topic t --transactional-id x-*").expect("valid"),
        "allow User:a write topic:t\nallow User:a write transactional-id:x-*\n"
    );
    let denied = expand("--deny --operation alter --cluster");
    assert_eq!(denied.expect("valid"), "deny User:a alter cluster\n");
    for wrong in [
        "--topic t",
        "--operation read",
        "--producer --topic t --group g",
        "--consumer --topic t --transactional-id x",
        "--consumer --topic seam.group.g",
    ] {
        assert!(expand(wrong).is_err(), "{wrong}");
    }
}
