//! `seam cluster`: changes that concern the whole cluster.

use crate::global::Global;
use crate::output::Out;
use anyhow::Result;
use clap::Subcommand;

#[derive(Clone, Debug, Subcommand)]
pub enum ClusterCommand {
    #[command(flatten)]
    Hosts(super::hosts::HostsCommand),
    /// Switch on the formats of the new release, once every process runs it. After that, a release
    /// that does not know these formats cannot start. See docs/operating/upgrade.md.
    #[command(after_help = "Example:\n  seam cluster finish-upgrade")]
    FinishUpgrade(super::finish_upgrade::FinishUpgrade),
    /// Set the number of segd nodes and of metad's members.
    Scale(super::scale::Scale),
}

impl ClusterCommand {
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        match self {
            ClusterCommand::Hosts(hosts) => hosts.run(out),
            ClusterCommand::FinishUpgrade(finish) => finish.run(global, out).await,
            ClusterCommand::Scale(scale) => scale.run(global, out).await,
        }
    }
}
