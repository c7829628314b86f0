//! `seam cluster`: changes that concern the whole cluster.

use crate::consent::Consent;
use crate::global::Global;
use crate::output::Out;
use crate::session;
use anyhow::Result;
use clap::Subcommand;
use serde_json::json;

#[derive(Clone, Debug, Subcommand)]
pub enum ClusterCommand {
    #[command(flatten)]
    Hosts(super::hosts::HostsCommand),
    /// Switch on the formats of the new release, once every process runs it. After that, a release
    /// that does not know these formats cannot start. See docs/operating/upgrade.md.
    #[command(after_help = "Example:\n  seam cluster finish-upgrade")]
    FinishUpgrade(Consent),
    /// Set the number of segd nodes and of metad's members.
    Scale(super::scale::Scale),
}

impl ClusterCommand {
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        let consent = match self {
            ClusterCommand::Hosts(hosts) => return hosts.run(out),
            ClusterCommand::FinishUpgrade(consent) => consent,
            ClusterCommand::Scale(scale) => return scale.run(global, out).await,
        };
        consent.ask("finish the upgrade, with no way back")?;
        let admin = session::admin(global).await?;
        // After this call the client knows the leader, whose level is the newest.
        admin.list_members().await?;
        let before = admin.status().await?.format_level;
        let level = admin.finish_upgrade().await?;
        let text = if level > before {
            format!("the format level rose from {before} to {level}; there is no way back")
        } else {
            format!("the format level stays {level}: no process knows a newer one")
        };
        out.json_or_line(
            &json!({ "format_level": level, "raised": level > before }),
            text,
        )
    }
}
