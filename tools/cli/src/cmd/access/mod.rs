//! `seam access`, and what it shares with `seam acl` and `seam user`.

mod acl;
mod issue;
mod names;
mod user;

pub use acl::{AclCommand, warn_of_unknown_user};
pub use user::UserCommand;

use crate::consent::Consent;
use crate::global::Global;
use crate::output::{Out, printable, spaced, warn};
use crate::session;
use anyhow::Result;
use clap::Subcommand;
use seamlog::unstable::Operator;
use seamlog::unstable::policy::{AccessInfo, Mode, PolicyChange, PolicyChanged};
use serde_json::json;

#[derive(Debug, Subcommand)]
pub enum AccessCommand {
    /// Give an application its credentials, its ACLs, and a folder with its clients' settings.
    Issue(issue::Issue),
    /// Show the mode, the admins, and whom the ACLs would have refused in the last day.
    #[command(after_help = "Example:\n  seam access status")]
    Status,
    /// Refuse what no ACL allows. Asks first if that would have hit somebody in the last day.
    #[command(after_help = "Example:\n  seam access enforce")]
    Enforce(Consent),
    /// Serve what no ACL allows, and only log it.
    #[command(after_help = "Example:\n  seam access warn")]
    Warn(Consent),
    /// Print the principal that the ACLs know this client by, or a certificate.
    Whoami(names::Whoami),
    /// Name certificates by their whole subject, as Kafka does, or by their common name.
    CertificateNames(names::Switch),
}

impl AccessCommand {
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        if let AccessCommand::Whoami(whoami) = self {
            return whoami.run(global, out).await;
        }
        let admin = session::admin(global).await?;
        let info = admin.describe_access().await?;
        let mode = match self {
            AccessCommand::Issue(issue) => return issue.run(global, &admin, &info, out).await,
            AccessCommand::Whoami(_) => unreachable!("it needs no admin, and has run"),
            AccessCommand::CertificateNames(it) => return it.run(&admin, &info, out).await,
            AccessCommand::Status => return print(&info, out),
            AccessCommand::Enforce(consent) => {
                if info.mode == Mode::Warn && !info.would_refuse.is_empty() {
                    warn(&refusals(&info));
                    consent.ask("refuse such requests from now on")?;
                }
                Mode::Enforce
            }
            AccessCommand::Warn(consent) => {
                consent.ask("let every client read, write and delete every topic")?;
                Mode::Warn
            }
        };
        let done = change(&admin, vec![PolicyChange::SetMode(mode)]).await?;
        let value = json!({ "mode": mode, "lagging_routers": done.lagging_routers });
        out.json_or_line(&value, format!("the mode is {mode}"))
    }
}

/// Changes the policy, and warns of the routers that have not confirmed the change.
pub async fn change(admin: &Operator, changes: Vec<PolicyChange>) -> Result<PolicyChanged> {
    let done = admin.change_policy(changes).await?;
    if !done.lagging_routers.is_empty() {
        warn(&[format!(
            "these routers are down, or do not have the change yet: {}; see `seam status`",
            printable(&spaced(&done.lagging_routers))
        )]);
    }
    Ok(done)
}

fn refusals(info: &AccessInfo) -> Vec<String> {
    let lines = info.would_refuse.iter().map(|one| {
        let principal = &one.principal;
        let age_s = one.age_s;
        let why = &one.refusal;
        printable(&format!(
            "`enforce` would have refused {principal} {age_s} s ago: {why}"
        ))
    });
    lines.collect()
}

fn print(info: &AccessInfo, out: &mut Out) -> Result<()> {
    let mut lines = vec![
        format!("mode    {}", info.mode),
        format!("admins  {}", spaced(&info.admins)),
        format!("ACLs    {}", info.acls),
        format!("users   {}", info.users),
        format!(
            "certificates are named by their {}",
            names::words(info.certificate_names)
        ),
    ];
    lines.extend(refusals(info));
    if out.is_json() {
        return out.json_with_new_keys(info);
    }
    out.line(lines.join("\n"))
}
