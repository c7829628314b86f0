//! `seam metad`: lists, adds and removes the members of the metadata service.

use crate::consent::Consent;
use crate::global::Global;
use crate::output::Out;
use crate::session;
use anyhow::{Result, ensure};
use clap::Subcommand;
use seamlog::unstable::MemberInfo;
use serde_json::json;

const UPDATE_SETTINGS: &str = "\
make hosts.toml list the same members, run `seam cluster renew`, and join each host again
if you write the settings by hand, update [[members]] and [[metad]]; nothing needs a restart";

/// Commands for the members of metad.
#[derive(Clone, Debug, Subcommand)]
pub enum MetadCommand {
    /// Show each member's state, and whether one may be stopped or lose its disk now.
    #[command(after_help = "\
States:
  leader, follower   votes and is up to date
  lagging            votes, but lacks committed changes
  silent             has a vote, but does not answer, or has lost its data folder
  learner            copies the log, and gets its vote when it has caught up
  awaited            was added, and does not answer yet

Examples:
  seam metad list")]
    List,
    /// Allow a new member to join. A member with a new disk needs no command.
    #[command(after_help = "\
Examples:
  seam metad add metad-4 10.0.0.4:7100     then start metad-4 with an empty data folder")]
    Add {
        /// The name in the member's certificate.
        name: String,
        /// The address at which all other processes reach the member.
        #[arg(value_name = "HOST:PORT")]
        addr: String,
    },
    /// Remove a member, running or not. Refused if no working majority would be left.
    #[command(after_help = "\
Examples:
  seam metad remove metad-2")]
    Remove {
        name: String,
        #[command(flatten)]
        consent: Consent,
    },
}

impl MetadCommand {
    /// Runs the command. `Add` does not wait for the member, and `Remove` fails for an unknown
    /// name. Both fail if metad keeps its log in etcd.
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        let admin = session::admin(global).await?;
        match self {
            MetadCommand::List => print(&admin.list_members().await?, out),
            MetadCommand::Add { name, addr } => {
                admin.add_member(&name, &addr).await?;
                let text = format!(
                    "{name} may join: start it with an empty data folder, and watch `seam metad \
                     list`\n{UPDATE_SETTINGS}"
                );
                out.json_or_line(&json!({ "added": name }), text)
            }
            MetadCommand::Remove { name, consent } => {
                let members = admin.list_members().await?;
                ensure!(
                    members.is_empty() || members.iter().any(|member| member.name == name),
                    "{name} is not a member: see `seam metad list`"
                );
                consent.ask(&format!("remove {name} from metad"))?;
                admin.remove_member(&name).await?;
                let text = format!("{name} is removed: you can switch it off\n{UPDATE_SETTINGS}");
                out.json_or_line(&json!({ "removed": name }), text)
            }
        }
    }
}

fn print(members: &[MemberInfo], out: &mut Out) -> Result<()> {
    if out.is_json() {
        return out.json(&members);
    }
    if members.is_empty() {
        return out.line("the log is in etcd, which keeps no list of members: see `seam status`");
    }
    let rows = members
        .iter()
        .map(|one| [&one.name, one.state.as_str(), &one.addr].map(String::from));
    out.table(&["NAME", "STATE", "ADDRESS"], rows)?;
    let all = members.len();
    let healthy = members.iter().filter(|one| one.state.is_healthy()).count();
    let advice = match healthy.saturating_sub(all / 2 + 1) {
        0 => "do not stop or wipe any of them".to_owned(),
        spare => format!("{spare} may be stopped or wiped"),
    };
    out.line(format!(
        "\n{healthy} of {all} members vote and are up to date: {advice}"
    ))
}
