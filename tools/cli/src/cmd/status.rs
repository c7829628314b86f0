//! `seam status`: shows the health of the whole cluster.

use super::nodes::state_text;
use crate::dev;
use crate::exit::{self, CheckFailed};
use crate::global::Global;
use crate::output::Out;
use crate::session;
use anyhow::Result;
use clap::Args;
use seam_ops::Progress;
use seam_ops::health::{Finding, Severity, Survey};
use seamlog::unstable::HealthState;
use std::time::{Duration, Instant};

/// The pause between two surveys of `--wait`.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Show the state of the metad members, the configured routers and the segd nodes, and whether
/// every segment has all its copies. Answers within seconds, whatever is down.
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Each finding has a severity, a code and a remedy, and its consequences stand under it.
docs/reference/findings.md explains the codes.

The last line gives one of four states. With --check or --wait, so does the exit status:
   0  healthy            every segment has all the copies that its topic asks for, spread over zones
  10  healing            something is lacking, and the cluster repairs it by itself
  11  needs an operator  the lines above say what to do
  12  unknown            metad does not answer, or a new leader is still counting the copies

A segment is under-replicated because a copy is missing (a live node lacks it), corrupt (its node
cannot read it), away (its node is down), or disputed (it differs from another).

Trouble with the bucket is a finding, and leaves the state alone. See also `seam bucket status`.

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
        let began = Instant::now();
        let progress = Progress::on_stderr();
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
        let outcome = exit::finish(print(&survey, out), failure, out);
        if let Some(line) = dev::stopped_line(client.config()) {
            eprintln!("seam: {line}");
        }
        outcome
    }
}

fn print(survey: &Survey, out: &mut Out) -> Result<()> {
    if out.is_json() {
        return out.json_with_new_keys(survey);
    }
    let peers = survey.metad.iter().chain(&survey.routers);
    let nodes = survey.nodes.iter().flatten();
    let rows = peers.map(|peer| [peer.name.clone(), peer.state.to_string(), peer.addr.clone()]);
    let node_rows = nodes.map(|node| [node.name.clone(), state_text(node), node.addr.clone()]);
    let rows = rows.chain(node_rows).map(|[name, state, addr]| {
        let version = survey.releases.version(&name);
        [name, state, addr, version]
    });
    out.table(&["NAME", "STATE", "ADDRESS", "RELEASE"], rows)?;

    let mut lines = vec![String::new()];
    lines.extend(survey.findings.iter().flat_map(finding_lines));
    let loss = |bucket| format!("bucket: {}", seam_ops::bucket::view::loss(bucket));
    lines.extend(survey.bucket.as_ref().map(loss));
    lines.push(last_line(survey));
    out.line(lines.join("\n"))
}

/// Returns the lines for a finding and its consequences. Only a critical consequence shows its own
/// remedy, which the operator needs if the cause cannot be fixed.
fn finding_lines(cause: &Finding) -> Vec<String> {
    let mut lines = vec![
        format!("{:8} {}: {}", cause.severity, cause.code, cause.summary),
        format!("{:8} remedy: {}", "", cause.remedy),
    ];
    for finding in &cause.consequences {
        let mut line = format!("{:8} - {}: {}", "", finding.code, finding.summary);
        if finding.severity == Severity::Critical {
            line += &format!("; {}", finding.remedy);
        }
        lines.push(line);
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
    format!("{state}: {}", survey.reasons().join("; "))
}
