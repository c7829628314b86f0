//! `seam status`: shows the health of the whole cluster.

mod survey;

use super::nodes::state_text;
use crate::args::Global;
use crate::output::{Out, spaced};
use crate::session;
use crate::units::count;
use anyhow::Result;
use clap::Args;
use survey::Survey;

/// Show the state of the metad members, the configured routers and the segd nodes, and list the
/// ranges that are stuck or under-replicated. Answers within seconds, whatever is down.
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  seam status
  seam status --json | jq -e .healthy     fails if a process is down or a replica is missing")]
pub struct Status {}

impl Status {
    /// Prints the status. Fails on a bad config file, but not on an unhealthy cluster.
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        let survey = Survey::take(session::open(global)?.config()).await?;
        if out.is_json() {
            return out.json(&survey);
        }
        let peers = || survey.metad.iter().chain(&survey.routers);
        let rows = peers().map(|peer| [&peer.name, peer.state, &peer.addr].map(String::from));
        let nodes = survey.nodes.iter().flatten();
        let nodes = nodes.map(|node| [node.name.clone(), state_text(node), node.addr.clone()]);
        out.table(&["NAME", "STATE", "ADDRESS"], rows.chain(nodes))?;
        out.line("")?;
        for peer in peers() {
            if let Some(error) = &peer.error {
                out.line(format!("{}: {error}", peer.name))?;
            }
        }
        for range in &survey.ranges {
            let segments = count(range.segments_short, "segment");
            let problem = match &range.stuck {
                Some(why) => format!("STUCK: {why}"),
                None => format!("{segments} missing a replica on {}", spaced(&range.missing)),
            };
            out.line(format!("{} range {}: {problem}", range.topic, range.range))?;
        }
        let total = survey.range_count;
        out.line(match (&survey.unknown, survey.ranges.len()) {
            (Some(why), _) => format!("nodes and topics are unknown: {why}"),
            (None, 0) => format!("{}: every replica is on a live node", count(total, "range")),
            (None, unhealthy) => format!("ranges that need attention: {unhealthy} of {total}"),
        })
    }
}
