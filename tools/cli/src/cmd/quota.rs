//! `seam quota`: lists, sets and removes the quotas of principals.

use super::access;
use crate::global::Global;
use crate::output::{Out, or_dash, printable, warn};
use crate::session;
use anyhow::{Result, ensure};
use clap::{Args, Subcommand};
use seamlog::unstable::Operator;
use seamlog_wire::policy::{PolicyChange, Quota, StorageUse};
use seamlog_wire::units::{self, parse_bytes};
use serde_json::{Value, json};

#[derive(Debug, Subcommand)]
pub enum QuotaCommand {
    /// Show the quotas. A dash means that the default applies.
    #[command(after_help = "\
Examples:
  seam quota list")]
    List,
    /// Show how much each principal stores that has a limit of stored bytes, and its largest topic.
    #[command(after_help = "\
Examples:
  seam quota usage")]
    Usage,
    /// Set limits of a principal. Its other limits stay as they are.
    #[command(after_help = "\
Examples:
  seam quota set User:CN=billing --producer-byte-rate 10MiB --consumer-byte-rate 30MiB
  seam quota set 'User:*' --ranges 200 --stored-bytes 100GiB")]
    Set {
        /// User:CN=NAME for a certificate, User:NAME for a password, User:oidc:NAME for a token, or
        /// User:* for the default.
        principal: String,
        #[command(flatten)]
        limits: Limits,
    },
    /// Remove all limits of a principal, so that the default applies again.
    #[command(after_help = "\
Examples:
  seam quota remove User:CN=billing")]
    Remove {
        /// A principal that `seam quota list` shows.
        principal: String,
    },
}

#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
pub struct Limits {
    /// Bytes a second that it may write through each router, after decompression.
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    producer_byte_rate: Option<u64>,
    /// Bytes a second that it may read through each router, as they are stored.
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    consumer_byte_rate: Option<u64>,
    /// The most ranges of all topics and groups that it has created.
    #[arg(long, visible_alias = "partitions", value_name = "N")]
    ranges: Option<u64>,
    /// Changes of topics and groups that it may ask for in a second.
    #[arg(long, value_name = "N")]
    changes_per_s: Option<u64>,
    /// Rolls a second of all topics and groups that it has created.
    #[arg(long, value_name = "N")]
    rolls_per_s: Option<u64>,
    /// The most bytes in all topics that it has created. Each record counts once, as it is stored.
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    stored_bytes: Option<u64>,
}

impl Limits {
    fn quota(&self) -> Quota {
        Quota {
            producer_byte_rate: self.producer_byte_rate,
            consumer_byte_rate: self.consumer_byte_rate,
            ranges: self.ranges,
            changes_per_s: self.changes_per_s,
            rolls_per_s: self.rolls_per_s,
            stored_bytes: self.stored_bytes,
        }
    }
}

impl QuotaCommand {
    /// Runs the command. `Remove` fails for a principal without a quota.
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        let admin = session::admin(global).await?;
        let quotas = admin.list_quotas().await?;
        let find = |name: &str| quotas.iter().find(|it| it.0 == name).map(|it| it.1);
        let (principal, quota, done) = match &self {
            QuotaCommand::List => return print(&quotas, out),
            QuotaCommand::Usage => return print_usage(&admin.list_storage_use().await?, out),
            QuotaCommand::Set { principal, limits } => {
                access::warn_of_unknown_user(&admin, principal).await?;
                if limits.stored_bytes.is_some() {
                    warn_of_exempt_admin(&admin, principal).await;
                }
                let quota = limits.quota().or(find(principal).unwrap_or_default());
                (principal, quota, "set")
            }
            QuotaCommand::Remove { principal } => {
                ensure!(
                    find(principal).is_some(),
                    "{principal} has no quota: see `seam quota list`"
                );
                (principal, Quota::default(), "removed")
            }
        };
        let change = PolicyChange::SetQuota {
            principal: principal.clone(),
            quota,
        };
        access::change(&admin, vec![change]).await?;
        let text = format!("the quota of {principal} is {done}");
        out.json_or_line(&to_json(principal, &quota), text)
    }
}

/// Stays silent if metad does not name the admins, because a warning must not fail the change.
async fn warn_of_exempt_admin(admin: &Operator, principal: &str) {
    if let Some(name) = principal.strip_prefix("User:CN=")
        && let Ok(access) = admin.describe_access().await
        && access.admins.iter().any(|it| it == name)
    {
        warn(&[format!(
            "{principal} is an admin, so --stored-bytes does not count the topics that it creates \
             when it dials metad; give them a retention"
        )]);
    }
}

fn to_json(principal: &str, quota: &Quota) -> Value {
    json!({ "principal": principal, "quota": quota })
}

fn print(quotas: &[(String, Quota)], out: &mut Out) -> Result<()> {
    if out.is_json() {
        let all = quotas.iter().map(|(name, quota)| to_json(name, quota));
        return out.json(&Vec::from_iter(all));
    }
    if quotas.is_empty() {
        return out.line("no quota is set: see `seam quota set --help`");
    }
    let rows = quotas.iter().map(|(principal, quota)| {
        [
            printable(principal),
            or_dash(quota.producer_byte_rate.map(units::bytes)),
            or_dash(quota.consumer_byte_rate.map(units::bytes)),
            or_dash(quota.ranges),
            or_dash(quota.changes_per_s),
            or_dash(quota.rolls_per_s),
            or_dash(quota.stored_bytes.map(units::bytes)),
        ]
    });
    out.table(
        &[
            "PRINCIPAL",
            "WRITE/S",
            "READ/S",
            "RANGES",
            "CHANGES/S",
            "ROLLS/S",
            "STORED",
        ],
        rows,
    )
}

fn print_usage(uses: &[(String, StorageUse)], out: &mut Out) -> Result<()> {
    if out.is_json() {
        let all = uses.iter().map(|(name, it)| {
            let mut row = json!(it);
            row["principal"] = json!(name);
            row
        });
        return out.json(&Vec::from_iter(all));
    }
    if uses.is_empty() {
        return out.line("no topic counts against a limit: see `seam quota set --help`");
    }
    let rows = uses.iter().map(|(principal, it)| {
        let appends = if it.is_full() { "refused" } else { "taken" };
        let [bytes, limit] = [it.bytes, it.limit].map(units::bytes_rough);
        let size = units::bytes_rough(it.largest_topic_bytes);
        let largest = format!("{} ({size})", printable(&it.largest_topic));
        [printable(principal), bytes, limit, appends.into(), largest]
    });
    let header = ["PRINCIPAL", "STORED", "LIMIT", "APPENDS", "LARGEST TOPIC"];
    out.table(&header, rows)
}
