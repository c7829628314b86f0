//! `seam nodes`: lists the segd nodes as metad sees them.

mod drain;

use crate::args::Global;
use crate::output::Out;
use crate::{session, units};
use anyhow::Result;
use clap::{Args, Subcommand};
use seamlog::{NodeInfo, TopicInfo};
use std::collections::BTreeSet;
use std::time::Duration;

/// List the segd nodes with their state, failure domain, load and free space.
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  seam nodes
  seam nodes --json | jq '.[] | select(.state != \"live\" or .disk_failed)'
  seam nodes drain segd-3")]
pub struct Nodes {
    /// `None` lists the nodes.
    #[command(subcommand)]
    command: Option<NodesCommand>,
    /// Also list dead nodes that hold no replica. The JSON output always includes them.
    #[arg(long)]
    all: bool,
}

#[derive(Clone, Debug, Subcommand)]
pub enum NodesCommand {
    /// Take a node out of use before you stop it. Its open segments roll to other nodes and it gets
    /// no new ones. Sealed segments stay on the node.
    #[command(after_help = "Example:\n  seam nodes drain segd-3")]
    Drain { node: String },
    /// Take a drained node back into use.
    #[command(after_help = "Example:\n  seam nodes undrain segd-3")]
    Undrain { node: String },
}

impl Nodes {
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        match &self.command {
            Some(NodesCommand::Drain { node }) => drain::drain(node, global, out).await,
            Some(NodesCommand::Undrain { node }) => drain::undrain(node, global, out).await,
            None => session::with_hint(global, self.list(global, out)).await,
        }
    }

    async fn list(&self, global: &Global, out: &mut Out) -> Result<()> {
        let admin = session::open(global)?.admin();
        let mut nodes = admin.list_nodes().await?;
        if out.is_json() {
            return out.json(&nodes);
        }
        let known = nodes.len();
        let is_dead = |node: &NodeInfo| node.state == "dead";
        if !self.all && nodes.iter().any(is_dead) {
            let topics = admin.list_topics().await?;
            let segments = topics.iter().flat_map(TopicInfo::segments);
            let holders: BTreeSet<_> = segments.flat_map(|segment| &segment.replicas).collect();
            nodes.retain(|node| !is_dead(node) || holders.contains(&node.id));
        }
        let headings = [
            "NODE",
            "STATE",
            "ZONE",
            "ADDRESS",
            "PRIMARIES",
            "REPLICAS",
            "WRITES",
            "FREE",
            "HEARTBEAT",
        ];
        out.table(&headings, nodes.iter().map(row))?;
        match known - nodes.len() {
            0 => Ok(()),
            hidden => out.line(format!("dead nodes without data: {hidden}; see --all")),
        }
    }
}

/// Returns the node's state for a table, with a note if its disk has failed.
pub(super) fn state_text(node: &NodeInfo) -> String {
    match node.disk_failed {
        true => format!("{}, disk failed", node.state),
        false => node.state.clone(),
    }
}

fn row(node: &NodeInfo) -> Vec<String> {
    let heartbeat_age = Duration::from_millis(node.heartbeat_age_ms);
    vec![
        node.name.clone(),
        state_text(node),
        node.zone.clone(),
        node.addr.clone(),
        node.primaries.to_string(),
        node.replicas.to_string(),
        format!("{}/s", units::bytes_rough(node.write_bytes_per_s)),
        units::bytes_rough(node.free_bytes),
        format!("{} ago", units::span(heartbeat_age)),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_state_column_shows_a_failed_disk() {
        let mut node = NodeInfo {
            state: "live".into(),
            disk_failed: true,
            ..NodeInfo::default()
        };
        assert_eq!(row(&node)[1], "live, disk failed");
        node.disk_failed = false;
        assert_eq!(row(&node)[1], "live");
    }
}
