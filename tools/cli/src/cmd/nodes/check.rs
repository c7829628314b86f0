//! `seam nodes check` and `release`: asks metad whether a node, a host or a zone may go down now.

use crate::exit::{self, CheckFailed};
use crate::global::Global;
use crate::output::{Out, spaced};
use crate::{session, units};
use anyhow::{Result, ensure};
use clap::{Args, ValueEnum};
use seam_ops::Progress;
use seam_ops::nodes::{Check, Question, find};
use seamlog::unstable::{CheckAnswer, CheckFor, NodeCheck};
use serde_json::json;
use std::time::Duration;

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
The exit status is 0 for yes, 11 for no, and 12 if the answer is not known yet.

A yes holds for this moment. If others may take nodes down too, add --reserve: later checks then
count your node as absent, until it has restarted, you run `seam nodes release`, or 30 minutes pass.

Before a yes to a wipe, the other nodes read their copies. That can take as long as a repair.

Examples:
  seam nodes check segd-3 --for stop && systemctl restart seamlog-segd
  seam nodes check segd-3 --for wipe --reserve --wait 2h
  seam nodes check --host m2 --for stop
  seam nodes check --zone rack-2 --for stop")]
pub struct CheckArgs {
    /// The name of the node, or with --zone or --host that of the zone or host.
    name: String,
    /// Ask whether all segd nodes of the zone NAME may be stopped at once. The answer does not
    /// cover metad, etcd and the routers.
    #[arg(long, conflicts_with_all = ["reserve", "quick"])]
    zone: bool,
    /// Ask the same about all segd nodes of the host NAME.
    #[arg(long, conflicts_with_all = ["zone", "reserve", "quick"])]
    host: bool,
    /// What you want to do to the node.
    #[arg(long = "for", value_name = "ACTION")]
    action: NodeAction,
    /// Let metad record a yes, so that later checks count this node as absent. That ends when the
    /// node has restarted, is released, or after repair.reservation_ms (30 minutes by default).
    #[arg(long)]
    reserve: bool,
    /// With --for wipe: do not have the other copies read first. The answer then misses corruption
    /// that no node has noticed yet.
    #[arg(long)]
    quick: bool,
    /// Ask again until the answer is yes, for up to this time, such as 10m.
    #[arg(long, value_name = "TIME", value_parser = seam_ops::reach::parse_wait)]
    wait: Option<Duration>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum NodeAction {
    /// Stop it, and start it again with its data. Yes if writes and reads go on without it. Topics
    /// with a single copy become unavailable: the answer lists them, but can still be yes.
    Stop,
    /// Destroy its data. Yes if no segment would then lack more than this one copy, or have none.
    Wipe,
}

impl CheckArgs {
    /// Prints the answer with its reasons, and fails with [`CheckFailed`] unless it is yes. If
    /// metad does not answer in time, the answer is "unknown".
    pub async fn run(&self, global: &Global, out: &mut Out) -> Result<()> {
        let admin = session::open(global)?.operator();
        let purpose = match self.action {
            NodeAction::Stop => CheckFor::Stop,
            NodeAction::Wipe if self.quick => CheckFor::QuickWipe,
            NodeAction::Wipe => CheckFor::Wipe,
        };
        let (reserve, wait) = (self.reserve, self.wait);
        let question = if let Some((question, kind)) = self.group() {
            ensure!(
                purpose == CheckFor::Stop,
                "--{kind} needs --for stop: check and wipe one node at a time"
            );
            question
        } else {
            Question::Node { purpose, reserve }
        };
        let mut check = Check { question, wait }
            .run(&admin, &self.name, &Progress::on_stderr())
            .await?;
        if let Some((_, kind)) = self.group().filter(|_| check.answer == CheckAnswer::Yes) {
            check.reasons.push(format!(
                "this covers only segd nodes: make sure that a router and a majority of metad's \
                 members, or of its etcd, run outside the {kind}"
            ));
        }
        let failure = match check.answer {
            CheckAnswer::Yes => None,
            CheckAnswer::No => Some(CheckFailed::No),
            CheckAnswer::Unknown => Some(CheckFailed::Unknown),
        };
        exit::finish(out.json_or_line(&check, self.text(&check)), failure, out)
    }

    /// If the name stands for several nodes, returns the question and the word for them.
    fn group(&self) -> Option<(Question, &'static str)> {
        let zone = self.zone.then_some((Question::Zone, "zone"));
        zone.or(self.host.then_some((Question::Host, "host")))
    }

    fn text(&self, check: &NodeCheck) -> String {
        let name = match self.group() {
            Some((_, kind)) => format!("the nodes of {kind} {}", self.name),
            None => self.name.clone(),
        };
        let (verb, fate) = match self.action {
            NodeAction::Stop => ("stop", "unavailable while it is down"),
            NodeAction::Wipe => ("wipe", "lost with its disk"),
        };
        let mut lines = vec![match check.answer {
            CheckAnswer::Yes => format!("yes: you can {verb} {name} now"),
            CheckAnswer::No => format!("no: do not {verb} {name} now"),
            CheckAnswer::Unknown => format!("unknown: ask again before you {verb} {name}"),
        }];
        lines.extend(check.reasons.clone());
        if !check.unprotected.is_empty() {
            let topics = spaced(&check.unprotected);
            lines.push(format!(
                "records of these unprotected topics are {fate}: {topics}"
            ));
        }
        if let Some(ms) = check.reserved_ms {
            let time = units::span(Duration::from_millis(ms));
            lines.push(format!(
                "reserved until it has restarted, at most {time}; to cancel: `seam nodes release \
                 {name}`"
            ));
        }
        lines.join("\n  ")
    }
}

/// Ends the reservation of the node `name`, whoever made it with `check --reserve`. Other checks
/// then stop counting the node as absent. Succeeds if the node has none.
pub async fn release(name: &str, global: &Global, out: &mut Out) -> Result<()> {
    let admin = session::admin(global).await?;
    let node = find(&admin, name).await?;
    admin.release_node(node.id).await?;
    let text = format!("{name} is no longer reserved: check again before you stop it");
    out.json_or_line(&json!({ "released": name }), text)
}
