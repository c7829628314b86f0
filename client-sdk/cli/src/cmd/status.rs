//! `seam status`: shows the health of the whole cluster.

use super::copies_view;
use super::nodes::state_text;
use crate::exit::{self, CheckFailed};
use crate::global::Global;
use crate::output::{Out, spaced};
use crate::session;
use crate::units::count;
use anyhow::Result;
use clap::Args;
use seam_ops::Progress;
use seam_ops::health::{PeerState, Survey, disk_lines};
use seamlog::{HealthState, RangeHealth};
use std::time::{Duration, Instant};

/// The pause between two surveys of `--wait`.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Most ranges that the text lists among those that heal by themselves. The JSON has all.
const HEALING_RANGES_MAX: usize = 10;
const NO_LEADER: &str = "no leader of metad answers: start a majority of its members, or its etcd, \
                         and check the network; if their data is lost, see \
                         docs/operating/metad-members.md";

/// Show the state of the metad members, the configured routers and the segd nodes, and whether
/// every segment has all its copies. Answers within seconds, whatever is down.
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
The last line gives one of four states. With --check or --wait, so does the exit status:
   0  healthy            every segment has all the copies that its topic asks for, spread over zones
  10  healing            something is lacking, and the cluster repairs it by itself
  11  needs an operator  the lines above say what to do
  12  unknown            metad does not answer, or a new leader is still counting the copies

A segment is under-replicated because a copy is missing (a live node lacks it), damaged (its node
cannot read it), away (its node is down), or disputed (it differs from another).

Examples:
  seam status
  seam status --check                for monitoring
  seam status --wait 2h              before you touch the next node
  seam status --json | jq .copies    the counts, and the bytes and seconds left")]
pub struct Status {
    /// Exit with 0 only if the cluster is healthy.
    #[arg(long)]
    check: bool,
    /// Like --check, but first wait up to this time, such as 10m, for the cluster to be healthy.
    #[arg(long, value_name = "TIME", value_parser = seam_ops::reach::parse_wait)]
    wait: Option<Duration>,
}

impl Status {
    /// Prints the status. An unhealthy cluster is a failure only with `--check` or `--wait`.
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        let client = session::open(global)?;
        let (began, progress) = (Instant::now(), Progress::on_stderr());
        let mut survey = Survey::take(client.config()).await?;
        while !survey.healthy && began.elapsed() < self.wait.unwrap_or_default() {
            progress.show(&last_line(&survey));
            tokio::time::sleep(POLL_INTERVAL).await;
            survey = Survey::take(client.config()).await?;
        }
        drop(progress);
        let failure = match survey.state {
            HealthState::Healthy => None,
            HealthState::Healing => Some(CheckFailed::Healing),
            HealthState::NeedsOperator => Some(CheckFailed::No),
            HealthState::Unknown => Some(CheckFailed::Unknown),
        };
        let failure = failure.filter(|_| self.check || self.wait.is_some());
        exit::finish(print(&survey, out), failure, out)
    }
}

fn print(survey: &Survey, out: &mut Out) -> Result<()> {
    if out.is_json() {
        return out.json(survey);
    }
    let peers = || survey.metad.iter().chain(&survey.routers);
    let nodes = || survey.nodes.iter().flatten();
    let rows = peers().map(|peer| [peer.name.clone(), peer.state.to_string(), peer.addr.clone()]);
    let node_rows = nodes().map(|node| [node.name.clone(), state_text(node), node.addr.clone()]);
    let rows = rows.chain(node_rows).map(|[name, state, addr]| {
        let version = survey.releases.version(&name);
        [name, state, addr, version]
    });
    out.table(&["NAME", "STATE", "ADDRESS", "RELEASE"], rows)?;

    let mut lines = vec![String::new()];
    lines.extend(
        peers().filter_map(|peer| Some(format!("{}: {}", peer.name, peer.error.as_ref()?))),
    );
    lines.extend(survey.releases.advice().map(String::from));
    lines.extend(survey.access_warnings.iter().cloned());
    lines.extend(survey.wrong_clocks.iter().map(ToString::to_string));
    for (label, names) in [
        ("unprotected, with a single copy", &survey.unprotected),
        (
            "nodes that have not listed their copies yet",
            &survey.unknown_nodes,
        ),
    ] {
        lines.extend((!names.is_empty()).then(|| format!("{label}: {}", spaced(names))));
    }
    lines.extend(survey.losses.iter().map(|loss| format!("LOST: {loss}")));
    lines.extend(disk_lines(&survey.disks));
    lines.extend(range_lines(&survey.ranges));
    lines.extend(nodes().filter_map(copies_view::node_activity));
    // The copies of a refused node only look lost.
    if !nodes().any(|node| node.refused) {
        lines.extend(survey.copies.iter().flat_map(copies_view::remedies));
    }
    lines.extend(survey.waits.iter().map(|wait| wait.why.clone()));
    let is_silent = survey.unknown.is_some() && !survey.is_refused;
    if is_silent && peers().all(|peer| peer.state != PeerState::Leader) {
        lines.push(NO_LEADER.to_owned());
    }
    lines.push(last_line(survey));
    out.line(lines.join("\n"))
}

/// Describes all ranges that need an operator, and the first few of the others.
fn range_lines(ranges: &[RangeHealth]) -> Vec<String> {
    let is_urgent = |range: &&RangeHealth| range.stuck.is_some() || range.unreadable > 0;
    let (urgent, healing): (Vec<_>, Vec<_>) = ranges.iter().partition(is_urgent);
    let mut lines = Vec::new();
    for range in urgent.iter().chain(healing.iter().take(HEALING_RANGES_MAX)) {
        let name = format!("{} range {}", range.topic, range.range);
        lines.extend(
            range
                .stuck
                .iter()
                .map(|why| format!("{name}: STUCK: {why}")),
        );
        if range.under_replicated > 0 {
            let segments = count(range.under_replicated, "segment");
            let mut line = format!("{name}: {segments} under-replicated");
            if range.unreadable > 0 {
                line += &format!(", {} UNREADABLE", range.unreadable);
            }
            if !range.missing.is_empty() {
                line += &format!(", lacking on {}", spaced(&range.missing));
            }
            lines.push(line);
        }
    }
    if let more @ 1.. = healing.len().saturating_sub(HEALING_RANGES_MAX) {
        lines.push(format!(
            "and {}; --json lists all",
            count(more as u64, "more range")
        ));
    }
    lines
}

/// Returns the state and its reasons.
fn last_line(survey: &Survey) -> String {
    let state = match survey.state {
        HealthState::Healthy => "healthy",
        HealthState::Healing => "healing",
        HealthState::NeedsOperator => "needs an operator",
        HealthState::Unknown => "unknown",
    };
    let mut reasons = Vec::from_iter(survey.troubles().into_iter().map(|(_, reason)| reason));
    reasons.extend(survey.copies.as_ref().map(copies_view::summary));
    reasons.extend(survey.unknown.clone());
    format!("{state}: {}", reasons.join("; "))
}
