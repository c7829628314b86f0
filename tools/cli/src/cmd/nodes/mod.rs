//! `seam nodes`: lists the segd nodes as metad sees them.

mod check;
mod drain;
mod orphans;
mod remove;

use crate::global::Global;
use crate::output::{Out, or_dash};
use crate::{session, units};
use anyhow::Result;
use clap::{Args, Subcommand};
use seam_ops::copies_view;
use seamlog::unstable::SpaceLevel;
use seamlog::unstable::{CheckFor, NodeInfo, NodeStatus};
use std::collections::BTreeSet;
use std::time::Duration;

/// List the segd nodes with their state, failure domain, load and free space.
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
States:
  live      the node has every copy that it should have
  filling   it works, but still receives copies: do not take another node away yet
  draining  it gets no new segments, and keeps its sealed ones
  leaving   all its copies move away, and then metad forgets it
  silent    its heartbeats are overdue
  dead      metad has declared it dead; if it stays away, other nodes get its copies

Load:
  WRITES    the appends that the node takes as a primary
  LOAD      the records that it stores, as a primary or as a follower
  BUSY      how much of the time its threads or its disk were at work. Heads move off a saturated
            node; if all are saturated, add one

Examples:
  seam nodes
  seam nodes --json | jq '.[] | select(.state != \"live\" or .disk_failed)'
  seam nodes check segd-3 --for stop
  seam nodes remove segd-3")]
pub struct Nodes {
    /// `None` lists the nodes.
    #[command(subcommand)]
    command: Option<NodesCommand>,
}

#[derive(Clone, Debug, Subcommand)]
pub enum NodesCommand {
    /// Ask whether a node can be stopped or wiped now without harm, or a host or zone stopped.
    Check(check::CheckArgs),
    /// End the reservation that `check --reserve` made.
    #[command(after_help = "Example:\n  seam nodes release segd-3")]
    Release { node: String },
    /// Move all copies away from a node, live or dead, and then forget the node.
    Remove(remove::RemoveArgs),
    /// Take a node out of use before you stop it. Its open segments roll to other nodes and it gets
    /// no new ones. Sealed segments stay on the node.
    #[command(after_help = "Example:\n  seam nodes drain segd-3")]
    Drain { node: String },
    /// Take a drained node back into use, or cancel its removal.
    #[command(after_help = "Example:\n  seam nodes undrain segd-3")]
    Undrain { node: String },
    /// List the segment files that nodes keep although no topic has them, as after `metad
    /// --force-new-cluster`.
    #[command(after_help = "Example:\n  seam nodes orphans --json")]
    Orphans {
        /// Clear what `seam status` calls LOST. Deletes nothing, and brings no record back.
        #[arg(long)]
        acknowledge: bool,
    },
}

impl Nodes {
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        match &self.command {
            Some(NodesCommand::Check(check)) => check.run(global, out).await,
            Some(NodesCommand::Release { node }) => check::release(node, global, out).await,
            Some(NodesCommand::Remove(remove)) => remove.run(global, out).await,
            Some(NodesCommand::Drain { node }) => drain::drain(node, global, out).await,
            Some(NodesCommand::Undrain { node }) => drain::undrain(node, global, out).await,
            Some(NodesCommand::Orphans { acknowledge }) => {
                orphans::list(*acknowledge, global, out).await
            }
            None => self.list(global, out).await,
        }
    }

    async fn list(&self, global: &Global, out: &mut Out) -> Result<()> {
        let admin = session::admin(global).await?;
        let nodes = admin.list_nodes().await?;
        if out.is_json() {
            return out.json_with_new_keys(&nodes);
        }
        let headings = [
            "NODE",
            "STATE",
            "ZONE",
            "ADDRESS",
            "PRIMARIES",
            "OPEN",
            "SEALED",
            "HOLDS",
            "WRITES",
            "LOAD",
            "BUSY",
            "FREE",
            "HEARTBEAT",
        ];
        let mut headings = Vec::from(headings);
        let mut rows = Vec::from_iter(nodes.iter().map(row));
        if hosts_differ_from_zones(&nodes) {
            headings.insert(HOST_COLUMN, "HOST");
            for (row, node) in rows.iter_mut().zip(&nodes) {
                row.insert(HOST_COLUMN, node.host.as_deref().unwrap_or("-").to_owned());
            }
        }
        out.table(&headings, rows)?;
        let mut notes = nodes.iter().filter_map(copies_view::node_activity);
        notes.try_for_each(|note| out.line(note))
    }
}

/// The place of the column `HOST`, which follows `ZONE`.
const HOST_COLUMN: usize = 3;

/// Returns whether some nodes share a host, and some zone has several hosts. Otherwise the names of
/// the nodes or of the zones already tell the hosts apart.
fn hosts_differ_from_zones(nodes: &[NodeInfo]) -> bool {
    let places = nodes
        .iter()
        .filter_map(|node| Some((&node.zone, node.host.as_ref()?)));
    let hosts = BTreeSet::from_iter(places.clone());
    let zones = BTreeSet::from_iter(hosts.iter().map(|(zone, _)| zone));
    zones.len() < hosts.len() && hosts.len() < places.count()
}

/// Returns the node's state for a table, with notes on its disk, removal and reservation.
pub(super) fn state_text(node: &NodeInfo) -> String {
    [vec![node.state.as_str()], notes(node)].concat().join(", ")
}

/// Returns whether the node is live and [`state_text`] has no note on it.
pub(super) fn is_plainly_live(node: &NodeInfo) -> bool {
    node.state == NodeStatus::Live && notes(node).is_empty()
}

fn notes(node: &NodeInfo) -> Vec<&'static str> {
    let mut parts = Vec::from_iter(node.disk_failed.then_some("disk failed"));
    parts.extend(node.refused.then_some("refused"));
    parts.extend(match node.space.level {
        SpaceLevel::Ok => None,
        SpaceLevel::Low => Some("disk low"),
        SpaceLevel::Full => Some("disk full"),
    });
    parts.extend((node.leaving && node.state != NodeStatus::Leaving).then_some("leaving"));
    parts.extend(node.reserved.map(|purpose| match purpose {
        CheckFor::Stop => "reserved for stop",
        CheckFor::Wipe | CheckFor::QuickWipe => "reserved for wipe",
    }));
    parts
}

/// Returns the cells `LOAD` and `BUSY`.
pub(super) fn load_cells(node: &NodeInfo) -> [String; 2] {
    let saturated = node.load.is_some_and(|it| it.saturated);
    let note = if saturated { ", saturated" } else { "" };
    [
        or_dash(
            node.load
                .map(|it| units::bytes_rough(it.bytes_per_s) + "/s"),
        ),
        or_dash(node.load.map(|it| format!("{}%{note}", it.busy_percent))),
    ]
}

fn row(node: &NodeInfo) -> Vec<String> {
    let [load, busy] = load_cells(node);
    let heartbeat_age = Duration::from_millis(node.heartbeat_age_ms);
    vec![
        node.name.clone(),
        state_text(node),
        node.zone.clone(),
        node.addr.clone(),
        node.primaries.to_string(),
        node.replicas.to_string(),
        node.copies.held.to_string(),
        units::bytes_rough(node.copies.held_bytes),
        format!("{}/s", units::bytes_rough(node.write_bytes_per_s)),
        load,
        busy,
        units::bytes_rough(node.free_bytes),
        format!("{} ago", units::span(heartbeat_age)),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_show_only_where_they_differ_from_nodes_and_from_zones() {
        for (places, shown) in [
            ("a1 a1 a2", true),
            ("a1 a2 a3", false),
            ("a1 a1 b1 b1", false),
        ] {
            let nodes = Vec::from_iter(places.split(' ').map(|place| NodeInfo {
                zone: place[..1].to_owned(),
                host: Some(place[1..].to_owned()),
                ..NodeInfo::default()
            }));
            assert_eq!(hosts_differ_from_zones(&nodes), shown, "{places}");
        }
    }

    #[test]
    fn the_state_column_shows_a_failed_disk() {
        let mut node = NodeInfo {
            state: NodeStatus::Live,
            disk_failed: true,
            ..NodeInfo::default()
        };
        assert_eq!(row(&node)[1], "live, disk failed");
        node.disk_failed = false;
        assert_eq!(row(&node)[1], "live");
    }
}
